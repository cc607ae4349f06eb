//! The workers' URLs, and the credentials that each of them may receive.

use logbus_client::{ClientError, Guard, Properties};
use logbus_http_client::{HeaderValue, Server, Url, basic_authorization, parse_url};

use crate::secrets::mask_inline;

/// The config with the workers' URLs, separated by commas.
pub const URL_CONFIG: &str = "logbus.connect.url";
const USERNAME_CONFIG: &str = "logbus.connect.username";
const PASSWORD_CONFIG: &str = "logbus.connect.password";
pub(crate) const PREFIX: &str = "logbus.connect.";

/// Returns whether a client config identifies the user to Connect.
pub(crate) fn is_credential(key: &str) -> bool {
    // The prefix covers `ssl.keystore.*` and `ssl.key.password`.
    key == USERNAME_CONFIG || key == PASSWORD_CONFIG || key.starts_with("logbus.connect.ssl.key")
}

/// Returns the workers in `url_override`, or else those in the properties.
pub(crate) fn from_properties(url_override: Option<&str>, properties: &Properties) -> Result<Vec<Server>, ClientError> {
    let configured = parse_urls(properties.get(URL_CONFIG).unwrap_or_default())?;
    let urls = url_override.map_or_else(|| Ok(configured.clone()), parse_urls)?;
    // A file without a URL was named together with the override. A profile may be in use without the user noticing.
    let is_unbound = configured.is_empty() && properties.get(Guard::PROFILE).is_none();
    let worker = |url: &Url| {
        let is_trusted = is_unbound || configured.iter().any(|known| known.origin() == url.origin());
        let allowed = properties.iter().filter(|(key, _)| is_trusted || !is_credential(key));
        let tls = allowed.filter_map(|(key, value)| Some((key.strip_prefix(PREFIX)?.to_owned(), value.to_owned())));
        let mut worker = Server::new(url, &tls.collect(), properties)?;
        worker.authorization = authorization(properties)?.filter(|_| is_trusted);
        worker.credentials_withheld = !is_trusted && properties.iter().any(|(key, _)| is_credential(key));
        Ok(worker)
    };
    urls.iter().map(worker).collect()
}

pub(crate) fn parse_urls(list: &str) -> Result<Vec<Url>, ClientError> {
    // Checked before splitting and parsing, whose errors would quote a part of the password.
    if list.contains('@') {
        return Err(ClientError::Config(format!(
            "the Connect URL must not contain credentials: set {USERNAME_CONFIG} and {PASSWORD_CONFIG} instead"
        )));
    }
    let parse = |text| {
        parse_url(text).map_err(|why| ClientError::Config(format!("invalid Connect URL {}: {why}", mask_inline(text))))
    };
    list.split(',').map(str::trim).filter(|text| !text.is_empty()).map(parse).collect()
}

fn authorization(properties: &Properties) -> Result<Option<HeaderValue>, ClientError> {
    let (user, password) = match (properties.get(USERNAME_CONFIG), properties.get(PASSWORD_CONFIG)) {
        (None, None) => return Ok(None),
        (Some(user), Some(password)) => (user, password),
        _ => return Err(ClientError::Config(format!("set both {USERNAME_CONFIG} and {PASSWORD_CONFIG}, or neither"))),
    };
    basic_authorization(format!("{user}:{password}").as_bytes()).map(Some)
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
