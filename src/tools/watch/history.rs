//! The last few minutes of polls, reduced to what rates and sparklines need. This module is pure: each poll
//! carries its time.
//!
//! Growth is counted between consecutive polls, and only if both reported the same log. A gap in the data is never
//! mistaken for traffic.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use super::commit_rhythm::CommitRhythms;
use super::connect::ConnectState;
use super::events::EventTracker;
use super::forecasts::{BacklogHistory, Forecasts};
use super::group_details::GroupDetails;
use super::inventory::Inventory;
use super::load::LoadState;
use super::redaction::{self, Redact as _};
use super::rewinds::Rewinds;
use super::samples::{GroupSample, PartitionSample, TopicSample};
use logbus_findings::notices::Notices;
use logbus_grants::{Grants, Resource};
use logbus_model::Uuid;
use logbus_ops::reassign::progress::Progress;
use logbus_ops::tiering::Tiers;
use logbus_reassignment::PlanStatus;

/// Time span of sparklines.
const SPAN_MS: i64 = 300_000;
/// Window for rates: long enough to be steady, and short enough to follow changes.
const RATE_WINDOW_MS: i64 = 10_000;
/// Window in which to look for commits: several times the default commit interval of 5s.
const COMMIT_WINDOW_MS: i64 = 30_000;
/// Maximum number of points per series, regardless of the poll interval.
const MAX_POINTS: usize = 600;

/// A value at a time.
type Point<T> = (i64, T);

/// Aggregates of the last five minutes of polls.
#[derive(Clone, Debug, Default)]
pub struct History {
    records: HashMap<String, Growth>,
    bytes: HashMap<String, Growth>,
    groups: HashMap<String, GroupSeries>,
    commit_rhythms: CommitRhythms,
    moves: VecDeque<Point<Progress>>,
    pub(super) connect: Option<ConnectState>,
    pub(super) events: EventTracker,
    pub(super) open: super::open_findings::OpenFindings,
    pub(super) inventory: Option<Inventory>,
    pub(super) load: LoadState,
    pub(super) backlogs: BacklogHistory,
    pub(super) forecasts: Forecasts,
    /// The retention of the topics that a single run has found at risk. It has no inventory.
    pub(super) retentions: HashMap<String, logbus_forecast::RetentionPolicy>,
    pub(super) group_details: GroupDetails,
    pub(super) tiers: Option<Arc<Tiers>>,
    pub(super) notices: Option<Arc<Notices>>,
    pub(super) survey: Option<super::inventory::survey::SurveyResult>,
    pub(super) single_run: Option<super::diagnosis::SingleRun>,
    pub(super) thresholds: logbus_findings::Thresholds,
    pub(super) plans: PlanStatus,
    pub(super) rewinds: Rewinds,
    pub(super) lag_policy: logbus_lag::Policy,
    pub(super) profile: Option<String>,
}

/// The growth of a topic since polling started.
#[derive(Clone, Debug, Default)]
struct Growth {
    id: Uuid,
    /// Partition index, broker ID and last value of each partition that reported one, sorted by index.
    last: Vec<(i32, i32, i64)>,
    sum: i64,
    points: VecDeque<Point<i64>>,
}

impl Growth {
    /// Adds a sample. `values` yields each partition's index, leader and value, which is `None` if the leader did not
    /// respond.
    fn push(&mut self, id: Uuid, at: i64, values: impl Iterator<Item = (i32, i32, Option<i64>)>) {
        if id != self.id {
            *self = Growth { id, ..Growth::default() };
        }
        let before = std::mem::take(&mut self.last);
        self.last.reserve_exact(before.len());
        let mut is_complete = true;
        for (index, replica, value) in values {
            let Some(value) = value else {
                is_complete = false;
                continue;
            };
            let old = before.binary_search_by_key(&index, |(index, ..)| *index).map(|at| before[at]);
            self.sum += old.ok().filter(|(_, of, _)| *of == replica).map_or(0, |(.., old)| (value - old).max(0));
            self.last.push((index, replica, value));
        }
        if !is_complete {
            return self.points.clear();
        }
        append(&mut self.points, at, self.sum);
    }

    fn rate(&self) -> Option<f64> {
        let last = self.points.back()?;
        // If polls are further apart than the window, use the last two.
        let first = self.points.iter().find(|(at, _)| last.0 - at <= RATE_WINDOW_MS).filter(|p| p.0 < last.0);
        let first = first.or_else(|| self.points.iter().rev().nth(1)).filter(|p| p.0 < last.0)?;
        Some((last.1 - first.1) as f64 * 1000.0 / (last.0 - first.0) as f64)
    }
}

/// The history of a group.
#[derive(Clone, Debug, Default)]
pub(super) struct GroupSeries {
    partitions: Positions,
    read: i64,
    points: VecDeque<Point<GroupPoint>>,
    /// Start of the current run of polls without a gap.
    unbroken_since: Option<i64>,
}

/// A group's totals at one poll.
#[derive(Clone, Copy, Debug, Default)]
struct GroupPoint {
    read: i64,
    lag: u64,
}

/// A group's position in a partition at the last poll.
#[derive(Clone, Copy, Debug)]
struct Position {
    committed: i64,
    end: i64,
}

/// A group's positions, sorted by topic and partition. Polls report them in the same order, and each poll may visit
/// tens of thousands.
#[derive(Clone, Debug, Default)]
struct Positions(Vec<(String, Vec<(i32, Position)>)>);

impl Positions {
    fn get(&self, topic: &str, partition: i32) -> Option<&Position> {
        let at = self.0.binary_search_by(|(name, _)| name.as_str().cmp(topic)).ok()?;
        let places = &self.0[at].1;
        let at = places.binary_search_by_key(&partition, |(index, _)| *index).ok()?;
        Some(&places[at].1)
    }

    /// Appends a position, which must sort after all others.
    fn push(&mut self, topic: &str, partition: i32, place: Position) {
        match self.0.last_mut().filter(|(name, _)| name == topic) {
            Some((_, places)) => places.push((partition, place)),
            None => self.0.push((topic.to_owned(), vec![(partition, place)])),
        }
    }
}

impl History {
    /// Returns the history of what is visible. Everything that holds text starts empty.
    pub(super) fn visible_to(&self, grants: &Grants) -> History {
        let of_topics = |all: &HashMap<String, Growth>| redaction::of_topics(all, grants);
        // The totals of a group cannot be split by topic.
        let is_whole = |(id, series): &(&String, &GroupSeries)| {
            grants.show(Resource::Group(id)) && series.partitions.0.iter().all(|(t, _)| grants.show(Resource::Topic(t)))
        };
        History {
            records: of_topics(&self.records),
            bytes: of_topics(&self.bytes),
            groups: self.groups.iter().filter(is_whole).map(|(id, series)| (id.clone(), series.clone())).collect(),
            commit_rhythms: self.commit_rhythms.visible_to(grants),
            rewinds: self.rewinds.of_topics(|topic| grants.show(Resource::Topic(topic))),
            lag_policy: self.lag_policy.visible_to(grants),
            group_details: self.group_details.visible_to(grants),
            ..History::default()
        }
    }

    /// Records the growth of topics from their end offsets.
    pub(crate) fn push_ends(&mut self, topics: &[TopicSample], at: i64) {
        // Offsets are comparable across leader changes.
        push(&mut self.records, topics, at, |p| (0, p.end));
    }

    /// Records the growth of topics from the sizes of the leader replicas. Retention reduces the growth, but never
    /// below zero.
    pub(crate) fn push_sizes(&mut self, topics: &[TopicSample], at: i64) {
        push(&mut self.bytes, topics, at, |p| {
            (p.leader.unwrap_or(-1), p.size.map(|size| i64::try_from(size).unwrap_or(i64::MAX)))
        });
    }

    /// Records the committed offsets of groups.
    pub(crate) fn push_groups(&mut self, groups: &[GroupSample], at: i64) {
        self.commit_rhythms.push(groups, &self.lag_policy, at);
        let mut before = std::mem::take(&mut self.groups);
        for group in groups {
            let mut series = before.remove(&group.id).unwrap_or_default();
            if group.untold.is_some() {
                series.mark_gap();
            } else {
                series.push(group, at);
            }
            self.groups.insert(group.id.clone(), series);
        }
        // Keep the history of missing groups: a restarted coordinator may not have loaded them yet.
        for (id, mut series) in before {
            if series.points.back().is_some_and(|(last, _)| at - last <= SPAN_MS) {
                series.mark_gap();
                self.groups.insert(id, series);
            }
        }
    }

    /// Records the evidence about groups that their offsets do not give.
    pub(crate) fn push_waiting(&mut self, groups: &[GroupSample]) {
        self.commit_rhythms.repeat_first_polls(groups, &self.lag_policy);
    }

    /// Records the progress of reassignments.
    pub(crate) fn push_moves(&mut self, moves: &Progress, at: i64) {
        self.moves.push_back((at, moves.clone()));
        while self.moves.front().is_some_and(|(then, _)| at - then > COMMIT_WINDOW_MS) {
            self.moves.pop_front();
        }
    }

    /// Returns the bytes per second copied by all reassignments, since the first poll that saw any. Needs two polls.
    pub fn moved(&self) -> Option<f64> {
        let (first, then) = self.moves.iter().find(|(_, moves)| !moves.partitions.is_empty())?;
        let (last, now) = self.moves.back()?;
        (last > first).then(|| now.rate_since(then, Duration::from_millis(last.abs_diff(*first))))
    }

    /// Returns the bytes per second copied by the reassignment of one partition.
    pub(crate) fn moved_of(&self, topic: &str, partition: i32) -> Option<f64> {
        let done = |moves: &Progress| {
            let found = moves.partitions.iter().find(|p| p.topic == topic && p.partition == partition);
            found.map(|p| p.done_bytes)
        };
        let (first, then) = self.moves.iter().find_map(|(at, moves)| Some((*at, done(moves)?)))?;
        let (last, now) = self.moves.back().and_then(|(at, moves)| Some((*at, done(moves)?)))?;
        (last > first).then(|| now.saturating_sub(then) as f64 * 1000.0 / (last - first) as f64)
    }

    /// Discards the last end offsets after a failed poll, so that the gap is not counted as traffic.
    pub(crate) fn lose_ends(&mut self) {
        self.records.clear();
    }

    /// Discards the positions of groups after a failed poll, for the same reason.
    pub(crate) fn lose_groups(&mut self) {
        self.groups.values_mut().for_each(GroupSeries::mark_gap);
    }

    /// Returns how long each group usually takes to commit.
    pub const fn commit_rhythms(&self) -> &CommitRhythms {
        &self.commit_rhythms
    }

    /// Like [`History::commit_rhythms`], for restoring them.
    pub const fn commit_rhythms_mut(&mut self) -> &mut CommitRhythms {
        &mut self.commit_rhythms
    }

    /// Returns the records per second produced to a topic, or `None` while a partition's offset is unknown.
    pub(crate) fn topic_in(&self, topic: &str) -> Option<f64> {
        self.records.get(topic)?.rate()
    }

    /// Returns the bytes per second by which a topic grows on disk.
    pub(crate) fn topic_bytes_in(&self, topic: &str) -> Option<f64> {
        self.bytes.get(topic)?.rate()
    }

    /// Returns the records per second that a group commits. Commits occur every few seconds, so the rate is measured
    /// from commit to commit. Without commits it is unknown until enough time has passed.
    pub(crate) fn group_out(&self, group: &str) -> Option<f64> {
        let series = self.groups.get(group)?;
        let (now, last) = *series.points.back()?;
        let begin = series.unbroken_since?.max(now - COMMIT_WINDOW_MS);
        if let Some(tracked) = self.commit_rhythms.get(group).filter(|group| group.state.usual_interval_ms().is_some())
        {
            return tracked.state.rare_commit_rate(now);
        }
        let recent: Vec<Point<GroupPoint>> = series.points.iter().filter(|(at, _)| *at >= begin).copied().collect();
        let steps: Vec<&Point<GroupPoint>> =
            recent.windows(2).filter(|w| w[0].1.read != w[1].1.read).map(|w| &w[1]).collect();
        match steps[..] {
            [.., newest] if now - newest.0 > RATE_WINDOW_MS => Some(0.0),
            [oldest, .., newest] => {
                Some((newest.1.read - oldest.1.read) as f64 * 1000.0 / (newest.0 - oldest.0) as f64)
            }
            // One commit gives a distance but no rate.
            [_] => None,
            [] if last.lag == 0 || now - recent.first()?.0 >= RATE_WINDOW_MS => Some(0.0),
            [] => None,
        }
    }

    /// Returns the group's lag over time, oldest first.
    pub(crate) fn group_lags(&self, group: &str) -> Vec<u64> {
        self.groups.get(group).map(|series| series.points.iter().map(|(_, p)| p.lag).collect()).unwrap_or_default()
    }
}

fn push(
    all: &mut HashMap<String, Growth>,
    topics: &[TopicSample],
    at: i64,
    value: impl Fn(&PartitionSample) -> (i32, Option<i64>),
) {
    let mut before = std::mem::take(all);
    for topic in topics {
        let mut growth = before.remove(&topic.name).unwrap_or_default();
        // A partition without a leader receives no records, so the sum is still complete.
        let led = topic.partitions.iter().filter(|p| p.leader.is_some());
        growth.push(
            topic.id,
            at,
            led.map(|p| {
                let (of, value) = value(p);
                (p.index, of, value)
            }),
        );
        all.insert(topic.name.clone(), growth);
    }
}

impl GroupSeries {
    fn push(&mut self, group: &GroupSample, at: i64) {
        let before = std::mem::take(&mut self.partitions);
        let mut lag = 0u64;
        for offset in &group.offsets {
            lag = lag.saturating_add(offset.lag.unwrap_or(0));
            let (Some(committed), Some(end)) = (offset.committed, offset.end) else { continue };
            // If the end offset moved back, this is a different log.
            if let Some(old) = before.get(&offset.topic, offset.partition).filter(|old| old.end <= end) {
                self.read += (committed - old.committed).max(0);
            }
            self.partitions.push(&offset.topic, offset.partition, Position { committed, end });
        }
        // Spare capacity adds up to megabytes with thousands of groups.
        self.partitions.0.iter_mut().for_each(|(_, places)| places.shrink_to_fit());
        self.partitions.0.shrink_to_fit();
        self.unbroken_since.get_or_insert(at);
        // The sum is incomplete if a partition is unavailable, so do not let the sparkline drop.
        if group.offsets.iter().any(|o| o.untold.is_some()) {
            lag = self.points.back().map_or(lag, |(_, last)| last.lag.max(lag));
        }
        append(&mut self.points, at, GroupPoint { read: self.read, lag });
    }

    fn mark_gap(&mut self) {
        self.partitions = Positions::default();
        self.unbroken_since = None;
    }
}

fn append<T>(series: &mut VecDeque<Point<T>>, now: i64, value: T) {
    series.push_back((now, value));
    while series.len() > MAX_POINTS || series.front().is_some_and(|(at, _)| now - at > SPAN_MS) {
        series.pop_front();
    }
}

#[cfg(test)]
mod tests {
    use super::super::samples::GroupOffset;
    use super::*;

    fn topics(ends: &[Option<i64>]) -> Vec<TopicSample> {
        let partition = |(index, end): (usize, &Option<i64>)| PartitionSample {
            index: index as i32,
            leader: Some(1),
            end: *end,
            size: end.map(|end| 10 * end as u64),
            ..Default::default()
        };
        let partitions = ends.iter().enumerate().map(partition).collect();
        vec![TopicSample { name: "t".into(), partitions, ..Default::default() }]
    }

    fn group(places: &[(i64, i64)]) -> Vec<GroupSample> {
        let offset = |(partition, (committed, end)): (usize, &(i64, i64))| GroupOffset {
            topic: "t".into(),
            partition: partition as i32,
            committed: Some(*committed),
            end: Some(*end),
            lag: Some((end - committed) as u64),
            ..Default::default()
        };
        vec![GroupSample {
            id: "g".into(),
            offsets: places.iter().enumerate().map(offset).collect(),
            ..Default::default()
        }]
    }

    fn with_ends(polls: &[(i64, &[Option<i64>])]) -> History {
        let mut history = History::default();
        polls.iter().for_each(|(at, ends)| history.push_ends(&topics(ends), *at));
        history
    }

    fn with_group(polls: &[(i64, i64, i64)]) -> History {
        let mut history = History::default();
        polls.iter().for_each(|&(at, end, committed)| history.push_groups(&group(&[(committed, end)]), at));
        history
    }

    #[test]
    fn rate_needs_two_polls() {
        assert_eq!(with_ends(&[(0, &[Some(5)])]).topic_in("t"), None);
        assert_eq!(with_group(&[(0, 5, 0)]).group_out("g"), None);
    }

    #[test]
    fn rate_uses_the_window_or_the_last_two_polls() {
        assert_eq!(
            with_ends(&[(0, &[Some(0)]), (1000, &[Some(500)]), (2000, &[Some(1000)])]).topic_in("t"),
            Some(500.0)
        );
        assert_eq!(with_ends(&[(0, &[Some(0)]), (60_000, &[Some(600)])]).topic_in("t"), Some(10.0));
    }

    #[test]
    fn existing_records_of_a_recovered_partition_are_not_traffic() {
        let mut h = with_ends(&[(0, &[Some(10), Some(9_000)]), (1000, &[Some(20), Some(9_000)])]);
        assert_eq!(h.topic_in("t"), Some(10.0));
        h.push_ends(&topics(&[Some(30), None]), 2000);
        assert_eq!(h.topic_in("t"), None, "one leader does not respond");
        h.push_ends(&topics(&[Some(40), Some(9_000)]), 3000);
        assert_eq!(h.topic_in("t"), None, "one poll after the gap");
        h.push_ends(&topics(&[Some(50), Some(9_000)]), 4000);
        assert_eq!(h.topic_in("t"), Some(10.0));

        let mut offline = topics(&[Some(60), None]);
        offline[0].partitions[1].leader = None;
        h.push_ends(&offline, 5000);
        h.push_ends(&topics(&[Some(70), Some(9_000)]), 6000);
        assert_eq!(h.topic_in("t"), Some(10.0), "an offline partition adds no traffic, even when it returns");
    }

    #[test]
    fn sizes_are_not_compared_across_leaders() {
        let mut h = History::default();
        h.push_sizes(&topics(&[Some(100)]), 0);
        let mut moved = topics(&[Some(900)]);
        moved[0].partitions[0].leader = Some(2);
        h.push_sizes(&moved, 5_000);
        assert_eq!(h.topic_bytes_in("t"), Some(0.0));
    }

    #[test]
    fn recreated_topic_starts_a_new_history() {
        let mut h = with_ends(&[(0, &[Some(10)]), (1000, &[Some(20)])]);
        let mut anew = topics(&[Some(5_000)]);
        anew[0].id = Uuid(7);
        h.push_ends(&anew, 2000);
        assert_eq!(h.topic_in("t"), None);
    }

    #[test]
    fn commit_rate_is_measured_between_commits() {
        let steps = [(0, 0, 0), (1000, 100, 0), (2000, 200, 100), (3000, 300, 100), (6000, 400, 100), (7000, 700, 600)];
        assert_eq!(with_group(&steps[..2]).group_out("g"), None, "no commit yet, and too early to report zero");
        assert_eq!(with_group(&steps[..4]).group_out("g"), None, "one commit");
        assert_eq!(with_group(&steps).group_out("g"), Some(100.0));
        assert_eq!(with_group(&[(0, 9, 1), (12_000, 9, 1)]).group_out("g"), Some(0.0), "no commit for a long time");
        assert_eq!(with_group(&[(0, 9, 9), (1000, 9, 9)]).group_out("g"), Some(0.0), "nothing to consume");
    }

    #[test]
    fn reappearing_partition_does_not_inflate_the_commit_rate() {
        let mut h = History::default();
        for (at, committed) in [(0, 100), (1000, 110), (2000, 120)] {
            h.push_groups(&group(&[(committed, 500), (7_000, 7_000)]), at);
        }
        h.push_groups(&group(&[(130, 500)]), 3000);
        h.push_groups(&group(&[(140, 500), (7_000, 7_000)]), 4000);
        assert_eq!(h.group_out("g"), Some(10.0));
        h.lose_groups();
        h.push_groups(&group(&[(9_000, 9_500), (7_000, 7_000)]), 90_000);
        assert_eq!(h.group_out("g"), None);
    }

    #[test]
    fn history_is_bounded_by_age_and_by_points() {
        let many: Vec<_> = (0..2_000).map(|i| (i * 10, i, 0)).collect();
        let mut h = with_group(&many);
        assert_eq!(h.group_lags("g").len(), MAX_POINTS);
        h.push_groups(&group(&[(1, 1)]), 10_000_000);
        assert_eq!(h.group_lags("g").len(), 1);
        h.push_groups(&[], 10_000_001);
        assert_eq!(h.group_lags("g").len(), 1, "a briefly missing group keeps its history");
        h.push_groups(&[], 20_000_000);
        assert!(h.groups.is_empty());
    }
}
