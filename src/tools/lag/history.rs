//! Collects the recent commits and membership changes of a group, and sums them up.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

use crate::attempts::Attempts;
use crate::progress::{Progress, Step};
use crate::readers::DEPLOYMENT_MS;
use crate::rhythm::MAX_INTERVAL_MS;
use crate::runs::{Runs, job_pause_ms};
use crate::{ASSUMED_INTERVAL_MS, Commits, Jump, LastRun, Logged, RebalanceLoop, Subscription};
use logbus_model::CollectRows;

/// How far back the offsets topic is read, unless it has too many records.
pub const HISTORY_MS: i64 = 3_600_000;
/// Up to this many commits after the members have left may be an operator's offset resets.
pub(crate) const MAX_RESETS: usize = 2;
/// How many of the latest intervals between commits are considered.
const INTERVALS: usize = 5;
/// Two commits further apart than this may be two manual resets, so they do not establish an interval.
const MAX_SINGLE_INTERVAL_MS: i64 = 2 * 60_000;
/// The consume rate is measured over at least this time, if the commits go back that far.
pub(crate) const RATE_WINDOW_MS: i64 = 30_000;
/// A history without commits has to cover this time to be evidence.
const MIN_COVERAGE_MS: i64 = 5 * 60_000;
/// A rebalance loop is three rejoins in the long window, which fits the default `max.poll.interval.ms`, or two in the
/// short one.
const LONG_LOOP_MS: i64 = 20 * 60_000;
const SHORT_LOOP_MS: i64 = 2 * 60_000;
/// A loop has ended after two of its cycles without a membership change, but no sooner than this.
const MIN_QUIET_MS: i64 = 30_000;
/// Members that join within this time have started together, so that one does not replace the other.
const TOGETHER_MS: i64 = 2_000;
/// A commit may be late by half of its interval, or by this.
const MIN_JITTER_MS: i64 = 500;
/// The time that a member may need after a rebalance to look up the log end offset.
const POSITION_MS: i64 = 5_000;
/// The time from a member's commit for a rebalance to the record of that rebalance: about one heartbeat interval.
const REBALANCE_MS: i64 = 5_000;

#[derive(Clone, Copy, Debug)]
struct Commit {
    time_ms: i64,
    offset: i64,
}

#[derive(Clone, Debug, Default)]
struct Member {
    /// When it joined or changed its topics, unless that may have been before the history begins.
    changed_ms: Option<i64>,
    topics: Vec<String>,
}

#[derive(Clone, Copy, Debug)]
struct Departed {
    joined_ms: Option<i64>,
    left_ms: i64,
}

/// The commits of a consumer that is not a member. The times are since the Unix epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CommitSchedule {
    /// The time of the last commit.
    pub last_ms: i64,
    /// The longest of the latest intervals.
    pub interval_ms: i64,
    /// The time at which the next commit is overdue.
    pub overdue_ms: i64,
    /// Whether there are more commits than two offset resets would leave.
    pub is_established: bool,
}

/// The events of one group, added in the order in which they happened.
#[derive(Clone, Debug, Default)]
pub struct GroupHistory {
    /// The time from which all commits are known; `None` if the offsets topic was not read.
    covered_from_ms: Option<i64>,
    commits: BTreeMap<String, BTreeMap<i32, Vec<Commit>>>,
    members: BTreeMap<String, Member>,
    topics: Vec<String>,
    /// The last member of each topic that has left.
    departed: BTreeMap<String, Departed>,
    /// Whether a member that is not among `members` is new.
    knows_members: bool,
    /// When the members last got their partitions.
    assigned_ms: Option<i64>,
    /// Whether a member has left since the last join.
    awaits_rejoin: bool,
    /// When a member last left.
    left_ms: Option<i64>,
    rejoins_ms: Vec<i64>,
    /// When the group got its first member, and when it was empty again.
    runs: Vec<(i64, Option<i64>)>,
    /// When members joined or left.
    changes_ms: Vec<i64>,
    attempts: Attempts,
}

impl GroupHistory {
    /// Sets the time from which all records of the offsets topic were added.
    #[must_use]
    pub fn covering(self, covered_from_ms: Option<i64>) -> GroupHistory {
        GroupHistory { covered_from_ms, ..self }
    }

    /// Returns the time from which all records of the offsets topic were added.
    pub const fn covered_from_ms(&self) -> Option<i64> {
        self.covered_from_ms
    }

    /// Adds a commit.
    pub fn commit(&mut self, topic: &str, partition: i32, time_ms: i64, offset: i64) {
        let of_topic = match self.commits.get_mut(topic) {
            Some(known) => known,
            None => self.commits.entry(topic.to_owned()).or_default(),
        };
        of_topic.entry(partition).or_default().push(Commit { time_ms, offset });
    }

    /// Forgets the commits for a partition.
    pub fn delete_offset(&mut self, topic: &str, partition: i32) {
        self.commits.get_mut(topic).and_then(|of_topic| of_topic.remove(&partition));
    }

    /// Records that the history includes the group's first generation.
    pub const fn create(&mut self) {
        self.knows_members = true;
    }

    /// Adds a member, unless it is known.
    pub fn join(&mut self, time_ms: i64, member: String) {
        if self.members.is_empty() {
            self.runs.push((time_ms, None));
        }
        if self.attempts.is_empty() && self.all_commits().any(|commits| commits.len() > MAX_RESETS) {
            self.attempts.add_earlier_members();
        }
        if let Entry::Vacant(slot) = self.members.entry(member) {
            self.attempts.join(time_ms, slot.key().clone());
            slot.insert(Member { changed_ms: Some(time_ms), topics: Vec::new() });
            self.changes_ms.push(time_ms);
            self.assigned_ms = Some(time_ms);
            if std::mem::take(&mut self.awaits_rejoin) {
                self.rejoins_ms.push(time_ms);
            }
        }
    }

    /// Removes a member.
    pub fn leave(&mut self, time_ms: i64, member: &str) {
        self.remove_members(time_ms, |id| id == member);
        self.note_departure(time_ms);
    }

    /// Records the members of a new generation. An empty generation means that the last member has left.
    pub fn set_members(&mut self, time_ms: i64, members: BTreeSet<String>) {
        let is_first = !std::mem::replace(&mut self.knows_members, true);
        if members.is_empty() || self.members.keys().any(|member| !members.contains(member)) {
            self.remove_members(time_ms, |id| !members.contains(id));
            self.note_departure(time_ms);
        }
        if !members.is_empty() {
            self.assigned_ms = Some(time_ms);
        }
        members.into_iter().for_each(|member| self.join(time_ms, member));
        if is_first {
            self.members.values_mut().for_each(|member| member.changed_ms = None);
            self.attempts.forget_arrivals();
        }
    }

    fn subscription(&self, topic: &str) -> Subscription {
        Subscription::of(topic, self.members.values().map(|member| &*member.topics))
    }

    fn remove_members(&mut self, left_ms: i64, has_left: impl Fn(&str) -> bool) {
        let leaving = self.members.iter().filter(|(id, _)| has_left(id));
        leaving.clone().for_each(|(id, _)| self.attempts.leave(left_ms, id));
        let departed: Vec<_> = leaving
            .flat_map(|(_, member)| member.topics.iter().map(|topic| (topic, member.changed_ms)))
            .map(|(topic, joined_ms)| (topic.clone(), Departed { joined_ms, left_ms }))
            .collect();
        self.departed.extend(departed);
        self.members.retain(|id, _| !has_left(id));
        // The generation before may have been the one in which their replacements joined.
        self.members.values_mut().for_each(|member| member.changed_ms = member.changed_ms.or(self.assigned_ms));
    }

    /// Returns whether a topic that no member subscribes to has lost its consumer, and not to a deployment.
    fn is_abandoned(&self, topic: &str) -> bool {
        // The members that come next may be the replacement.
        if self.members.is_empty() && self.left_ms.is_some() {
            return false;
        }
        // A single commit may be an offset reset.
        let consumed = self.commits.get(topic).into_iter().flat_map(BTreeMap::values).filter(|all| all.len() > 1);
        let last_commit_ms = consumed.filter_map(|all| Some(all.last()?.time_ms)).max();
        let departed = self.departed.get(topic);
        let joined_ms = departed.and_then(|member| member.joined_ms).map_or(i64::MIN, |ms| ms + TOGETHER_MS);
        let is_replaced =
            |ms: i64| self.members.values().any(|member| member.changed_ms >= Some(joined_ms.max(ms - DEPLOYMENT_MS)));
        last_commit_ms.is_some_and(|ms| !is_replaced(ms))
    }

    fn note_departure(&mut self, time_ms: i64) {
        self.awaits_rejoin = true;
        self.left_ms = Some(time_ms);
        self.changes_ms.push(time_ms);
        if self.attempts.is_empty() {
            self.attempts.add_earlier_members();
        }

        if !self.members.is_empty() {
            self.assigned_ms = Some(time_ms);
            return;
        }
        self.attempts.end(time_ms);
        if let Some((_, end)) = self.runs.last_mut() {
            end.get_or_insert(time_ms);
        }
    }

    /// Records the members of a poll, for clusters whose offsets topic cannot be read.
    pub fn observe_members(&mut self, time_ms: i64, members: BTreeSet<String>) {
        if !members.iter().eq(self.members.keys()) {
            self.set_members(time_ms, members);
        }
    }

    /// Records the topics of members. A member without any is in a rebalance, and keeps those that it had.
    pub fn subscribe(&mut self, time_ms: i64, members: impl IntoIterator<Item = (String, Vec<String>)>) {
        let mut all = BTreeSet::new();
        for (id, mut topics) in members.into_iter().filter(|(_, topics)| !topics.is_empty()) {
            topics.sort_unstable();
            all.extend(topics.iter().cloned());
            if let Some(member) = self.members.get_mut(&id) {
                if !member.topics.is_empty() && member.topics != topics {
                    member.changed_ms = Some(time_ms);
                }
                member.topics = topics;
            }
        }
        if !all.is_empty() {
            self.topics = Vec::from_iter(all);
        }
    }

    /// Returns the topics of a group without commits, if it has members, had time to commit, or keeps rejoining.
    pub fn uncommitted_topics(&self, has_members: bool, now_ms: i64) -> &[String] {
        let is_long = |(start, end): &(i64, Option<i64>)| end.is_some_and(|end| end - start >= ASSUMED_INTERVAL_MS);
        let has_run = has_members || self.runs.last().is_some_and(is_long) || self.rebalance_loop(now_ms).is_some();
        if has_run { &self.topics } else { &[] }
    }

    /// Returns the schedule on which the selected partitions were committed since the last member left, unless the next
    /// commit is overdue.
    pub fn schedule_without_members(
        &self,
        is_selected: impl Fn(&str, i32) -> bool,
        now_ms: i64,
    ) -> Option<CommitSchedule> {
        let schedule = |commits: &[Commit]| {
            let commits = &commits[commits.partition_point(|commit| Some(commit.time_ms) <= self.left_ms)..];
            // A running consumer overwrites a reset with an offset that may be lower, so the direction says nothing.
            let intervals = intervals(commits);
            let last_ms = commits.last()?.time_ms;
            let interval_ms = *intervals.last()?;
            let overdue_ms = last_ms + interval_ms + (interval_ms / 2).max(MIN_JITTER_MS);
            let is_established = intervals.len() > 1 && commits.iter().rev().take(3).is_sorted_by_key(|c| -c.offset);
            (overdue_ms > now_ms).then_some(CommitSchedule { last_ms, interval_ms, overdue_ms, is_established })
        };
        let all = self
            .commits
            .iter()
            .flat_map(|(topic, all)| all.iter().map(move |(index, commits)| (topic, index, commits)));
        let selected = all.filter(|(topic, index, _)| is_selected(topic, **index));
        selected.filter_map(|(_, _, commits)| schedule(commits)).max_by_key(|found| (found.last_ms, -found.interval_ms))
    }

    /// Returns the time of the last commit of a selected partition that has had only one since the last member left.
    pub fn only_commit_ms(&self, is_selected: impl Fn(&str, i32) -> bool) -> Option<i64> {
        let only = |commits: &[Commit]| match &commits[commits.partition_point(|c| Some(c.time_ms) <= self.left_ms)..] {
            [only] => Some(only.time_ms),
            _ => None,
        };
        let selected = |(topic, all): (&String, &BTreeMap<i32, Vec<Commit>>)| {
            all.iter().filter(|(index, _)| is_selected(topic, **index)).filter_map(|(_, commits)| only(commits)).max()
        };
        self.commits.iter().filter_map(selected).max()
    }

    /// Returns the time from which the group is known to have had no commit and no change of its members.
    pub fn unused_since_ms(&self) -> Option<i64> {
        let last_commit_ms = self.all_commits().filter_map(|all| Some(all.last()?.time_ms)).max();
        self.covered_from_ms.max(last_commit_ms).max(self.changes_ms.last().copied())
    }

    /// Returns the latest jump of a partition's committed offset.
    pub fn jump(&self, topic: &str, partition: i32, now_ms: i64) -> Option<Jump> {
        let commits = since_reset(self.commits.get(topic)?.get(&partition)?);
        Jump::find(&Vec::from_iter(commits.iter().map(|commit| (commit.time_ms, commit.offset))), now_ms)
    }

    /// Returns the rebalance loop that the group is in.
    pub(crate) fn rebalance_loop(&self, now_ms: i64) -> Option<RebalanceLoop> {
        let recent = &self.rejoins_ms[self.rejoins_ms.partition_point(|time| now_ms - time > LONG_LOOP_MS)..];
        let &[.., previous, last] = recent else { return None };
        let cycle_ms = last - recent[recent.len().saturating_sub(3)];
        let is_frequent = recent.len() > 2 || now_ms - previous <= SHORT_LOOP_MS;
        let is_ongoing = now_ms - self.changes_ms.last()? <= cycle_ms.max(2 * (last - previous)).max(MIN_QUIET_MS);
        (is_frequent && is_ongoing).then(|| RebalanceLoop {
            rejoins: recent.len(),
            seconds: u64::try_from((now_ms - recent[0]) / 1000).unwrap_or(0),
            previous_rejoin_ms: now_ms - previous,
        })
    }

    /// Returns the evidence at `now_ms`, for a group with this limit.
    pub fn summary(&self, now_ms: i64, limit_ms: i64) -> Summary<'_> {
        let of_group = Logged {
            members_left: self.has_no_consumer(now_ms),
            covered_ms: self.covered_from_ms.map(|then| now_ms - then),
            rebalance_loop: self.rebalance_loop(now_ms),
            job_period_ms: match self.runs[..] {
                [.., (_, Some(paused)), (joined, Some(left))] => job_pause_ms(joined - paused, left - joined),
                _ => None,
            },
            ..Logged::default()
        };
        let longest_interval_ms = self.all_commits().filter_map(|all| self.longest_interval_ms(since_reset(all))).max();
        let topics: BTreeSet<&str> =
            self.commits.keys().chain(self.departed.keys()).chain(&self.topics).map(String::as_str).to_set();
        let abandoned = topics.iter().copied().filter(|topic| self.is_abandoned(topic)).to_set();
        let last_runs =
            topics.iter().filter_map(|topic| Some((*topic, self.last_run(topic, now_ms, limit_ms)?))).to_map();
        // Streams groups and regular expressions do not name their topics.
        let run_of_any_topic = self.last_run("", now_ms, limit_ms).filter(|_| self.topics.is_empty());
        Summary {
            abandoned,
            last_runs,
            run_of_any_topic,
            history: self,
            now_ms,
            limit_ms,
            of_group,
            longest_interval_ms,
            silent_exit_ms: self.silent_exit_ms(),
        }
    }

    /// Returns when the last member left, if it had stopped committing. One that is closed commits as it leaves.
    fn silent_exit_ms(&self) -> Option<i64> {
        let left_ms = self.left_ms.filter(|_| self.members.is_empty())?;
        let is_silent = |all: &[Commit]| all.last().is_none_or(|last| left_ms - last.time_ms >= ASSUMED_INTERVAL_MS);
        self.all_commits().all(is_silent).then_some(left_ms)
    }

    fn all_commits(&self) -> impl Iterator<Item = &[Commit]> {
        self.commits.values().flat_map(BTreeMap::values).map(Vec::as_slice)
    }

    /// Returns the longest of the latest intervals, if some of them show a schedule. Members also commit at a rebalance,
    /// so the commits of a deployment do not.
    fn longest_interval_ms(&self, commits: &[Commit]) -> Option<i64> {
        let has_change = |from_ms: i64, to_ms: i64| {
            let next = self.changes_ms.partition_point(|time| *time < from_ms);
            self.changes_ms.get(next).is_some_and(|time| *time <= to_ms + REBALANCE_MS)
        };
        // A stuck consumer commits the same offset again when it is closed, which says nothing about its schedule.
        let mut commits = commits;
        while let [.., previous, last] = commits
            && previous.offset == last.offset
            && has_change(last.time_ms, last.time_ms)
        {
            commits = &commits[..commits.len() - 1];
        }

        let is_undisturbed = |pair: &&[Commit]| !has_change(pair[0].time_ms, pair[1].time_ms);
        let undisturbed = commits.windows(2).rev().filter(is_undisturbed).take(INTERVALS);
        let scheduled = undisturbed.map(|pair| pair[1].time_ms - pair[0].time_ms).filter(|ms| *ms <= MAX_INTERVAL_MS);

        Some(intervals(commits).pop()?.max(scheduled.max()?))
    }

    /// Returns whether a group that is empty now has had only offset resets since its members left. A consumer that
    /// uses `assign()` keeps committing, and does not move back.
    fn has_no_consumer(&self, now_ms: i64) -> bool {
        let Some(covered_from_ms) = self.covered_from_ms else { return false };
        // The members may have left before the history begins.
        let is_long = now_ms - covered_from_ms >= MAX_INTERVAL_MS && self.all_commits().next().is_some();
        let Some(left_ms) = self.left_ms.or(is_long.then_some(covered_from_ms)) else { return false };
        let keeps_committing = |commits: &[Commit]| {
            let latest = commits.last_chunk::<{ MAX_RESETS + 1 }>();
            latest.is_some_and(|latest| latest[0].time_ms > left_ms && latest.is_sorted_by_key(|commit| commit.offset))
        };
        !self.all_commits().any(keeps_committing)
    }

    /// Returns the latest run on a topic, from its commits and from the times in which the group had members.
    fn last_run(&self, topic: &str, now_ms: i64, limit_ms: i64) -> Option<LastRun> {
        self.covered_from_ms?;
        let has_only_resets = self.members.is_empty() && self.has_no_consumer(now_ms);
        let departed = self.departed.get(topic).filter(|_| !self.subscription(topic).is_current());
        let until_ms = departed.map_or(now_ms, |member| member.left_ms);
        let with_members = self.runs.iter().map(|(start, end)| (*start, end.unwrap_or(now_ms).min(until_ms)));
        let commits = self.commits.get(topic).into_iter().flat_map(BTreeMap::values).flatten();
        // Offset resets do not prolong a run.
        let resets_from_ms = if has_only_resets { self.left_ms.unwrap_or(i64::MAX) } else { i64::MAX };
        let commits = commits.filter(|commit| commit.time_ms <= resets_from_ms);

        let with_members = with_members.filter(|(start, end)| start <= end).map(|(start, end)| (start, end, true));
        let mut spans =
            Vec::from_iter(with_members.chain(commits.map(|commit| (commit.time_ms, commit.time_ms, false))));
        spans.sort_unstable();
        let mut runs = Runs::default();
        spans.into_iter().for_each(|(from, to, is_join)| runs.add(from, to, is_join, limit_ms));
        runs.last(now_ms)
    }
}

/// A history at one time.
#[derive(Clone, Debug)]
pub struct Summary<'a> {
    abandoned: BTreeSet<&'a str>,
    last_runs: BTreeMap<&'a str, LastRun>,
    run_of_any_topic: Option<LastRun>,
    history: &'a GroupHistory,
    now_ms: i64,
    limit_ms: i64,
    of_group: Logged,
    longest_interval_ms: Option<i64>,
    silent_exit_ms: Option<i64>,
}

impl Summary<'_> {
    /// Returns the evidence about a partition with this committed offset.
    pub fn of_partition(&self, topic: &str, partition: i32, committed: Option<i64>) -> Logged {
        self.of_assigned(topic, partition, committed, None)
    }

    /// Like [`Summary::of_partition`], with the ID of the member that has the partition.
    pub fn of_assigned(&self, topic: &str, partition: i32, committed: Option<i64>, owner: Option<&str>) -> Logged {
        let subscription = if self.abandoned.contains(topic) { Subscription::Abandoned } else { Subscription::None };
        let last_run = self.last_runs.get(topic).copied().or(self.run_of_any_topic);
        let of_topic = Logged { subscription, last_run, ..self.of_group };
        let Some(committed) = committed else {
            return Logged { resumed_ms: self.assigned_ms().map(|time| self.now_ms - time), ..of_topic };
        };
        let commits = self.commits(topic, partition, committed).map(|commits| self.with_attempts(commits, owner));
        let reached_ms = commits.map(|commits| self.now_ms - commits.unchanged_ms);
        let resumed = self.history.runs.iter().find(|(start, _)| Some(*start) > reached_ms);
        // If the history ends with an empty group, any member that a poll sees has joined since.
        let ends_empty = self.history.members.is_empty() && self.history.left_ms.is_some();
        let resumed_ms = resumed.map(|(start, _)| self.now_ms - start).or(ends_empty.then_some(0));
        Logged { commits, resumed_ms, ..of_topic }
    }

    /// Returns the time from which the group must read every record, whatever its `auto.offset.reset`.
    pub fn new_records_from(&self) -> Option<i64> {
        self.assigned_ms().map(|time| time + POSITION_MS)
    }

    fn with_attempts(&self, commits: Commits, owner: Option<&str>) -> Commits {
        let since = self.history.attempts.failing_since(owner, commits.longest_interval_ms, self.limit_ms, self.now_ms);

        let reached = self.now_ms - commits.unchanged_ms;
        let after_progress = |time_ms: Option<i64>| time_ms.filter(|ms| *ms >= reached).map(|ms| ms - reached);
        let silent_exit_after_ms = after_progress(self.silent_exit_ms);
        Commits { failing_after_ms: after_progress(since), silent_exit_after_ms, ..commits }
    }

    fn assigned_ms(&self) -> Option<i64> {
        let GroupHistory { covered_from_ms, assigned_ms, left_ms, .. } = *self.history;
        // Members that keep rejoining do not restart the clock.
        let found = self.of_group.rebalance_loop.filter(|_| self.history.commits.is_empty());
        let looping_from_ms = found.map(|found| self.now_ms - found.seconds as i64 * 1000);
        covered_from_ms.and(covered_from_ms.max(looping_from_ms.or(assigned_ms).or(left_ms)))
    }

    fn commits(&self, topic: &str, partition: i32, committed: i64) -> Option<Commits> {
        let now_ms = self.now_ms;
        let of_group = self.longest_interval_ms;
        let covered_ms = now_ms - self.history.covered_from_ms?;
        let Some(all) = self.history.commits.get(topic).and_then(|of_topic| of_topic.get(&partition)) else {
            let unchanged_ms = covered_ms;
            let silent_ms = covered_ms;
            let commits = Commits { unchanged_ms, silent_ms, longest_interval_ms: of_group, ..Commits::default() };
            return (covered_ms >= MIN_COVERAGE_MS || of_group.is_some()).then_some(commits);
        };
        let silent_ms = (now_ms - all.last()?.time_ms).max(0);
        // Later records are newer than the offsets that were fetched, or belong to transactions that did not commit.
        let all = &all[..=all.iter().rposition(|commit| commit.offset == committed)?];
        let commits = since_reset(all);
        let last = commits.last()?;
        let reached = last_progress(all, self.limit_ms)?;
        let intervals = intervals(commits);
        let usual_interval_ms = intervals.get(intervals.len().saturating_sub(1) / 2).copied();
        let window_ms = usual_interval_ms.map_or(0, |interval| interval * 5 / 2).max(RATE_WINDOW_MS);
        let first = commits.iter().find(|commit| last.time_ms - commit.time_ms <= window_ms)?;
        let progress = (last.offset.saturating_sub(first.offset), last.time_ms - first.time_ms);
        Some(Commits {
            unchanged_ms: (now_ms - reached.time_ms).max(0),
            silent_ms,
            usual_interval_ms,
            longest_interval_ms: self.history.longest_interval_ms(commits).or(of_group),
            progress: (progress.0 > 0 && progress.1 >= 1_000).then_some(progress),
            has_advanced: commits[0].offset < committed,
            repeated_after_ms: Some(last.time_ms - reached.time_ms).filter(|ms| *ms > 0),
            commits_each_record: commits_each_record(commits),
            ..Commits::default()
        })
    }
}

/// Returns the last commit that made progress or started a replay.
fn last_progress(commits: &[Commit], limit_ms: i64) -> Option<Commit> {
    let mut progress = Progress::default();
    let mut last = *commits.first()?;
    for pair in commits.windows(2).filter(|pair| pair[0].offset != pair[1].offset) {
        if progress.step(pair[0].offset, pair[1].offset, pair[1].time_ms, limit_ms) != Step::Repeat {
            last = pair[1];
        }
    }
    Some(last)
}

fn commits_each_record(commits: &[Commit]) -> bool {
    let steps = commits.windows(2).rev().map(|pair| pair[1].offset.saturating_sub(pair[0].offset));
    let steps = Vec::from_iter(steps.filter(|step| *step > 0).take(INTERVALS));
    steps.len() > 1 && steps.iter().all(|step| *step == 1)
}

/// Returns the commits from the last move backward on. What came before says nothing about the consumer that runs now.
fn since_reset(commits: &[Commit]) -> &[Commit] {
    &commits[commits.windows(2).rposition(|pair| pair[1].offset < pair[0].offset).map_or(0, |at| at + 1)..]
}

/// Returns the latest intervals between commits in ascending order, or none if they do not establish a schedule.
fn intervals(commits: &[Commit]) -> Vec<i64> {
    let latest = commits.windows(2).rev().take(INTERVALS).map(|pair| pair[1].time_ms - pair[0].time_ms);
    let mut intervals: Vec<i64> = latest.filter(|ms| (0..=MAX_INTERVAL_MS).contains(ms)).collect();
    if matches!(*intervals, [only] if only > MAX_SINGLE_INTERVAL_MS) {
        intervals.clear();
    }
    intervals.sort_unstable();
    intervals
}
