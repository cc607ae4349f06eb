//! Which topics have tiered storage on this broker.

use std::sync::Arc;

use super::Replicas;
use crate::runtime::partitions::partition::Partition;
use crate::runtime::storage::tiering::Tiering;
use logbus_model::Uuid;

impl Replicas {
    /// Returns the broker's tiered storage, if it has a bucket.
    pub fn tiering(&self) -> Option<&Arc<Tiering>> {
        self.tiering.get()
    }

    /// Sets it, before the first partition is placed.
    pub(crate) fn set_tiering(&self, tiering: Arc<Tiering>) {
        let _ = self.tiering.set(tiering);
    }

    pub(crate) fn is_tiered(&self, topic_id: Uuid) -> bool {
        self.tiered_topics.read().contains(&topic_id)
    }

    pub(crate) fn has_tiered_topics(&self) -> bool {
        !self.tiered_topics.read().is_empty()
    }

    /// Switches tiered storage on or off for a topic's current and future replicas.
    pub(crate) fn set_tiered(&self, topic_id: Uuid, is_tiered: bool) {
        let mut topics = self.tiered_topics.write();
        let has_changed = if is_tiered { topics.insert(topic_id) } else { topics.remove(&topic_id) };
        drop(topics);
        let name = self.index.read().names.get(&topic_id).cloned();
        if let Some(name) = name.filter(|_| has_changed) {
            self.of_topic(name.as_str()).iter().for_each(|partition| self.set_partition_tiered(partition, is_tiered));
        }
    }

    /// Forgets a deleted topic.
    pub(crate) fn forget_tiered(&self, topic_id: Uuid) {
        self.tiered_topics.write().remove(&topic_id);
    }

    pub(super) fn set_partition_tiered(&self, partition: &Partition, is_tiered: bool) {
        partition.set_tiered(is_tiered).unwrap_or_else(|error| self.handle_log_error(partition, &error));
    }
}
