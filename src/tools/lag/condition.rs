//! What a group is doing in one partition. Only an outage and an offset past the log end fail by themselves.

use serde::{Serialize, Serializer};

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

            /// Returns what it means for an operator while the group is within its limit.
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
    /// The group is within its limit, and its backlog does not grow.
    Ok = "ok", "ok", Ok;
    /// The group has a lag and no consumer, and is not expected to have one.
    Inactive = "inactive", "inactive", Ok;
    /// The same, for a declared job, or for one that runs more often than its limit.
    BetweenRuns = "between-runs", "between runs", Ok;
    /// The group's backlog shrinks.
    CatchingUp = "catching-up", "catching up", Ok;
    /// The evidence is not sufficient yet.
    #[default]
    Pending = "pending", "unknown", Unknown;
    /// The offsets are unavailable or stale.
    Unknown = "unknown", "unknown", Unknown;
    /// The group has never committed. The records are older than its members, so they may have skipped them.
    NoCommits = "no-commits", "no commits", Warn;
    /// The group should be running, and has a lag and no consumer.
    Stopped = "stopped", "stopped", Warn;
    /// The group's backlog grows, or is older than the limit and does not drain in time.
    FallingBehind = "falling-behind", "falling behind", Warn;
    /// A committed offset moved back. No partition has this condition, only [`crate::Assessment::rewound`].
    Rewound = "rewound", "rewound", Warn;
    /// The group has consumers and a lag, but does not advance.
    Stalled = "stalled", "stalled", Warn;
    /// Rebalances keep the group from catching up.
    Rebalancing = "rebalancing", "rebalancing", Warn;
    /// An open transaction blocks the group.
    HeldBack = "held-back", "held back", Warn;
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

    /// Returns whether the group has no consumer, and needs none.
    pub const fn is_inactive(self) -> bool {
        matches!(self, Condition::Inactive | Condition::BetweenRuns)
    }
}

impl Serialize for Condition {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.name())
    }
}
