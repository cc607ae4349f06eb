//! The `sasl.oauthbearer.*` configs, and the allowlists for the URLs and files in them.

use crate::security::sasl::java_property;
use crate::{ClientError, Properties, Result};

/// The URL of the token provider.
pub(crate) const TOKEN_URL: &str = "sasl.oauthbearer.token.endpoint.url";

const ALLOWED_URLS: &str = "org.apache.kafka.sasl.oauthbearer.allowed.urls";
const ALLOWED_FILES: &str = "org.apache.kafka.sasl.oauthbearer.allowed.files";

/// A config reader. `oauthbearer.NAME` takes precedence over `NAME`, as for every mechanism.
#[derive(Clone, Copy)]
pub(crate) struct Settings<'a>(pub &'a Properties);

impl<'a> Settings<'a> {
    /// Returns a config value, unless it is empty.
    pub fn get(self, name: &str) -> Option<&'a str> {
        let prefixed = self.0.get(&format!("oauthbearer.{name}"));
        prefixed.or_else(|| self.0.get(name)).filter(|text| !text.is_empty())
    }

    /// Returns a required config value.
    pub fn required(self, name: &str) -> Result<&'a str> {
        let missing = || ClientError::Security(format!("The OAuth configuration option {name} value is required"));
        self.get(name).ok_or_else(missing)
    }

    /// Parses a config value as a number, or returns the default.
    pub fn number<T: std::str::FromStr>(self, name: &str, default: T) -> Result<T> {
        let invalid = |text: &str| ClientError::Config(format!("{name}={text} is not a number or is out of range"));
        self.get(name).map_or(Ok(default), |text| text.parse().map_err(|_| invalid(text)))
    }

    /// Returns the path in a config, if Kafka's file allowlist permits it.
    pub fn file(self, name: &str) -> Result<&'a str> {
        let path = self.required(name)?;
        check_allowed("file", name, path, ALLOWED_FILES, java_property(ALLOWED_FILES).as_deref())?;
        Ok(path)
    }
}

/// Rejects a URL that is not in the allowlist system property. Kafka has this rule so that a user who can write configs
/// cannot send secrets to, or get tokens from, an arbitrary server.
pub(crate) fn check_url(name: &str, url: &str) -> Result<()> {
    let allowed = java_property(ALLOWED_URLS);
    // Nothing is sent to a file, so a file URL is rejected only if an allowlist exists and omits it.
    if allowed.is_none() && url.starts_with("file:") {
        return Ok(());
    }
    check_allowed("URL", name, url, ALLOWED_URLS, allowed.as_deref())
}

/// Like [`check_url`], for a config that is not Kafka's own: any URL is allowed unless there is an allowlist.
pub(crate) fn check_url_if_restricted(name: &str, url: &str) -> Result<()> {
    java_property(ALLOWED_URLS).map_or(Ok(()), |allowed| check_allowed("URL", name, url, ALLOWED_URLS, Some(&allowed)))
}

fn check_allowed(kind: &str, name: &str, value: &str, property: &str, allowed: Option<&str>) -> Result<()> {
    if allowed.unwrap_or_default().split(',').any(|one| one.trim() == value) {
        return Ok(());
    }
    Err(ClientError::Security(format!(
        "Invalid value {value} for configuration {name}: The {kind} cannot be accessed due to restrictions. Update the \
         system property '{property}' to allow the {kind} to be accessed: KAFKA_OPTS=\"-D{property}={value}\""
    )))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn allows_only_urls_in_the_system_property() {
        let check = |allowed| check_allowed("URL", "u", "https://a/t", ALLOWED_URLS, allowed);
        assert!(check(Some("https://b, https://a/t ")).is_ok());
        for allowed in [None, Some(""), Some("https://a"), Some("https://a/t/")] {
            let text = check(allowed).unwrap_err().to_string();
            assert!(text.contains("due to restrictions") && text.contains("allowed.urls=https://a/t\""), "{text}");
        }
    }

    #[test]
    fn mechanism_prefixed_configs_take_precedence() {
        let mut properties = Properties::default();
        properties.set("sasl.oauthbearer.scope", "all");
        properties.set("oauthbearer.sasl.oauthbearer.scope", "own");
        properties.set("sasl.login.retry.backoff.ms", "x");
        let settings = Settings(&properties);
        assert_eq!(settings.get("sasl.oauthbearer.scope"), Some("own"));
        assert!(
            settings.number("sasl.login.retry.backoff.ms", 1).unwrap_err().to_string().contains("=x is not a number")
        );
        assert!(settings.required(TOKEN_URL).unwrap_err().to_string().contains("value is required"));
    }
}
