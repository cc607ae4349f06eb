//! The clients and the snapshot of callers whose grants name resources. All callers with the same grants share them.

use std::collections::HashMap;
use std::sync::{Arc, OnceLock};
use std::time::Instant;

use parking_lot::Mutex;

use super::caller::CachedData;
use logbus_client::Cluster;
use logbus_grants::Grants;

/// Maximum number of different combinations of grants that are kept. Their events are lost with them.
const MAX_SCOPES: usize = 256;

/// Access to a cluster within some grants.
pub(super) struct Scope {
    /// The client for responses without the content of records. It may fetch visible records for their timestamps.
    pub(super) client: Cluster,
    /// The client for responses with the content of records.
    pub(super) record_reader: Cluster,
    data: OnceLock<Arc<CachedData>>,
}

/// The scopes that are derived from one client, with the time of their last use.
#[derive(Default)]
pub(super) struct Scopes(Mutex<HashMap<Grants, (Arc<Scope>, Instant)>>);

impl CachedData {
    pub(super) fn scope(&self, grants: &Grants) -> Arc<Scope> {
        let mut all = self.scopes.0.lock();
        if let Some((scope, last_used)) = all.get_mut(grants) {
            *last_used = Instant::now();
            return Arc::clone(scope);
        }
        if all.len() >= MAX_SCOPES {
            let oldest = all.iter().min_by_key(|(_, (_, last_used))| *last_used).map(|(key, _)| key.clone());
            let removed = oldest.and_then(|key| all.remove(&key));
            removed.iter().filter_map(|(scope, _)| scope.data.get()).for_each(|data| data.monitor.stop());
        }
        let restricted = |grants| {
            let mut config = self.client.config().clone();
            config.guard = config.guard.with_grants(grants);
            Cluster::new(config)
        };
        let client = restricted(grants.with_record_reads());
        let record_reader = restricted(grants.clone());
        let scope = Arc::new(Scope { client, record_reader, data: OnceLock::new() });
        all.insert(grants.clone(), (Arc::clone(&scope), Instant::now()));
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
