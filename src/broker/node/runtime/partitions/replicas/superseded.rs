//! Records which fenced brokers an unclean recovery need not wait for.
//!
//! A broker that stopped shortly before a power cut can have more on its disk than those that kept running. So when one is
//! fenced, the others sync the logs that they share with it, and then list it in a checkpoint.

use std::collections::BTreeMap;
use std::time::Duration;

use super::Replicas;
use crate::runtime::cluster::metadata::MetadataCache;
use crate::runtime::support::log_limit::limited;
use logbus_model::BrokerId;
use logbus_state::controller::logs_to_supersede;
use logbus_state::metadata::MetadataImage;
use logbus_state::replication::ReplicaKey;

/// The time between attempts while one of this broker's replicas is not in sync.
const RETRY_INTERVAL: Duration = Duration::from_secs(2);

impl Replicas {
    /// Keeps the checkpoints of fenced brokers and synced replicas current until the broker shuts down. It blocks on the
    /// disks, so it needs a thread.
    pub(crate) fn checkpoint_for_elections(&self, metadata: &MetadataCache) {
        while self.maintenance.wait_for_broker_change(RETRY_INTERVAL) {
            // Until then, the image may be an old one.
            if self.dirs.allows_writes() {
                self.checkpoint_synced_replicas();
                self.checkpoint_fenced_brokers(&metadata.image());
            }
        }
    }

    fn checkpoint_fenced_brokers(&self, image: &MetadataImage) {
        for dir in self.dirs.iter().filter(|dir| !dir.is_offline()) {
            let stored = dir.fenced_brokers();
            let mut current = BTreeMap::new();
            for broker in image.brokers().filter(|broker| broker.fenced) {
                if stored.get(&broker.id) == Some(&broker.epoch) || self.sync_logs_shared_with(broker.id, image) {
                    current.insert(broker.id, broker.epoch);
                }
            }

            if current != stored
                && let Err(error) = dir.set_fenced_brokers(current)
            {
                limited!(warn, %error, "cannot checkpoint the fenced brokers");
            }
        }
    }

    /// Returns whether this broker's disks now have every committed record that they share with `fenced`.
    fn sync_logs_shared_with(&self, fenced: BrokerId, image: &MetadataImage) -> bool {
        let logs = logs_to_supersede(image, self.broker_id, fenced);
        let sync = |(topic_id, index): ReplicaKey| {
            !self.maintenance.is_stopping() && self.by_id(topic_id, index).is_ok_and(|replica| self.sync_log(&replica))
        };
        logs.is_some_and(|logs| logs.into_iter().all(sync))
    }
}
