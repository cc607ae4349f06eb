//! Feeds the polls of a group to the rules of [`logbus_ops::lag`] and [`logbus_findings::group`].

use std::collections::BTreeMap;

use super::format;
use super::history::{GroupSeries, History};
use super::partition::Trust;
use super::parts::Part;
use super::samples::{GroupOffset, GroupSample, Waiting};
use super::snapshot::ClusterSnapshot;
use logbus_findings::group::{Condition, GroupVerdict, PartitionState};
use logbus_ops::health::Level;
use logbus_ops::lag::{self, Activity, Facts, GroupPosition, Reader, Watched};

pub use crate::compat::verdict::*;

/// Minimum observation time in seconds. In a shorter window, one commit looks like a fast consumer, and the pause
/// between two like a slow one.
const MIN_WINDOW_SECS: f64 = 10.0;

/// The status of a group, from best to worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum GroupStatus {
    /// The group keeps up.
    Ok,
    /// The group lags but is catching up.
    CatchingUp,
    /// The data is not sufficient to decide.
    NotKnown,
    /// The group lags and has no active consumer.
    Stopped,
    /// The lag will not clear without intervention.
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
        let doing = match verdict.condition.level() {
            Level::Ok if verdict.condition == Condition::CatchingUp => GroupStatus::CatchingUp,
            Level::Ok => GroupStatus::Ok,
            Level::Unknown => GroupStatus::NotKnown,
            Level::Warn => GroupStatus::Stopped,
            Level::Fail => GroupStatus::Broken,
        };
        Verdict { doing, short: verdict.short(), text: verdict.text }
    }

    /// Describes a group in a sentence, such as `group billing is stalled: has members but no commits`.
    pub fn sentence(&self, group: &str) -> String {
        // A verdict with a reason starts with an adjective.
        let link = if self.text.contains(": ") { " is" } else { ":" };
        format!("group {group}{link} {}", self.text)
    }

    /// Returns whether the group needs attention.
    pub fn is_problem(&self) -> bool {
        self.doing >= GroupStatus::Stopped
    }
}

impl ClusterSnapshot {
    /// Evaluates a group of this snapshot.
    #[doc(hidden)]
    pub fn group_verdict(&self, group: &GroupSample) -> GroupVerdict {
        self.verdict_with(group, &Trust::of(self))
    }

    /// Evaluates all groups, sorted by ID.
    #[doc(hidden)]
    pub fn group_verdicts(&self) -> impl Iterator<Item = GroupVerdict> {
        let trust = Trust::of(self);
        self.snapshot.groups.iter().map(move |group| self.verdict_with(group, &trust))
    }

    pub(super) fn verdict_with(&self, group: &GroupSample, trust: &Trust) -> GroupVerdict {
        evaluate(group, &self.history, self.now, trust.is_vouched && self.is_fresh(Part::Groups))
    }
}

/// Evaluates a group from its history up to `now`. `is_trusted` is whether the cluster's metadata is fresh.
pub(super) fn evaluate(group: &GroupSample, history: &History, now: i64, is_trusted: bool) -> GroupVerdict {
    if let Some(since) = &group.untold {
        return GroupVerdict::unknown(&group.id, format!("unknown {}: {}", format::since(since), since.why));
    }
    let verdict = GroupVerdict::of(&group.id, partition_states(group, history, now));
    if verdict.condition.level() == Level::Ok && !is_trusted {
        return GroupVerdict::unknown(&group.id, "unknown".to_owned());
    }
    verdict
}

/// Evaluates a group in each of its partitions.
pub(super) fn partition_states<'a>(
    group: &'a GroupSample,
    history: &'a History,
    now: i64,
) -> impl Iterator<Item = PartitionState<'a>> {
    let (watched, rhythm) = (history.group(&group.id), history.commit_rhythms().get(&group.id));
    let activity =
        move |o| rhythm.map_or_else(|| logged_activity(o), |rhythm| rhythm.complete(logged_activity(o), now));
    let known: Vec<(&GroupOffset, Facts)> = group.offsets.iter().map(|o| (o, facts(group, o, watched, now))).collect();
    let mut readers: BTreeMap<Option<usize>, Reader> = BTreeMap::new();
    known.iter().for_each(|(o, facts)| readers.entry(o.member).or_default().add_with(facts, &activity(o)));
    known.into_iter().map(move |(o, facts)| partition_state(o, &facts, &readers[&o.member], &activity(o)))
}

fn partition_state<'a>(o: &'a GroupOffset, facts: &Facts, reader: &Reader, activity: &Activity) -> PartitionState<'a> {
    let current = o.waiting.as_ref().filter(|waiting| o.committed == Some(waiting.committed));
    let verdict = lag::evaluate_with(facts, reader, activity).0;
    let verdict = match (&o.untold, current.and_then(|waiting| waiting.held_by.as_ref())) {
        (Some(reason), _) => lag::Verdict::Untold { reason: reason.clone() },
        (_, Some(whose)) if verdict.may_be_held_back(activity) => lag::Verdict::HeldBack { whose: whose.clone() },
        _ => verdict,
    };
    let (lag, has_backlog) = (o.lag.unwrap_or(0), facts.has_backlog(activity));
    PartitionState { topic: &o.topic, partition: o.partition, lag, verdict, has_backlog }
}

/// Returns the evidence from the offsets topic.
fn logged_activity(o: &GroupOffset) -> Activity {
    let Some(waiting) = &o.waiting else { return Activity::default() };
    let activity = waiting.activity.unwrap_or_default();
    if o.committed.unwrap_or(-1) == waiting.committed { activity } else { activity.after_commit() }
}

fn facts(group: &GroupSample, o: &GroupOffset, watched: Option<&GroupSeries>, now: i64) -> Facts {
    let watch = watched
        .and_then(|series| series.progress(&o.topic, o.partition))
        .filter(|watch| watch.seconds >= MIN_WINDOW_SECS);
    let signed = |n: u64| i64::try_from(n).unwrap_or(i64::MAX);
    // A backfilled record is older than its arrival.
    let arrived_after = watched.and_then(|series| series.unread_arrived_after(&o.topic, o.partition));
    let max_wait_ms = arrived_after.map_or(i64::MAX, |at| now - at);
    let reads_nothing = |waiting: &Waiting| waiting.written.is_none() && o.committed == Some(waiting.committed);
    Facts {
        standing: o.start.zip(o.end).map(|(start, end)| GroupPosition { committed: o.committed, start, end }),
        counted: if o.waiting.as_ref().is_some_and(reads_nothing) {
            // Only transaction markers may be left.
            Some(0)
        } else {
            // For share groups, the broker reports only the lag.
            o.lag.filter(|_| o.committed.is_none()).map(signed)
        },
        // During a rebalance, any member may get any partition.
        is_read: group.members > 0 && (group.state != "Stable" || o.member.is_some()),
        waits_ms: o.waiting.as_ref().map(|waiting| signed(waiting.ms(o.committed, now)).min(max_wait_ms)),
        in_rate: watch.map(|watch| watch.in_rate),
        watched: watch.map(|w| Watched { seconds: w.seconds, moved: w.moved, lag_before: signed(w.lag_before) }),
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
        Verdict::of(evaluate(group, history, now, is_trusted))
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
    fn large_lag_is_not_ok_after_only_two_polls() {
        assert_eq!(evaluate_group(1, &[|_| (1_000, 150_000)]).text, "not known yet");
        assert_eq!(evaluate_group(1, &[|t| (500 * t, 150_000 + 10 * t)]).text, "not known yet", "only one commit");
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
        assert!(v.is_problem() && v.text.contains("t-1") && v.text.starts_with("stalled"), "{v:?}");
    }

    #[test]
    fn a_group_without_members_is_not_stopped_at_the_first_poll() {
        let waiting = Waiting { committed: 5, written: Some(0), looked: 20_000, ..Waiting::default() };
        let (committed, start, end, lag) = (Some(5), Some(0), Some(9), Some(4));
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
            GroupSample { untold: Some(Since { at: 0, or_before: false, why: "broker 3".into() }), ..group(None) };
        assert_eq!(of(&unreported, true).text, "unknown since 00:00:00Z: broker 3");
    }
}
