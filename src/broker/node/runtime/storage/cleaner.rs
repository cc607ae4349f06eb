//! The log cleaner: threads that compact logs with `cleanup.policy=compact`. Each thread picks the log with the highest
//! dirty ratio. This module does the scheduling and throttling; the log crate does the compaction.
//!
//! `selection` picks a log. `log/compaction` then maps each key in the dirty section to its latest offset, writes the
//! retained records to new segment files without holding the log's lock, and swaps the files in under the lock. A log
//! that was truncated, trimmed or moved in the meantime is left unchanged and is cleaned later.

pub(in crate::runtime) mod pass;
mod selection;
#[cfg(test)]
mod tests;
pub mod threads;
mod throttler;

use std::collections::{HashMap, HashSet};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;

use self::throttler::Throttler;
use super::pending_maintenance::PartitionKey;
use crate::runtime::monitoring::durations::Durations;
use crate::runtime::partitions::partition::Partition;
use logbus_model::{TopicPartition, Uuid};

/// State shared by the cleaner threads.
#[derive(Debug, Default)]
pub struct Cleaner {
    throttler: Throttler,
    /// Partitions that are being cleaned.
    in_progress: Mutex<HashSet<PartitionKey>>,
    /// Partitions marked as uncleanable, with the truncation count of their log. A repair truncates it, which ends the mark.
    uncleanable: Mutex<HashMap<TopicPartition, (PartitionKey, u64)>>,
    work: CleanerStats,
}

/// Cleaner statistics since the broker started.
#[derive(Debug, Default)]
pub struct CleanerStats {
    /// Durations of the compactions.
    pub runs: Durations,
    /// Size of the compacted segments before compaction, in bytes.
    pub bytes_before: AtomicU64,
    /// Size of those segments after compaction, in bytes.
    pub bytes_after: AtomicU64,
}

impl CleanerStats {
    fn add(&self, took: Duration, before: u64, after: u64) {
        self.runs.add(took);
        self.bytes_before.fetch_add(before, Ordering::Relaxed);
        self.bytes_after.fetch_add(after, Ordering::Relaxed);
    }
}

impl Cleaner {
    /// Returns whether the partition is uncleanable because its log is corrupt.
    pub fn is_uncleanable(&self, partition: &Partition) -> bool {
        let mark = self.uncleanable.lock().get(partition.name()).copied();
        mark.is_some_and(|(key, truncations)| key == partition.key() && truncations == partition.inspect().log.cuts())
    }

    /// Drops the uncleanable marks of a deleted topic.
    pub(crate) fn forget_topic(&self, topic_id: Uuid) {
        self.uncleanable.lock().retain(|_, ((marked_id, _), _)| *marked_id != topic_id);
    }

    fn mark_uncleanable(&self, partition: &Partition) {
        let truncations = partition.lock().log.cuts();
        self.uncleanable.lock().insert(partition.name().clone(), (partition.key(), truncations));
    }

    /// Returns the statistics since the broker started.
    pub const fn work(&self) -> &CleanerStats {
        &self.work
    }

    /// Stops the threads after their current read or write.
    pub(crate) fn stop(&self) {
        self.throttler.stop();
    }
}
