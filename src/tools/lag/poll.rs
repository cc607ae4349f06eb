//! What one poll shows of a group.

use crate::{Expectation, Logged};

/// A group at one time.
#[derive(Clone, Debug)]
pub struct GroupPoll<'a> {
    /// The time, in milliseconds since the epoch.
    pub at: i64,
    /// The number of members.
    pub members: usize,
    /// `Stable`, `Empty`, …, as Kafka names it.
    pub state: &'a str,
    /// Whether it is a share group, whose partitions have no single owner.
    pub is_share: bool,
    /// Its limit, and what the operator has declared it to be.
    pub expectation: Expectation,
    /// All partitions of the topics that it reads or has offsets for, sorted by topic.
    pub partitions: Vec<PartitionPoll<'a>>,
}

impl GroupPoll<'_> {
    /// Returns whether a partition without an owner is known to have no consumer.
    pub(crate) fn has_assignment(&self) -> bool {
        self.state == "Stable" && !self.is_share && self.partitions.iter().any(|seen| seen.owner.is_some())
    }

    /// Returns whether the group has a committed offset in some partition.
    pub(crate) fn has_commits(&self) -> bool {
        self.partitions.iter().any(PartitionPoll::has_commit)
    }
}

/// A group in one partition.
#[derive(Clone, Copy, Debug)]
pub struct PartitionPoll<'a> {
    /// The topic.
    pub topic: &'a str,
    /// The partition's index.
    pub partition: i32,
    /// The offsets, or the reason why they are unavailable.
    pub offsets: Result<Offsets, Outage>,
    /// The index of the member that it is assigned to.
    pub owner: Option<usize>,
    /// The first unread record.
    pub next: NextRecord,
    /// Whether that record is in an open transaction.
    pub is_held: bool,
    /// The records produced per second before the first poll, according to their timestamps.
    pub estimated_in_rate: Option<f64>,
    /// The evidence from `__consumer_offsets` and the members' subscriptions.
    pub logged: Logged,
}

impl PartitionPoll<'_> {
    pub(crate) fn has_commit(&self) -> bool {
        self.offsets.is_ok_and(|offsets| offsets.committed.is_some())
    }

    /// Returns whether the group is known to have no committed offset.
    pub(crate) fn is_uncommitted(&self) -> bool {
        self.offsets.is_ok_and(|offsets| offsets.committed.is_none())
    }
}

/// The offsets of a partition and a group.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Offsets {
    /// The committed offset.
    pub committed: Option<i64>,
    /// The log start offset.
    pub start: i64,
    /// The log end offset.
    pub end: i64,
    /// The number of retained offsets that the group has not consumed.
    pub lag: i64,
}

impl Offsets {
    pub(crate) fn is_past_end(&self) -> bool {
        self.committed > Some(self.end)
    }
}

/// The reason why a partition's offsets are unavailable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outage {
    /// The topic was deleted.
    Deleted,
    /// It has no leader.
    NoLeader,
    /// Its leader does not respond.
    LeaderUnreachable,
    /// Any other reason, such as an ACL.
    Other,
}

/// The first record that a group has not read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NextRecord {
    /// It could not be fetched.
    Unknown,
    /// Its timestamp is in the future.
    Undated,
    /// There is none: at most transaction markers and aborted records are left.
    Nothing,
    /// Its timestamp is this many milliseconds old. A backfilled record is older than its arrival.
    Age(i64),
}

impl NextRecord {
    /// A timestamp further ahead than this is not clock skew, and says nothing about how long its record has waited.
    const MAX_CLOCK_SKEW_MS: i64 = 10_000;

    /// Classifies a record by its timestamp.
    pub fn written_at(timestamp: i64, now: i64) -> NextRecord {
        let age = now.saturating_sub(timestamp);
        if age < -NextRecord::MAX_CLOCK_SKEW_MS { NextRecord::Undated } else { NextRecord::Age(age.max(0)) }
    }
}

/// Returns whether a group state is part of a rebalance, in the classic or the consumer protocol.
pub fn is_rebalancing(state: &str) -> bool {
    matches!(state, "PreparingRebalance" | "CompletingRebalance" | "Assigning" | "Reconciling")
}
