//! Keeps the state machine of each group, with what it has learned about the group's commits.

use std::collections::{BTreeMap, HashMap};

use super::samples::GroupSample;
use super::verdict::to_poll;
use logbus_grants::{Grants, Resource};
use logbus_lag::{Assessment, Condition, Expectation, GroupState, Policy, SavedGroup};
use logbus_model::CollectRows as _;

/// A group that is no longer listed is forgotten after this time.
const RETENTION_MS: i64 = 24 * 3_600_000;

/// The commit rhythms of all groups, and the rest of their state.
#[derive(Clone, Debug, Default)]
pub struct CommitRhythms(HashMap<String, TrackedGroup>);

#[derive(Clone, Debug, Default)]
pub(super) struct TrackedGroup {
    pub(super) state: GroupState,
    last_seen: i64,
    stage: Stage,
    /// The first of the latest polls that lacked some of its offsets, for another reason than a missing leader.
    pub(super) unknown_since: Option<i64>,
}

/// How far the polls of a group have come.
#[derive(Clone, Debug, Default)]
enum Stage {
    #[default]
    New,
    /// It has had one poll, which came before its evidence. This is its state before that poll.
    AwaitsEvidence(Box<GroupState>),
    Polled,
    /// A single run has polled it, with these verdicts. Time without polls is no time without progress.
    Sampled(Vec<Assessment>),
}

impl CommitRhythms {
    pub(super) fn visible_to(&self, grants: &Grants) -> CommitRhythms {
        let visible = self.0.iter().filter(|(id, _)| grants.show(Resource::Group(id)));
        let part = |(id, group): (&String, &TrackedGroup)| {
            let state = group.state.of_topics(|topic| grants.show(Resource::Topic(topic)));
            (id.clone(), TrackedGroup { state, last_seen: group.last_seen, stage: Stage::Polled, unknown_since: None })
        };
        CommitRhythms(visible.map(part).collect())
    }

    /// Adds the result of a poll.
    pub(super) fn push(&mut self, groups: &[GroupSample], policy: &Policy, at: i64) {
        for group in groups {
            let expectation = policy.expectation(&group.id);
            match self.0.get_mut(&group.id) {
                Some(tracked) => tracked.push(group, expectation, at),
                None => self.0.entry(group.id.clone()).or_default().push(group, expectation, at),
            };
        }
        self.0.retain(|_, group| at - group.last_seen < RETENTION_MS);
    }

    /// Adds a single run's poll of one group, and keeps its verdicts.
    pub(super) fn push_sampled(&mut self, group: &GroupSample, policy: &Policy, at: i64) {
        let tracked = self.0.entry(group.id.clone()).or_default();
        tracked.stage = Stage::Sampled(tracked.push(group, policy.expectation(&group.id), at));
    }

    /// Applies the only poll of each new group again, now with its evidence. A first poll decides how old a backlog is.
    pub(super) fn repeat_first_polls(&mut self, groups: &[GroupSample], policy: &Policy) {
        for group in groups {
            let Some(tracked) = self.0.get_mut(&group.id) else { continue };
            if let Stage::AwaitsEvidence(before) = &mut tracked.stage {
                tracked.state = std::mem::take(before);
                tracked.push(group, policy.expectation(&group.id), tracked.last_seen);
            }
        }
    }

    /// Returns the verdicts on a group's partitions, if a single run has polled it.
    pub(super) fn sampled(&self, group: &GroupSample) -> Option<&[Assessment]> {
        match &self.get(&group.id)?.stage {
            Stage::Sampled(verdicts) if verdicts.len() == group.offsets.len() => Some(verdicts),
            _ => None,
        }
    }

    pub(super) fn get(&self, group: &str) -> Option<&TrackedGroup> {
        self.0.get(group)
    }

    /// Returns the usual time between a group's commits in milliseconds, if it is known to commit rarely.
    pub fn usual_interval_ms(&self, group: &str) -> Option<i64> {
        self.get(group)?.state.usual_interval_ms()
    }

    /// Returns what is worth keeping across a restart.
    pub fn saved(&self) -> BTreeMap<String, SavedGroup> {
        let all = self.0.iter().map(|(id, group)| (id, group.state.saved()));
        all.filter(|(_, saved)| *saved != SavedGroup::default()).map(|(id, saved)| (id.clone(), saved)).to_map()
    }

    /// Restores the result of [`CommitRhythms::saved`] at time `now`.
    pub fn restore(&mut self, saved: BTreeMap<String, SavedGroup>, now: i64) {
        for (id, saved) in saved {
            let group = self.0.entry(id).or_default();
            group.state.restore(&saved);
            group.last_seen = now;
        }
    }
}

impl TrackedGroup {
    fn push(&mut self, group: &GroupSample, expectation: Expectation, at: i64) -> Vec<Assessment> {
        self.last_seen = at;
        self.stage = match self.stage {
            Stage::New => Stage::AwaitsEvidence(Box::new(self.state.clone())),
            _ => Stage::Polled,
        };

        let verdicts = match group.untold {
            Some(_) => Vec::new(),
            None => self.state.observe(&to_poll(group, expectation, at)),
        };
        let is_unknown = group.untold.is_some() || verdicts.iter().any(|each| each.condition == Condition::Unknown);
        self.unknown_since = is_unknown.then(|| self.unknown_since.unwrap_or(at));
        verdicts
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
        let cluster =
            crate::snapshot::ClusterSnapshot { history: history.clone(), now: end * 1000, ..Default::default() };
        evaluate(&group(end, committed(end)), &cluster, true).text
    }

    const EVERY_TEN_MINUTES: fn(i64) -> i64 = |t| t / 600 * 600;

    #[test]
    fn a_group_that_commits_rarely_is_stalled_only_after_missing_several_commits() {
        let mut history = History::default();
        assert!(poll(&mut history, 0..=500, EVERY_TEN_MINUTES).starts_with("no commit for"), "no rhythm is known yet");
        assert_eq!(poll(&mut history, 505..=2_900, EVERY_TEN_MINUTES), "ok");
        assert_eq!(history.commit_rhythms().usual_interval_ms("g"), Some(600_000));
        assert_eq!(history.group_out("g"), Some(1.0), "also between its commits");
        assert!(poll(&mut history, 2_905..=4_300, |_| 2_400).starts_with("stalled"));
    }

    #[test]
    fn a_rhythm_survives_a_restart() {
        let mut before = History::default();
        let mut after = History::default();
        poll(&mut before, 0..=2_900, EVERY_TEN_MINUTES);
        after.commit_rhythms_mut().restore(before.commit_rhythms().saved(), 3_000_000);
        assert_eq!(poll(&mut after, 3_000..=3_400, EVERY_TEN_MINUTES), "ok");
    }

    #[test]
    fn earlier_stalls_do_not_become_a_rhythm() {
        let mut history = History::default();
        let stalls_now_and_then = |t: i64| if t % 1_000 < 500 { t } else { t / 1_000 * 1_000 + 500 };
        assert!(poll(&mut history, 0..=5_600, stalls_now_and_then).starts_with("no commit for"));
    }
}
