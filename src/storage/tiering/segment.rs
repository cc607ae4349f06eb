//! A segment in the bucket, as its metadata describes it.

use std::sync::Arc;

use bytes::Bytes;

use crate::remote_log::History;
use logbus_model::{BrokerId, LeaderEpoch, Offset, PartitionId, TimestampMs, Uuid};

/// A partition with remote segments (`TopicIdPartition`).
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RemotePartition {
    /// The topic's name.
    pub topic: Arc<str>,
    /// The topic's ID.
    pub topic_id: Uuid,
    /// The partition's index.
    pub partition: PartitionId,
}

impl RemotePartition {
    /// Returns the key in a [`Catalog`](crate::Catalog).
    pub const fn key(&self) -> (Uuid, PartitionId) {
        (self.topic_id, self.partition)
    }
}

impl std::fmt::Display for RemotePartition {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}-{}", self.topic, self.partition)
    }
}

/// The state of a remote segment (`RemoteLogSegmentState`). It only moves forward.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SegmentState {
    /// A leader began the copy. The objects may be missing or incomplete.
    CopyStarted = 0,
    /// All objects are stored. Only these segments are read.
    CopyFinished = 1,
    /// A leader began to delete the objects.
    DeleteStarted = 2,
    /// The objects are deleted.
    DeleteFinished = 3,
}

/// One attempt to copy a segment (`RemoteLogSegmentMetadata`).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RemoteSegment {
    /// The ID of this attempt.
    pub id: Uuid,
    /// The base offset.
    pub start: Offset,
    /// The base offset of the next segment. Kafka's records store one less.
    pub end: Offset,
    /// The largest timestamp of its records.
    pub max_timestamp: TimestampMs,
    /// The size of its `.log` file.
    pub size: u64,
    /// Its leader epochs with their first offsets, in ascending order.
    pub epochs: Box<[(LeaderEpoch, Offset)]>,
    /// Whether it may have a transaction index.
    pub has_txn_index: bool,
    /// What the storage plug-in attached to it.
    pub custom: Option<Bytes>,
    /// Its state.
    pub state: SegmentState,
    /// The broker that last changed the state.
    pub broker: BrokerId,
    /// When the state last changed.
    pub changed: TimestampMs,
}

impl RemoteSegment {
    /// Returns the leader epoch of its last record.
    pub fn last_epoch(&self) -> LeaderEpoch {
        self.epochs.last().map_or(LeaderEpoch::NONE, |(epoch, _)| *epoch)
    }

    /// Returns the offset up to which the segment has the same records as a log with this history. That is less than
    /// its end if the log is shorter, or diverges after an unclean election. `None` if they share no record.
    ///
    /// Two logs that have an offset in the same leader epoch are equal up to that offset.
    pub fn valid_end(&self, history: History<'_>) -> Option<Offset> {
        let &(first_epoch, first_offset) = history.epochs.first()?;
        if self.end <= first_offset {
            // The epochs were rebuilt from the local segments, so they only limit those of earlier segments.
            return (self.last_epoch() <= first_epoch).then_some(self.end);
        }
        let mut to = self.end;
        for &(epoch, from) in self.epochs.iter().rev() {
            if let Some(range) = history.range_of(epoch)
                && from.max(range.start) < to.min(range.end)
            {
                return Some(to.min(range.end));
            }
            to = from;
        }
        None
    }
}
