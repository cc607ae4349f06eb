//! Selects the proxy for requests to an identity provider.
//!
//! Java's system properties in `KAFKA_OPTS` take precedence, because that is how Kafka is configured. Without them, `reqwest`
//! reads `HTTPS_PROXY`, `HTTP_PROXY`, `ALL_PROXY` and `NO_PROXY`.

use reqwest::{ClientBuilder, Proxy, Url};

use crate::{ClientError, Result};

/// Java's default for `http.nonProxyHosts`.
const LOOPBACK: &str = "localhost|127.*|[::1]";

/// The proxy settings of this process.
#[derive(Clone)]
pub(crate) struct Proxies {
    http: Option<Url>,
    https: Option<Url>,
    non_proxy_hosts: String,
}

impl Proxies {
    /// Reads `http.proxyHost`, `https.proxyHost`, their ports and `http.nonProxyHosts`.
    ///
    /// # Errors
    /// If a host and its port do not form an address.
    pub fn from_system_properties(property: &dyn Fn(&str) -> Option<String>) -> Result<Proxies> {
        let proxy = |scheme: &str, default_port: &str| -> Result<Option<Url>> {
            let Some(host) = property(&format!("{scheme}.proxyHost")).filter(|host| !host.is_empty()) else {
                return Ok(None);
            };
            let port = property(&format!("{scheme}.proxyPort")).unwrap_or_else(|| default_port.to_owned());
            let url = Url::parse(&format!("http://{host}:{port}")).ok().filter(|url| url.path() == "/");
            url.map(Some).ok_or_else(|| {
                ClientError::Security(format!(
                    "{scheme}.proxyHost and {scheme}.proxyPort in KAFKA_OPTS must be a host name and a port number"
                ))
            })
        };
        Ok(Proxies {
            http: proxy("http", "80")?,
            https: proxy("https", "443")?,
            non_proxy_hosts: property("http.nonProxyHosts").unwrap_or_else(|| LOOPBACK.to_owned()),
        })
    }

    fn has_system_properties(&self) -> bool {
        self.http.is_some() || self.https.is_some()
    }

    /// Configures a client with these proxies.
    pub fn apply(&self, builder: ClientBuilder) -> ClientBuilder {
        if self.has_system_properties() {
            let proxies = self.clone();
            builder.proxy(Proxy::custom(move |url| proxies.for_url(url).cloned()))
        } else if cfg!(test) {
            // Unit tests share the developer's environment.
            builder.no_proxy()
        } else {
            builder
        }
    }

    fn for_url(&self, url: &Url) -> Option<&Url> {
        let host = url.host_str()?;
        let matches = |pattern: &str| match (pattern.strip_prefix('*'), pattern.strip_suffix('*')) {
            (Some(_), Some(_)) => host.contains(pattern.trim_matches('*')),
            (Some(suffix), None) => host.ends_with(suffix),
            (None, Some(prefix)) => host.starts_with(prefix),
            (None, None) => host == pattern,
        };
        if self.non_proxy_hosts.to_ascii_lowercase().split('|').any(matches) {
            return None;
        }
        if url.scheme() == "https" { self.https.as_ref() } else { self.http.as_ref() }
    }

    /// Names the setting that may send requests for `url` to a proxy. Its value is left out: it can hold a password.
    pub fn setting_for(&self, url: &Url) -> Option<String> {
        if self.has_system_properties() || cfg!(test) {
            return self.for_url(url).map(|_| format!("{}.proxyHost", url.scheme()));
        }
        let names = [url.scheme(), "all"].map(|prefix| format!("{prefix}_proxy"));
        let mut names = names.into_iter().flat_map(|name| [name.to_ascii_uppercase(), name]);
        names.find(|name| std::env::var_os(name).is_some_and(|value| !value.is_empty()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn proxies(pairs: &[(&str, &str)]) -> Result<Proxies> {
        let property = |name: &str| pairs.iter().find(|(key, _)| *key == name).map(|(_, value)| (*value).to_owned());
        Proxies::from_system_properties(&property)
    }

    #[test]
    fn java_system_properties_select_the_proxy_by_scheme_and_host() {
        let selected = |pairs: &[(&str, &str)], url: &str| {
            proxies(pairs).unwrap().for_url(&url.parse().unwrap()).map(Url::to_string)
        };
        let https = [("https.proxyHost", "proxy.example"), ("https.proxyPort", "3128")];
        assert_eq!(selected(&https, "https://idp.example/").as_deref(), Some("http://proxy.example:3128/"));
        assert_eq!(selected(&https, "http://idp.example/"), None);
        assert_eq!(selected(&https, "https://127.0.0.1/"), None);
        let except = [https[0], ("http.nonProxyHosts", "*.Corp.example|10.*|idp")];
        for direct in ["https://a.corp.example/", "https://10.0.0.1/", "https://idp/"] {
            assert_eq!(selected(&except, direct), None, "{direct}");
        }
        assert!(selected(&except, "https://idp.example/").is_some());
        assert!(proxies(&[https[0], ("https.proxyPort", "x")]).is_err());
        assert!(proxies(&[("http.proxyHost", "http://proxy.example")]).is_err());
    }
}
