//! The verdict on a group in one partition, as JSON and messages show it.

use serde::Serialize;

use super::Activity;
use logbus_lag::{Assessment, Condition, Offsets};
use logbus_model::plural;

/// The consume rate is reported as at most this percentage of the arrival rate, which may be zero.
const MAX_PERCENT: u32 = 1_000;

/// A classification of a group's lag, with its reason, roughly from best to worst.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "kebab-case", tag = "is", content = "why")]
pub enum Verdict {
    /// The group keeps up.
    Ok,
    /// There is a lag, and the sample is too short to show whether it shrinks.
    NotKnownYet,
    /// There was no commit for this partition, because its consumer was busy with a backlog in others.
    OthersFirst {
        /// Duration of the sample.
        seconds: u64,
    },
    /// The partition's offsets are unavailable.
    Untold {
        /// The cause.
        reason: String,
    },
    /// No offset was ever committed.
    NoCommits,
    /// There is a lag and no commit was seen, but the sample is too short for a conclusion.
    NoCommitSeen {
        /// Duration of the sample.
        seconds: u64,
    },
    /// The group consumes more slowly than records arrive, or too slowly to meet its time limit.
    FallingBehind {
        /// The consume rate as a percentage of the arrival rate.
        percent: u32,
    },
    /// There is a lag and no consumer: the members have left, or the next commit is overdue.
    Stopped,
    /// The group has members and a lag, but has not committed for longer than its commit interval allows.
    Stalled,
    /// The group reads with `read_committed`, and an open transaction blocks its next record.
    HeldBack {
        /// A description of the transaction.
        whose: String,
    },
    /// The committed offset moved back.
    Rewound {
        /// The distance in records.
        records: i64,
    },
    /// The committed offset is past the log end offset, for example because the topic was recreated.
    PastEnd {
        /// The committed offset.
        committed: i64,
        /// The log end offset.
        end: i64,
    },
    /// Rebalances keep the group from catching up.
    Rebalancing {
        /// How often a member joined after one had left; 0 if a single rebalance does not complete.
        rejoins: usize,
        /// The time since the first of these rejoins.
        seconds: u64,
    },
}

impl Verdict {
    /// Converts an assessment. `untold` is the reason for missing offsets, and `held_by` describes an open transaction.
    pub fn of(
        verdict: &Assessment,
        offsets: Option<Offsets>,
        untold: Option<String>,
        held_by: Option<&str>,
    ) -> Verdict {
        let seconds = (verdict.idle_ms.unsigned_abs() / 1000).max(1);
        let Offsets { committed, end, .. } = offsets.unwrap_or_default();
        match verdict.shown() {
            Condition::Ok | Condition::CatchingUp | Condition::Unsubscribed | Condition::Ignored => Verdict::Ok,
            Condition::Pending if offsets.is_some() && committed.is_none() => Verdict::NoCommits,
            Condition::Pending if verdict.idle_ms == 0 || !verdict.should_run => Verdict::NotKnownYet,
            Condition::Pending if verdict.awaits_turn => Verdict::OthersFirst { seconds },
            Condition::Pending => Verdict::NoCommitSeen { seconds },
            Condition::Deleted | Condition::Unknown | Condition::LeaderUnreachable | Condition::Offline => {
                Verdict::Untold {
                    reason: untold.unwrap_or_else(|| "the partition's offsets are unavailable".to_owned()),
                }
            }
            Condition::Idle | Condition::NoCommits => Verdict::NoCommits,
            Condition::Stopped | Condition::BetweenRuns | Condition::Inactive => Verdict::Stopped,
            Condition::FallingBehind => {
                // A consumer takes its partitions in turn, so the rates of one of them say little.
                let share =
                    verdict.consumer_rates.or(verdict.rates).map_or(0.0, |(produced, consumed)| consumed / produced);
                Verdict::FallingBehind { percent: ((share * 100.0).floor() as u32).min(MAX_PERCENT) }
            }
            Condition::Rewound => Verdict::Rewound { records: verdict.rewound.unwrap_or(0) },
            Condition::Stalled => Verdict::Stalled,
            Condition::Rebalancing => {
                let found = verdict.rebalance_loop.unwrap_or_default();
                Verdict::Rebalancing { rejoins: found.rejoins, seconds: found.seconds }
            }
            Condition::HeldBack => Verdict::HeldBack { whose: held_by.unwrap_or("an open transaction").to_owned() },
            Condition::PastEnd => Verdict::PastEnd { committed: committed.unwrap_or(end), end },
        }
    }

    /// Returns whether an open transaction at the group's position would explain this verdict. A consumer that uses
    /// `assign()` may commit nothing while it waits for one, so it can look stopped.
    pub fn may_be_held_back(&self, activity: &Activity) -> bool {
        self.is_standstill() || *self == Verdict::Stopped && activity.is_standalone
    }

    /// Returns whether the verdict is `Ok`.
    pub fn is_ok(&self) -> bool {
        *self == Verdict::Ok
    }

    /// Returns whether the lag cannot drain while this verdict holds.
    pub const fn lasts(&self) -> bool {
        matches!(self, Verdict::FallingBehind { .. } | Verdict::Stalled | Verdict::Rebalancing { .. })
    }

    /// Returns whether the group has a lag and was not seen to advance.
    pub const fn is_standstill(&self) -> bool {
        matches!(
            self,
            Verdict::NotKnownYet | Verdict::OthersFirst { .. } | Verdict::NoCommitSeen { .. } | Verdict::Stalled
        )
    }

    /// Returns whether the verdict contains a number that is specific to one partition.
    pub(super) const fn is_partition_specific(&self) -> bool {
        matches!(self, Verdict::FallingBehind { .. } | Verdict::Rewound { .. } | Verdict::PastEnd { .. })
    }

    /// Returns the severity. Higher is worse.
    pub const fn severity(&self) -> u8 {
        match self {
            Verdict::Ok => 0,
            Verdict::NotKnownYet => 1,
            Verdict::OthersFirst { .. } => 2,
            Verdict::Untold { .. } => 3,
            Verdict::NoCommits => 4,
            Verdict::NoCommitSeen { .. } => 5,
            Verdict::FallingBehind { .. } => 6,
            Verdict::Stopped => 7,
            Verdict::Stalled | Verdict::Rebalancing { .. } => 8,
            Verdict::HeldBack { .. } => 9,
            Verdict::Rewound { .. } => 10,
            Verdict::PastEnd { .. } => 11,
        }
    }
}

impl std::fmt::Display for Verdict {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Verdict::Ok => f.write_str("ok"),
            Verdict::NotKnownYet => f.write_str("unknown: not enough evidence yet"),
            Verdict::OthersFirst { seconds } => {
                write!(f, "unknown: no commit within {seconds}s, the consumer is busy with other partitions")
            }
            Verdict::Untold { reason } => write!(f, "unknown: {reason}"),
            Verdict::NoCommits => f.write_str("no offset committed"),
            Verdict::NoCommitSeen { seconds } => write!(f, "unknown: no commit within {seconds}s"),
            Verdict::FallingBehind { percent: 102.. } => f.write_str("falling behind: the backlog drains too slowly"),
            // A group that falls behind makes progress, so its rate was too low or too uneven to be measured.
            Verdict::FallingBehind { percent: 0 } => f.write_str("falling behind: the backlog grows"),
            Verdict::FallingBehind { percent } => write!(f, "falling behind: consumes {percent}% of incoming records"),
            Verdict::Stopped => f.write_str("stopped: no active consumer"),
            Verdict::Stalled => f.write_str("stalled: has members but no commits"),
            Verdict::Rebalancing { rejoins: 0, .. } => f.write_str("rebalancing: no commits meanwhile"),
            Verdict::Rebalancing { rejoins, seconds } => {
                let time = humantime::format_duration(std::time::Duration::from_secs(*seconds)).to_string();
                write!(f, "rebalancing: members rejoined {rejoins} times in {}", time.replace(' ', ""))
            }
            Verdict::HeldBack { whose } => write!(f, "held back: waiting for {whose}"),
            Verdict::Rewound { records } => write!(f, "rewound: offset moved back by {}", plural(records, "record")),
            Verdict::PastEnd { committed, end } => {
                write!(
                    f,
                    "committed offset {} is past the log end offset {}",
                    with_separators(*committed),
                    with_separators(*end)
                )
            }
        }
    }
}

/// Formats `1200331` as `1,200,331`. Offsets must not be rounded.
pub(super) fn with_separators(n: i64) -> String {
    let digits = n.to_string();
    let place = |(i, digit): (usize, char)| {
        let comma = i > 0 && (digits.len() - i).is_multiple_of(3);
        comma.then_some(',').into_iter().chain([digit])
    };
    digits.chars().enumerate().flat_map(place).collect()
}
