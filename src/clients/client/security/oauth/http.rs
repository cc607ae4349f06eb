//! HTTP requests to an identity provider: trust, timeouts, redirects and the response size limit.

use std::collections::BTreeMap;
use std::error::Error;
use std::sync::OnceLock;
use std::time::Duration;

use reqwest::header::{ACCEPT, AUTHORIZATION, CACHE_CONTROL, CONTENT_TYPE, LOCATION};
use reqwest::{Client, Url, redirect};

use super::proxy::Proxies;
use crate::security::TlsFailure;
use crate::security::sasl::java_property;
use crate::security::tls::{self, Roots};
use crate::{BoxFuture, ClientError, Properties, Result};
use logbus_credentials::oauth::request::Form;
use logbus_credentials::protocols;

const MAX_RESPONSE_BYTES: usize = 1 << 20;
const MAX_REDIRECTS: usize = 5;

/// The configs for trusted certificates and TLS versions.
const TRUST_CONFIGS: &[&str] = &[
    "ssl.truststore.location",
    "ssl.truststore.type",
    "ssl.truststore.password",
    "ssl.truststore.certificates",
    "ssl.enabled.protocols",
];

/// An HTTP client for one endpoint.
pub struct Http {
    url: Url,
    /// An `http` endpoint works without usable trust settings, until it redirects to `https`.
    tls: std::result::Result<rustls::ClientConfig, String>,
    /// `None` for a service on this machine.
    proxies: Option<Proxies>,
    connect_timeout: Duration,
    read_timeout: Duration,
    /// Built by the first request.
    client: OnceLock<std::result::Result<Client, String>>,
}

/// Prints the URL without the parts that may be secret.
impl std::fmt::Display for Http {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&printable(&self.url))
    }
}

/// The response at the end of any redirects.
pub struct Response {
    /// The status.
    pub status: u16,
    /// The body.
    pub body: Vec<u8>,
}

/// A request that got no response.
pub struct HttpError {
    /// The cause.
    pub message: String,
    /// Whether a retry would fail in the same way.
    pub is_permanent: bool,
}

fn permanent(message: String) -> HttpError {
    HttpError { message, is_permanent: true }
}

impl Http {
    /// Creates a client for `url`, the value of the config `name`, with the timeouts of `sasl.login.*`.
    ///
    /// As in Kafka, the login module's `ssl.*` options select the trusted CAs. Without such options, the client trusts
    /// both the truststore for brokers and the system's CAs.
    ///
    /// # Errors
    /// [`ClientError::Security`] for an invalid URL or an unusable truststore.
    pub fn new(
        name: &str,
        url: &str,
        get: &dyn Fn(&str) -> Option<String>,
        options: &BTreeMap<String, String>,
    ) -> Result<Http> {
        let invalid = |why: &str| ClientError::Security(format!("{name}={url} is not a valid URL: {why}"));
        let url = Url::parse(url).map_err(|error| invalid(&error.to_string()))?;
        let tls = match url.scheme() {
            "https" => Ok(tls_config(get, options)?),
            "http" => tls_config(get, options).map_err(|error| error.to_string()),
            _ => return Err(invalid("only http, https and file are supported")),
        };
        let time = |name: &str, default: Duration| match get(name) {
            None => Ok(default),
            Some(text) => text
                .parse()
                .map(Duration::from_millis)
                .map_err(|_| ClientError::Config(format!("{name}={text} is not a number or is out of range"))),
        };
        Ok(Http {
            url,
            tls,
            proxies: Some(Proxies::from_system_properties(&java_property)?),
            connect_timeout: time("sasl.login.connect.timeout.ms", Duration::from_secs(10))?,
            read_timeout: time("sasl.login.read.timeout.ms", Duration::from_secs(30))?,
            client: OnceLock::new(),
        })
    }

    /// Posts a form, or sends a GET without one, and follows redirects.
    ///
    /// # Errors
    /// If there is no complete response within `sasl.login.read.timeout.ms`, or a redirect is unsafe.
    pub async fn request(&self, form: Option<&Form>) -> std::result::Result<Response, HttpError> {
        self.within_timeout(Box::pin(self.follow(form))).await
    }

    /// Configures the client for a service on this machine, which responds at once if it exists and has no proxy.
    pub(in crate::security) fn local(self) -> Http {
        Http { proxies: None, connect_timeout: Duration::from_secs(1), read_timeout: Duration::from_secs(5), ..self }
    }

    /// Sends a request to the same server, and does not follow redirects.
    pub(in crate::security) async fn execute(
        &self,
        request: reqwest::Request,
    ) -> std::result::Result<Response, HttpError> {
        self.within_timeout(Box::pin(async {
            let response = self.client(&self.url)?.execute(request).await.map_err(|e| self.describe(&e, &self.url))?;
            Ok(Response { status: response.status().as_u16(), body: self.read_body(response, &self.url).await? })
        }))
        .await
    }

    async fn within_timeout(
        &self,
        request: BoxFuture<'_, std::result::Result<Response, HttpError>>,
    ) -> std::result::Result<Response, HttpError> {
        tokio::time::timeout(self.read_timeout, request).await.unwrap_or_else(|_| {
            let message = format!("no response within {}", humantime::format_duration(self.read_timeout));
            Err(HttpError { message, is_permanent: false })
        })
    }

    /// Follows redirects itself: `reqwest` would repeat the body, which may hold an assertion, to another origin.
    async fn follow(&self, mut form: Option<&Form>) -> std::result::Result<Response, HttpError> {
        let mut url = self.url.clone();
        for _ in 0..=MAX_REDIRECTS {
            let response = self.send(&url, form).await?;
            let status = response.status().as_u16();
            let location = response.headers().get(LOCATION).filter(|_| matches!(status, 301..=303 | 307 | 308));
            let Some(location) = location else {
                return Ok(Response { status, body: self.read_body(response, &url).await? });
            };
            url = redirect_target(&url, &String::from_utf8_lossy(location.as_bytes()), form.is_some())
                .map_err(permanent)?;
            // 303 points to the result of the request (RFC 9110, 15.4.4).
            form = form.filter(|_| status != 303);
        }
        Err(permanent(format!("the server redirects more than {MAX_REDIRECTS} times; configure the final URL")))
    }

    fn client(&self, url: &Url) -> std::result::Result<&Client, HttpError> {
        if let ("https", Err(error)) = (url.scheme(), &self.tls) {
            return Err(permanent(error.clone()));
        }
        self.client.get_or_init(|| self.build_client()).as_ref().map_err(|error| permanent(error.clone()))
    }

    async fn send(&self, url: &Url, form: Option<&Form>) -> std::result::Result<reqwest::Response, HttpError> {
        let client = self.client(url)?;
        // `reqwest` would turn user information into a second Authorization header. These fail only for URLs without a host.
        let mut target = url.clone();
        let _ = (target.set_username(""), target.set_password(None));
        let mut request = match form {
            None => client.get(target),
            Some(form) => {
                client.post(target).header(CONTENT_TYPE, "application/x-www-form-urlencoded").body(form.body.clone())
            }
        };
        if let Some(authorization) = form.and_then(|form| form.authorization.as_deref()) {
            request = request.header(AUTHORIZATION, authorization);
        }
        let request = request.header(ACCEPT, "application/json").header(CACHE_CONTROL, "no-cache");
        request.send().await.map_err(|error| self.describe(&error, url))
    }

    async fn read_body(&self, mut response: reqwest::Response, url: &Url) -> std::result::Result<Vec<u8>, HttpError> {
        let mut body = Vec::new();
        while let Some(chunk) = response.chunk().await.map_err(|error| self.describe(&error, url))? {
            if body.len() + chunk.len() > MAX_RESPONSE_BYTES {
                return Err(permanent(
                    "length limit exceeded: the response is larger than 1 MiB; check the URL".into(),
                ));
            }
            body.extend_from_slice(&chunk);
        }
        Ok(body)
    }

    fn build_client(&self) -> std::result::Result<Client, String> {
        let tls = self.tls.clone().or_else(|_| trust_nothing())?;
        let builder = Client::builder()
            .tls_backend_preconfigured(tls)
            .user_agent(concat!("logbus/", env!("CARGO_PKG_VERSION")))
            .connect_timeout(self.connect_timeout)
            .redirect(redirect::Policy::none())
            // Requests are minutes apart, and the client may outlive the runtime that opened a connection.
            .pool_max_idle_per_host(0);
        let builder = match &self.proxies {
            Some(proxies) => proxies.apply(builder),
            None => builder.no_proxy(),
        };
        builder.build().map_err(|error| format!("cannot create an HTTP client: {error}"))
    }

    /// Reports the innermost cause. The outer ones say only that a request failed, and print the whole URL.
    fn describe(&self, error: &reqwest::Error, url: &Url) -> HttpError {
        let mut cause: &(dyn Error + 'static) = error;
        while let Some(inner) = inner_error(cause) {
            cause = inner;
        }
        let tls = cause.downcast_ref::<rustls::Error>().map(|tls| TlsFailure::of(&std::io::Error::other(tls.clone())));
        let is_permanent = matches!(tls, Some(TlsFailure::Certificate(_) | TlsFailure::NotTls));
        let mut message = match tls {
            Some(TlsFailure::NotTls) => "the server does not use TLS".to_owned(),
            Some(TlsFailure::Refused(alert)) => format!("the server rejected the TLS handshake: {alert}"),
            Some(failure) => failure.to_string(),
            None if error.is_timeout() => {
                format!("connection timed out after {}", humantime::format_duration(self.connect_timeout))
            }
            None => {
                let text = cause.to_string();
                text.split(" (os error").next().unwrap_or(&text).to_lowercase()
            }
        };
        if *url != self.url {
            message.push_str(&format!(" (after a redirect to {})", printable(url)));
        }
        if let Some(setting) = self.proxies.as_ref().and_then(|proxies| proxies.setting_for(url)) {
            message.push_str(&format!(" ({setting} is set)"));
        }
        HttpError { message, is_permanent }
    }
}

/// Like `source`, but does not skip the error that an I/O error wraps.
fn inner_error<'a>(error: &'a (dyn Error + 'static)) -> Option<&'a (dyn Error + 'static)> {
    match error.downcast_ref::<std::io::Error>() {
        Some(io) => io.get_ref().map(|inner| inner as &(dyn Error + 'static)),
        None => error.source(),
    }
}

/// Returns a URL without user information and query.
fn printable(url: &Url) -> String {
    let port = url.port().map(|port| format!(":{port}")).unwrap_or_default();
    format!("{}://{}{port}{}", url.scheme(), url.host_str().unwrap_or_default(), url.path())
}

/// Resolves a `Location` header, and refuses to leave TLS or to carry credentials to another origin.
fn redirect_target(from: &Url, location: &str, has_credentials: bool) -> std::result::Result<Url, String> {
    let to = from.join(location).map_err(|error| format!("the server redirects to an invalid URL ({error})"))?;
    if to.scheme() != "https" && to.scheme() != from.scheme() {
        return Err(format!(
            "the server redirects to {}, which is not followed because it is not https",
            printable(&to)
        ));
    }
    if has_credentials && to.origin() != from.origin() {
        return Err(format!(
            "the server redirects to {}, and credentials are not sent to another origin; configure that URL if you \
             trust it",
            printable(&to)
        ));
    }
    Ok(to)
}

fn tls_config(
    get: &dyn Fn(&str) -> Option<String>,
    options: &BTreeMap<String, String>,
) -> Result<rustls::ClientConfig> {
    let mut properties = Properties::default();
    // The provider's host name is always verified, as `https` requires.
    let module_options =
        options.iter().filter(|(name, _)| name.starts_with("ssl.") && *name != "ssl.endpoint.identification.algorithm");
    module_options.for_each(|(name, value)| properties.set(name, value));
    if properties.iter().next().is_some() {
        return tls::client_config(&properties, Roots::TrustStore);
    }
    for name in TRUST_CONFIGS {
        if let Some(value) = get(name).filter(|value| !value.is_empty()) {
            properties.set(name, value);
        }
    }
    tls::client_config(&properties, Roots::TrustStoreAndSystem)
}

/// `reqwest` needs a TLS configuration even if it never uses it.
fn trust_nothing() -> std::result::Result<rustls::ClientConfig, String> {
    let provider = protocols::provider("").map_err(|error| error.to_string())?;
    let builder = rustls::ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
    let builder = builder.map_err(|error| error.to_string())?;
    Ok(builder.with_root_certificates(rustls::RootCertStore::empty()).with_no_client_auth())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn redirects_keep_tls_and_keep_credentials_within_the_origin() {
        for (from, location, with_credentials, without) in [
            ("https://idp.example/a", "/b", true, true),
            ("https://idp.example/a", "https://idp.example:443/b", true, true),
            ("https://idp.example/a", "https://idp.example:8443/b", false, true),
            ("https://idp.example/a", "//other.example/b", false, true),
            ("https://idp.example/a", "https://idp.example@other.example/b", false, true),
            ("https://idp.example/a", "http://idp.example/b", false, false),
            ("http://idp.example/a", "https://idp.example/b", false, true),
            ("http://idp.example/a", "file:///etc/keys", false, false),
            ("http://idp.example/a", "http://[", false, false),
        ] {
            let is_followed =
                |has_credentials| redirect_target(&from.parse().unwrap(), location, has_credentials).is_ok();
            assert_eq!((is_followed(true), is_followed(false)), (with_credentials, without), "{from} to {location}");
        }
    }
}
