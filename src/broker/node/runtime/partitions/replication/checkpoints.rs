//! Writes a fetcher's checkpoints in the background, so that their syncs do not delay its other partitions.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::runtime::partitions::partition::Partition;
use crate::runtime::partitions::replicas::Replicas;
use logbus_model::Offset;
use logbus_state::replication::ReplicaKey;
use logbus_tasks::{JoinHandle, spawn_blocking};

/// The changes that one write covers.
#[derive(Clone, Default)]
struct Batch {
    truncated: BTreeMap<ReplicaKey, Arc<Partition>>,
    /// Partitions whose log start offset advanced, each with the offset that is known to be on disk.
    trimmed: BTreeMap<ReplicaKey, (Arc<Partition>, Offset)>,
}

impl Batch {
    fn is_empty(&self) -> bool {
        self.truncated.is_empty() && self.trimmed.is_empty()
    }

    fn write(&self, replicas: &Replicas) {
        self.truncated.values().for_each(|partition| replicas.note_cut(partition));
        // A truncation of the whole log advances its start, which the segments of a tiered log do not show.
        let trimmed = self.trimmed.values().map(|(partition, _)| partition);
        replicas.note_log_starts(trimmed.chain(self.truncated.values()).map(Arc::as_ref));
    }
}

/// The changes to a fetcher's logs that are not in the checkpoint files yet.
#[derive(Default)]
pub(super) struct PendingCheckpoints {
    queued: Batch,
    writing: Batch,
    writer: Option<JoinHandle<()>>,
}

impl PendingCheckpoints {
    /// Queues a truncation.
    pub(super) fn truncated(&mut self, partition: &Arc<Partition>) {
        self.queued.truncated.insert(partition.replica_key(), Arc::clone(partition));
    }

    /// Queues a log start offset that advanced from `previous`.
    pub(super) fn trimmed(&mut self, partition: &Arc<Partition>, previous: Offset) {
        self.queued.trimmed.entry(partition.replica_key()).or_insert_with(|| (Arc::clone(partition), previous));
    }

    /// Returns whether nothing may be appended, because the checkpoints still describe truncated records.
    pub(super) fn blocks_appends(&self, key: &ReplicaKey) -> bool {
        self.writing.truncated.contains_key(key) || self.queued.truncated.contains_key(key)
    }

    /// Returns the log start offset to report to the leader, which must be one that survives a restart.
    pub(super) fn durable_log_start(&self, partition: &Partition) -> Offset {
        let key = partition.replica_key();
        let pending = self.writing.trimmed.get(&key).or_else(|| self.queued.trimmed.get(&key));
        pending.map_or_else(|| partition.log_start(), |(_, on_disk)| *on_disk)
    }

    /// Returns whether all changes are written.
    pub(super) fn is_empty(&self) -> bool {
        self.writing.is_empty() && self.queued.is_empty()
    }

    /// Adds the partitions of a finished write to `written`, and starts the next write.
    pub(super) fn poll(&mut self, replicas: &Arc<Replicas>, written: &mut Vec<ReplicaKey>) {
        if self.writer.take_if(|writer| writer.is_finished()).is_some() {
            let batch = std::mem::take(&mut self.writing);
            written.extend(batch.truncated.into_keys().chain(batch.trimmed.into_keys()));
        }
        if self.writer.is_none() && !self.queued.is_empty() {
            self.writing = std::mem::take(&mut self.queued);
            let batch = self.writing.clone();
            let replicas = Arc::clone(replicas);
            self.writer = Some(spawn_blocking(move || batch.write(&replicas)));
        }
    }
}
