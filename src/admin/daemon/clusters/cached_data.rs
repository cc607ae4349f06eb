//! The data that is fetched through one client, and the part of it that some grants show. All callers with the same
//! grants share that part.

use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;

use super::ClusterConfig;
use super::evidence::EvidenceCache;
use super::monitor::Monitor;
use super::recently_used::RecentlyUsed;
use logbus_client::Cluster;
use logbus_connect::ConnectClusters;
use logbus_grants::Grants;
use logbus_transfer::keys::PartitionerCache;

/// Maximum number of different combinations of grants that are kept. Their events are lost with them.
const MAX_SCOPES: usize = 256;

/// A client, and the data that was fetched through it.
pub(crate) struct CachedData {
    pub(super) client: Cluster,
    pub(crate) monitor: Arc<Monitor>,
    pub(crate) evidence: EvidenceCache,
    pub(crate) partitioners: PartitionerCache,
    scopes: Mutex<RecentlyUsed<Grants, Arc<Scope>>>,
}

/// Access to a cluster within some grants.
pub(super) struct Scope {
    /// The client for responses without the content of records. It may fetch visible records for their timestamps.
    pub(super) client: Cluster,
    /// The client for responses with the content of records.
    pub(super) record_reader: Cluster,
    data: OnceLock<Arc<CachedData>>,
}

impl CachedData {
    pub(super) fn new(
        client: Cluster,
        connect: Option<Result<ConnectClusters, String>>,
        config: &ClusterConfig,
    ) -> CachedData {
        let monitor = Monitor::new(&client, connect, config);
        CachedData::with_monitor(client, monitor)
    }

    fn with_monitor(client: Cluster, monitor: Arc<Monitor>) -> CachedData {
        CachedData {
            client,
            monitor,
            evidence: EvidenceCache::default(),
            partitioners: PartitionerCache::default(),
            scopes: Mutex::default(),
        }
    }

    pub(super) fn scope(&self, grants: &Grants) -> Arc<Scope> {
        let mut all = self.scopes.lock();
        if let Some(scope) = all.get(grants) {
            return Arc::clone(scope);
        }
        if let Some(evicted) = all.evict_if_full(MAX_SCOPES)
            && let Some(data) = evicted.data.get()
        {
            data.monitor.stop();
        }

        let restricted = |grants| {
            let mut config = self.client.config().clone();
            config.guard = config.guard.with_grants(grants);
            Cluster::new(config)
        };
        let client = restricted(grants.with_record_reads());
        let record_reader = restricted(grants.clone());
        let scope = Arc::new(Scope { client, record_reader, data: OnceLock::new() });
        all.insert(grants.clone(), Arc::clone(&scope));
        scope
    }

    /// Returns the part of this data that the grants show. It follows the same polls, so it sends no further ones.
    pub(super) fn visible_to(self: &Arc<Self>, grants: &Grants) -> Arc<CachedData> {
        if !grants.is_partial() {
            return Arc::clone(self);
        }

        let scope = self.scope(grants);
        let create =
            || Arc::new(CachedData::with_monitor(scope.client.clone(), self.monitor.view(grants, &scope.client)));
        Arc::clone(scope.data.get_or_init(create))
    }
}
