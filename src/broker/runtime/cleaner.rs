//! The threads that compact logs (`cleanup.policy=compact`): each takes the log with the largest new part, in turn. What is
//! done to a log stands in the log room; here is whose turn it is, and at which pace.
//!
//! The whole way: `runtime/cleaner` takes the log whose turn it is (`turn`) → `log/compaction` learns where each key of
//! the new part stands last, writes what stays of the segments beside them, without the log's lock, and has the new
//! files take the old ones' names under it. A log that was cut, trimmed or moved meanwhile is left as it is, and gets
//! another turn.

mod pace;
mod pass;
#[cfg(test)]
mod tests;
pub mod threads;
mod turn;

use std::collections::{BTreeMap, HashSet};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;

use self::pace::Pace;
use super::durations::Durations;
use super::partition::Partition;
use super::pending_maintenance::PartitionKey;
use logbus_model::TopicPartition;

/// What the cleaner's threads share.
#[derive(Debug, Default)]
pub struct Cleaner {
    pace: Pace,
    /// Partitions that a thread is at.
    taken: Mutex<HashSet<PartitionKey>>,
    /// Partitions that cannot be compacted as they are.
    set_aside: Mutex<BTreeMap<TopicPartition, PartitionKey>>,
    work: CleanerWork,
}

/// What the cleaner has done since the broker started.
#[derive(Debug, Default)]
pub struct CleanerWork {
    /// Compactions, by the time they took.
    pub runs: Durations,
    /// Bytes of the segments that were compacted.
    pub bytes_before: AtomicU64,
    /// Bytes that were left of them.
    pub bytes_after: AtomicU64,
}

impl CleanerWork {
    fn add(&self, took: Duration, before: u64, after: u64) {
        self.runs.add(took);
        self.bytes_before.fetch_add(before, Ordering::Relaxed);
        self.bytes_after.fetch_add(after, Ordering::Relaxed);
    }
}

impl Cleaner {
    /// Whether a partition cannot be compacted, because of damage in its log.
    pub fn is_set_aside(&self, partition: &Partition) -> bool {
        self.set_aside.lock().get(partition.name()).is_some_and(|key| *key == partition.key())
    }

    /// What was done since the broker started.
    pub const fn work(&self) -> &CleanerWork {
        &self.work
    }

    /// Ends the threads, between two pieces of what they read and write.
    pub fn stop(&self) {
        self.pace.stop();
    }
}
