//! The reasons for removing records. "What can delete records" in `docs/broker/disks.md` lists the evidence for each.

use serde::{Deserialize, Serialize};

/// A reason to delete records for good. Whatever it relies on must be synced first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DeleteCause {
    /// The metadata log has the record that deletes the topic.
    TopicDeleted,
    /// The records are below the log start offset, which DeleteRecords or the leader has advanced.
    BelowLogStart,
    /// `retention.ms` or `retention.bytes`.
    Retention,
    /// `log.retention.disk.usage.percent`.
    DiskUsage,
    /// The cleaned segment that replaces them is synced.
    Compacted,
    /// A follower's records are above its high watermark, and the leader does not have them.
    Uncommitted,
    /// The replica's copy in another log directory is complete and synced.
    Moved,
    /// The segment has a remote copy, and the record of that copy is synced.
    Tiered,
    /// `remote.log.delete.on.disable`.
    TieringDisabled,
    /// `__remote_log_metadata` records that the deletion of the remote segment has begun.
    Recorded,
    /// A synced snapshot of the metadata replaces them.
    Snapshotted,
    /// This broker began a write or a copy and abandoned it. Its source, if any, is intact.
    Abandoned,
    /// The file has no bytes.
    Empty,
    /// The file was already renamed for deletion.
    Retired,
    /// The records were set aside, and their time limit has passed.
    Expired,
    /// The records are set aside, or were about to be, and the disk needs the space.
    OutOfSpace,
    /// An operator, or a program that uses the library, requested it.
    Requested,
}

/// A reason to set records aside. It is the broker's own inference, which may be wrong.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum SetAsideCause {
    /// A crash interrupted a write.
    TornTail,
    /// A crash lost earlier records, so the later ones would follow a hole.
    LostTail,
    /// A batch is corrupt, and the leader is expected to have it.
    Corrupt,
    /// The log diverges from the leader's, below its high watermark or after a crash.
    Diverged,
    /// The log must be copied again: it is compacted and may have missed a tombstone or a transaction marker, or it starts
    /// later than the leader's since tiering was switched off.
    Stale,
    /// The replica is no longer assigned to this broker.
    NotAssigned,
    /// The metadata has neither the topic nor a record of its deletion.
    UnknownTopic,
    /// Another log directory has the same partition.
    Duplicate,
    /// A copy for a move between log directories cannot be continued.
    UnfinishedMove,
    /// A restored log, the copy that a move made, or a rebuilt index has taken their place.
    Replaced,
    /// The log lacks offsets that were committed. There are no records to set aside.
    Missing,
    /// The log has lost all of its segments, and starts again at its former end. That start offset deletes nothing.
    Emptied,
}

impl SetAsideCause {
    /// Returns the name in manifests, findings and metrics.
    pub const fn name(self) -> &'static str {
        match self {
            SetAsideCause::TornTail => "torn-tail",
            SetAsideCause::LostTail => "lost-tail",
            SetAsideCause::Corrupt => "corrupt",
            SetAsideCause::Diverged => "diverged",
            SetAsideCause::Stale => "stale",
            SetAsideCause::NotAssigned => "not-assigned",
            SetAsideCause::UnknownTopic => "unknown-topic",
            SetAsideCause::Duplicate => "duplicate",
            SetAsideCause::UnfinishedMove => "unfinished-move",
            SetAsideCause::Replaced => "replaced",
            SetAsideCause::Missing => "missing",
            SetAsideCause::Emptied => "emptied",
        }
    }
}
