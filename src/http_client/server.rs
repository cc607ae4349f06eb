//! One server of a service: its URL, its TLS config and its credentials.

use std::time::Duration;

use logbus_client::security::Tls;
use logbus_client::{ClientError, Properties};
use logbus_model::base64_encode;
use reqwest::header::HeaderValue;
use reqwest::{Client, ClientBuilder, Url, redirect};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// A server.
pub struct Server {
    /// The base URL, without a trailing slash.
    pub(crate) url: String,
    pub(crate) http: Client,
    /// The `Authorization` header.
    pub authorization: Option<HeaderValue>,
    /// Whether credentials are configured, but not for this server.
    pub credentials_withheld: bool,
}

impl Server {
    /// Creates a server without credentials. `tls` has Kafka's `ssl.*` configs.
    pub fn new(url: &Url, tls: &Properties) -> Result<Server, ClientError> {
        // Servers are reached directly, as brokers are.
        let http = build(client_builder(url, tls)?.no_proxy())?;
        let url = url.as_str().trim_end_matches('/').to_owned();
        Ok(Server { url, http, authorization: None, credentials_withheld: false })
    }
}

pub(crate) fn client_builder(url: &Url, tls: &Properties) -> Result<ClientBuilder, ClientError> {
    let tls = if url.scheme() == "https" {
        Tls::from_properties(tls)?.rustls_config()
    } else {
        trust_nothing().map_err(|error| ClientError::Security(format!("cannot set up TLS: {error}")))?
    };
    Ok(Client::builder()
        .tls_backend_preconfigured(tls)
        .user_agent(concat!("logbus/", env!("CARGO_PKG_VERSION")))
        .connect_timeout(CONNECT_TIMEOUT)
        // Servers forward requests to their leader themselves. A redirect could carry secrets elsewhere.
        .redirect(redirect::Policy::none())
        // The client may outlive the runtime that opened a connection, and a change must not fail on a stale one.
        .pool_max_idle_per_host(0))
}

pub(crate) fn build(builder: ClientBuilder) -> Result<Client, ClientError> {
    builder.build().map_err(|error| ClientError::Config(format!("cannot create an HTTP client: {error}")))
}

/// Parses a base URL. The error does not quote it.
pub fn parse_url(text: &str) -> Result<Url, String> {
    let has_scheme = text
        .split_once("://")
        .is_some_and(|(scheme, _)| scheme.eq_ignore_ascii_case("http") || scheme.eq_ignore_ascii_case("https"));
    if !has_scheme {
        return Err("expected http://HOST:PORT or https://HOST:PORT".to_owned());
    }
    let url = Url::parse(text).map_err(|error| error.to_string())?;
    if url.query().is_some() || url.fragment().is_some() {
        return Err("it must not have a query or a fragment".to_owned());
    }
    Ok(url)
}

/// Returns the `Authorization` header for `USER:PASSWORD`.
pub fn basic_authorization(user_info: &[u8]) -> Result<HeaderValue, ClientError> {
    authorization("Basic", &base64_encode(user_info))
}

/// Returns an `Authorization` header.
pub fn authorization(scheme: &str, credentials: &str) -> Result<HeaderValue, ClientError> {
    let invalid = |_| ClientError::Config(format!("the {scheme} credentials contain an invalid character"));
    let mut value = HeaderValue::from_str(&format!("{scheme} {credentials}")).map_err(invalid)?;
    value.set_sensitive(true);
    Ok(value)
}

/// `reqwest` needs a TLS configuration even if it never uses it.
fn trust_nothing() -> Result<rustls::ClientConfig, rustls::Error> {
    let builder = rustls::ClientConfig::builder_with_provider(rustls::crypto::ring::default_provider().into());
    let builder = builder.with_safe_default_protocol_versions()?;
    Ok(builder.with_root_certificates(rustls::RootCertStore::empty()).with_no_client_auth())
}
