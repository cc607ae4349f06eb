//! The status of a group: the verdict of [`logbus_ops::lag`] for its worst partition, or since when it has been
//! unknown.

use std::collections::BTreeMap;

use super::format;
use super::history::{GroupSeries, History};
use super::samples::{GroupOffset, GroupSample, Waiting};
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
    fn new(doing: GroupStatus, text: impl Into<String>) -> Verdict {
        let text = text.into();
        // The reason follows a colon and a space. Clock times contain colons too.
        let short = text.split(": ").next().unwrap_or_default().replace("falling behind", "behind");
        Verdict { doing, text, short }
    }

    /// Evaluates a group from its history up to `now`. `is_trusted` is whether the cluster's metadata is fresh.
    pub(super) fn evaluate(group: &GroupSample, history: &History, now: i64, is_trusted: bool) -> Verdict {
        if let Some(since) = &group.untold {
            let text = format!("unknown {}: {}", format::since(since), since.why);
            return Verdict::new(GroupStatus::NotKnown, text).with_short("unknown".to_owned());
        }
        let count = |reason: &str| group.offsets.iter().filter(|o| o.untold.as_deref() == Some(reason)).count();
        for (reason, what) in [("no leader", "offline"), ("leader does not answer", "unreachable")] {
            let n = count(reason);
            if n > 0 {
                return Verdict::new(
                    GroupStatus::Broken,
                    format!("stalled: {} {what}", format::plural(n, "partition", "partitions")),
                )
                .with_short(format!("{n} {what}"));
            }
        }
        let watched = history.group(&group.id);
        let rhythm = history.commit_rhythms().get(&group.id);
        let activity = |o| rhythm.map_or_else(|| logged_activity(o), |rhythm| rhythm.complete(logged_activity(o), now));
        let known: Vec<(&GroupOffset, Facts)> =
            group.offsets.iter().map(|o| (o, facts(group, o, watched, now))).collect();
        let mut readers: BTreeMap<Option<usize>, Reader> = BTreeMap::new();
        known.iter().for_each(|(o, facts)| readers.entry(o.member).or_default().add_with(facts, &activity(o)));
        // There may be tens of thousands of partitions, so format only one: the one with the most lag among those with
        // the worst status.
        let mut at_worst: Option<(GroupStatus, PartitionVerdict<'_>, &GroupOffset)> = None;
        let mut worst_count = 0;
        for (o, facts) in &known {
            let (doing, partition_verdict) = evaluate_partition(o, facts, &readers[&o.member], &activity(o));
            match &at_worst {
                Some((worst, ..)) if *worst > doing => continue,
                Some((worst, _, at)) if *worst == doing => {
                    worst_count += 1;
                    if at.lag > o.lag {
                        continue;
                    }
                }
                _ => worst_count = 1,
            }
            at_worst = Some((doing, partition_verdict, o));
        }
        let Some((worst, partition_verdict, at)) = at_worst else {
            return Verdict::new(GroupStatus::NotKnown, "no commits");
        };
        if worst == GroupStatus::Ok {
            return match (is_trusted, known.iter().all(|(o, facts)| is_recent(facts) || activity(o).keeps_up(facts))) {
                (false, _) => Verdict::new(GroupStatus::NotKnown, "unknown"),
                (_, false) => Verdict::new(GroupStatus::CatchingUp, "catching up"),
                _ => Verdict::new(GroupStatus::Ok, "ok"),
            };
        }
        let verdict = Verdict::new(worst, partition_verdict.text());
        if worst_count == known.len() {
            return verdict;
        }
        let places = if worst_count > 1 { format!(" and {} more", worst_count - 1) } else { String::new() };
        let text = format!("{} ({}-{}{places})", verdict.text, at.topic, at.partition);
        Verdict { text, ..verdict }
    }

    fn with_short(self, short: String) -> Verdict {
        Verdict { short, ..self }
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

/// The verdict for a partition, before it is formatted.
enum PartitionVerdict<'a> {
    Unavailable(&'a str),
    NotKnownYet,
    HeldBack(&'a str),
    Verdict(lag::Verdict),
}

impl PartitionVerdict<'_> {
    fn text(self) -> String {
        match self {
            PartitionVerdict::Unavailable(reason) => format!("unknown: {reason}"),
            PartitionVerdict::NotKnownYet => "not known yet".to_owned(),
            PartitionVerdict::HeldBack(whose) => lag::Verdict::HeldBack { whose: whose.to_owned() }.to_string(),
            PartitionVerdict::Verdict(verdict) => verdict.to_string(),
        }
    }
}

/// Evaluates a group in one partition.
fn evaluate_partition<'a>(
    o: &'a GroupOffset,
    facts: &Facts,
    reader: &Reader,
    activity: &Activity,
) -> (GroupStatus, PartitionVerdict<'a>) {
    if let Some(reason) = &o.untold {
        return (GroupStatus::NotKnown, PartitionVerdict::Unavailable(reason));
    }
    let verdict = lag::evaluate_with(facts, reader, activity).0;
    let held_by = o.waiting.as_ref().filter(|waiting| o.committed == Some(waiting.committed));
    if let Some(whose) =
        held_by.and_then(|waiting| waiting.held_by.as_deref()).filter(|_| verdict.may_be_held_back(activity))
    {
        return (GroupStatus::Broken, PartitionVerdict::HeldBack(whose));
    }
    let doing = match verdict {
        // A single poll proves health only if the unconsumed records are recent.
        lag::Verdict::Ok if facts.watched.is_some() || activity.commits.is_some() || is_recent(facts) => {
            GroupStatus::Ok
        }
        // A later poll will decide.
        lag::Verdict::Ok
        | lag::Verdict::NotKnownYet
        | lag::Verdict::OthersFirst { .. }
        | lag::Verdict::NoCommitSeen { .. } => return (GroupStatus::NotKnown, PartitionVerdict::NotKnownYet),
        lag::Verdict::Untold { .. } | lag::Verdict::NoCommits => GroupStatus::NotKnown,
        lag::Verdict::Stopped => GroupStatus::Stopped,
        _ => GroupStatus::Broken,
    };
    (doing, PartitionVerdict::Verdict(verdict))
}

/// Returns the evidence from the offsets topic.
fn logged_activity(o: &GroupOffset) -> Activity {
    let Some(waiting) = &o.waiting else { return Activity::default() };
    let activity = waiting.activity.unwrap_or_default();
    if o.committed.unwrap_or(-1) == waiting.committed { activity } else { activity.after_commit() }
}

/// Returns whether all unconsumed records, if any, are too recent to have been committed.
fn is_recent(facts: &Facts) -> bool {
    facts.lag().is_none_or(|lag| lag == 0) || facts.waits_ms.is_some_and(|ms| ms < MIN_WINDOW_SECS as i64 * 1000)
}

fn facts(group: &GroupSample, o: &GroupOffset, watched: Option<&GroupSeries>, now: i64) -> Facts {
    let watch = watched
        .and_then(|series| series.progress(&o.topic, o.partition))
        .filter(|watch| watch.seconds >= MIN_WINDOW_SECS);
    let signed = |n: u64| i64::try_from(n).unwrap_or(i64::MAX);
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
        waits_ms: o.waiting.as_ref().map(|waiting| signed(waiting.ms(o.committed, now))),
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
        Verdict::evaluate(&at(100 + seconds), &history, (100 + seconds) * 1000, true)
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
        assert_eq!(Verdict::evaluate(&group, &History::default(), 20_000, true).doing, GroupStatus::NotKnown);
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
        let of = |group: &GroupSample, vouched| Verdict::evaluate(group, &History::default(), 0, vouched);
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
