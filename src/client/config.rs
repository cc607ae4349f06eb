//! Settings of the client, under the Java client's names.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use tokio::io::DuplexStream;

use super::silence::{LONGEST_PATIENCE, PATIENCE};
use super::{ClientError, Guard, Properties, Result, Security, Work};
use logbus_config::is_provider_setting;

/// How long a change waits for an active controller by default. An election takes about three seconds.
const DEFAULT_ELECTION_TIMEOUT: Duration = Duration::from_secs(10);

/// Settings that lie under those of every client of this process: a profile's, for tools that know of none.
static BASE: OnceLock<Properties> = OnceLock::new();

/// Lays settings under those of every client that this process makes from now on. Counts once.
pub fn set_base(properties: Properties) {
    let _ = BASE.set(properties);
}

/// Returns the settings that a client is created from: `properties` over the base settings, with placeholders resolved.
fn effective(properties: &Properties) -> Result<Properties> {
    BASE.get().map_or_else(|| properties.resolved(), |base| properties.over(base).resolved())
}

/// Resolves the placeholders of `properties` alone, with the providers of the base settings as well as their own.
pub(crate) fn resolve_own(properties: &Properties) -> Result<Properties> {
    let providers = BASE.get().into_iter().flat_map(Properties::iter).filter(|(key, _)| is_provider_setting(key));
    properties.over(&providers.map(|(key, value)| (key.to_owned(), value.to_owned())).collect()).resolved()
}

/// How to reach a cluster.
#[derive(Clone, Debug)]
pub struct ClientConfig {
    /// `host:port` to begin with.
    pub bootstrap: Vec<String>,
    /// `client.id`: what the broker's logs and quotas call this client.
    pub client_id: String,
    /// `socket.connection.setup.timeout.ms`.
    pub connect_timeout: Duration,
    /// `bootstrap.resolve.timeout.ms`: how long tools ask for the addresses of bootstrap servers; zero for once (KIP-909).
    pub resolve_timeout: Duration,
    /// `request.timeout.ms`: the longest wait for one answer.
    pub request_timeout: Duration,
    /// `default.api.timeout.ms`: the longest time for an operation with its retries.
    pub api_timeout: Duration,
    /// How long a broker may be silent before another is asked, or it is named; `None` for who carries records, and for
    /// brokers among themselves, who have rules of their own for that.
    pub patience: Option<Duration>,
    /// First pause between two tries (`retry.backoff.ms`).
    pub retry_backoff: Duration,
    /// Longest pause between two tries (`retry.backoff.max.ms`).
    pub retry_backoff_max: Duration,
    /// Largest answer taken, in bytes.
    pub max_frame: usize,
    /// `security.protocol`, and what belongs to it.
    pub security: Security,
    /// What the profile in use forbids.
    pub guard: Guard,
    /// A broker that is reached without a socket.
    pub in_process: Option<InProcess>,
}

/// A broker of this process.
#[derive(Clone)]
pub struct InProcess {
    /// `host:port` as the cluster knows it.
    pub address: String,
    /// Opens a stream to it.
    pub connect: Arc<dyn Fn() -> DuplexStream + Send + Sync>,
    /// How it opens streams to other brokers, where it speaks for this client there.
    pub reach: Option<Reach>,
}

/// Opens a stream to the broker at an address.
pub type Reach = Arc<dyn Fn(String) -> Work<'static, Result<DuplexStream>> + Send + Sync>;

impl std::fmt::Debug for InProcess {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("InProcess").field("address", &self.address).finish_non_exhaustive()
    }
}

impl ClientConfig {
    /// The defaults of the Java admin client, for a bootstrap list.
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

    /// A client of a broker in this process, and of whatever cluster that belongs to.
    pub fn in_process(own: InProcess) -> ClientConfig {
        ClientConfig { in_process: Some(own.clone()), ..ClientConfig::new(vec![own.address]) }
    }

    /// Takes a comma-separated bootstrap list and Java client properties.
    ///
    /// # Errors
    /// [`ClientError::Config`] for an address without port or a value that is not of its type,
    /// [`ClientError::Security`] for stores and logins that cannot be used.
    pub fn from_properties(bootstrap: Option<&str>, properties: &Properties) -> Result<ClientConfig> {
        let properties = &effective(properties)?;
        let list = bootstrap
            .or_else(|| properties.get("bootstrap.servers"))
            .ok_or_else(|| ClientError::Config("no bootstrap server is given".into()))?;
        let mut config = ClientConfig::new(parse_bootstrap(list)?).impatient();
        config.security = Security::from_properties(properties)?;
        config.guard = Guard::from_properties(properties)?;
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

    /// For who has a person waiting: silent brokers are found out, and not waited for.
    #[must_use]
    pub fn impatient(self) -> ClientConfig {
        ClientConfig { patience: Some(PATIENCE), ..self }
    }

    /// For who carries records, as Java's producers and consumers do: a broker that stands still for a while is waited for.
    #[must_use]
    pub fn patient(self) -> ClientConfig {
        ClientConfig { patience: None, ..self }
    }

    /// As [`ClientConfig::set_timeout`], for a person who asked for this time: brokers may take longer, too.
    pub fn wait_for(&mut self, timeout: Duration) {
        self.set_timeout(timeout);
        self.patience = Some((timeout / 4).clamp(PATIENCE, LONGEST_PATIENCE).min(timeout));
    }

    /// Returns how long a change waits for an active controller: the whole timeout if [`ClientConfig::wait_for`] set it.
    pub(super) fn election_timeout(&self) -> Duration {
        let was_raised = self.patience.is_some_and(|patience| patience > PATIENCE);
        if was_raised { self.api_timeout } else { self.api_timeout.min(DEFAULT_ELECTION_TIMEOUT) }
    }

    /// Bounds every wait by one budget for the whole operation.
    pub fn set_timeout(&mut self, timeout: Duration) {
        self.api_timeout = timeout;
        self.request_timeout = self.request_timeout.min(timeout);
        self.connect_timeout = self.connect_timeout.min(timeout);
    }
}

/// Splits `host:port,host:port`; IPv6 addresses stand in brackets, and a listener name before `://` is dropped.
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
            _ => return Err(ClientError::Config(format!("bootstrap server `{entry}` is not HOST:PORT"))),
        }
    }
    if addresses.is_empty() {
        return Err(ClientError::Config("no bootstrap server is given".into()));
    }
    Ok(addresses)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bootstrap_lists_need_a_port_each() {
        let list = parse_bootstrap("a:9092, PLAINTEXT://b:9093,[::1]:9094").unwrap();
        assert_eq!(list, ["a:9092", "b:9093", "[::1]:9094"]);
        for bad in ["localhost", "a:9092,b", ":9092", "a:0", ""] {
            assert!(parse_bootstrap(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn java_names_set_the_client_and_unknown_protocols_are_refused() {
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
