//! Finds the coordinators of many groups at once (KIP-699).

use std::collections::BTreeMap;

use super::{Cluster, GROUP};
use crate::{BoxFuture, Result, side_by_side};
use logbus_wire::messages::find_coordinator::FindCoordinatorRequest;

/// The first FindCoordinator version that takes several keys.
const BATCH_VERSION: i16 = 4;
const MAX_KEYS_PER_REQUEST: usize = 2_000;

impl Cluster {
    /// Returns the coordinator of each group that has one right now. Nothing is retried: [`Cluster::coordinator`] finds
    /// the others, or the reason why they have none. Returns `None` for brokers before Kafka 3.0.
    ///
    /// # Errors
    /// [`crate::ClientError`] if no broker responds.
    pub fn coordinators<'a>(&'a self, groups: &'a [String]) -> BoxFuture<'a, Result<Option<BTreeMap<String, i32>>>> {
        Box::pin(async move {
            let connection = &self.any().await?;
            if connection.version_of::<FindCoordinatorRequest>()? < BATCH_VERSION {
                return Ok(None);
            }

            let mut requests: Vec<BoxFuture<'_, _>> = Vec::new();
            for keys in groups.chunks(MAX_KEYS_PER_REQUEST) {
                let request =
                    FindCoordinatorRequest { key_type: GROUP, coordinator_keys: keys.to_vec(), ..Default::default() };
                requests.push(Box::pin(async move { connection.send(&request).await }));
            }

            let mut found = BTreeMap::new();
            for response in side_by_side(requests).await {
                let known = response?.coordinators.into_iter().filter(|coordinator| coordinator.error_code == 0);
                found.extend(known.map(|coordinator| (coordinator.key, coordinator.node_id)));
            }

            let mut cache = self.inner.cache.lock();
            for (group, id) in &found {
                cache.coordinators.insert((GROUP, group.clone()), *id);
            }
            Ok(Some(found))
        })
    }
}
