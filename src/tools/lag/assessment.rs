//! The result: the verdict on a group in one partition.

use serde::{Deserialize, Serialize};

use crate::{Condition, Jump, RebalanceLoop, Status};

/// A symptom that has lasted for longer than the group's limit. The third failure is [`Assessment::lost`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Failure {
    /// The oldest unread record has waited too long, and the backlog does not drain in time.
    Late,
    /// Records wait, and the group has made no progress.
    Stuck,
}

/// What it means that a group may be beyond its limit, although it does not fail.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Doubt {
    /// Nothing is known about the group, so it may be a job or a dead service. This is a warning.
    Undeclared,
    /// It has to keep up, and the evidence does not show whether it does. Its status is unknown.
    Unproven,
}

/// The reason why a condition that usually warns is harmless.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Excuse {
    /// The records are within a limit that the operator has set.
    WithinLimit,
    /// The group commits other topics and never this one, as some frameworks do with their changelogs.
    NeverCommitted,
    /// The group's connector is paused or stopped.
    Paused,
    /// The transaction that the group waits for may still end in time.
    RecentTransaction,
}

/// How long the oldest unread record has waited.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Age {
    /// The time.
    pub ms: i64,
    /// How it was measured.
    pub source: AgeSource,
}

impl Age {
    /// The age if there is no unread record.
    pub(crate) const NONE: Age = Age { ms: 0, source: AgeSource::Arrival };
}

/// How an age was measured.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum AgeSource {
    /// Polls saw the record arrive.
    Arrival,
    /// The record is older than the first poll, and this is the age of its timestamp.
    Timestamp,
    /// Its timestamp is unusable, and this is the time in which the group consumes as many records as it lags by.
    Rate,
}

/// Evidence whose absence leaves a verdict open.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Gap {
    /// The first unread record could not be fetched.
    Record,
    /// The group's records in the offsets topic could not be read.
    History,
}

/// The reason why evidence could not be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ReadError {
    /// A broker denied the request.
    Denied,
    /// No response came in time.
    TimedOut,
    /// The topic or the partition's leader is unavailable.
    Unavailable,
    /// A record could not be decoded.
    Undecodable,
}

/// The verdict on a group in one partition.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Assessment {
    /// What the group is doing.
    pub condition: Condition,
    /// The symptom that makes it a failure.
    pub failure: Option<Failure>,
    /// Set if it is beyond its limit, and neither fails nor has evidence that it is healthy.
    pub doubt: Option<Doubt>,
    /// Set if its condition is harmless.
    pub excuse: Option<Excuse>,
    /// The number of records that a group in use has missed because deletion overtook it, now or recently.
    pub lost: Option<i64>,
    /// The part of `lost` that the group has skipped, and that is still in the log.
    pub recoverable: i64,
    /// Whether the group's runs have shown that it is a service on this topic.
    pub is_learned_service: bool,
    /// Whether the group should be running.
    pub should_run: bool,
    /// Whether a healthy consumer that commits rarely could still look the same.
    pub is_presumed: bool,
    /// Whether a few more seconds of polls are likely to change the condition.
    pub needs_sample: bool,
    /// What would decide a pending condition, or could explain a stall.
    pub gap: Option<Gap>,
    /// The cause of the gap. Only the caller that tried to read the evidence can set it.
    pub read_error: Option<ReadError>,
    /// Whether it shows that an earlier problem in this partition is over.
    pub is_recovered: bool,
    /// Whether the group has members.
    pub has_members: bool,
    /// Whether the partition is known to have no committed offset.
    pub is_uncommitted: bool,
    /// Whether a running consumer has skipped the partition's records, as with `auto.offset.reset=latest`.
    pub is_skipped: bool,
    /// Whether nothing is left to read. Its lag then consists of transaction markers and aborted records.
    pub is_drained: bool,
    /// Whether its consumer is busy with a backlog in other partitions.
    pub awaits_turn: bool,
    /// Whether consumers have tried the next record and failed: again after a restart, or for the whole limit.
    pub is_blocked: bool,
    /// Whether the last member had stopped committing while records waited, and has then left.
    pub is_deserted: bool,
    /// Whether the consumer is known to have stopped at its committed offset, and not at a later record.
    pub is_position_known: bool,
    /// The time for which records are known to have waited without progress.
    pub idle_ms: i64,
    /// The time since the committed offset last changed, if that is known.
    pub since_progress_ms: Option<i64>,
    /// How long the oldest unread record had waited at that time.
    pub behind_ms: i64,
    /// The age of the oldest unread record.
    pub age: Option<Age>,
    /// The records produced per second, whatever the condition.
    pub in_rate: Option<f64>,
    /// The records consumed per second, whatever the condition.
    pub out_rate: Option<f64>,
    /// Records produced and consumed per second, if a backlog was evaluated by them.
    pub rates: Option<(f64, f64)>,
    /// The same for all partitions of its consumer.
    pub consumer_rates: Option<(f64, f64)>,
    /// The seconds in which its consumer drains the backlog of all its partitions at the measured rates.
    pub drains_in_s: Option<f64>,
    /// The rebalance loop that is to blame.
    pub rebalance_loop: Option<RebalanceLoop>,
    /// The distance of a recent move backward, while the group is reading those records again.
    pub rewound: Option<i64>,
    /// A recent jump from an offset that is now deleted. Only a caller that has read the history can set it.
    pub jump: Option<Jump>,
}

impl Assessment {
    /// Returns the condition to show. A rewind is shown unless the partition has a worse problem or no consumer.
    pub fn shown(&self) -> Condition {
        match self.condition {
            condition if self.rewound.is_some() && condition != Condition::Stopped => condition.max(Condition::Rewound),
            condition => condition,
        }
    }

    /// Returns what the condition and its duration mean for an operator.
    pub fn status(&self) -> Status {
        let of_doubt = match self.doubt {
            Some(Doubt::Undeclared) => Status::Warn,
            Some(Doubt::Unproven) => Status::Unknown,
            None => Status::Ok,
        };
        self.measured_status().max(of_doubt)
    }

    /// Returns the status without any doubt.
    pub fn measured_status(&self) -> Status {
        match self.shown() {
            _ if self.failure.is_some() => Status::Fail,
            Condition::Rewound => Status::Warn,
            _ if self.excuse.is_some() => Status::Ok,
            Condition::Rebalancing if !self.should_run => Status::Ok,
            condition => condition.status(),
        }
    }
}
