//! Evidence about a group that its offsets do not give. Its times count back from the poll that carries it.

use serde::{Deserialize, Serialize};

use crate::Subscription;

/// The evidence about one partition. The default is no evidence.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Logged {
    /// Whether the group has no protocol type. Its consumers use `assign()`, so they never appear as members.
    pub is_standalone: bool,
    /// How the members subscribe to the topic.
    pub subscription: Subscription,
    /// Whether the last member has left and no consumer has committed since. An offset reset does not count.
    pub members_left: bool,
    /// How far back the offsets topic was read.
    pub covered_ms: Option<i64>,
    /// The latest run of the topic's consumers.
    pub last_run: Option<LastRun>,
    /// The rebalance loop that the group is in.
    pub rebalance_loop: Option<RebalanceLoop>,
    /// The recent commits for the partition.
    pub commits: Option<Commits>,
    /// The time since an empty group got a member: the first time after the last commit, or without one the last time
    /// that its members changed.
    pub resumed_ms: Option<i64>,
    /// Without a commit: the age of the first record that was produced while the current members were there.
    pub new_record_ms: Option<i64>,
    /// The pause before the members' last stay, if they stayed only briefly.
    pub job_period_ms: Option<i64>,
}

/// The latest time in which a topic had consumers without a pause longer than the group's limit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct LastRun {
    /// The time since it started.
    pub started_ms: i64,
    /// The time since a consumer was last seen.
    pub seen_ms: i64,
    /// The time in which it had no consumer.
    pub paused_ms: i64,
    /// Whether this run or an earlier one had a consumer for longer than the limit.
    pub is_service: bool,
}

/// Members that keep leaving a group and joining it again.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct RebalanceLoop {
    /// How often a member joined after one had left.
    pub rejoins: usize,
    /// The time since the first of these rejoins.
    pub seconds: u64,
    /// The time since the last rejoin but one.
    pub previous_rejoin_ms: i64,
}

/// A summary of the recent commits for one partition.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Commits {
    /// The committed offset has been the same for at least this time.
    pub unchanged_ms: i64,
    /// Nothing was committed for at least this time, not even the same offset.
    pub silent_ms: i64,
    /// The median interval between commits.
    pub usual_interval_ms: Option<i64>,
    /// The longest interval between commits, if they show a schedule. A partition with too few takes that of the group.
    pub longest_interval_ms: Option<i64>,
    /// How many records the latest commits advanced by, and in how many milliseconds.
    pub progress: Option<(i64, i64)>,
    /// Whether the commit that led to this offset was read, so that `unchanged_ms` is exact.
    pub has_advanced: bool,
    /// Consumers have tried and failed on a record that was waiting this long after the last progress.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failing_after_ms: Option<i64>,
    /// The last member left this long after the last progress, and had stopped committing well before.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub silent_exit_after_ms: Option<i64>,
    /// The same offset was last committed again this long after the last progress.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub repeated_after_ms: Option<i64>,
    /// Whether each of the latest commits advanced by one record.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub commits_each_record: bool,
}

impl Commits {
    /// Returns the records consumed per second, unless the offset has stopped advancing on schedule.
    pub fn rate(&self) -> Option<f64> {
        let (records, ms) = self.progress?;
        (self.unchanged_ms <= schedule_ms(self.usual_interval_ms?)).then(|| records as f64 * 1000.0 / ms as f64)
    }
}

/// Returns how long after a commit the next one is still on schedule.
pub(crate) const fn schedule_ms(interval_ms: i64) -> i64 {
    interval_ms.saturating_add(interval_ms / 2 + 2_000)
}
