//! Feeds the polls of a group to its state machine, and the result to the rules of [`logbus_findings::group`].

use std::collections::BTreeSet;

use super::format;
use super::group_brokers;
use super::history::History;
use super::partition::Trust;
use super::parts::Part;
use super::samples::{GroupOffset, GroupSample, Waiting};
use super::snapshot::ClusterSnapshot;
use logbus_findings::group::details::Details;
use logbus_findings::group::{GroupVerdict, PartitionState};
use logbus_lag::{
    Assessment, Condition, Expectation, GroupPoll, GroupState, NextRecord, Offsets, Outage, PartitionPoll, Policy,
    Supervision,
};
use logbus_ops::groups::Unavailable;
use logbus_ops::health::Level;
use logbus_ops::lag;

/// The time for which a group's offsets may be unavailable without a finding.
const MAX_UNKNOWN_MS: i64 = 5 * 60_000;
/// The time after which "nothing is left to read" no longer says anything about new offsets.
const MAX_WAITING_AGE_MS: i64 = 60_000;

/// The status of a group, from best to worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum GroupStatus {
    /// The group keeps up.
    Ok,
    /// The group lags but is catching up.
    CatchingUp,
    /// The data is not sufficient to decide.
    NotKnown,
    /// The group needs attention, but is within its limit.
    Stopped,
    /// The group is stuck, is late, or has lost records.
    Broken,
}

/// A group's status and its description.
#[derive(Clone, Debug, PartialEq)]
pub struct Verdict {
    /// The status.
    pub doing: GroupStatus,
    /// The description, with the reason.
    pub text: String,
    /// A short description for narrow screens.
    pub short: String,
}

impl Verdict {
    pub(super) fn of(verdict: GroupVerdict) -> Verdict {
        let doing = match verdict.level() {
            Level::Ok if verdict.condition == Condition::CatchingUp => GroupStatus::CatchingUp,
            Level::Ok => GroupStatus::Ok,
            Level::Unknown => GroupStatus::NotKnown,
            Level::Warn => GroupStatus::Stopped,
            Level::Fail => GroupStatus::Broken,
        };
        Verdict { doing, short: verdict.short(), text: verdict.text }
    }

    /// Returns whether the group needs attention.
    pub fn is_problem(&self) -> bool {
        self.doing >= GroupStatus::Stopped
    }
}

impl ClusterSnapshot {
    /// Evaluates a group of this snapshot.
    pub fn group_verdict(&self, group: &GroupSample) -> GroupVerdict {
        self.verdict_with(group, &Trust::of(self))
    }

    /// Evaluates all groups, sorted by ID.
    pub fn group_verdicts(&self) -> impl Iterator<Item = GroupVerdict> {
        let trust = Trust::of(self);
        self.snapshot.groups.iter().map(move |group| self.verdict_with(group, &trust))
    }

    /// Evaluates a group on each of its topics, in the order of its offsets.
    pub fn group_verdicts_by_topic(&self, group: &GroupSample) -> Vec<GroupVerdict> {
        let policy = &self.history.lag_policy;
        let states = partition_states(group, &self.history, self.now);
        let verdicts = GroupVerdict::of_each_topic(&group.id, &states, self.details_of(group, &states), policy);
        verdicts.into_iter().map(|verdict| verdict.unless_ignored(policy)).collect()
    }

    fn details_of(&self, group: &GroupSample, states: &[PartitionState<'_>]) -> Details<'_> {
        let broker = group_brokers::problem(self, group, states);
        Details { broker, now_ms: self.now, ..self.history.group_details.of(&group.id) }
    }

    pub(super) fn verdict_with(&self, group: &GroupSample, trust: &Trust) -> GroupVerdict {
        let mut verdict = evaluate(group, self, trust.is_vouched && self.is_fresh(Part::Groups));
        let unknown_since = self.history.commit_rhythms().get(&group.id).and_then(|tracked| tracked.unknown_since);
        if verdict.condition == Condition::Unknown && unknown_since.is_some_and(|at| self.now - at >= MAX_UNKNOWN_MS) {
            let finding = verdict.unknown_finding();
            match self.snapshot.lacks_broker_of(group) || !trust.is_vouched {
                true => verdict.outage = Some(finding),
                false => verdict.findings.push(finding),
            }
        }
        verdict
    }

    /// Sets the groups to ignore, and the limits of the others.
    pub fn set_lag_policy(&mut self, policy: Policy) {
        self.history.lag_policy = policy;

        // A caller that does not poll Connect has put the paused connectors into the policy.
        if self.connectors().is_some() {
            self.note_paused_connectors();
        }
    }

    /// Sets the name of the cluster's profile.
    pub fn set_profile(&mut self, profile: Option<String>) {
        self.history.profile = profile;
    }

    /// Returns the name of the cluster's profile.
    pub fn profile(&self) -> Option<&str> {
        self.history.profile.as_deref()
    }

    /// Returns whether the operator ignores a group.
    pub fn ignores_group(&self, id: &str) -> bool {
        self.history.lag_policy.ignores(id)
    }

    /// Returns the number of groups that the operator ignores.
    pub fn ignored_groups(&self) -> usize {
        self.snapshot.groups.iter().filter(|group| self.history.lag_policy.ignores(&group.id)).count()
    }

    /// Returns the IDs of the groups that have a lag and no consumer, and need none.
    pub fn inactive_groups(&self) -> BTreeSet<&str> {
        let candidates = self.snapshot.groups.iter().filter(|group| group.members == 0);
        let inactive = candidates.filter(|group| evaluate(group, self, true).is_inactive());
        inactive.map(|group| group.id.as_str()).collect()
    }

    /// Returns the verdict on each of a group's partitions, in the order of its offsets.
    pub fn assessments(&self, group: &GroupSample) -> Vec<Assessment> {
        assessments(group, &self.history, self.now)
    }

    /// Returns the limits, and the groups that the operator has named.
    pub const fn lag_policy(&self) -> &Policy {
        &self.history.lag_policy
    }
}

/// Evaluates a group from its history. `is_trusted` is whether the cluster's metadata is fresh.
pub(super) fn evaluate(group: &GroupSample, cluster: &ClusterSnapshot, is_trusted: bool) -> GroupVerdict {
    let policy = &cluster.history.lag_policy;
    let verdict = match &group.untold {
        Some(since) => GroupVerdict {
            supervision: Supervision::of(policy.expectation(&group.id), []),
            ..GroupVerdict::unknown(&group.id, format!("unknown {}: {}", format::since(since), since.why))
        },
        None => {
            let states = partition_states(group, &cluster.history, cluster.now);
            GroupVerdict::of(&group.id, &states, cluster.details_of(group, &states), policy)
        }
    };
    if verdict.level() == Level::Ok && !is_trusted {
        let unknown = GroupVerdict::unknown(&group.id, "unknown".to_owned());
        return GroupVerdict { supervision: verdict.supervision, ..unknown }.unless_ignored(policy);
    }
    verdict.unless_ignored(policy)
}

pub(super) fn assessments(group: &GroupSample, history: &History, now: i64) -> Vec<Assessment> {
    let rhythms = history.commit_rhythms();
    let assess = || {
        let poll = to_poll(group, history.lag_policy.expectation(&group.id), now);
        rhythms.get(&group.id).map_or(&GroupState::default(), |tracked| &tracked.state).assess(&poll)
    };
    let mut all = rhythms.sampled(group).map_or_else(assess, <[Assessment]>::to_vec);

    for (assessment, offset) in all.iter_mut().zip(&group.offsets) {
        offset.waiting.iter().for_each(|waiting| waiting.complete(assessment));
    }
    all
}

/// Evaluates a group in each of its partitions.
pub(super) fn partition_states<'a>(group: &'a GroupSample, history: &History, now: i64) -> Vec<PartitionState<'a>> {
    let state = |(o, assessment): (&'a GroupOffset, Assessment)| {
        let held_by = current(o).and_then(|waiting| waiting.held_by.as_deref());
        let description = lag::describe_partition(&assessment, offsets(o).ok(), o.untold.as_deref(), held_by);
        PartitionState {
            topic: &o.topic,
            partition: o.partition,
            lag: o.lag.unwrap_or(0),
            committed: o.committed,
            start: o.start,
            member: o.member,
            retention: assessment.lost.and_then(|_| history.retention(&o.topic)),
            assessment,
            description,
        }
    };
    group.offsets.iter().zip(assessments(group, history, now)).map(state).collect()
}

/// Converts a sample for the state machine.
pub(super) fn to_poll(group: &GroupSample, expectation: Expectation, at: i64) -> GroupPoll<'_> {
    let partitions = group.offsets.iter().map(|o| {
        let activity = o.waiting.as_ref().and_then(|waiting| Some(waiting.activity?.aged(at - waiting.looked)));
        let activity = activity.map(|activity| if current(o).is_some() { activity } else { activity.after_commit() });
        PartitionPoll {
            topic: &o.topic,
            partition: o.partition,
            offsets: offsets(o),
            owner: o.member,
            next: next_record(o, at),
            is_held: current(o).is_some_and(|waiting| waiting.held_by.is_some()),
            estimated_in_rate: activity.and_then(|activity| activity.in_rate),
            logged: activity.unwrap_or_default().into(),
        }
    });
    let members = group.members;
    let is_share = group.kind == "share";
    GroupPoll { at, members, state: &group.state, is_share, expectation, partitions: partitions.collect() }
}

/// Returns what is known of the record at the committed offset. It is polled less often than the offset.
fn current(o: &GroupOffset) -> Option<&Waiting> {
    o.waiting.as_ref().filter(|waiting| o.committed.unwrap_or(-1) == waiting.committed)
}

fn offsets(o: &GroupOffset) -> Result<Offsets, Outage> {
    if let Some(reason) = &o.untold {
        return Err(Unavailable::parse(reason).map_or(Outage::Other, Unavailable::outage));
    }
    let (start, end) = o.start.zip(o.end).ok_or(Outage::Other)?;
    Ok(Offsets { committed: o.committed, start, end, lag: o.lag.map_or(0, |lag| lag.try_into().unwrap_or(i64::MAX)) })
}

fn next_record(o: &GroupOffset, now: i64) -> NextRecord {
    let Some(waiting) = o.waiting.as_ref().filter(|waiting| !waiting.lacks_record) else { return NextRecord::Unknown };
    match (waiting.written, current(o).is_some()) {
        (Some(written), true) => NextRecord::written_at(written, now),
        // The group has advanced since, so the age at that poll is the best estimate.
        (Some(written), false) => NextRecord::written_at(written, waiting.looked),
        (None, _) if now - waiting.looked > MAX_WAITING_AGE_MS => NextRecord::Unknown,
        (None, true) => NextRecord::Nothing,
        (None, false) => NextRecord::written_at(waiting.looked, now),
    }
}

/// Returns the milliseconds to catch up at these rates, or `None` if the group never will.
pub(super) fn drains_in_ms(lag: u64, arrives: f64, consumed: f64) -> Option<u64> {
    let gain = consumed - arrives;
    // A smaller gain would take over a century, so treat it as noise.
    (gain > lag as f64 / 3.0e9).then(|| (lag as f64 / gain * 1000.0) as u64)
}

#[cfg(test)]
mod tests {
    use super::super::samples::Since;
    use super::*;

    fn verdict(group: &GroupSample, history: &History, now: i64, is_trusted: bool) -> Verdict {
        let cluster = ClusterSnapshot { history: history.clone(), now, ..ClusterSnapshot::default() };
        Verdict::of(evaluate(group, &cluster, is_trusted))
    }

    /// Evaluates a one-member group polled every second. Each function returns (committed, end) for one partition.
    fn evaluate_group(seconds: i64, places: &[fn(i64) -> (i64, i64)]) -> Verdict {
        let mut history = History::default();
        let at = |t: i64| {
            let offset = |(partition, place): (usize, &fn(i64) -> (i64, i64))| {
                let (committed, end) = place(t);
                GroupOffset {
                    topic: "t".into(),
                    partition: partition as i32,
                    committed: Some(committed),
                    start: Some(0),
                    end: Some(end),
                    lag: Some((end - committed) as u64),
                    member: Some(0),
                    waiting: Some(Waiting { committed, written: Some(0), looked: t * 1000, ..Waiting::default() }),
                    ..Default::default()
                }
            };
            let offsets = places.iter().enumerate().map(offset).collect();
            GroupSample { id: "g".into(), state: "Stable".into(), members: 1, offsets, ..Default::default() }
        };
        for t in 100..=100 + seconds {
            history.push_groups(&[at(t)], t * 1000);
        }
        verdict(&at(100 + seconds), &history, (100 + seconds) * 1000, true)
    }

    #[test]
    fn a_large_lag_is_ok_while_its_records_are_within_the_limit() {
        assert_eq!(evaluate_group(1, &[|t| (500 * t, 150_000 + 10 * t)]).text, "ok");
        assert_eq!(evaluate_group(0, &[|_| (9, 9)]).text, "ok");
    }

    #[test]
    fn slow_group_falls_behind_and_fast_group_catches_up() {
        let slow = evaluate_group(60, &[|t| (324 * t, 8_000_000 + 900 * t)]);
        assert_eq!(
            (slow.text.as_str(), slow.short.as_str()),
            ("falling behind: consumes 36% of incoming records", "behind")
        );
        assert!(slow.is_problem());
        assert_eq!(evaluate_group(60, &[|t| (26_000 * t, 9_000_000 + 2_100 * t)]).text, "catching up");
        assert_eq!(drains_in_ms(12_400, 2_100.0, 2_600.0), Some(24_800));
        assert_eq!(drains_in_ms(12_400, 2_600.0, 2_100.0), None);
        assert_eq!(drains_in_ms(12_400, 5.0, 5.0), None);
    }

    #[test]
    fn old_records_that_have_just_arrived_are_no_backlog() {
        assert_eq!(evaluate_group(60, &[|t| (9, if t < 158 { 9 } else { 5_000 })]).text, "ok");
    }

    #[test]
    fn names_a_stalled_partition_while_others_progress() {
        let v = evaluate_group(60, &[|t| (900 * t, 900 * t), |_| (5, 45)]);
        assert!(v.is_problem() && v.text.contains("t-1") && v.text.starts_with("no commit for 2m"), "{v:?}");
    }

    #[test]
    fn a_group_without_members_is_not_stopped_at_the_first_poll() {
        let waiting = Waiting { committed: 5, written: Some(0), looked: 20_000, ..Waiting::default() };
        let committed = Some(5);
        let start = Some(0);
        let end = Some(9);
        let lag = Some(4);
        let offset = GroupOffset { committed, start, end, lag, waiting: Some(waiting), ..Default::default() };
        let group = GroupSample { state: "Empty".into(), offsets: vec![offset], ..Default::default() };
        assert_eq!(verdict(&group, &History::default(), 20_000, true).doing, GroupStatus::NotKnown);
    }

    #[test]
    fn not_ok_with_stale_metadata_or_an_offline_partition() {
        let offset = |why: Option<&str>| GroupOffset {
            committed: Some(9),
            start: Some(0),
            end: why.is_none().then_some(9),
            lag: why.is_none().then_some(0),
            untold: why.map(str::to_owned),
            ..Default::default()
        };
        let group = |why| GroupSample { members: 1, offsets: vec![offset(None), offset(why)], ..Default::default() };
        let of = |group: &GroupSample, vouched| verdict(group, &History::default(), 0, vouched);
        assert_eq!(of(&group(None), true).text, "ok");
        assert_eq!(of(&group(None), false).text, "unknown");
        let offline = of(&group(Some("no leader")), true);
        assert!(offline.is_problem());
        assert_eq!((offline.text.as_str(), offline.short.as_str()), ("stalled: 1 partition offline", "1 offline"));
        let unreported =
            GroupSample { untold: Some(Since { why: "broker 3".into(), ..Since::default() }), ..group(None) };
        assert_eq!(of(&unreported, true).text, "unknown since 00:00:00Z: broker 3");
    }
}
