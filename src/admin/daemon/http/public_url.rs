//! The URL under which users reach the daemon, which differs from its own address behind a reverse proxy.

use axum::extract::{ConnectInfo, Request, State};
use axum::http::Uri;
use axum::http::header::HOST;
use axum::http::request::Parts;
use axum::middleware::Next;
use axum::response::{IntoResponse as _, Redirect, Response};

use crate::{ConnectionInfo, Daemon};

/// The first segments of the daemon's own paths. As a prefix, they would be ambiguous.
const RESERVED: [&str; 7] = ["api", "v3", "web", "metrics", "healthz", "readyz", "openapi.json"];

/// The configured origin and path prefix.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PublicUrl {
    origin: Option<String>,
    prefix: String,
}

impl PublicUrl {
    /// Creates the URL from an external URL, a path prefix, or both. The path of the external URL is also the prefix.
    ///
    /// # Errors
    /// Returns a message if either is malformed, or they disagree.
    pub fn new(external_url: Option<&str>, path_prefix: Option<&str>) -> Result<PublicUrl, String> {
        let prefix = path_prefix.map(parse_prefix).transpose()?.unwrap_or_default();
        let Some(url) = external_url else { return Ok(PublicUrl { origin: None, prefix }) };
        let invalid = || format!("the external URL {url} is invalid: write it as https://HOST[:PORT][/PATH]");
        let uri = url.parse::<Uri>().ok().filter(|_| !url.contains(['?', '#', '@'])).ok_or_else(invalid)?;
        let (scheme, default_port) = match uri.scheme_str() {
            Some("https") => ("https", ":443"),
            Some("http") => ("http", ":80"),
            _ => return Err(invalid()),
        };
        // Browsers send an origin in this form.
        let authority = uri.authority().ok_or_else(invalid)?.as_str().to_ascii_lowercase();
        let origin = Some(format!("{scheme}://{}", authority.strip_suffix(default_port).unwrap_or(&authority)));
        match parse_prefix(uri.path())? {
            path if path.is_empty() => Ok(PublicUrl { origin, prefix }),
            path if prefix.is_empty() || prefix == path => Ok(PublicUrl { origin, prefix: path }),
            _ => Err(format!("the path of the external URL {url} differs from the path prefix {prefix}; set only one")),
        }
    }

    /// Returns the scheme, host and port of the external URL.
    pub fn origin(&self) -> Option<&str> {
        self.origin.as_deref()
    }

    /// Returns the path prefix, which is empty or starts with a slash.
    pub fn prefix(&self) -> &str {
        &self.prefix
    }
}

fn parse_prefix(text: &str) -> Result<String, String> {
    let segments: Vec<&str> = text.split('/').filter(|segment| !segment.is_empty()).collect();
    let is_valid = |segment: &&str| segment.bytes().all(is_unreserved) && !matches!(*segment, "." | "..");
    if !segments.iter().all(is_valid) {
        return Err(format!("the path prefix {text} is invalid: use letters, digits and `/-._~`, as in /kafka"));
    }
    if let Some(first) = segments.first().filter(|first| RESERVED.contains(first)) {
        return Err(format!("the path prefix {text} is invalid: the daemon has a route /{first}; choose another"));
    }
    Ok(segments.iter().flat_map(|segment| ["/", segment]).collect())
}

/// The daemon's location, as the client of one request sees it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Site {
    /// The URL of the daemon without a final slash. Without a valid `Host` header, it is only the prefix.
    pub(crate) url: String,
    pub(crate) prefix: String,
    pub(crate) cookie_path: String,
    pub(crate) is_https: bool,
}

impl Site {
    pub(crate) fn of(request: &Parts) -> Site {
        request.extensions.get::<Site>().cloned().unwrap_or_default()
    }

    fn new(public: &PublicUrl, request: &Request, has_prefix: bool) -> Site {
        let headers = request.headers();
        let host = headers.get(HOST).and_then(|host| host.to_str().ok());
        // The header is echoed into links, so accept only the characters of an authority.
        let is_valid =
            |h: &&str| h.len() <= 255 && h.bytes().all(|b| b.is_ascii_alphanumeric() || b"-._:[]".contains(&b));
        let is_tls = request.extensions().get::<ConnectInfo<ConnectionInfo>>().is_some_and(|info| info.0.is_tls);
        let own = || Some(format!("{}://{}", if is_tls { "https" } else { "http" }, host.filter(is_valid)?));
        let origin = public.origin.clone().or_else(own).unwrap_or_default();
        // A browser that bypasses the proxy and omits the prefix would never send a cookie for the prefix.
        let is_below_prefix =
            has_prefix || headers.contains_key("x-forwarded-for") || headers.contains_key("forwarded");
        Site {
            url: format!("{origin}{}", public.prefix),
            prefix: public.prefix.clone(),
            cookie_path: format!("{}/", if is_below_prefix { &public.prefix } else { "" }),
            is_https: origin.starts_with("https:") || (is_tls && public.origin.is_none()),
        }
    }
}

/// Removes the path prefix, unless a proxy already has, and attaches the [`Site`].
pub(crate) async fn strip_prefix(State(daemon): State<Daemon>, mut request: Request, next: Next) -> Response {
    let public = &daemon.config().public_url;
    let query = request.uri().query().map(|query| format!("?{query}")).unwrap_or_default();
    let stripped = match request.uri().path().strip_prefix(&public.prefix).filter(|_| !public.prefix.is_empty()) {
        // The console's relative URLs need the final slash.
        Some("") => return Redirect::temporary(&format!("{}/{query}", public.prefix)).into_response(),
        Some(path) if path.starts_with('/') => {
            let mut parts = request.uri().clone().into_parts();
            parts.path_and_query = format!("{path}{query}").parse().ok();
            Uri::from_parts(parts).ok()
        }
        _ => None,
    };
    let site = Site::new(public, &request, stripped.is_some());
    request.extensions_mut().insert(site);
    if let Some(uri) = stripped {
        *request.uri_mut() = uri;
    }
    next.run(request).await
}

fn is_unreserved(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || b"-._~".contains(&byte)
}

/// Encodes a query string or a form.
pub(crate) fn form_encode(fields: &[(&str, &str)]) -> String {
    let fields = fields.iter().map(|(name, value)| format!("{name}={}", logbus_model::percent_encoded(value)));
    fields.collect::<Vec<_>>().join("&")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_prefix_comes_from_either_setting() {
        let expected = PublicUrl { origin: Some("https://ops.example".to_owned()), prefix: "/a/b".to_owned() };
        assert_eq!(PublicUrl::new(Some("https://Ops.example:443/a/b/"), None).unwrap(), expected);
        assert_eq!(PublicUrl::new(Some("https://ops.example"), Some("a/b")).unwrap(), expected);
        assert_eq!(PublicUrl::new(None, Some("/")).unwrap(), PublicUrl::default());
    }

    #[test]
    fn rejects_malformed_and_ambiguous_settings() {
        for prefix in ["/api", "/v3/x", "/a b", "/a/../b", "/a;b", "/a?b"] {
            assert!(PublicUrl::new(None, Some(prefix)).is_err(), "{prefix}");
        }
        for url in ["ops.example", "ftp://ops.example", "https://u:p@ops.example", "https://ops.example/other"] {
            assert!(PublicUrl::new(Some(url), Some("/kafka")).is_err(), "{url}");
        }
    }
}
