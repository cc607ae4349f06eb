//! The recent commits and membership changes of a group, and the evidence that follows from them.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::groups::{Deliveries, DescribedGroup, PartitionLag};
use logbus_client::At;
use logbus_model::SortRows as _;

/// How many of the latest intervals between commits are considered.
const INTERVALS: usize = 5;
/// A longer pause between two commits is idle time, not a commit interval.
const MAX_INTERVAL_MS: i64 = 15 * 60_000;
/// Two commits further apart than this may be two manual resets, so they do not establish an interval.
const MAX_SINGLE_INTERVAL_MS: i64 = 2 * 60_000;
/// The consume rate is measured over at least this time, if the commits go back that far.
const RATE_WINDOW_MS: i64 = 30_000;
/// A history without commits has to cover this time to be evidence.
const MIN_COVERAGE_MS: i64 = 5 * 60_000;
/// A rebalance loop is three rejoins in the long window, which fits the default `max.poll.interval.ms`, or two in the
/// short one.
const LONG_LOOP_MS: i64 = 20 * 60_000;
const SHORT_LOOP_MS: i64 = 2 * 60_000;
/// A loop has ended after two of its cycles without a membership change, but no sooner than this.
const MIN_QUIET_MS: i64 = 30_000;

/// Evidence about a group on one partition that its offsets do not give. The default is no evidence.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Activity {
    /// Whether the group has no protocol type. Its consumers use `assign()`, so they never appear as members.
    pub is_standalone: bool,
    /// Whether the last member has left and no consumer has committed since. An offset reset does not count.
    pub members_left: bool,
    /// Whether the group is rebalancing right now.
    pub is_rebalancing: bool,
    /// The rebalance loop that the group is in.
    pub rebalance_loop: Option<RebalanceLoop>,
    /// The recent commits for the partition, if the offsets topic could be read.
    pub commits: Option<Commits>,
    /// The deliveries of a share group, if the partition's leader reports them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub deliveries: Option<Deliveries>,
}

impl Activity {
    /// Returns the same evidence, updated with the group's current state and members.
    #[must_use]
    pub fn in_state_of(self, group: &DescribedGroup) -> Activity {
        let is_empty = group.members.is_empty();
        let is_standalone = is_empty && group.protocol_type.is_empty();
        // Only members can consume for a share group.
        let members_left = is_empty && (group.is_share() || self.members_left && !is_standalone);
        Activity { is_standalone, members_left, is_rebalancing: is_rebalancing(&group.state), ..self }
    }

    /// Returns the evidence that remains after the group has committed a new offset.
    #[must_use]
    pub fn after_commit(self) -> Activity {
        let commits = self.commits.map(|commits| Commits { unchanged_ms: 0, silent_ms: 0, ..commits });
        // One commit may be an offset reset, so it does not show that a consumer is back.
        Activity { commits, ..self }
    }
}

/// Members that keep leaving a group and joining it again.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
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
#[non_exhaustive]
pub struct Commits {
    /// The committed offset has been the same for at least this time.
    pub unchanged_ms: i64,
    /// Nothing was committed for at least this time, not even the same offset.
    pub silent_ms: i64,
    /// The median interval between commits.
    pub usual_interval_ms: Option<i64>,
    /// The longest interval between commits. A partition with too few commits takes that of the whole group.
    pub longest_interval_ms: Option<i64>,
    /// How many records the latest commits advanced by, and in how many milliseconds.
    pub progress: Option<(i64, i64)>,
}

impl Commits {
    /// Returns how long after a commit the next one is still on schedule.
    pub(super) fn schedule_ms(&self) -> Option<i64> {
        self.usual_interval_ms.map(|interval| interval + interval / 2 + 2_000)
    }

    /// Returns the records consumed per second, unless the offset has stopped advancing on schedule.
    pub(super) fn rate(&self) -> Option<f64> {
        let (records, ms) = self.progress?;
        (self.unchanged_ms <= self.schedule_ms()?).then(|| records as f64 * 1000.0 / ms as f64)
    }
}

#[derive(Clone, Copy, Debug)]
struct Commit {
    time_ms: i64,
    offset: i64,
}

/// The events of one group, added in the order in which they happened.
#[derive(Clone, Debug, Default)]
pub(super) struct GroupHistory {
    /// The time from which all commits are known; `None` if the offsets topic was not read.
    covered_from_ms: Option<i64>,
    commits: BTreeMap<At, Vec<Commit>>,
    members: BTreeSet<String>,
    topics: Vec<String>,
    /// Whether a member has left since the last join.
    awaits_rejoin: bool,
    /// When a member last left.
    left_ms: Option<i64>,
    rejoins_ms: Vec<i64>,
    membership_changed_ms: i64,
}

impl GroupHistory {
    pub(super) fn covering(self, covered_from_ms: Option<i64>) -> GroupHistory {
        GroupHistory { covered_from_ms, ..self }
    }

    pub(super) const fn covered_from_ms(&self) -> Option<i64> {
        self.covered_from_ms
    }

    pub(super) fn commit(&mut self, at: At, time_ms: i64, offset: i64) {
        self.commits.entry(at).or_default().push(Commit { time_ms, offset });
    }

    pub(super) fn delete_offset(&mut self, at: &At) {
        self.commits.remove(at);
    }

    pub(super) fn join(&mut self, time_ms: i64, member: String) {
        if self.members.insert(member) {
            self.membership_changed_ms = time_ms;
            if std::mem::take(&mut self.awaits_rejoin) {
                self.rejoins_ms.push(time_ms);
            }
        }
    }

    pub(super) fn leave(&mut self, time_ms: i64, member: &str) {
        self.members.remove(member);
        (self.awaits_rejoin, self.left_ms, self.membership_changed_ms) = (true, Some(time_ms), time_ms);
    }

    /// Records the members of a new generation. An empty generation means that the last member has left.
    pub(super) fn set_members(&mut self, time_ms: i64, members: BTreeSet<String>) {
        if members.is_empty() || !self.members.is_subset(&members) {
            self.members.retain(|member| members.contains(member));
            (self.awaits_rejoin, self.left_ms, self.membership_changed_ms) = (true, Some(time_ms), time_ms);
        }
        members.into_iter().for_each(|member| self.join(time_ms, member));
    }

    /// Records one poll of the group, for clusters whose offsets topic cannot be read.
    pub(super) fn observe(&mut self, time_ms: i64, group: &DescribedGroup) {
        self.subscribe(group.members.iter().flat_map(|member| &member.subscribed).cloned().collect());
        if !group.members.is_empty() || !self.members.is_empty() {
            self.set_members(time_ms, group.members.iter().map(|member| member.id.clone()).collect());
        }
    }

    pub(super) fn subscribe(&mut self, topics: Vec<String>) {
        if !topics.is_empty() {
            self.topics = topics;
        }
    }

    /// Returns the latest known subscription. A group does not report one while it is empty or rebalancing.
    pub(super) fn topics(&self) -> &[String] {
        &self.topics
    }

    pub(super) fn rebalance_loop(&self, now_ms: i64) -> Option<RebalanceLoop> {
        let recent = &self.rejoins_ms[self.rejoins_ms.partition_point(|time| now_ms - time > LONG_LOOP_MS)..];
        let &[.., previous, last] = recent else { return None };
        let cycle_ms = last - recent[recent.len().saturating_sub(3)];
        let is_frequent = recent.len() > 2 || now_ms - previous <= SHORT_LOOP_MS;
        let is_ongoing = now_ms - self.membership_changed_ms <= cycle_ms.max(2 * (last - previous)).max(MIN_QUIET_MS);
        (is_frequent && is_ongoing).then(|| RebalanceLoop {
            rejoins: recent.len(),
            seconds: u64::try_from((now_ms - recent[0]) / 1000).unwrap_or(0),
            previous_rejoin_ms: now_ms - previous,
        })
    }

    /// Returns whether a group that is empty now has had only offset resets since its members left. A reset commits a
    /// partition once, or moves it back. A consumer that uses `assign()` keeps committing.
    fn has_no_consumer(&self, now_ms: i64) -> bool {
        let Some(covered_from_ms) = self.covered_from_ms else { return false };
        // The members may have left before the history begins.
        let is_long = now_ms - covered_from_ms >= MAX_INTERVAL_MS && !self.commits.is_empty();
        let Some(left_ms) = self.left_ms.or(is_long.then_some(covered_from_ms)) else { return false };
        let keeps_committing = |commits: &Vec<Commit>| {
            let latest = &commits[commits.len().saturating_sub(3)..];
            matches!(latest, [.., previous, _] if previous.time_ms > left_ms) && latest.is_sorted_by_key(|c| c.offset)
        };
        !self.commits.values().any(keeps_committing)
    }

    /// Returns the evidence for each of `rows`, in their order.
    pub(super) fn activities(&self, group: &DescribedGroup, rows: &[PartitionLag], now_ms: i64) -> Vec<Activity> {
        let of_group = Activity {
            members_left: self.has_no_consumer(now_ms),
            rebalance_loop: self.rebalance_loop(now_ms),
            ..Activity::default()
        };
        let of_group = of_group.in_state_of(group);
        let longest = self.commits.values().filter_map(|commits| intervals(commits).pop()).max();
        let of_row = |row: &PartitionLag| {
            let commits = self.summarize(row, now_ms);
            let commits = commits.map(|c| Commits { longest_interval_ms: c.longest_interval_ms.or(longest), ..c });
            Activity { commits, ..of_group }
        };
        rows.iter().map(of_row).collect()
    }

    fn summarize(&self, row: &PartitionLag, now_ms: i64) -> Option<Commits> {
        let (covered_ms, committed) = (now_ms - self.covered_from_ms?, row.committed?);
        let Some(all) = self.commits.get(&(row.topic.clone(), row.partition)) else {
            let commits = Commits { unchanged_ms: covered_ms, silent_ms: covered_ms, ..Commits::default() };
            return (covered_ms >= MIN_COVERAGE_MS).then_some(commits);
        };
        let silent_ms = (now_ms - all.last()?.time_ms).max(0);
        // Later records are newer than the offsets that were fetched, or belong to transactions that did not commit.
        let commits = &all[..=all.iter().rposition(|commit| commit.offset == committed)?];
        // What happened before an offset reset says nothing about the consumer that runs now.
        let commits = &commits[commits.windows(2).rposition(|w| w[1].offset < w[0].offset).map_or(0, |at| at + 1)..];
        let (last, reached) = (commits.last()?, commits.iter().find(|commit| commit.offset == committed)?);
        let intervals = intervals(commits);
        let usual_interval_ms = intervals.get(intervals.len().saturating_sub(1) / 2).copied();
        let window_ms = usual_interval_ms.map_or(0, |interval| interval * 5 / 2).max(RATE_WINDOW_MS);
        let first = commits.iter().find(|commit| last.time_ms - commit.time_ms <= window_ms)?;
        let progress = (last.offset.saturating_sub(first.offset), last.time_ms - first.time_ms);
        Some(Commits {
            unchanged_ms: (now_ms - reached.time_ms).max(0),
            silent_ms,
            usual_interval_ms,
            longest_interval_ms: intervals.last().copied(),
            progress: (progress.0 > 0 && progress.1 >= 1_000).then_some(progress),
        })
    }
}

/// Returns the latest intervals between commits in ascending order, or none if they do not establish a schedule.
fn intervals(commits: &[Commit]) -> Vec<i64> {
    let latest = commits.windows(2).rev().take(INTERVALS).map(|pair| pair[1].time_ms - pair[0].time_ms);
    let mut intervals: Vec<i64> = latest.filter(|ms| (0..=MAX_INTERVAL_MS).contains(ms)).collect();
    if matches!(*intervals, [only] if only > MAX_SINGLE_INTERVAL_MS) {
        intervals.clear();
    }
    intervals.sort_rows();
    intervals
}

/// Returns whether a group state is part of a rebalance, in the classic or the consumer protocol.
pub(super) fn is_rebalancing(state: &str) -> bool {
    matches!(state, "PreparingRebalance" | "CompletingRebalance" | "Assigning" | "Reconciling")
}
