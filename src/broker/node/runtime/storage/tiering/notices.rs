//! The problems of tiered storage that only a broker can see. `storage_notices` passes them on to `logbus health`.

use std::collections::BTreeMap;

use parking_lot::Mutex;

use crate::runtime::storage::pending_maintenance::PartitionKey;
use logbus_model::{TimestampMs, Uuid};
use logbus_tiering::{RemotePartition, RemoteSegment};
use logbus_wire::messages::describe_load::StorageNotice;

/// The key of a problem that concerns no partition.
pub(super) const WHOLE_BROKER: PartitionKey = (Uuid::ZERO, -1);
/// A failure is reported once this many attempts in a row have failed.
pub(super) const MIN_FAILURES: u32 = 2;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Problem {
    /// The bucket lacks what the cluster's other brokers wrote.
    WrongBucket,
    /// Requests to the bucket keep failing.
    Unreachable,
    /// A replica cannot read a remote segment.
    Unreadable,
    /// A deletion keeps failing.
    Overdue,
    /// No log has the segments, and nothing orders their deletion.
    Orphaned,
    /// The directory of a tiered partition has objects that the catalog does not list.
    Unrecorded,
}

impl Problem {
    const fn kind(self) -> &'static str {
        match self {
            Problem::WrongBucket => "bucket-not-shared",
            Problem::Unreachable => "bucket-unreachable",
            Problem::Unreadable => "remote-segment-unreadable",
            Problem::Overdue => "remote-deletion-overdue",
            Problem::Orphaned | Problem::Unrecorded => "remote-segments-orphaned",
        }
    }
}

#[derive(Debug, Default)]
pub(super) struct Notices(Mutex<BTreeMap<(Problem, PartitionKey), StorageNotice>>);

impl Notices {
    /// Adds or updates a notice, and returns whether it is new.
    pub(super) fn raise(&self, problem: Problem, key: PartitionKey, notice: StorageNotice) -> bool {
        let mut all = self.0.lock();
        let since_ms = all.get(&(problem, key)).map_or_else(|| TimestampMs::now().get(), |known| known.since_ms);
        all.insert((problem, key), StorageNotice { kind: problem.kind().to_owned(), since_ms, ..notice }).is_none()
    }

    pub(super) fn clear(&self, problem: Problem, key: PartitionKey) {
        self.0.lock().remove(&(problem, key));
    }

    pub(super) fn retain(&self, keep: impl Fn(Problem, PartitionKey) -> bool) {
        self.0.lock().retain(|(problem, key), _| keep(*problem, *key));
    }

    /// Returns the first offset that a notice is about.
    pub(super) fn first_offset(&self, problem: Problem, key: PartitionKey) -> Option<i64> {
        self.0.lock().get(&(problem, key)).map(|notice| notice.first_offset)
    }

    pub(super) fn has(&self, problem: Problem, key: PartitionKey) -> bool {
        self.0.lock().contains_key(&(problem, key))
    }

    pub(super) fn list(&self) -> Vec<StorageNotice> {
        self.0.lock().values().cloned().collect()
    }
}

/// Describes some segments of a partition.
pub(super) fn about<'a>(
    name: &RemotePartition,
    segments: impl IntoIterator<Item = &'a RemoteSegment>,
    location: String,
    reason: String,
) -> StorageNotice {
    let topic = name.topic.to_string();
    let partition = name.partition;
    let mut notice = StorageNotice { topic, partition, location, reason, bytes: 0, ..StorageNotice::default() };
    for segment in segments {
        if notice.first_offset < 0 || segment.start.get() < notice.first_offset {
            notice.first_offset = segment.start.get();
        }
        notice.end_offset = notice.end_offset.max(segment.end.get());
        notice.bytes = notice.bytes.saturating_add_unsigned(segment.size);
    }
    notice
}
