//! One server of a service: its URL, its TLS config and its credentials.

use std::time::Duration;

use logbus_client::security::{Tls, TokenProvider};
use logbus_client::{ClientError, Properties};
use logbus_model::base64_encode;
use logbus_route::Route;
use reqwest::Url;
use reqwest::header::{HeaderMap, HeaderValue};

/// A server.
pub struct Server {
    /// The base URL, without a trailing slash.
    pub(crate) url: String,
    pub(crate) tls: Option<Tls>,
    pub(crate) route: Route,
    /// The `Authorization` header.
    pub authorization: Option<HeaderValue>,
    /// The source of bearer tokens, which take the place of `authorization` in the requests of [`crate::Servers`].
    pub tokens: Option<TokenProvider>,
    /// Further headers that select the identity.
    pub identity_headers: HeaderMap,
    /// Whether credentials are configured, but not for this server.
    pub credentials_withheld: bool,
}

impl Server {
    /// Creates a server without credentials. `tls` has Kafka's `ssl.*` configs, and `cluster` has the route, which is the
    /// same as to the brokers.
    pub fn new(url: &Url, tls: &Properties, cluster: &Properties) -> Result<Server, ClientError> {
        let tls = (url.scheme() == "https").then(|| Tls::from_properties(tls)).transpose()?;
        let url = url.as_str().trim_end_matches('/').to_owned();
        let route = logbus_client::route(cluster)?;
        Ok(Server {
            url,
            tls,
            route,
            authorization: None,
            tokens: None,
            identity_headers: HeaderMap::new(),
            credentials_withheld: false,
        })
    }

    /// Returns the `Authorization` header with the current token, if the server takes tokens.
    pub(crate) async fn bearer(&self, timeout: Duration) -> Result<Option<HeaderValue>, String> {
        let Some(tokens) = &self.tokens else { return Ok(None) };
        authorization("Bearer", &tokens.token_within(timeout).await?).map(Some).map_err(|error| error.to_string())
    }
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
