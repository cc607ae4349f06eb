//! The result: the condition of a group in one partition.

use serde::{Serialize, Serializer};

use crate::RebalanceLoop;

/// What a condition means for an operator, from best to worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Status {
    /// Nothing is wrong.
    Ok,
    /// There is no evidence either way.
    Unknown,
    /// It needs attention.
    Warn,
    /// Records are not processed.
    Fail,
}

macro_rules! conditions {
    ($($(#[$doc:meta])* $variant:ident = $name:literal, $label:literal, $status:ident;)*) => {
        /// The condition of a group or one of its partitions. A summary shows the last one that applies.
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Condition {
            $($(#[$doc])* $variant,)*
        }

        impl Condition {
            /// Returns the stable name for JSON.
            pub const fn name(self) -> &'static str {
                match self { $(Condition::$variant => $name,)* }
            }

            /// Returns the stable value of the `verdict` label in metrics.
            pub const fn label(self) -> &'static str {
                match self { $(Condition::$variant => $label,)* }
            }

            /// Returns what it means for an operator.
            pub const fn status(self) -> Status {
                match self { $(Condition::$variant => Status::$status,)* }
            }
        }
    };
}

conditions! {
    /// The operator has chosen to ignore the group. No partition has this condition.
    Ignored = "ignored", "ignored", Ok;
    /// The topic was deleted.
    Deleted = "deleted", "topic deleted", Ok;
    /// The group is running, and no longer reads the topic.
    Unsubscribed = "unsubscribed", "no longer subscribed", Ok;
    /// There is no committed offset, and no record that the group should have read.
    Idle = "idle", "no commits", Ok;
    /// The group keeps up.
    Ok = "ok", "ok", Ok;
    /// The group is a job whose next run is not overdue.
    BetweenRuns = "between-runs", "between runs", Ok;
    /// The group is working off a backlog.
    CatchingUp = "catching-up", "catching up", Ok;
    /// The group has not been observed for long enough. This ends when its next commit comes or is overdue.
    #[default]
    Pending = "pending", "unknown", Unknown;
    /// The offsets are unavailable or stale.
    Unknown = "unknown", "unknown", Unknown;
    /// The group has never committed. The records are older than its members, so they may have skipped them.
    NoCommits = "no-commits", "no commits", Warn;
    /// The group has a lag and no consumer.
    Stopped = "stopped", "stopped", Warn;
    /// The group consumes more slowly than records arrive.
    FallingBehind = "falling-behind", "falling behind", Fail;
    /// A committed offset moved back. No partition has this condition, only [`Assessment::rewound`].
    Rewound = "rewound", "rewound", Fail;
    /// The group has consumers and a lag, but does not advance.
    Stalled = "stalled", "stalled", Fail;
    /// Rebalances keep the group from catching up.
    Rebalancing = "rebalancing", "rebalancing", Fail;
    /// An open transaction blocks the group.
    HeldBack = "held-back", "held back", Fail;
    /// A committed offset is past the log end offset.
    PastEnd = "past-end", "past the log end", Fail;
    /// The partition's leader does not respond.
    LeaderUnreachable = "leader-unreachable", "stalled", Fail;
    /// The partition has no leader.
    Offline = "offline", "stalled", Fail;
}

impl Condition {
    /// Returns whether it is an effect of a broker's problem, and not the group's own.
    pub const fn is_outage(self) -> bool {
        matches!(self, Condition::LeaderUnreachable | Condition::Offline)
    }

    /// Returns whether the group's next commit is overdue.
    pub(crate) const fn is_standstill(self) -> bool {
        matches!(self, Condition::Stopped | Condition::Stalled | Condition::Rebalancing | Condition::HeldBack)
    }
}

impl Serialize for Condition {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.name())
    }
}

/// Records that were deleted before the group read them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Loss {
    /// Their number.
    pub records: i64,
    /// Whether the group is known to have had a consumer. Otherwise it was probably abandoned.
    pub is_in_use: bool,
}

/// The verdict on a group in one partition.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Assessment {
    /// The condition.
    pub condition: Condition,
    /// Whether a healthy consumer that commits rarely could still look the same.
    pub is_presumed: bool,
    /// Whether a few more seconds of polls are likely to change the condition.
    pub needs_sample: bool,
    /// Whether it shows that an earlier problem in this partition is over.
    pub is_recovered: bool,
    /// Whether the consumer is busy with a backlog in its other partitions.
    pub awaits_turn: bool,
    /// Whether the group has members.
    pub has_members: bool,
    /// Whether the partition is known to have no committed offset.
    pub is_uncommitted: bool,
    /// The time for which records are known to have waited without a commit.
    pub observed_ms: i64,
    /// The age of the oldest unread record, but no more than the time since it arrived, if that is known.
    pub age_ms: Option<i64>,
    /// Records produced and consumed per second, if a backlog was evaluated by them.
    pub rates: Option<(f64, f64)>,
    /// The rebalance loop that is to blame.
    pub rebalance_loop: Option<RebalanceLoop>,
    /// The distance of a recent move backward, while the group is reading those records again.
    pub rewound: Option<i64>,
    /// A current or recent loss.
    pub loss: Option<Loss>,
}

impl Assessment {
    /// Returns the condition to show. A rewind is shown unless the partition has a worse problem or no consumer.
    pub fn shown(&self) -> Condition {
        match self.condition {
            condition if self.rewound.is_some() && condition != Condition::Stopped => condition.max(Condition::Rewound),
            condition => condition,
        }
    }
}
