//! Sends the requests of `object_store` with the HTTP client and the trust store that the rest of logbus uses.

use std::net::IpAddr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use http_body_util::BodyExt as _;
use logbus_client::Properties;
use logbus_client::security::{Tls, TlsFailure};
use object_store::ClientOptions;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpResponseBody, HttpService,
};
use reqwest::{Client, Url, redirect};

use crate::diagnosis::{causes, innermost};
use crate::error::{BucketErrorKind, Failure};

const USER_AGENT: &str = concat!("logbus/", env!("CARGO_PKG_VERSION"));
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// S3 closes a connection that has been idle for about 20 seconds.
const IDLE_TIMEOUT: Duration = Duration::from_secs(15);
/// The instance metadata services of Google and Azure require one of these headers.
const METADATA_HEADERS: [&str; 2] = ["metadata-flavor", "metadata"];

#[derive(Clone, Debug)]
pub(crate) struct Transport {
    /// A PEM file with the CAs to trust instead of the system's.
    ca_bundle: Option<String>,
    allows_instance_metadata: bool,
    /// The clients, by whether they use TLS and whether they bypass proxies.
    clients: Arc<[[OnceLock<Client>; 2]; 2]>,
}

impl Transport {
    pub(crate) fn new(ca_bundle: Option<String>, allows_instance_metadata: bool) -> Transport {
        Transport { ca_bundle, allows_instance_metadata, clients: Arc::default() }
    }

    fn client(&self, uses_tls: bool, is_direct: bool) -> Result<&Client, String> {
        let cell = &self.clients[usize::from(uses_tls)][usize::from(is_direct)];
        if let Some(client) = cell.get() {
            return Ok(client);
        }
        let builder = Client::builder()
            .tls_backend_preconfigured(self.tls(uses_tls)?)
            .user_agent(USER_AGENT)
            .connect_timeout(CONNECT_TIMEOUT)
            .pool_idle_timeout(IDLE_TIMEOUT)
            // A redirect could carry a token elsewhere.
            .redirect(redirect::Policy::none());
        let client = if is_direct { builder.no_proxy() } else { builder }.build().map_err(|error| innermost(&error))?;
        Ok(cell.get_or_init(|| client))
    }

    fn tls(&self, is_used: bool) -> Result<rustls::ClientConfig, String> {
        if !is_used {
            // `reqwest` needs a configuration anyway, and a plain endpoint must work on a system without CAs.
            #[expect(deprecated, reason = "this config never makes a handshake")]
            let builder = rustls::ClientConfig::builder_with_provider(rustls::crypto::ring::default_provider().into());
            let builder = builder.with_safe_default_protocol_versions().map_err(|error| error.to_string())?;
            return Ok(builder.with_root_certificates(rustls::RootCertStore::empty()).with_no_client_auth());
        }
        let mut properties = Properties::default();
        if let Some(path) = &self.ca_bundle {
            properties.set("ssl.truststore.type", "PEM");
            properties.set("ssl.truststore.location", path.as_str());
        }
        Ok(Tls::from_properties(&properties).map_err(|error| error.to_string())?.rustls_config())
    }
}

impl HttpConnector for Transport {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(self.clone()))
    }
}

#[async_trait::async_trait]
impl HttpService for Transport {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let refuse = |failure: Failure| HttpError::new(HttpErrorKind::InvalidRequest, failure);
        let (head, body) = request.into_parts();
        let is_metadata = METADATA_HEADERS.iter().any(|name| head.headers.contains_key(*name));
        if is_metadata && !self.allows_instance_metadata {
            let cause = "no credentials are configured, and AWS_EC2_METADATA_DISABLED is true";
            return Err(refuse(Failure::new(BucketErrorKind::Denied, cause)));
        }
        let url = Url::parse(&head.uri.to_string()).map_err(|_| refuse(Failure::invalid("the endpoint is invalid")))?;
        let host = url.host_str().unwrap_or_default().trim_matches(['[', ']']);
        // A proxy would reach its own loopback address and its own instance's credentials.
        let is_direct = is_metadata || host == "localhost" || host.parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback());
        let client = self.client(url.scheme() == "https", is_direct).map_err(|why| refuse(Failure::invalid(why)))?;
        let peer = match is_metadata {
            true => "the instance metadata service (no other credentials are configured)".to_owned(),
            false => url.origin().ascii_serialization(),
        };
        let mut request = reqwest::Request::new(head.method, url);
        *request.headers_mut() = head.headers;
        *request.body_mut() = Some(reqwest::Body::wrap(body));
        let response = client.execute(request).await.map_err(|error| http_error(&peer, is_metadata, error))?;
        let response: http::Response<reqwest::Body> = response.into();
        Ok(response.map(|body| HttpResponseBody::new(body.map_err(move |error| http_error(&peer, is_metadata, error)))))
    }
}

/// Describes a failed exchange. The kind decides whether `object_store` retries.
fn http_error(peer: &str, is_metadata: bool, error: reqwest::Error) -> HttpError {
    let error = error.without_url();
    let why = if error.is_timeout() { "connection timed out".to_owned() } else { innermost(&error).to_lowercase() };
    let (kind, cause) = match causes(&error).find_map(|cause| cause.downcast_ref::<rustls::Error>()) {
        Some(tls) if error.is_connect() => {
            let failure = TlsFailure::of(&std::io::Error::other(tls.clone()));
            (HttpErrorKind::Unknown, format!("TLS handshake with {peer} failed: {failure}"))
        }
        _ if error.is_connect() => (HttpErrorKind::Connect, format!("cannot connect to {peer}: {why}")),
        // Every request is safe to repeat: `Bucket::replace` recognizes its own earlier attempt.
        _ => (HttpErrorKind::Request, format!("the connection to {peer} failed: {why}")),
    };
    // Outside a cloud, an unreachable metadata service only means that there are no credentials.
    let is_outage = kind != HttpErrorKind::Unknown && !is_metadata;
    HttpError::new(kind, if is_outage { Failure::outage(cause) } else { Failure::unavailable(cause) })
}
