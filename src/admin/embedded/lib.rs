//! The admin daemon inside a broker. It reaches the broker without a socket, serves that node's metrics, and
//! authenticates callers like the broker's listeners.

mod activity;
mod audit;
mod auth;
mod broker_metrics;
mod callers;
mod cluster_metrics;
mod coordinators;
mod election_counts;
mod exporters;
mod exposure;
mod quotas;
mod registry_listener;
mod tiering;
mod window;

use std::future::Future;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use tokio::net::TcpListener;

pub(crate) use broker_metrics::BrokerMetrics;
pub use logbus_admin::AllowedHosts;
pub use registry_listener::check_registry_listener;

use audit::BrokerAudit;
use auth::{ListenerAuthenticator, ListenerTls};
use logbus_admin::metrics::broker_names as metrics;
use logbus_admin::{ClusterConfig, Daemon, DaemonConfig, Polling, QueryLimits};
use logbus_broker::Broker;
use logbus_connect::URL_CONFIG;
use logbus_model::shell_word;

/// The name of the broker's own cluster in the console.
const CLUSTER_NAME: &str = "local";
/// The name of the history file in the broker's first log directory.
const HISTORY_FILE: &str = "logbus-admin-history";

/// The configuration of a broker's admin daemon.
#[derive(Clone)]
pub struct AdminState(DaemonConfig);

impl AdminState {
    /// Creates the configuration for an in-process broker, with authentication and TLS taken from its config.
    pub fn for_broker(broker: Arc<Broker>) -> AdminState {
        let mut cluster = ClusterConfig::new(CLUSTER_NAME, callers::own_client(&broker));
        cluster.command_options = format!(" -b {}", shell_word(&callers::advertised_address(&broker)));
        broker.config.admin_connect_url().iter().for_each(|url| cluster.properties.set(URL_CONFIG, url));
        if let Some(url) = broker.config.admin_schema_registry_url() {
            cluster.properties.set(logbus_registry::URL_CONFIG, url);
            cluster.suggest_registry(url);
        }
        cluster.properties.set(logbus_records::MASK_CONFIG, broker.config.admin_mask_fields().join(","));
        for (config, rules) in logbus_records::FORMAT_CONFIGS.into_iter().zip(broker.config.admin_formats()) {
            cluster.properties.set(config, rules);
        }
        cluster.serves_registry = broker.config.schema_registry_enable();
        if let Ok(ms @ 1..) = u64::try_from(broker.config.admin_history_interval_ms()) {
            cluster.polling = Polling::Occasional(Duration::from_millis(ms));
            cluster.history_file = broker.config.log_dirs().first().map(|dir| dir.join(HISTORY_FILE));
        }
        AdminState(DaemonConfig {
            clusters: vec![cluster],
            authenticator: Some(Arc::new(ListenerAuthenticator::new(&broker))),
            audit: Some(Arc::new(BrokerAudit(Arc::clone(&broker)))),
            tls: ListenerTls::from_broker(&broker),
            queries: query_limits(&broker),
            node_metrics: Some(Arc::new(BrokerMetrics::new(broker))),
            ..DaemonConfig::default()
        })
    }

    /// Sets the host names that the daemon accepts.
    #[must_use]
    pub fn with_allowed_hosts(self, names: AllowedHosts) -> AdminState {
        AdminState(DaemonConfig { allowed_hosts: names, ..self.0 })
    }

    /// Sets the URL of the daemon's listener, which suggested commands use for the built-in registry.
    #[must_use]
    pub fn with_url(mut self, url: &str) -> AdminState {
        self.0.set_listener_url(url);
        self
    }

    /// Returns whether the daemon serves HTTPS.
    pub const fn is_secured(&self) -> bool {
        self.0.tls.is_some()
    }
}

/// Reads the limits of queries. The config table has checked their ranges.
fn query_limits(Broker { config, .. }: &Broker) -> QueryLimits {
    QueryLimits {
        is_enabled: config.admin_query_enable(),
        timeout: Duration::from_millis(config.admin_query_timeout_ms().unsigned_abs().into()),
        max_scanned_bytes: config.admin_query_max_scan_bytes().unsigned_abs(),
        max_memory_bytes: config.admin_query_max_memory_bytes().unsigned_abs(),
        max_disk_bytes: config.admin_query_max_disk_bytes().unsigned_abs(),
        max_running: u16::try_from(config.admin_query_max_running()).unwrap_or(u16::MAX),
    }
}

/// Runs [`Daemon::serve`] with this configuration.
///
/// # Errors
/// Returns an error if a listener fails.
pub async fn serve(
    listener: TcpListener,
    registry_listener: Option<TcpListener>,
    state: AdminState,
    shutdown: impl Future<Output = ()> + Send + 'static,
) -> io::Result<()> {
    Daemon::new(state.0).serve(listener, registry_listener, shutdown).await
}
