//! Decides which transactions are synced, so that they survive a power cut as a whole.
//!
//! If a power cut keeps a transaction's records but not its state, the producer's next commit makes them visible, or the
//! producer is locked out by its own later epoch. A sync takes longer than the rest of a short transaction, so only the
//! transactions that touch a topic with `flush.messages=1` pay for it. Syncing a part of any other would do harm: with its
//! offsets on disk and its output lost, an application skips records.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::{Partition, Status};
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

    /// Returns whether a topic has `flush.messages=1`.
    pub fn contains(&self, topic: &str) -> bool {
        self.0.contains(topic)
    }

    /// Returns the partitions of a transaction that need a sync because it also touches a synced topic.
    pub fn partitions_to_sync(&self, partitions: &BTreeSet<Partition>) -> Vec<Partition> {
        let is_synced = |(topic, _): &Partition| self.contains(topic);
        if !partitions.iter().any(is_synced) {
            return Vec::new();
        }

        partitions.iter().filter(|partition| !is_synced(partition)).cloned().collect()
    }
}

/// Whether each transactional producer writes to synced topics, as the records of `__transaction_state` show it.
///
/// A transaction can commit offsets or write to other topics before it adds its synced topic. All states of such a producer
/// are therefore synced, and so are those of a producer that has not ended a transaction yet.
#[derive(Debug, Default)]
pub struct SyncedProducers {
    /// By the key of the record. A producer that has neither added a synced topic nor ended a transaction has no entry.
    is_synced: BTreeMap<Box<[u8]>, bool>,
}

impl SyncedProducers {
    /// Takes note of a record, and returns whether it needs a sync. `state` is `None` for a tombstone.
    pub fn observe(&mut self, key: &[u8], state: Option<&TransactionLogValue>, topics: &SyncedTopics) -> bool {
        let Some(state) = state else {
            self.is_synced.remove(key);
            return false;
        };
        let Some(listed) = &state.transaction_partitions else {
            // InitProducerId has started a new instance, which may write to other topics than the last one.
            self.is_synced.remove(key);
            return true;
        };

        if listed.iter().any(|each| topics.contains(&each.topic)) {
            self.is_synced.insert(key.into(), true);
            return true;
        }
        if let Some(is_synced) = self.is_synced.get(key) {
            return *is_synced;
        }

        let is_decided = Status::from_code(state.transaction_status).and_then(Status::marking).is_some();
        if is_decided {
            self.is_synced.insert(key.into(), false);
        }
        !is_decided
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use logbus_model::OFFSETS_TOPIC;
    use logbus_wire::records::transaction::PartitionsSchema;

    /// Returns which of a producer's records are synced, if `payments` is the only synced topic.
    fn synced_records(records: &[(Status, &[&str])]) -> Vec<bool> {
        let topics = SyncedTopics(["payments".into()].into());
        let mut producers = SyncedProducers::default();

        let mut observe = |(status, listed): &(Status, &[&str])| {
            let partitions =
                listed.iter().map(|topic| PartitionsSchema { topic: topic.to_string(), partition_ids: vec![0] });
            let state = TransactionLogValue {
                transaction_status: *status as i8,
                transaction_partitions: (*status != Status::Empty).then(|| partitions.collect()),
                ..TransactionLogValue::default()
            };
            producers.observe(b"id", Some(&state), &topics)
        };
        records.iter().map(&mut observe).collect()
    }

    #[test]
    fn every_state_of_a_producer_that_writes_to_a_synced_topic_is_synced() {
        let records: [(Status, &[&str]); 6] = [
            (Status::Empty, &[]),
            (Status::Ongoing, &[OFFSETS_TOPIC]),
            (Status::Ongoing, &[OFFSETS_TOPIC, "payments"]),
            (Status::PrepareCommit, &[OFFSETS_TOPIC, "payments"]),
            (Status::CompleteCommit, &[]),
            (Status::Ongoing, &["clicks"]),
        ];
        assert_eq!(synced_records(&records), [true; 6]);
    }

    #[test]
    fn another_producer_is_synced_only_until_its_first_transaction_ends_or_once_it_adds_a_synced_topic() {
        let records: [(Status, &[&str]); 6] = [
            (Status::Empty, &[]),
            (Status::Ongoing, &["clicks"]),
            (Status::PrepareCommit, &["clicks"]),
            (Status::CompleteCommit, &[]),
            (Status::Ongoing, &["clicks"]),
            (Status::Ongoing, &["clicks", "payments"]),
        ];
        assert_eq!(synced_records(&records), [true, true, false, false, false, true]);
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
