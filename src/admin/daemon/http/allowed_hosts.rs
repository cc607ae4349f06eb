//! Host and Origin validation.
//!
//! A web page that an operator visits can send requests to the daemon with the browser's saved credentials, through DNS
//! rebinding or as a cross-site request. The `Host` and `Origin` headers reveal both.

use std::net::IpAddr;
use std::sync::Arc;

use axum::extract::{ConnectInfo, Request, State};
use axum::http::header::{HOST, ORIGIN};
use axum::http::uri::Authority;
use axum::http::{HeaderMap, StatusCode, Uri};
use axum::middleware::Next;
use axum::response::{IntoResponse as _, Response};

use super::listen::ConnectionInfo;
use crate::{Daemon, Problem, PublicUrl};
use logbus_client::glob_matches;

/// The host names that the daemon accepts, in addition to loopback names and the local address of the connection.
#[derive(Clone, Debug, Default)]
pub struct AllowedHosts {
    node_names: Arc<[String]>,
    allowed: Arc<[String]>,
    /// The origin of the external URL, which a proxy may forward with another `Host` header.
    origin: Option<String>,
    /// The setting that allows further hosts, if it is not the broker's.
    setting: Option<&'static str>,
}

impl AllowedHosts {
    /// Creates the set from this node's names and the patterns that the operator allows. The machine's host name is
    /// always included.
    pub fn new(own: impl IntoIterator<Item = String>, allowed: impl IntoIterator<Item = String>) -> AllowedHosts {
        let machine = rustix::system::uname().nodename().to_string_lossy().into_owned();
        let plain = |name: String| normalize_host(&name);
        AllowedHosts {
            node_names: own.into_iter().chain([machine]).map(plain).filter(|name| !name.is_empty()).collect(),
            allowed: allowed.into_iter().map(plain).filter(|name| !name.is_empty()).collect(),
            origin: None,
            setting: None,
        }
    }

    /// Creates the set for `logbus admin`, which also accepts the host and the origin of its external URL.
    pub fn standalone(listen_host: &str, public_url: &PublicUrl, allowed: Vec<String>) -> AllowedHosts {
        let external = public_url.origin().and_then(|origin| Some(origin.parse::<Uri>().ok()?.host()?.to_owned()));
        AllowedHosts {
            origin: public_url.origin().map(str::to_owned),
            setting: Some("--allowed-hosts (allowed_hosts in the config file)"),
            ..AllowedHosts::new(external.into_iter().chain([listen_host.to_owned()]), allowed)
        }
    }

    fn allows(&self, host: &str) -> bool {
        self.allowed.iter().any(|name| glob_matches(name, host))
    }

    /// Returns whether `host`, without a port, names this daemon on a connection with the given local address.
    fn contains(&self, host: &str, local_ip: Option<IpAddr>) -> bool {
        let is_address = |ip: IpAddr| {
            let ip = ip.to_canonical();
            ip.is_loopback() || local_ip.is_some_and(|local_ip| local_ip.to_canonical() == ip)
        };
        host == "localhost"
            || host.ends_with(".localhost")
            || host.parse().is_ok_and(is_address)
            || self.node_names.iter().any(|name| name == host)
            || self.allows(host)
    }
}

/// Normalizes a host for comparison: lower case, without brackets or a trailing dot.
fn normalize_host(host: &str) -> String {
    host.trim().trim_start_matches('[').trim_end_matches(']').trim_end_matches('.').to_ascii_lowercase()
}

/// Rejects requests for unknown hosts and cross-site requests.
pub(crate) async fn check(State(daemon): State<Daemon>, request: Request, next: Next) -> Response {
    let local_addr = request.extensions().get::<ConnectInfo<ConnectionInfo>>().and_then(|info| info.0.local_addr);
    match validate_headers(
        &daemon.config().allowed_hosts,
        local_addr.map(|at| at.ip()),
        request.uri(),
        request.headers(),
    ) {
        Ok(()) => next.run(request).await,
        Err(problem) => problem.into_response(),
    }
}

fn validate_headers(
    names: &AllowedHosts,
    local_ip: Option<IpAddr>,
    uri: &Uri,
    headers: &HeaderMap,
) -> Result<(), Problem> {
    let setting = names.setting.unwrap_or("logbus.admin.allowed.hosts");
    let misdirected = |host: &str| {
        let text = format!(
            "host {host} is not allowed: use an address that the daemon listens on, or add the host to {setting}"
        );
        Problem::new(StatusCode::MISDIRECTED_REQUEST, 421, text)
    };
    let mut requested: Vec<Authority> = uri.authority().cloned().into_iter().collect();
    for host in headers.get_all(HOST) {
        let authority = host.to_str().ok().and_then(|host| host.parse().ok());
        requested.push(authority.ok_or_else(|| misdirected("<invalid Host header>"))?);
    }
    // A missing host is accepted: browsers always send one, but HTTP/1.0 probes do not.
    if let Some(other) = requested.iter().find(|authority| !names.contains(&normalize_host(authority.host()), local_ip))
    {
        return Err(misdirected(other.host()));
    }
    for origin in headers.get_all(ORIGIN) {
        let site = origin.to_str().ok().and_then(|origin| origin.parse::<Uri>().ok());
        let site = site.as_ref().and_then(Uri::authority);
        let is_allowed = |site: &Authority| {
            requested.iter().any(|own| own.as_str().eq_ignore_ascii_case(site.as_str()))
                || names.allows(&normalize_host(site.host()))
        };
        if !site.is_some_and(is_allowed) && names.origin.as_ref().is_none_or(|external| origin != external) {
            let text =
                format!("cross-origin requests are not allowed: to allow this origin, add its host to {setting}");
            return Err(Problem::new(StatusCode::FORBIDDEN, 403, text));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn status(host: Option<&str>, origin: Option<&str>) -> u16 {
        let names = AllowedHosts::new(
            ["Broker1.example.org".to_owned()],
            ["ops.example.org", "*.proxy.example"].map(str::to_owned),
        );
        let mut headers = HeaderMap::new();
        host.map(|host| headers.insert(HOST, host.parse().unwrap()));
        origin.map(|origin| headers.insert(ORIGIN, origin.parse().unwrap()));
        let at = Some("10.1.2.3".parse().unwrap());
        validate_headers(&names, at, &"/metrics".parse().unwrap(), &headers)
            .map_or_else(|problem| problem.status().as_u16(), |()| 200)
    }

    #[test]
    fn rejects_requests_for_unknown_hosts() {
        for own in [
            "localhost:8082",
            "LOCALHOST",
            "a.localhost",
            "127.0.0.1:9000",
            "127.1.2.3",
            "[::1]:8082",
            "10.1.2.3:8082",
            "[::ffff:10.1.2.3]",
            "broker1.example.org.:8082",
            "ops.example.org",
            "a.proxy.example",
        ] {
            assert_eq!(status(Some(own), None), 200, "{own}");
        }
        assert_eq!(status(None, None), 200, "an HTTP/1.0 probe");
        for other in [
            "elsewhere.example",
            "localhost.elsewhere.example",
            "10.9.9.9:8082",
            "127.0.0.1.elsewhere.example",
            "a b",
            "",
            "[::2]",
        ] {
            assert_eq!(status(Some(other), None), 421, "{other}");
        }
    }

    #[test]
    fn rejects_cross_origin_requests() {
        assert_eq!(status(Some("localhost:8082"), Some("http://localhost:8082")), 200);
        assert_eq!(status(Some("localhost:8082"), Some("https://ops.example.org")), 200);
        for site in ["http://elsewhere.example", "http://localhost:3000", "null", "http://broker1.example.org:3000"] {
            assert_eq!(status(Some("localhost:8082"), Some(site)), 403, "{site}");
        }
    }

    #[test]
    fn validates_the_host_of_an_absolute_request_target() {
        let uri = "http://elsewhere.example/metrics".parse().unwrap();
        let headers = HeaderMap::from_iter([(HOST, "localhost".parse().unwrap())]);
        assert!(validate_headers(&AllowedHosts::default(), None, &uri, &headers).is_err());
    }
}
