//! Requests to a URL that is itself a secret, such as a chat service's webhook.

use std::net::IpAddr;
use std::time::Duration;

use logbus_client::security::Tls;
use logbus_client::{ClientError, Properties};
use logbus_model::format;
use reqwest::header::{CONTENT_TYPE, HeaderMap, HeaderName, HeaderValue};
use reqwest::{Client, ClientBuilder, StatusCode, Url, redirect};

use crate::{USER_AGENT, cause_text};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// A URL that accepts JSON. Its errors quote neither the URL nor a header.
pub struct Webhook {
    url: Url,
    headers: HeaderMap,
    http: Client,
}

/// A webhook's response. Do not show its body, because servers echo the request's path in their error pages.
pub struct Reply {
    /// The HTTP status.
    pub status: StatusCode,
    /// The pause that the server requests before a retry.
    pub retry_after: Option<Duration>,
    response: reqwest::Response,
}

impl Reply {
    /// Returns the first kilobyte of the body, or as much of it as arrives in time.
    pub async fn body_start(&mut self, timeout: Duration) -> String {
        let mut body = Vec::new();
        let read = async {
            while body.len() < 1_024
                && let Ok(Some(chunk)) = self.response.chunk().await
            {
                body.extend_from_slice(&chunk);
            }
        };
        let _ = tokio::time::timeout(timeout, read).await;
        String::from_utf8_lossy(&body).into_owned()
    }
}

impl Webhook {
    /// Creates a client that follows no redirects. `tls` has Kafka's `ssl.*` configs.
    pub fn new(url: Url, tls: &Properties) -> Result<Webhook, ClientError> {
        let host = url.host_str().unwrap_or_default().trim_matches(['[', ']']);
        let is_loopback = host == "localhost" || host.parse::<IpAddr>().is_ok_and(|address| address.is_loopback());
        // A service outside the company's network may need the proxy in `HTTPS_PROXY`.
        let builder = client_builder(&url, tls)?;
        let http = build(if is_loopback { builder.no_proxy() } else { builder })?;
        let headers = HeaderMap::from_iter([(CONTENT_TYPE, HeaderValue::from_static("application/json"))]);
        Ok(Webhook { url, headers, http })
    }

    /// Adds a header to every request.
    pub fn add_header(&mut self, name: &str, value: &str) -> Result<(), String> {
        let name = HeaderName::try_from(name).map_err(|_| "a header's name has an invalid character")?;
        let invalid = |_| format!("the value of the header {name} has an invalid character");
        let mut value = HeaderValue::from_str(value).map_err(invalid)?;
        value.set_sensitive(true);
        self.headers.insert(name, value);
        Ok(())
    }

    /// Sends one request, and returns the response or the reason why there is none.
    pub async fn post(&self, body: &serde_json::Value, timeout: Duration) -> Result<Reply, String> {
        let request = self.http.post(self.url.clone()).headers(self.headers.clone()).body(body.to_string());
        let sent = tokio::time::timeout(timeout, request.send()).await;
        let sent = sent.map_err(|_| format!("no response within {}", format::duration(timeout)))?;
        let response = sent.map_err(|error| {
            let error = error.without_url();
            let why = if error.is_timeout() { "connection timed out".to_owned() } else { cause_text(&error) };
            // A TLS error can name the host, and some services put the token there.
            self.url.host_str().map_or(why.clone(), |host| why.replace(host, "HOST"))
        })?;

        let retry_after = crate::retry_after(response.headers(), std::time::SystemTime::now());
        Ok(Reply { status: response.status(), retry_after, response })
    }
}

fn client_builder(url: &Url, tls: &Properties) -> Result<ClientBuilder, ClientError> {
    let tls = if url.scheme() == "https" {
        Tls::from_properties(tls)?.rustls_config()
    } else {
        trust_nothing().map_err(|error| ClientError::Security(format!("cannot set up TLS: {error}")))?
    };
    Ok(Client::builder()
        .tls_backend_preconfigured(tls)
        .user_agent(USER_AGENT)
        .connect_timeout(CONNECT_TIMEOUT)
        // A redirect could carry secrets elsewhere.
        .redirect(redirect::Policy::none())
        // A delivery must not fail on a stale connection.
        .pool_max_idle_per_host(0))
}

fn build(builder: ClientBuilder) -> Result<Client, ClientError> {
    builder.build().map_err(|error| ClientError::Config(format!("cannot create an HTTP client: {error}")))
}

/// `reqwest` needs a TLS configuration even if it never uses it.
fn trust_nothing() -> Result<rustls::ClientConfig, rustls::Error> {
    #[expect(deprecated, reason = "this config never makes a handshake")]
    let builder = rustls::ClientConfig::builder_with_provider(rustls::crypto::ring::default_provider().into());
    let builder = builder.with_safe_default_protocol_versions()?;
    Ok(builder.with_root_certificates(rustls::RootCertStore::empty()).with_no_client_auth())
}
