//! The settings with which this node connects to brokers or to controllers.

use std::sync::Arc;
use std::time::Duration;

use super::failure_log::FailureLog;
use super::security::{Outbound, PeerKind};
use crate::runtime::cluster::quorum::QuorumStats;
use logbus_client::ClientConfig;
use logbus_config::BrokerConfig;
use logbus_task_group::TaskGroup;

/// The default of `socket.connection.setup.timeout.ms`.
pub(crate) const DEFAULT_SETUP_TIMEOUT: Duration = Duration::from_secs(10);
/// The default of `socket.connection.setup.timeout.max.ms`.
const DEFAULT_MAX_SETUP_TIMEOUT: Duration = Duration::from_secs(30);
/// The default of `controller.quorum.request.timeout.ms`.
const DEFAULT_REQUEST_TIMEOUT: Duration = Duration::from_secs(2);

/// Everything that a [`Channel`](super::channel::Channel) needs, other than its address.
#[derive(Clone, Debug)]
pub(crate) struct Connector {
    /// The name of the listener to connect to.
    pub(crate) listener: String,
    pub(crate) client: ClientConfig,
    /// The limit to which the client's connect timeout grows.
    pub(super) max_setup_timeout: Duration,
    /// The group that the tasks of each connection join.
    pub(crate) task_group: Option<TaskGroup>,
    /// Clones share it, so that a node which is down is logged once for all of its connections.
    pub(super) failures: Option<Arc<FailureLog>>,
    /// Clones share it, so that it covers all connections to the metadata quorum.
    pub(crate) quorum_stats: Arc<QuorumStats>,
}

impl Connector {
    /// Creates a connector with the timeouts in the node's config.
    pub(crate) fn new(kind: PeerKind, outbound: &Outbound, config: &BrokerConfig) -> Connector {
        let millis = |ms: i64| Duration::from_millis(ms.max(1).unsigned_abs());
        let request_timeout_ms = match kind {
            PeerKind::Brokers => config.request_timeout_ms(),
            PeerKind::Controllers => config.controller_quorum_request_timeout_ms(),
        };

        let mut connector = Connector::with_default_timeouts(outbound);
        connector.client.request_timeout = millis(request_timeout_ms.into());
        connector.client.connect_timeout = millis(config.connection_setup_timeout_ms());
        connector.max_setup_timeout = millis(config.connection_setup_timeout_max_ms());
        connector
    }

    /// Creates a connector for the public functions that do not get the node's config.
    pub(crate) fn with_default_timeouts(outbound: &Outbound) -> Connector {
        let client = ClientConfig {
            connect_timeout: DEFAULT_SETUP_TIMEOUT,
            request_timeout: DEFAULT_REQUEST_TIMEOUT,
            security: outbound.security.clone(),
            ..ClientConfig::new(Vec::new()).watching_progress()
        };
        Connector {
            listener: outbound.listener.clone(),
            client,
            max_setup_timeout: DEFAULT_MAX_SETUP_TIMEOUT,
            task_group: None,
            failures: Some(Arc::default()),
            quorum_stats: Arc::default(),
        }
    }

    /// Stops logging failures, for a client whose addresses another one connects to as well.
    pub(crate) fn without_failure_log(self) -> Connector {
        Connector { failures: None, ..self }
    }

    /// Returns a connector for one of the node's clients.
    pub(crate) fn for_client(&self, client_id: String, request_timeout: Duration) -> Connector {
        let mut connector = self.clone();
        connector.client.client_id = client_id;
        connector.client.request_timeout = request_timeout;
        connector
    }
}
