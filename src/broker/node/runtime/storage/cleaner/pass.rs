//! One cleaner pass over one partition, and the conditions under which it may change the log.

use std::sync::Arc;

use crate::runtime::partitions::partition::{Inner, Partition};
use crate::runtime::partitions::replicas::Replicas;
use crate::runtime::storage::offset_checkpoints::CheckpointFile;
use logbus_log::{Compactable, Compacted, Compaction, CompactionRules, KeyOffsets, LogError, Rewritten};
use logbus_model::{Offset, TimestampMs};

/// The compaction of one partition.
pub(in crate::runtime) struct Pass<'a> {
    pub(in crate::runtime) replicas: &'a Replicas,
    pub(in crate::runtime) partition: &'a Arc<Partition>,
    pub(in crate::runtime) rules: &'a CompactionRules,
    pub(in crate::runtime) now: TimestampMs,
}

impl Pass<'_> {
    /// Returns the range that can be compacted now, if any.
    pub(super) fn range(&self) -> Result<Option<Compactable>, LogError> {
        let mut inner = self.partition.lock();
        let high_watermark = inner.state.high_watermark();
        self.range_below(&mut inner, high_watermark)
    }

    /// Compacts the log. `throttle` is called with the size of each read and write, and ends the pass by returning
    /// `false`. Returns `None` if the pass ended early or made no progress.
    pub(in crate::runtime) fn run(
        &self,
        keys: &mut KeyOffsets,
        throttle: &mut dyn FnMut(usize) -> bool,
    ) -> Result<Option<Compacted>, LogError> {
        let Pass { partition, rules, now, .. } = *self;
        let Some(wanted) = self.range()? else { return Ok(None) };
        // A record may only be removed once the record that replaces it would survive a power failure. So must its commit
        // marker, which may be anywhere in the log.
        partition.sync(now, |_| Ok(()))?;
        let mut inner = partition.lock();
        let durable = inner.state.high_watermark().min(inner.log.recovery_point()).min(wanted.end);
        let Some(range) = self.range_below(&mut inner, durable)? else { return Ok(None) };
        let mut compaction = inner.log.compaction(&range)?;
        let keeps_tombstones = has_replica_outside_isr(&inner);
        drop(inner);
        if keeps_tombstones {
            compaction.wait_for_replicas();
        }
        let mut replace = |rewritten: Rewritten| {
            let mut inner = partition.lock();
            // A replica that was added meanwhile may have fetched records whose tombstones this pass removes.
            let is_outdated = !keeps_tombstones && has_replica_outside_isr(&inner);
            if is_outdated || self.is_paused() { Ok(false) } else { inner.log.replace(&rewritten, now) }
        };
        let compacted =
            compaction.run(keys, rules, now, &mut |bytes| throttle(bytes) && !self.is_paused(), &mut replace);
        let compacted = match compacted {
            // The files changed under the pass, so the error is no evidence of damage or of a failed disk.
            Err(_) if partition.is_gone() || !compaction.is_valid_for(&partition.lock().log) => None,
            result => result?,
        };
        let compacted = compacted.filter(|compacted| compacted.end != range.first_dirty);
        if let Some(Compacted { end, .. }) = compacted {
            self.checkpoint(&compaction, end)?;
        }
        Ok(compacted)
    }

    /// Cleaning pauses during a move to another log directory, as in Kafka: the copy could otherwise get a record but not
    /// its tombstone or abort marker.
    fn is_paused(&self) -> bool {
        self.partition.is_offline() || self.replicas.futures().of(self.partition.replica_key()).is_some()
    }

    fn range_below(&self, inner: &mut Inner, limit: Offset) -> Result<Option<Compactable>, LogError> {
        // The only segment is the active one, which is never compacted.
        let Some(log) = inner.log.made_mut().filter(|log| log.segment_count() > 1) else { return Ok(None) };
        let dir = self.replicas.dirs().at(&self.partition.log_dir());
        let Some(dir) = dir.filter(|_| !self.is_paused()) else { return Ok(None) };
        let done = dir.checkpoints().lock().compacted_up_to(self.partition.name(), log.take_truncation_offset());
        let range = log.compactable(done, limit, self.rules.min_lag_ms, self.now)?;
        Ok(Some(range).filter(|range| range.dirty_bytes > 0))
    }

    /// Stores the offset up to which the log is compacted, unless it was truncated, moved or deleted meanwhile.
    fn checkpoint(&self, compaction: &Compaction, end: Offset) -> Result<(), LogError> {
        // Log directory moves and deletions complete under this lock.
        let inner = self.partition.lock();
        let Some(dir) = self.replicas.dirs().at(&self.partition.log_dir()) else { return Ok(()) };
        if self.partition.is_offline() || !compaction.is_valid_for(&inner.log) {
            return Ok(());
        }
        dir.checkpoints().lock().compacted.set(self.partition.name(), end);
        drop(inner);
        dir.write_checkpoint(CheckpointFile::Compacted)
    }
}

/// Every replica knows the ISR from the metadata, so leaders and followers keep tombstones alike, also after a restart.
fn has_replica_outside_isr(inner: &Inner) -> bool {
    let assignment = inner.state.assignment();
    assignment.replicas.iter().any(|replica| !assignment.isr.contains(replica))
}
