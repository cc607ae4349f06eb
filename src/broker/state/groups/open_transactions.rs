//! Pending transactional offsets (KIP-447). They take effect when the commit marker is written.

use std::collections::HashMap;
use std::sync::Arc;

use super::record::CommittedOffset;
use logbus_model::{PartitionId, ProducerId};

/// The pending offsets of all open transactions.
#[derive(Debug, Default)]
pub(super) struct OpenTransactions {
    by_producer: HashMap<ProducerId, Vec<PendingOffset>>,
    /// Number of transactions with a pending offset, by group and partition.
    by_group: HashMap<Arc<str>, HashMap<(Arc<str>, PartitionId), usize>>,
    /// Sequence number of the last pending offset, which preserves log order.
    last_order: u64,
}

/// An offset that waits for its transaction to end.
#[derive(Debug)]
pub(super) struct PendingOffset {
    pub(super) group: Arc<str>,
    pub(super) topic: Arc<str>,
    pub(super) partition: PartitionId,
    /// `None` once a commit that is later in the log has taken effect.
    pub(super) value: Option<CommittedOffset>,
    order: u64,
}

impl PendingOffset {
    fn matches(&self, group: &str, topic: &str, partition: PartitionId) -> bool {
        self.partition == partition && *self.group == *group && *self.topic == *topic
    }
}

impl OpenTransactions {
    /// Adds a pending offset.
    pub(super) fn insert(
        &mut self,
        producer: ProducerId,
        group: &Arc<str>,
        topic: Arc<str>,
        partition: PartitionId,
        value: CommittedOffset,
    ) {
        self.last_order += 1;
        let order = self.last_order;
        let value = Some(value);
        let offsets = self.by_producer.entry(producer).or_default();
        if let Some(pending) = offsets.iter_mut().find(|pending| pending.matches(group, &topic, partition)) {
            (pending.value, pending.order) = (value, order);
            return;
        }
        let positions = self.by_group.entry(Arc::clone(group)).or_default();
        *positions.entry((Arc::clone(&topic), partition)).or_default() += 1;
        offsets.push(PendingOffset { group: Arc::clone(group), topic, partition, value, order });
    }

    /// Removes and returns the pending offsets of a producer's transaction.
    pub(super) fn end(&mut self, producer: ProducerId) -> Vec<PendingOffset> {
        let ended = self.by_producer.remove(&producer).unwrap_or_default();
        for pending in &ended {
            let Some(positions) = self.by_group.get_mut(&pending.group) else { continue };
            let position = (Arc::clone(&pending.topic), pending.partition);
            if let Some(count) = positions.get_mut(&position) {
                *count -= 1;
                if *count == 0 {
                    positions.remove(&position);
                }
            }
            if positions.is_empty() {
                self.by_group.remove(&pending.group);
            }
        }
        ended
    }

    /// Handles a transactional offset taking effect. It supersedes earlier pending offsets for the partition.
    pub(super) fn on_txn_commit(&mut self, committed: &PendingOffset) {
        self.supersede(&committed.group, &committed.topic, committed.partition, committed.order);
    }

    /// Handles a non-transactional commit, which supersedes all pending offsets for the partition.
    pub(super) fn on_commit(&mut self, group: &str, topic: &str, partition: PartitionId) {
        if self.is_pending(group, topic, partition) {
            self.supersede(group, topic, partition, u64::MAX);
        }
    }

    fn supersede(&mut self, group: &str, topic: &str, partition: PartitionId, order: u64) {
        let all = self.by_producer.values_mut().flatten();
        for pending in all.filter(|pending| pending.order < order && pending.matches(group, topic, partition)) {
            pending.value = None;
        }
    }

    /// Handles a tombstone, which removes the partition's pending offsets from all transactions.
    pub(super) fn on_delete(&mut self, group: &str, topic: &Arc<str>, partition: PartitionId) {
        if !self.is_pending(group, topic, partition) {
            return;
        }
        for pending in self.by_producer.values_mut() {
            pending.retain(|pending| !pending.matches(group, topic, partition));
        }
        self.by_producer.retain(|_, pending| !pending.is_empty());
        if let Some(positions) = self.by_group.get_mut(group) {
            positions.remove(&(Arc::clone(topic), partition));
            if positions.is_empty() {
                self.by_group.remove(group);
            }
        }
    }

    /// Returns whether a partition has a pending offset, which makes its committed offset unstable.
    pub(super) fn is_pending(&self, group: &str, topic: &str, partition: PartitionId) -> bool {
        let positions = self.by_group.get(group);
        positions.is_some_and(|positions| positions.contains_key(&(Arc::from(topic), partition)))
    }

    /// Returns whether the group has any pending offset.
    pub(super) fn has_pending(&self, group: &str) -> bool {
        self.by_group.contains_key(group)
    }

    /// Returns the partitions of a group that have pending offsets.
    pub(super) fn pending_partitions(&self, group: &str) -> impl Iterator<Item = (&Arc<str>, PartitionId)> {
        self.by_group.get(group).into_iter().flatten().map(|((topic, partition), _)| (topic, *partition))
    }

    /// Returns all pending offsets.
    pub(super) fn iter(&self) -> impl Iterator<Item = &PendingOffset> {
        self.by_producer.values().flatten()
    }
}
