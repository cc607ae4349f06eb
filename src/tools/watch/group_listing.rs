//! Lists the groups for the poller, without flooding the brokers' logs.
//!
//! Older brokers log a denial for every group that they leave out of a listing. A principal who sees only some groups
//! therefore lists them rarely there. The groups that it knows are still described in every poll.

use std::time::{Duration, Instant};

use parking_lot::Mutex;

use logbus_client::shortfall::Partial;
use logbus_client::{Capability, Cluster};
use logbus_ops::Result;
use logbus_ops::groups::{self, ListedGroup};

/// Time after which such a principal sees a new group.
const FILTERED_INTERVAL: Duration = Duration::from_secs(60);

/// The last complete listing, if it is to be reused.
#[derive(Default)]
pub(super) struct GroupListing(Mutex<Option<(Instant, Vec<ListedGroup>)>>);

impl GroupListing {
    /// Returns the groups, and the brokers that did not list theirs.
    pub(super) async fn list(&self, cluster: &Cluster) -> Result<Partial<Vec<ListedGroup>>> {
        if let Some((_, known)) = self.0.lock().as_ref().filter(|(at, _)| at.elapsed() < FILTERED_INTERVAL) {
            return Ok(Partial::new(known.clone(), Vec::new()));
        }
        let listed = groups::list_consuming(cluster).await?;
        let logs_denials = !cluster.supports(Capability::GroupTypes).await? && !cluster.visibility().await?.cluster;
        *self.0.lock() = (logs_denials && listed.is_complete()).then(|| (Instant::now(), listed.value().clone()));
        Ok(listed)
    }

    /// Forgets the groups that no longer exist. They would otherwise return as unreachable when their coordinator fails.
    pub(super) fn retain(&self, exists: impl Fn(&str) -> bool) {
        if let Some((_, known)) = &mut *self.0.lock() {
            known.retain(|listed| exists(&listed.group));
        }
    }

    /// Discards the listing, because a coordinator may have moved.
    pub(super) fn invalidate(&self) {
        *self.0.lock() = None;
    }
}
