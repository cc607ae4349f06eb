//! The workers' URLs, and the credentials that each of them may receive.

use std::time::Duration;

use logbus_client::security::Tls;
use logbus_client::{ClientError, Guard, Properties};
use logbus_model::base64_encode;
use reqwest::header::HeaderValue;
use reqwest::{Client, Url, redirect};

use crate::secrets::mask_inline;

/// The config with the workers' URLs, separated by commas.
pub const URL_CONFIG: &str = "logbus.connect.url";
const USERNAME_CONFIG: &str = "logbus.connect.username";
const PASSWORD_CONFIG: &str = "logbus.connect.password";
const PREFIX: &str = "logbus.connect.";

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// A worker of a Connect cluster.
pub struct Worker {
    /// The base URL, without a trailing slash.
    pub url: String,
    pub http: Client,
    pub authorization: Option<HeaderValue>,
    /// Whether credentials are configured, but not for this worker.
    pub credentials_withheld: bool,
}

/// Returns whether a client config identifies the user to Connect.
pub fn is_credential(key: &str) -> bool {
    // The prefix covers `ssl.keystore.*` and `ssl.key.password`.
    key == USERNAME_CONFIG || key == PASSWORD_CONFIG || key.starts_with("logbus.connect.ssl.key")
}

/// Returns the workers in `url_override`, or else those in the properties.
pub fn from_properties(url_override: Option<&str>, properties: &Properties) -> Result<Vec<Worker>, ClientError> {
    let configured = parse_urls(properties.get(URL_CONFIG).unwrap_or_default())?;
    let urls = url_override.map_or_else(|| Ok(configured.clone()), parse_urls)?;
    // A file without a URL was named together with the override. A profile may be in use without the user noticing.
    let is_unbound = configured.is_empty() && properties.get(Guard::PROFILE).is_none();
    let worker = |url: &Url| {
        let is_trusted = is_unbound || configured.iter().any(|known| known.origin() == url.origin());
        Ok(Worker {
            url: url.as_str().trim_end_matches('/').to_owned(),
            http: http_client(url, properties, is_trusted)?,
            authorization: authorization(properties)?.filter(|_| is_trusted),
            credentials_withheld: !is_trusted && properties.iter().any(|(key, _)| is_credential(key)),
        })
    };
    urls.iter().map(worker).collect()
}

fn parse_urls(list: &str) -> Result<Vec<Url>, ClientError> {
    // Checked before splitting and parsing, whose errors would quote a part of the password.
    if list.contains('@') {
        return Err(ClientError::Config(format!(
            "the Connect URL must not contain credentials: set {USERNAME_CONFIG} and {PASSWORD_CONFIG} instead"
        )));
    }
    list.split(',').map(str::trim).filter(|text| !text.is_empty()).map(parse_url).collect()
}

fn parse_url(text: &str) -> Result<Url, ClientError> {
    let invalid = |why: &str| ClientError::Config(format!("invalid Connect URL {}: {why}", mask_inline(text)));
    let has_scheme = text
        .split_once("://")
        .is_some_and(|(scheme, _)| scheme.eq_ignore_ascii_case("http") || scheme.eq_ignore_ascii_case("https"));
    if !has_scheme {
        return Err(invalid("expected http://HOST:PORT or https://HOST:PORT"));
    }
    let url = Url::parse(text).map_err(|error| invalid(&error.to_string()))?;
    if url.query().is_some() || url.fragment().is_some() {
        return Err(invalid("it must not have a query or a fragment"));
    }
    Ok(url)
}

fn authorization(properties: &Properties) -> Result<Option<HeaderValue>, ClientError> {
    let (user, password) = match (properties.get(USERNAME_CONFIG), properties.get(PASSWORD_CONFIG)) {
        (None, None) => return Ok(None),
        (Some(user), Some(password)) => (user, password),
        _ => return Err(ClientError::Config(format!("set both {USERNAME_CONFIG} and {PASSWORD_CONFIG}, or neither"))),
    };
    let text = format!("Basic {}", base64_encode(format!("{user}:{password}").as_bytes()));
    let mut value = HeaderValue::from_str(&text).map_err(|error| ClientError::Config(error.to_string()))?;
    value.set_sensitive(true);
    Ok(Some(value))
}

fn http_client(url: &Url, properties: &Properties, with_credentials: bool) -> Result<Client, ClientError> {
    let tls = if url.scheme() == "https" {
        let allowed = properties.iter().filter(|(key, _)| with_credentials || !is_credential(key));
        let ssl = allowed.filter_map(|(key, value)| Some((key.strip_prefix(PREFIX)?.to_owned(), value.to_owned())));
        Tls::from_properties(&ssl.collect())?.rustls_config()
    } else {
        trust_nothing().map_err(|error| ClientError::Security(format!("cannot set up TLS: {error}")))?
    };
    Client::builder()
        .tls_backend_preconfigured(tls)
        .user_agent(concat!("logbus/", env!("CARGO_PKG_VERSION")))
        .connect_timeout(CONNECT_TIMEOUT)
        // Workers forward requests to the leader themselves. A redirect could carry a config's secrets elsewhere.
        .redirect(redirect::Policy::none())
        // Workers are reached directly, as brokers are.
        .no_proxy()
        // The client may outlive the runtime that opened a connection, and a change must not fail on a stale one.
        .pool_max_idle_per_host(0)
        .build()
        .map_err(|error| ClientError::Config(format!("cannot create an HTTP client: {error}")))
}

/// `reqwest` needs a TLS configuration even if it never uses it.
fn trust_nothing() -> Result<rustls::ClientConfig, rustls::Error> {
    let builder = rustls::ClientConfig::builder_with_provider(rustls::crypto::ring::default_provider().into());
    let builder = builder.with_safe_default_protocol_versions()?;
    Ok(builder.with_root_certificates(rustls::RootCertStore::empty()).with_no_client_auth())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_authenticated(url: &str, configs: &str) -> bool {
        let text = format!("{USERNAME_CONFIG}=ann\n{PASSWORD_CONFIG}=pw\n{configs}");
        from_properties(Some(url), &Properties::parse(text.as_bytes()).unwrap()).unwrap()[0].authorization.is_some()
    }

    #[test]
    fn credentials_go_only_to_the_configured_workers() {
        let configured = "logbus.connect.url=http://a:8083, http://b:8083/";
        assert!(is_authenticated("http://B:8083", configured));
        assert!(!is_authenticated("http://c:8083", configured));
        assert!(!is_authenticated("http://a:8084", configured));
        assert!(is_authenticated("http://c:8083", ""));
        assert!(!is_authenticated("http://c:8083", "logbus.profile=prod"));
    }

    #[test]
    fn invalid_urls_are_refused_without_showing_a_password() {
        for url in ["localhost:8083", "ftp://a", "http://", "http://ann:s3,cret@a", "http://a?password=s3"] {
            let error = parse_urls(url).unwrap_err().to_string();
            assert!(error.contains("Connect URL") && !error.contains("s3"), "{error}");
        }
    }
}
