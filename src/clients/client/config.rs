//! Client configuration, with the Java client's config names.

pub(crate) mod network;

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use tokio::io::DuplexStream;

use self::network::NetworkConfig;
use super::cluster::OutagePolicy;
use super::guard::{Candidate, Recognition};
use super::known_configs::check_own_spelling;
use super::origin::Origin;
use super::unresponsive::{DEFAULT_RESPONSE_TIMEOUT, MAX_RESPONSE_TIMEOUT};
use super::{BoxFuture, ClientError, Guard, Properties, Result, Security};
use logbus_config::is_provider_setting;
use logbus_route::{Route, Timeouts};

/// Default time that a metadata change waits for an active controller. An election takes about three seconds.
const DEFAULT_ELECTION_TIMEOUT: Duration = Duration::from_secs(10);

/// Base config for every client in this process. It supplies a profile to tools that do not know about profiles.
static BASE: OnceLock<Properties> = OnceLock::new();

/// Sets the base config for every client that this process creates from now on. Only the first call has an effect.
pub fn set_base(properties: Properties) {
    let _ = BASE.set(properties);
}

/// Returns the settings that a client is created from: `properties` over the base settings, with placeholders resolved.
pub fn effective(properties: &Properties) -> Result<Properties> {
    BASE.get().map_or_else(|| properties.resolved(), |base| properties.over(base).resolved())
}

/// Resolves the placeholders of `properties` alone, with the providers of the base settings as well as their own.
pub(crate) fn resolve_own(properties: &Properties) -> Result<Properties> {
    let providers = BASE.get().into_iter().flat_map(Properties::iter).filter(|(key, _)| is_provider_setting(key));
    properties.over(&providers.map(|(key, value)| (key.to_owned(), value.to_owned())).collect()).resolved()
}

/// Reads the way to a cluster and its services from client properties.
pub fn route(properties: &Properties) -> Result<Route> {
    // Without its route, a command could reach another cluster at the same address.
    check_own_spelling(properties, &logbus_route::CONFIGS)?;
    Route::from_configs(|key| properties.get(key)).map_err(ClientError::Config)
}

/// The configuration for connecting to a cluster.
#[derive(Clone, Debug)]
pub struct ClientConfig {
    /// Bootstrap servers, as `host:port`.
    pub bootstrap: Vec<String>,
    /// `client.id`: the client's name in the broker's logs and quotas.
    pub client_id: String,
    /// `socket.connection.setup.timeout.ms`.
    pub connect_timeout: Duration,
    /// `bootstrap.resolve.timeout.ms`: how long tools retry resolving the bootstrap servers. Zero means one attempt
    /// (KIP-909).
    pub resolve_timeout: Duration,
    /// `request.timeout.ms`: maximum time to wait for one response.
    pub request_timeout: Duration,
    /// `default.api.timeout.ms`: maximum time for an operation, including retries.
    pub api_timeout: Duration,
    /// Time without a response after which the client tries another broker or reports this one as unresponsive. `None`
    /// for producers and consumers, and for inter-broker clients, which have their own rules.
    pub patience: Option<Duration>,
    /// Initial delay between retries (`retry.backoff.ms`).
    pub retry_backoff: Duration,
    /// Maximum delay between retries (`retry.backoff.max.ms`).
    pub retry_backoff_max: Duration,
    /// Maximum response size, in bytes.
    pub max_frame: usize,
    /// `security.protocol` and its TLS and SASL configs.
    pub security: Security,
    /// The restrictions of the active profile.
    pub guard: Guard,
    /// A broker that is reached without a socket.
    pub in_process: Option<InProcess>,
}

/// A broker that runs in this process.
#[derive(Clone)]
pub struct InProcess {
    /// The broker's advertised `host:port`.
    pub address: String,
    /// Opens a stream to the broker.
    pub connect: Arc<dyn Fn() -> DuplexStream + Send + Sync>,
    /// Opens streams to other brokers, if the broker connects to them on behalf of this client.
    pub reach: Option<BrokerConnector>,
}

/// A function that opens a stream to the broker at an address.
pub type BrokerConnector = Arc<dyn Fn(String) -> BoxFuture<'static, Result<DuplexStream>> + Send + Sync>;

impl std::fmt::Debug for InProcess {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("InProcess").field("address", &self.address).finish_non_exhaustive()
    }
}

impl ClientConfig {
    /// Creates a config with the Java admin client's defaults.
    pub fn new(bootstrap: Vec<String>) -> ClientConfig {
        ClientConfig {
            bootstrap,
            client_id: "logbus".into(),
            connect_timeout: Duration::from_secs(10),
            resolve_timeout: Duration::ZERO,
            request_timeout: Duration::from_secs(30),
            api_timeout: Duration::from_secs(60),
            patience: None,
            retry_backoff: Duration::from_millis(100),
            retry_backoff_max: Duration::from_secs(1),
            max_frame: 256 << 20,
            security: Security::default(),
            guard: Guard::default(),
            in_process: None,
        }
    }

    /// Creates a config for a broker in this process and the cluster that it belongs to.
    pub fn in_process(broker: InProcess) -> ClientConfig {
        ClientConfig { in_process: Some(broker.clone()), ..ClientConfig::new(vec![broker.address]) }
    }

    /// Creates a config from a comma-separated bootstrap list and Java client properties.
    ///
    /// # Errors
    /// [`ClientError::Config`] for an address without a port or an invalid value. [`ClientError::Security`] for an
    /// unusable keystore, truststore or SASL config.
    pub fn from_properties(bootstrap: Option<&str>, properties: &Properties) -> Result<ClientConfig> {
        let properties = &effective(properties)?;
        let list = bootstrap
            .or_else(|| properties.get("bootstrap.servers"))
            .ok_or_else(|| ClientError::Config("no bootstrap server is specified".into()))?;
        let mut config = ClientConfig::new(parse_bootstrap(list)?).impatient();

        // An AWS token is signed for the region in the servers' names.
        let mut with_servers = properties.clone();
        with_servers.set("bootstrap.servers", config.bootstrap.join(","));
        config.security = Security::from_properties(&with_servers)?;
        config.guard = Guard::from_properties(properties)?;
        *config.network_mut() = NetworkConfig {
            route: route(properties)?,
            has_setup_timeout: properties.get("socket.connection.setup.timeout.ms").is_some(),
            outage_policy: OutagePolicy::from_properties(properties),
            ..NetworkConfig::default()
        };
        if let Some(id) = properties.get("client.id").filter(|id| !id.is_empty()) {
            config.client_id = id.to_owned();
        }

        let take = |key, slot: &mut Duration| -> Result<()> {
            *slot = properties.millis(key)?.unwrap_or(*slot);
            Ok(())
        };
        take("socket.connection.setup.timeout.ms", &mut config.connect_timeout)?;
        take("bootstrap.resolve.timeout.ms", &mut config.resolve_timeout)?;
        take("request.timeout.ms", &mut config.request_timeout)?;
        take("default.api.timeout.ms", &mut config.api_timeout)?;
        take("retry.backoff.ms", &mut config.retry_backoff)?;
        take("retry.backoff.max.ms", &mut config.retry_backoff_max)?;
        Ok(config)
    }

    /// Returns how the client reaches the cluster.
    ///
    /// Programs build a `ClientConfig` with a struct literal, so a new field would break them. The guard is the only
    /// field with private contents, and so it carries this one. Use [`ClientConfig::set_guard`] to replace a guard.
    pub(crate) const fn network(&self) -> &NetworkConfig {
        &self.guard.network
    }

    pub(crate) const fn network_mut(&mut self) -> &mut NetworkConfig {
        &mut self.guard.network
    }

    /// Replaces the restrictions, and keeps the way to the cluster.
    pub fn set_guard(&mut self, mut guard: Guard) {
        guard.network = self.network().clone();
        guard.recognition = self.guard.recognition.take();
        self.guard = guard;
    }

    /// Adds the guards of the candidates that turn out to be profiles of this cluster. `remember` gets the cluster ID
    /// for each candidate that has the bootstrap servers.
    pub fn recognize(&mut self, candidates: Vec<Candidate>, remember: Option<fn(&str, &str)>) {
        let recognition = Recognition::new(candidates, self.route().clone(), &self.bootstrap, remember);
        self.guard.recognition = Some(Arc::new(recognition));
    }

    /// Returns the way to the cluster's addresses.
    pub const fn route(&self) -> &Route {
        &self.network().route
    }

    /// Returns the limits for opening a socket. A command gives up early, unless the user has set a limit.
    pub(crate) fn socket_timeouts(&self, response_timeout: Option<Duration>) -> Timeouts {
        let step = match response_timeout {
            Some(timeout) if !self.network().has_setup_timeout => timeout.min(self.connect_timeout),
            _ => self.connect_timeout,
        };
        Timeouts { lookup: self.connect_timeout, step }
    }

    /// Returns whether requests are retried through an outage until the API timeout. An impatient client never does.
    pub(crate) fn retries_outages(&self) -> bool {
        self.network().outage_policy != OutagePolicy::Fail && self.patience.is_none()
    }

    /// Starts to track the cluster ID of the bootstrap servers, unless the config already does.
    pub(crate) fn with_origin(mut self) -> ClientConfig {
        if self.network().origin.as_ref().is_none_or(|origin| origin.bootstrap() != self.bootstrap) {
            self.network_mut().origin = Some(Arc::new(Origin::new(self.bootstrap.clone())));
        }
        self
    }

    /// Enables detection of unresponsive brokers, so that interactive commands do not wait for them.
    #[must_use]
    pub fn impatient(self) -> ClientConfig {
        ClientConfig { patience: Some(DEFAULT_RESPONSE_TIMEOUT), ..self }
    }

    /// Disables detection of unresponsive brokers. The client then waits for a stalled broker, as Java's producers and
    /// consumers do.
    #[must_use]
    pub fn patient(self) -> ClientConfig {
        ClientConfig { patience: None, ..self }
    }

    /// Makes connections depend on progress. One fails if the peer's host accepts nothing for a few seconds, and a
    /// request does not time out while a response is arriving.
    ///
    /// This does not suit a producer, because a broker stops reading from one that exceeds its quota.
    #[must_use]
    pub fn watching_progress(mut self) -> ClientConfig {
        self.network_mut().watches_progress = true;
        self
    }

    /// Like [`ClientConfig::set_timeout`], for a timeout that the user chose. Also gives brokers longer before they
    /// count as unresponsive.
    pub fn wait_for(&mut self, timeout: Duration) {
        self.set_timeout(timeout);
        self.patience = Some((timeout / 4).clamp(DEFAULT_RESPONSE_TIMEOUT, MAX_RESPONSE_TIMEOUT).min(timeout));
    }

    /// Returns how long a change waits for an active controller: the whole timeout if [`ClientConfig::wait_for`] set it.
    pub(super) fn election_timeout(&self) -> Duration {
        let was_raised = self.patience.is_some_and(|timeout| timeout > DEFAULT_RESPONSE_TIMEOUT);
        if was_raised { self.api_timeout } else { self.api_timeout.min(DEFAULT_ELECTION_TIMEOUT) }
    }

    /// Limits every timeout to one budget for the whole operation.
    pub fn set_timeout(&mut self, timeout: Duration) {
        self.api_timeout = timeout;
        self.request_timeout = self.request_timeout.min(timeout);
        self.connect_timeout = self.connect_timeout.min(timeout);
    }
}

/// Parses `host:port,host:port`. IPv6 addresses are in brackets, and a listener name before `://` is ignored.
///
/// # Errors
/// [`ClientError::Config`] for an entry without a port.
pub fn parse_bootstrap(list: &str) -> Result<Vec<String>> {
    let mut addresses = Vec::new();
    for entry in list.split(',').map(str::trim).filter(|entry| !entry.is_empty()) {
        let address = entry.split_once("://").map_or(entry, |(_, address)| address);
        let port = address.rsplit_once(':').filter(|(host, _)| !host.is_empty()).map(|(_, port)| port.parse::<u16>());
        match port {
            Some(Ok(port)) if port > 0 => addresses.push(address.to_owned()),
            _ => return Err(ClientError::Config(format!("invalid bootstrap server `{entry}`: expected HOST:PORT"))),
        }
    }
    if addresses.is_empty() {
        return Err(ClientError::Config("no bootstrap server is specified".into()));
    }
    Ok(addresses)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bootstrap_servers_require_a_port() {
        let list = parse_bootstrap("a:9092, PLAINTEXT://b:9093,[::1]:9094").unwrap();
        assert_eq!(list, ["a:9092", "b:9093", "[::1]:9094"]);
        for bad in ["localhost", "a:9092,b", ":9092", "a:0", ""] {
            assert!(parse_bootstrap(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn reads_java_config_names_and_rejects_unknown_protocols() {
        let mut properties = Properties::default();
        properties.set("client.id", "ops");
        properties.set("request.timeout.ms", "1500");
        let config = ClientConfig::from_properties(Some("a:1"), &properties).unwrap();
        assert_eq!((config.client_id.as_str(), config.request_timeout.as_millis()), ("ops", 1500));
        assert_eq!(config.security.protocol(), "PLAINTEXT");
        properties.set("security.protocol", "TLS");
        assert!(ClientConfig::from_properties(Some("a:1"), &properties).is_err());
    }
}
