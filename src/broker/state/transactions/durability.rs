//! Decides which transactions are synced, so that they survive a power cut as a whole.
//!
//! If a power cut keeps a transaction's records but not its state, the producer's next commit makes them visible, or the
//! producer is locked out by its own later epoch. A sync takes longer than the rest of a short transaction, so only the
//! producers that write to a topic with `flush.messages=1` pay for it. A transaction is never synced in part: with its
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
}

/// Whether each transactional producer writes to synced topics, as the records of `__transaction_state` show it.
///
/// A transaction can commit offsets or write to other topics before it adds its synced topic. All transactions of such a
/// producer are therefore synced, and so are those of a producer that has not committed one yet.
#[derive(Debug, Default)]
pub struct SyncedProducers {
    /// By transactional ID. A producer that has neither added a synced topic nor committed has no entry.
    known: BTreeMap<String, Known>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Known {
    /// The producer has added a synced topic.
    Synced,
    /// Its first commit has no synced topic, and is still synced to its end.
    FirstCommit,
    /// That commit is complete.
    Unsynced,
}

impl SyncedProducers {
    /// Takes note of a record, and returns whether it needs a sync. `state` is `None` for a tombstone.
    pub fn observe(&mut self, id: String, state: Option<&TransactionLogValue>, topics: &SyncedTopics) -> bool {
        let Some(state) = state else {
            self.known.remove(&id);
            return false;
        };
        let Some(listed) = &state.transaction_partitions else {
            // InitProducerId has started a new instance, which may write to other topics than the last one.
            self.known.remove(&id);
            return true;
        };

        if listed.iter().any(|each| topics.contains(&each.topic)) {
            self.known.insert(id, Known::Synced);
            return true;
        }

        let needs_sync = self.needs_sync(&id);
        // A completion lists no topics, so it proves nothing to a broker that has restarted since the commit.
        match (Status::from_code(state.transaction_status), self.known.get(&id)) {
            (Some(Status::PrepareCommit), None) => self.known.insert(id, Known::FirstCommit),
            (Some(Status::CompleteCommit), Some(Known::FirstCommit)) => self.known.insert(id, Known::Unsynced),
            _ => None,
        };
        needs_sync
    }

    /// Returns the partitions of a producer's transaction that need a sync which their own topic does not give them.
    pub fn partitions_to_sync(
        &self,
        id: &str,
        partitions: &BTreeSet<Partition>,
        topics: &SyncedTopics,
    ) -> Vec<Partition> {
        let is_synced = |(topic, _): &Partition| topics.contains(topic);
        if !self.needs_sync(id) && !partitions.iter().any(is_synced) {
            return Vec::new();
        }

        partitions.iter().filter(|partition| !is_synced(partition)).cloned().collect()
    }

    fn needs_sync(&self, id: &str) -> bool {
        self.known.get(id) != Some(&Known::Unsynced)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use logbus_model::OFFSETS_TOPIC;
    use logbus_wire::records::transaction::PartitionsSchema;

    /// A state of one producer, and the topics that it lists.
    type Record<'a> = (Status, &'a [&'a str]);

    fn synced_topics() -> SyncedTopics {
        SyncedTopics(["payments".into()].into())
    }

    /// Returns which of the records are synced.
    fn observe(producers: &mut SyncedProducers, records: &[Record<'_>]) -> Vec<bool> {
        let observe_one = |(status, listed): &Record<'_>| {
            let partitions =
                listed.iter().map(|topic| PartitionsSchema { topic: topic.to_string(), partition_ids: vec![0] });
            let state = TransactionLogValue {
                transaction_status: *status as i8,
                transaction_partitions: (*status != Status::Empty).then(|| partitions.collect()),
                ..TransactionLogValue::default()
            };
            producers.observe("id".to_owned(), Some(&state), &synced_topics())
        };
        records.iter().map(observe_one).collect()
    }

    /// Returns which topics of a transaction are synced on request, after the producer's earlier records.
    fn topics_to_sync(earlier: &[Record<'_>], topics: &[&str]) -> Vec<String> {
        let mut producers = SyncedProducers::default();
        observe(&mut producers, earlier);

        let partitions = topics.iter().map(|topic| (Arc::from(*topic), 0)).collect();
        let to_sync = producers.partitions_to_sync("id", &partitions, &synced_topics());
        to_sync.iter().map(|(topic, _)| topic.to_string()).collect()
    }

    #[test]
    fn every_state_of_a_producer_that_writes_to_a_synced_topic_is_synced() {
        let records: [Record<'_>; 6] = [
            (Status::Empty, &[]),
            (Status::Ongoing, &[OFFSETS_TOPIC]),
            (Status::Ongoing, &[OFFSETS_TOPIC, "payments"]),
            (Status::PrepareCommit, &[OFFSETS_TOPIC, "payments"]),
            (Status::CompleteCommit, &[]),
            (Status::Ongoing, &["clicks"]),
        ];
        assert_eq!(observe(&mut SyncedProducers::default(), &records), [true; 6]);
    }

    #[test]
    fn another_producer_is_synced_only_until_its_first_commit_or_once_it_adds_a_synced_topic() {
        let records: [Record<'_>; 6] = [
            (Status::Empty, &[]),
            (Status::Ongoing, &["clicks"]),
            (Status::PrepareCommit, &["clicks"]),
            (Status::CompleteCommit, &[]),
            (Status::Ongoing, &["clicks"]),
            (Status::Ongoing, &["clicks", "payments"]),
        ];
        assert_eq!(observe(&mut SyncedProducers::default(), &records), [true, true, true, true, false, true]);
    }

    #[test]
    fn offsets_are_synced_before_their_transaction_adds_its_synced_topic() {
        let committed: [Record<'_>; 2] = [(Status::Ongoing, &["payments"]), (Status::CompleteCommit, &[])];
        let aborted: [Record<'_>; 2] = [(Status::Ongoing, &[OFFSETS_TOPIC]), (Status::CompleteAbort, &[])];
        let completed_after_restart: [Record<'_>; 1] = [(Status::CompleteCommit, &[])];

        assert_eq!(topics_to_sync(&completed_after_restart, &[OFFSETS_TOPIC]), [OFFSETS_TOPIC]);
        assert_eq!(topics_to_sync(&[], &[OFFSETS_TOPIC]), [OFFSETS_TOPIC]);
        assert_eq!(topics_to_sync(&committed, &[OFFSETS_TOPIC]), [OFFSETS_TOPIC]);
        assert_eq!(topics_to_sync(&aborted, &[OFFSETS_TOPIC]), [OFFSETS_TOPIC]);
    }

    #[test]
    fn offsets_of_another_producer_are_synced_only_together_with_a_synced_topic() {
        let earlier: [Record<'_>; 2] = [(Status::PrepareCommit, &["clicks"]), (Status::CompleteCommit, &[])];

        assert_eq!(topics_to_sync(&earlier, &[OFFSETS_TOPIC, "clicks", "payments"]), [OFFSETS_TOPIC, "clicks"]);
        assert!(topics_to_sync(&earlier, &[OFFSETS_TOPIC, "clicks"]).is_empty());
    }
}
