//! Decides which transactions are synced, so that they survive a power cut as a whole.
//!
//! If a power cut keeps a transaction's records but not its state, the producer's next commit makes them visible, or the
//! producer is locked out by its own later epoch. A sync takes longer than the rest of a short transaction, so only the
//! transactions that touch a topic with `flush.messages=1` pay for it. Syncing a part of any other would do harm: with its
//! offsets on disk and its output lost, an application skips records.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::Partition;
use crate::metadata::{ConfigKind, MetadataUpdate};
use logbus_wire::records::transaction::TransactionLogValue;

/// The users' topics with `flush.messages=1`. A broker's default needs no entry, because the internal topics inherit it.
#[derive(Clone, Debug, Default)]
pub struct SyncedTopics(BTreeSet<Arc<str>>);

impl SyncedTopics {
    /// Applies the changed configs of an update.
    pub fn apply(&mut self, update: &MetadataUpdate) {
        for topic in update.changes.configs.iter().filter(|resource| resource.kind == ConfigKind::Topic) {
            let flush_messages = update.new.config(topic).and_then(|configs| configs.get("flush.messages"));
            let is_synced = flush_messages.is_some_and(|value| value.trim().parse() == Ok(1_i64));

            // That topic is always synced, and has no transactions.
            if is_synced && &*topic.name != "__remote_log_metadata" {
                self.0.insert(Arc::clone(&topic.name));
            } else {
                self.0.remove(&topic.name);
            }
        }
    }

    /// Returns whether no transaction needs a sync.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns whether a record of `__transaction_state` needs a sync. One that completes a transaction lists no
    /// partition and does not, because a coordinator without it only writes the markers again.
    pub fn needs_sync(&self, state: &TransactionLogValue) -> bool {
        if self.is_empty() {
            return false;
        }

        match &state.transaction_partitions {
            Some(topics) => topics.iter().any(|each| self.0.contains(each.topic.as_str())),
            // InitProducerId has fenced the earlier instances of a producer, which may write to any topic.
            None => true,
        }
    }

    /// Returns the partitions of a transaction that need a sync because it also touches a synced topic.
    pub fn partitions_to_sync(&self, partitions: &BTreeSet<Partition>) -> Vec<Partition> {
        let is_synced = |(topic, _): &Partition| self.0.contains(topic);
        if !partitions.iter().any(is_synced) {
            return Vec::new();
        }

        partitions.iter().filter(|partition| !is_synced(partition)).cloned().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use logbus_model::OFFSETS_TOPIC;
    use logbus_wire::records::transaction::PartitionsSchema;

    fn touching(topics: &[&str]) -> TransactionLogValue {
        let partitions =
            topics.iter().map(|topic| PartitionsSchema { topic: topic.to_string(), partition_ids: vec![0] });
        TransactionLogValue { transaction_partitions: Some(partitions.collect()), ..TransactionLogValue::default() }
    }

    #[test]
    fn only_transactions_that_touch_a_synced_topic_are_synced() {
        let synced = SyncedTopics(["payments".into()].into());
        assert!(synced.needs_sync(&touching(&["clicks", "payments"])));
        assert!(!synced.needs_sync(&touching(&["clicks", OFFSETS_TOPIC])));
        assert!(!synced.needs_sync(&touching(&[])));
        assert!(!SyncedTopics::default().needs_sync(&touching(&["payments"])));
    }

    #[test]
    fn offsets_are_synced_only_together_with_the_output_of_their_transaction() {
        let synced = SyncedTopics(["payments".into()].into());
        let to_sync = |topics: &[&str]| {
            let partitions = topics.iter().map(|topic| (Arc::from(*topic), 0)).collect();
            Vec::from_iter(synced.partitions_to_sync(&partitions).iter().map(|(topic, _)| topic.to_string()))
        };

        assert_eq!(to_sync(&[OFFSETS_TOPIC, "clicks", "payments"]), [OFFSETS_TOPIC, "clicks"]);
        assert!(to_sync(&[OFFSETS_TOPIC, "clicks"]).is_empty());
    }
}
