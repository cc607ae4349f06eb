//! The way from this machine to a cluster. [`Route::connect`] opens the connections to brokers, Schema Registries and
//! Connect workers: directly, at a mapped address, through a SOCKS proxy or through the user's `ssh`.
//!
//! A route changes only where the socket goes. TLS and SASL run on top of it, with the advertised name.

mod address_map;
mod direct;
mod keepalive;
mod socks;
mod ssh;
mod stream;

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use self::address_map::AddressMap;
use self::socks::Proxy;
use self::ssh::Destination;

pub use direct::io_error_text;
pub use stream::Stream;

/// The config with the URL of a SOCKS proxy.
pub const PROXY_CONFIG: &str = "logbus.proxy";
/// The config with the `[USER@]HOST` for `ssh`.
pub const SSH_CONFIG: &str = "logbus.ssh";
/// The config with the comma-separated `ADVERTISED=LOCAL` pairs.
pub const ADDRESS_MAP_CONFIG: &str = "logbus.address.map";
/// All configs of a route.
pub const CONFIGS: [&str; 3] = [PROXY_CONFIG, SSH_CONFIG, ADDRESS_MAP_CONFIG];

/// The way to a cluster's addresses. The default is a direct connection.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Route(Option<Arc<Settings>>);

#[derive(Debug, PartialEq, Eq)]
struct Settings {
    map: AddressMap,
    via: Option<Via>,
}

#[derive(Debug, PartialEq, Eq)]
enum Via {
    Proxy(Proxy),
    Ssh(Destination),
}

/// The limits for opening one connection.
#[derive(Clone, Copy, Debug)]
pub struct Timeouts {
    /// For the DNS lookup, in which the resolver may have to try a second server. A tunnel's connect includes it.
    pub lookup: Duration,
    /// For each step after it.
    pub step: Duration,
}

impl From<Duration> for Timeouts {
    fn from(timeout: Duration) -> Timeouts {
        Timeouts { lookup: timeout, step: timeout }
    }
}

/// The reason why a connection could not be opened.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConnectError {
    /// The cause, without the address that was asked for.
    pub reason: String,
    /// Whether the target itself refused the connection. A proxy or a forwarded port that refuses it does not count.
    pub is_refused: bool,
}

impl ConnectError {
    const fn new(reason: String) -> ConnectError {
        ConnectError { reason, is_refused: false }
    }

    fn timed_out(what: &str, timeout: Duration) -> ConnectError {
        ConnectError::new(format!("{what} timed out after {}", humantime::format_duration(timeout)))
    }
}

impl Route {
    /// Reads the route from client properties. An empty value counts as none.
    ///
    /// # Errors
    /// A message that names the invalid config.
    pub fn from_configs<'a>(get: impl Fn(&str) -> Option<&'a str>) -> Result<Route, String> {
        let [proxy, ssh, map] = CONFIGS.map(|key| get(key).filter(|value| !value.is_empty()));
        let invalid = |key: &str, option: &str, why: String| format!("invalid {key} ({option}): {why}");
        let via = match (proxy, ssh) {
            (None, None) if map.is_none() => return Ok(Route::default()),
            (None, None) => None,
            (Some(url), None) => {
                Some(Via::Proxy(Proxy::parse(url).map_err(|why| invalid(PROXY_CONFIG, "--proxy", why))?))
            }
            (None, Some(host)) => {
                Some(Via::Ssh(Destination::parse(host).map_err(|why| invalid(SSH_CONFIG, "--ssh", why))?))
            }
            (Some(_), Some(_)) => {
                return Err(format!(
                    "{PROXY_CONFIG} and {SSH_CONFIG} are both set: remove one, or give ssh a ProxyCommand in its own config"
                ));
            }
        };
        let map = AddressMap::parse(map.unwrap_or_default());
        let map = map.map_err(|why| invalid(ADDRESS_MAP_CONFIG, "--map-address", why))?;
        Ok(Route(Some(Arc::new(Settings { map, via }))))
    }

    fn via(&self) -> Option<&Via> {
        self.0.as_ref()?.via.as_ref()
    }

    /// Returns whether connections pass through a proxy or `ssh`, which then also resolves the names.
    pub fn is_tunneled(&self) -> bool {
        self.via().is_some()
    }

    /// Returns whether a connection starts `ssh`, which may prompt the user.
    pub fn uses_ssh(&self) -> bool {
        matches!(self.via(), Some(Via::Ssh(_)))
    }

    /// Returns whether another address is used in place of `address`.
    pub fn is_mapped(&self, address: &str) -> bool {
        self.0.as_ref().is_some_and(|settings| settings.map.get(address).is_some())
    }

    /// Returns the address that is used in place of `address`, which is itself unless it is mapped.
    pub fn target(&self, address: &str) -> String {
        self.0.as_ref().and_then(|settings| settings.map.get(address)).unwrap_or_else(|| address.to_owned())
    }

    /// Starts `ssh` now, if the route uses it, so that its prompts come before any other output and count against no
    /// timeout. `connect_timeout` limits its connection to the SSH host, also after a restart. A failure is reported by
    /// the next connection.
    pub fn prepare(&self, connect_timeout: Duration) {
        if let Some(Via::Ssh(destination)) = self.via() {
            destination.prepare(connect_timeout);
        }
    }

    /// Opens a connection to `HOST:PORT`.
    ///
    /// # Errors
    /// The reason why there is no connection, which names the proxy or the mapped address if there is one.
    pub async fn connect(&self, address: &str, timeouts: Timeouts) -> Result<Stream, ConnectError> {
        self.connect_in_steps(address, timeouts, &mut || {}).await
    }

    /// Like [`Route::connect`], and calls `on_resolved` after the DNS lookup. A tunnel has no such step.
    pub async fn connect_in_steps(
        &self,
        address: &str,
        timeouts: Timeouts,
        on_resolved: &mut (dyn FnMut() + Send),
    ) -> Result<Stream, ConnectError> {
        let target = self.target(address);
        let opened = match self.via() {
            None => direct::connect(&target, timeouts, on_resolved).await.map(Stream::Tcp),
            Some(Via::Proxy(proxy)) => Box::pin(proxy.connect(&target, timeouts)).await,
            Some(Via::Ssh(destination)) => Box::pin(destination.connect(&target, timeouts.lookup)).await,
        };
        if target == address {
            return opened;
        }
        opened.map_err(|error| ConnectError::new(format!("mapped to {target}: {}", error.reason)))
    }
}

/// Describes the tunnel, such as `ssh ops@bastion`. It never contains a password.
impl fmt::Display for Route {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.via() {
            None => f.write_str("a direct connection"),
            Some(Via::Proxy(proxy)) => proxy.fmt(f),
            Some(Via::Ssh(destination)) => destination.fmt(f),
        }
    }
}

/// Splits `HOST:PORT`, and removes the brackets of an IPv6 address.
fn split_address(address: &str) -> Option<(&str, u16)> {
    let (host, port) = address.rsplit_once(':')?;
    let host = match host.strip_prefix('[') {
        Some(rest) => rest.strip_suffix(']')?,
        None if host.contains(':') => return None,
        None => host,
    };
    let port = port.parse().ok().filter(|port| *port > 0)?;
    (!host.is_empty()).then_some((host, port))
}

#[cfg(test)]
mod tests {
    use super::*;

    pub(crate) fn route(configs: &[(&str, &'static str)]) -> Result<Route, String> {
        Route::from_configs(|key| configs.iter().find(|(name, _)| *name == key).map(|(_, value)| *value))
    }

    #[test]
    fn empty_configs_mean_a_direct_connection() {
        assert_eq!(route(&[(PROXY_CONFIG, ""), (SSH_CONFIG, "")]), Ok(Route::default()));
    }

    #[test]
    fn a_proxy_and_ssh_together_are_an_error() {
        let error = route(&[(PROXY_CONFIG, "socks5h://p:1080"), (SSH_CONFIG, "bastion")]).unwrap_err();
        assert!(error.contains("both set"), "{error}");
    }

    #[tokio::test]
    async fn a_closed_forwarded_port_does_not_show_that_the_broker_is_down() {
        // The socket does not listen, and keeps other tests from taking its port.
        let socket = tokio::net::TcpSocket::new_v4().unwrap();
        socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
        let closed = socket.local_addr().unwrap().to_string();
        let timeouts = Duration::from_secs(60).into();
        assert!(Route::default().connect(&closed, timeouts).await.unwrap_err().is_refused);
        let mapped = route(&[(ADDRESS_MAP_CONFIG, format!("kafka:9092={closed}").leak())]).unwrap();
        let error = mapped.connect("kafka:9092", timeouts).await.unwrap_err();
        assert_eq!(error, ConnectError::new(format!("mapped to {closed}: connection refused")));
    }
}
