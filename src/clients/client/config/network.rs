//! The part of a client's config that decides how it reaches a cluster.

use std::sync::Arc;

use crate::cluster::OutagePolicy;
use crate::origin::Origin;
use logbus_route::Route;

/// How a client reaches a cluster, and how long it keeps trying.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct NetworkConfig {
    /// The way to the cluster's addresses.
    pub(crate) route: Route,
    /// Checks that each broker belongs to the cluster of the bootstrap servers.
    pub(crate) origin: Option<Arc<Origin>>,
    /// Whether the user has set `socket.connection.setup.timeout.ms`.
    pub(crate) has_setup_timeout: bool,
    /// Whether a connection fails as soon as it makes no progress, and stays open while it does.
    pub(crate) watches_progress: bool,
    /// Whether requests are retried through an outage.
    pub(crate) outage_policy: OutagePolicy,
}
