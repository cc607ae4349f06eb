//! Learns from polls how long each group usually takes to commit.
//!
//! A group that commits every ten minutes is not stalled after one. The offsets topic shows that too, but only to a
//! principal that may read it, and only for the last few minutes.

use std::collections::{BTreeMap, HashMap, VecDeque};

use super::samples::GroupSample;
use logbus_grants::{Grants, Resource};
use logbus_model::{CollectRows as _, SortRows as _};
use logbus_ops::lag::Activity;

/// Number of recent waits that are kept for a group.
const MAX_WAITS: usize = 12;
/// Number of waits that establish a rhythm.
const MIN_WAITS: usize = 3;
/// The default timeouts already suit a group that commits more often than this.
const MIN_INTERVAL_MS: i64 = 15_000;
/// A group that is no longer listed is forgotten after this time.
const RETENTION_MS: i64 = 24 * 3_600_000;

/// The commit rhythms of all groups.
#[derive(Clone, Debug, Default)]
pub struct CommitRhythms(HashMap<String, CommitRhythm>);

#[derive(Clone, Debug, Default)]
pub(super) struct CommitRhythm {
    /// How long records waited for each of the latest commits, in milliseconds.
    waits_ms: VecDeque<i64>,
    /// The current position, unless polls were interrupted.
    position: Option<Position>,
    last_seen: i64,
}

#[derive(Clone, Copy, Debug)]
struct Position {
    /// The sum of the committed offsets.
    committed: i64,
    /// The first poll that saw this sum.
    since: i64,
    /// The first and the last poll that saw this sum with a lag.
    waiting: Option<(i64, i64)>,
    /// Whether the commit that led here was observed. Otherwise the wait began at an unknown time.
    is_observed: bool,
}

impl CommitRhythms {
    pub(super) fn visible_to(&self, grants: &Grants) -> CommitRhythms {
        let visible = self.0.iter().filter(|(id, _)| grants.show(Resource::Group(id)));
        // A position is a sum over topics that may be hidden.
        let restart =
            |(id, rhythm): (&String, &CommitRhythm)| (id.clone(), CommitRhythm { position: None, ..rhythm.clone() });
        CommitRhythms(visible.map(restart).collect())
    }

    /// Adds the result of a poll.
    pub(super) fn push(&mut self, groups: &[GroupSample], at: i64) {
        for group in groups {
            match self.0.get_mut(&group.id) {
                Some(rhythm) => rhythm.push(group, at),
                None => self.0.entry(group.id.clone()).or_default().push(group, at),
            }
        }
        self.0.retain(|_, rhythm| at - rhythm.last_seen < RETENTION_MS);
    }

    /// Discards the positions after a failed poll, during which any number of commits may have been missed.
    pub(super) fn mark_gap(&mut self) {
        self.0.values_mut().for_each(|rhythm| rhythm.position = None);
    }

    pub(super) fn get(&self, group: &str) -> Option<&CommitRhythm> {
        self.0.get(group)
    }

    /// Returns the usual time between a group's commits in milliseconds, if it is known to commit rarely.
    pub fn usual_interval_ms(&self, group: &str) -> Option<i64> {
        self.get(group)?.intervals_ms().map(|(usual, _)| usual)
    }

    /// Returns what is worth keeping across a restart: the recent waits of the groups that commit rarely.
    pub fn export(&self) -> BTreeMap<String, Vec<i64>> {
        let known = self.0.iter().filter(|(_, rhythm)| rhythm.waits_ms.iter().any(|ms| *ms >= MIN_INTERVAL_MS));
        known.map(|(group, rhythm)| (group.clone(), rhythm.waits_ms.iter().copied().collect())).to_map()
    }

    /// Restores the result of [`CommitRhythms::export`] at time `now`.
    pub fn import(&mut self, waits: BTreeMap<String, Vec<i64>>, now: i64) {
        for (group, waits) in waits {
            let waits_ms = waits.into_iter().take(MAX_WAITS).map(|ms| ms.clamp(0, RETENTION_MS)).collect();
            let rhythm = self.0.entry(group).or_default();
            (rhythm.waits_ms, rhythm.last_seen) = (waits_ms, now);
        }
    }
}

impl CommitRhythm {
    fn push(&mut self, group: &GroupSample, at: i64) {
        self.last_seen = at;
        if group.untold.is_some() {
            self.position = None;
            return;
        }
        let committed = group.offsets.iter().filter_map(|offset| offset.committed).fold(0, i64::wrapping_add);
        let mut position = match self.position {
            Some(before) if before.committed == committed => before,
            before => {
                // Count only the time between polls that saw records waiting. Idle time is not a commit interval, and
                // slow polls must not make a group look slow.
                if let Some(Position { waiting, is_observed: true, .. }) = before {
                    self.waits_ms.push_back(waiting.map_or(0, |(first, last)| last - first));
                    self.waits_ms.drain(..self.waits_ms.len().saturating_sub(MAX_WAITS));
                }
                Position { committed, since: at, waiting: None, is_observed: before.is_some() }
            }
        };
        if group.offsets.iter().any(|offset| offset.lag > Some(0)) {
            position.waiting = Some((position.waiting.map_or(at, |(first, _)| first), at));
        }
        self.position = Some(position);
    }

    /// Returns the median wait and the upper quartile. The maximum may be an earlier stall, which must not hide the next.
    fn intervals_ms(&self) -> Option<(i64, i64)> {
        if self.waits_ms.iter().filter(|ms| **ms >= MIN_INTERVAL_MS).count() < MIN_WAITS {
            return None;
        }
        let mut waits: Vec<i64> = self.waits_ms.iter().copied().collect();
        waits.sort_rows();
        let (usual, long) = (waits[(waits.len() - 1) / 2], waits[(waits.len() - 1) * 3 / 4]);
        (usual >= MIN_INTERVAL_MS).then_some((usual, long))
    }

    /// Adds the rhythm to the evidence about a partition, unless the offsets topic has already shown one.
    pub(super) fn complete(&self, mut activity: Activity, now: i64) -> Activity {
        let (Some((usual, long)), Some(position)) = (self.intervals_ms(), self.position) else { return activity };
        let is_new = activity.commits.is_none();
        let commits = activity.commits.get_or_insert_default();
        if is_new {
            (commits.unchanged_ms, commits.silent_ms) = (now - position.since, now - position.since);
        }
        if commits.longest_interval_ms.is_none() {
            (commits.usual_interval_ms, commits.longest_interval_ms) = (Some(usual), Some(long));
        }
        activity
    }
}

#[cfg(test)]
mod tests {
    use super::super::history::History;
    use super::super::samples::{GroupOffset, Waiting};
    use super::super::verdict::evaluate;
    use super::*;

    /// Returns a group at second `t`, whose topic gets one record a second.
    fn group(t: i64, committed: i64) -> GroupSample {
        let waiting = Waiting { committed, written: Some(committed * 1000), looked: t * 1000, ..Waiting::default() };
        let offset = GroupOffset {
            topic: "t".into(),
            committed: Some(committed),
            start: Some(0),
            end: Some(t + 1),
            lag: Some((t + 1 - committed) as u64),
            member: Some(0),
            waiting: Some(waiting),
            ..GroupOffset::default()
        };
        GroupSample { id: "g".into(), state: "Stable".into(), members: 1, offsets: vec![offset], ..Default::default() }
    }

    /// Polls every five seconds, and returns the last verdict.
    fn poll(history: &mut History, seconds: std::ops::RangeInclusive<i64>, committed: fn(i64) -> i64) -> String {
        let end = *seconds.end();
        seconds.step_by(5).for_each(|t| history.push_groups(&[group(t, committed(t))], t * 1000));
        evaluate(&group(end, committed(end)), history, end * 1000, true).text
    }

    const EVERY_TEN_MINUTES: fn(i64) -> i64 = |t| t / 600 * 600;

    #[test]
    fn a_group_that_commits_rarely_is_stalled_only_after_missing_several_commits() {
        let mut history = History::default();
        assert!(poll(&mut history, 0..=500, EVERY_TEN_MINUTES).starts_with("stalled"), "no rhythm is known yet");
        assert_eq!(poll(&mut history, 505..=2_900, EVERY_TEN_MINUTES), "ok");
        assert_eq!(history.commit_rhythms().usual_interval_ms("g"), Some(595_000));
        assert!(poll(&mut history, 2_905..=4_300, |_| 2_400).starts_with("stalled"));
    }

    #[test]
    fn a_rhythm_survives_a_restart() {
        let (mut before, mut after) = (History::default(), History::default());
        poll(&mut before, 0..=2_900, EVERY_TEN_MINUTES);
        after.commit_rhythms_mut().import(before.commit_rhythms().export(), 3_000_000);
        assert_eq!(poll(&mut after, 3_000..=3_400, EVERY_TEN_MINUTES), "ok");
    }

    #[test]
    fn earlier_stalls_do_not_become_a_rhythm() {
        let mut history = History::default();
        let stalls_now_and_then = |t: i64| if t % 1_000 < 500 { t } else { t / 1_000 * 1_000 + 500 };
        assert!(poll(&mut history, 0..=5_600, stalls_now_and_then).starts_with("stalled"));
    }
}
