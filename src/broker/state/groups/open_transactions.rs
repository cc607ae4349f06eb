//! Pending transactional offsets (KIP-447). They take effect when the commit marker is written.

use std::collections::HashMap;
use std::sync::Arc;

use super::record::CommittedOffset;
use logbus_model::{PartitionId, ProducerId};

/// The pending offsets of all open transactions.
#[derive(Debug, Default)]
pub(super) struct OpenTransactions {
    of_producers: HashMap<ProducerId, Vec<HeldOffset>>,
    /// Number of transactions with a pending offset, by group and partition.
    of_groups: HashMap<Arc<str>, HashMap<(Arc<str>, PartitionId), usize>>,
    /// Sequence number of the last pending offset, which preserves log order.
    last: u64,
}

/// An offset that waits for its transaction to end.
#[derive(Debug)]
pub(super) struct HeldOffset {
    pub(super) group: Arc<str>,
    pub(super) topic: Arc<str>,
    pub(super) partition: PartitionId,
    /// `None` once a commit that is later in the log has taken effect.
    pub(super) value: Option<CommittedOffset>,
    order: u64,
}

impl HeldOffset {
    fn is_at(&self, group: &str, topic: &str, partition: PartitionId) -> bool {
        self.partition == partition && *self.group == *group && *self.topic == *topic
    }
}

impl OpenTransactions {
    /// Adds a pending offset.
    pub(super) fn hold(
        &mut self,
        producer: ProducerId,
        group: &Arc<str>,
        topic: Arc<str>,
        partition: PartitionId,
        value: CommittedOffset,
    ) {
        self.last += 1;
        let (order, value) = (self.last, Some(value));
        let of_producer = self.of_producers.entry(producer).or_default();
        if let Some(held) = of_producer.iter_mut().find(|held| held.is_at(group, &topic, partition)) {
            (held.value, held.order) = (value, order);
            return;
        }
        let positions = self.of_groups.entry(Arc::clone(group)).or_default();
        *positions.entry((Arc::clone(&topic), partition)).or_default() += 1;
        of_producer.push(HeldOffset { group: Arc::clone(group), topic, partition, value, order });
    }

    /// Removes and returns the pending offsets of a producer's transaction.
    pub(super) fn end(&mut self, producer: ProducerId) -> Vec<HeldOffset> {
        let ended = self.of_producers.remove(&producer).unwrap_or_default();
        for held in &ended {
            let Some(positions) = self.of_groups.get_mut(&held.group) else { continue };
            let position = (Arc::clone(&held.topic), held.partition);
            if let Some(count) = positions.get_mut(&position) {
                *count -= 1;
                if *count == 0 {
                    positions.remove(&position);
                }
            }
            if positions.is_empty() {
                self.of_groups.remove(&held.group);
            }
        }
        ended
    }

    /// Handles a transactional offset taking effect. It supersedes earlier pending offsets for the partition.
    pub(super) fn counts(&mut self, counted: &HeldOffset) {
        self.overtake(&counted.group, &counted.topic, counted.partition, counted.order);
    }

    /// Handles a non-transactional commit, which supersedes all pending offsets for the partition.
    pub(super) fn committed(&mut self, group: &str, topic: &str, partition: PartitionId) {
        if self.holds(group, topic, partition) {
            self.overtake(group, topic, partition, u64::MAX);
        }
    }

    fn overtake(&mut self, group: &str, topic: &str, partition: PartitionId, order: u64) {
        let all = self.of_producers.values_mut().flatten();
        for held in all.filter(|held| held.order < order && held.is_at(group, topic, partition)) {
            held.value = None;
        }
    }

    /// Handles a tombstone, which removes the partition's pending offsets from all transactions.
    pub(super) fn deleted(&mut self, group: &str, topic: &Arc<str>, partition: PartitionId) {
        if !self.holds(group, topic, partition) {
            return;
        }
        for held in self.of_producers.values_mut() {
            held.retain(|held| !held.is_at(group, topic, partition));
        }
        self.of_producers.retain(|_, held| !held.is_empty());
        if let Some(positions) = self.of_groups.get_mut(group) {
            positions.remove(&(Arc::clone(topic), partition));
            if positions.is_empty() {
                self.of_groups.remove(group);
            }
        }
    }

    /// Returns whether a partition has a pending offset, which makes its committed offset unstable.
    pub(super) fn holds(&self, group: &str, topic: &str, partition: PartitionId) -> bool {
        let positions = self.of_groups.get(group);
        positions.is_some_and(|positions| positions.contains_key(&(Arc::from(topic), partition)))
    }

    /// Returns whether the group has any pending offset.
    pub(super) fn holds_any(&self, group: &str) -> bool {
        self.of_groups.contains_key(group)
    }

    /// Returns the partitions of a group that have pending offsets.
    pub(super) fn of_group(&self, group: &str) -> impl Iterator<Item = (&Arc<str>, PartitionId)> {
        self.of_groups.get(group).into_iter().flatten().map(|((topic, partition), _)| (topic, *partition))
    }

    /// Returns all pending offsets.
    pub(super) fn iter(&self) -> impl Iterator<Item = &HeldOffset> {
        self.of_producers.values().flatten()
    }
}
