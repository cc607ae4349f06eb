//! What to say of a group: what [`logbus_ops::lag`] says of the worst of its partitions, and since when nobody tells.

use std::collections::BTreeMap;

use super::format;
use super::history::{GroupSeries, History};
use super::samples::{GroupOffset, GroupSample, Waiting};
use logbus_ops::lag::{self, Activity, Facts, GroupPosition, Reader, Watched};

/// Watched for less than this, a step of commits looks like a fast reader, and the time between two like a slow one.
const LEAST_S: f64 = 10.0;

/// How a group is doing, worst last.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Doing {
    /// It keeps up.
    Ok,
    /// It lags and gains on the producers.
    CatchingUp,
    /// What is known proves neither.
    NotKnown,
    /// It lags, and nobody consumes.
    Stopped,
    /// Its lag does not go away by itself.
    Broken,
}

/// A judgement and its words.
#[derive(Clone, Debug, PartialEq)]
pub struct Verdict {
    /// How it is doing.
    pub doing: Doing,
    /// With the reason.
    pub text: String,
    /// For a narrow screen.
    pub short: String,
}

impl Verdict {
    fn new(doing: Doing, text: impl Into<String>) -> Verdict {
        let text = text.into();
        // The reason follows a colon; clock times have colons too.
        let short = text.split(": ").next().unwrap_or_default().replace("falling behind", "behind");
        Verdict { doing, text, short }
    }

    /// Judges a group by what was seen of it up to `now`. `is_vouched` is whether the cluster's word counts.
    pub(super) fn of(group: &GroupSample, history: &History, now: i64, is_vouched: bool) -> Verdict {
        if let Some(since) = &group.untold {
            let text = format!("not known {}: {}", format::since(since), since.why);
            return Verdict::new(Doing::NotKnown, text).shortened("not known".to_owned());
        }
        let count = |reason: &str| group.offsets.iter().filter(|o| o.untold.as_deref() == Some(reason)).count();
        for (reason, what) in [("no leader", "offline"), ("leader does not answer", "not answered")] {
            let n = count(reason);
            if n > 0 {
                return Verdict::new(Doing::Broken, format!("stands: {n} of its partitions {what}"))
                    .shortened(format!("{n} {what}"));
            }
        }
        let watched = history.group(&group.id);
        let known: Vec<(&GroupOffset, Facts)> =
            group.offsets.iter().map(|o| (o, facts(group, o, watched, now))).collect();
        let mut readers: BTreeMap<Option<usize>, Reader> = BTreeMap::new();
        known.iter().for_each(|(o, facts)| readers.entry(o.member).or_default().add_with(facts, &activity(o)));
        // Of tens of thousands of partitions, one is put in words: the one that lags most of those that are worst.
        let mut at_worst: Option<(Doing, Said<'_>, &GroupOffset)> = None;
        let mut alike = 0;
        for (o, facts) in &known {
            let (doing, said) = here(o, facts, &readers[&o.member]);
            match &at_worst {
                Some((worst, ..)) if *worst > doing => continue,
                Some((worst, _, at)) if *worst == doing => {
                    alike += 1;
                    if at.lag > o.lag {
                        continue;
                    }
                }
                _ => alike = 1,
            }
            at_worst = Some((doing, said, o));
        }
        let Some((worst, said, at)) = at_worst else { return Verdict::new(Doing::NotKnown, "no commits") };
        if worst == Doing::Ok {
            return match (is_vouched, known.iter().all(|(o, facts)| is_recent(facts) || activity(o).keeps_up(facts))) {
                (false, _) => Verdict::new(Doing::NotKnown, "not known"),
                (_, false) => Verdict::new(Doing::CatchingUp, "catching up"),
                _ => Verdict::new(Doing::Ok, "ok"),
            };
        }
        let verdict = Verdict::new(worst, said.text());
        if alike == known.len() {
            return verdict;
        }
        let places = if alike > 1 { format!(" and {} more", alike - 1) } else { String::new() };
        let text = format!("{} ({}-{}{places})", verdict.text, at.topic, at.partition);
        Verdict { text, ..verdict }
    }

    fn shortened(self, short: String) -> Verdict {
        Verdict { short, ..self }
    }

    /// Worth a person's attention.
    pub fn is_fault(&self) -> bool {
        self.doing >= Doing::Stopped
    }
}

/// What there is to say of a partition, before it is put in words.
enum Said<'a> {
    Untold(&'a str),
    NotKnownYet,
    HeldBack(&'a str),
    Verdict(lag::Verdict),
}

impl Said<'_> {
    fn text(self) -> String {
        match self {
            Said::Untold(reason) => format!("not known: {reason}"),
            Said::NotKnownYet => "not known yet".to_owned(),
            Said::HeldBack(whose) => lag::Verdict::HeldBack { whose: whose.to_owned() }.to_string(),
            Said::Verdict(verdict) => verdict.to_string(),
        }
    }
}

/// Judges a group in one partition.
fn here<'a>(o: &'a GroupOffset, facts: &Facts, reader: &Reader) -> (Doing, Said<'a>) {
    if let Some(reason) = &o.untold {
        return (Doing::NotKnown, Said::Untold(reason));
    }
    let activity = activity(o);
    let verdict = lag::judge_with(facts, reader, &activity).0;
    let held_by = o.waiting.as_ref().filter(|waiting| o.committed == Some(waiting.committed));
    if let Some(whose) =
        held_by.and_then(|waiting| waiting.held_by.as_deref()).filter(|_| verdict.may_be_held_back(&activity))
    {
        return (Doing::Broken, Said::HeldBack(whose));
    }
    let doing = match verdict {
        // A single look proves only that what waits has just come.
        lag::Verdict::Ok if facts.watched.is_some() || activity.commits.is_some() || is_recent(facts) => Doing::Ok,
        // Here the next look comes by itself.
        lag::Verdict::Ok
        | lag::Verdict::NotKnownYet
        | lag::Verdict::OthersFirst { .. }
        | lag::Verdict::NoCommitSeen { .. } => return (Doing::NotKnown, Said::NotKnownYet),
        lag::Verdict::Untold { .. } | lag::Verdict::NoCommits => Doing::NotKnown,
        lag::Verdict::Stopped => Doing::Stopped,
        _ => Doing::Broken,
    };
    (doing, Said::Verdict(verdict))
}

fn activity(o: &GroupOffset) -> Activity {
    let Some(waiting) = &o.waiting else { return Activity::default() };
    let activity = waiting.activity.unwrap_or_default();
    if o.committed.unwrap_or(-1) == waiting.committed { activity } else { activity.after_commit() }
}

/// What waits, if anything, has come since the last commits.
fn is_recent(facts: &Facts) -> bool {
    facts.lag().is_none_or(|lag| lag == 0) || facts.waits_ms.is_some_and(|ms| ms < LEAST_S as i64 * 1000)
}

fn facts(group: &GroupSample, o: &GroupOffset, watched: Option<&GroupSeries>, now: i64) -> Facts {
    let watch =
        watched.and_then(|series| series.watched(&o.topic, o.partition)).filter(|watch| watch.seconds >= LEAST_S);
    let signed = |n: u64| i64::try_from(n).unwrap_or(i64::MAX);
    let reads_nothing = |waiting: &Waiting| waiting.written.is_none() && o.committed == Some(waiting.committed);
    Facts {
        standing: o.start.zip(o.end).map(|(start, end)| GroupPosition { committed: o.committed, start, end }),
        counted: if o.waiting.as_ref().is_some_and(reads_nothing) {
            // Ends of transactions may be left.
            Some(0)
        } else {
            // Of share groups the broker says how much is left, and no more.
            o.lag.filter(|_| o.committed.is_none()).map(signed)
        },
        // While partitions are shared out, any member may get any.
        is_read: group.members > 0 && (group.state != "Stable" || o.member.is_some()),
        waits_ms: o.waiting.as_ref().map(|waiting| signed(waiting.ms(o.committed, now))),
        in_rate: watch.map(|watch| watch.in_rate),
        watched: watch.map(|w| Watched { seconds: w.seconds, moved: w.moved, lag_before: signed(w.lag_before) }),
    }
}

/// Milliseconds until the lag is gone at these rates; none if it never will be.
pub(super) fn drains_in_ms(lag: u64, arrives: f64, consumed: f64) -> Option<u64> {
    let gain = consumed - arrives;
    // Below this a century would pass first; it is noise, not progress.
    (gain > lag as f64 / 3.0e9).then(|| (lag as f64 / gain * 1000.0) as u64)
}

#[cfg(test)]
mod tests {
    use super::super::samples::Since;
    use super::*;

    /// A group of one member that is seen every second, as (committed, end) of each partition.
    fn judged(seconds: i64, places: &[fn(i64) -> (i64, i64)]) -> Verdict {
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
        Verdict::of(&at(100 + seconds), &history, (100 + seconds) * 1000, true)
    }

    #[test]
    fn two_looks_a_second_apart_do_not_call_a_large_lag_ok() {
        assert_eq!(judged(1, &[|_| (1_000, 150_000)]).text, "not known yet");
        assert_eq!(judged(1, &[|t| (500 * t, 150_000 + 10 * t)]).text, "not known yet", "one step of commits");
        assert_eq!(judged(0, &[|_| (9, 9)]).text, "ok");
    }

    #[test]
    fn a_slow_group_is_told_its_share_and_a_fast_one_catches_up() {
        let slow = judged(60, &[|t| (324 * t, 8_000_000 + 900 * t)]);
        assert_eq!(
            (slow.text.as_str(), slow.short.as_str()),
            ("falling behind: consumes 36 % of what arrives", "behind")
        );
        assert!(slow.is_fault());
        assert_eq!(judged(60, &[|t| (26_000 * t, 9_000_000 + 2_100 * t)]).text, "catching up");
        assert_eq!(drains_in_ms(12_400, 2_100.0, 2_600.0), Some(24_800));
        assert_eq!(drains_in_ms(12_400, 2_600.0, 2_100.0), None);
        assert_eq!(drains_in_ms(12_400, 5.0, 5.0), None);
    }

    #[test]
    fn one_partition_that_stands_still_is_named_although_the_group_reads() {
        let v = judged(60, &[|t| (900 * t, 900 * t), |_| (5, 45)]);
        assert!(v.is_fault() && v.text.contains("t-1") && v.text.starts_with("stalled"), "{v:?}");
    }

    #[test]
    fn a_group_without_members_is_not_stopped_at_the_first_poll() {
        let waiting = Waiting { committed: 5, written: Some(0), looked: 20_000, ..Waiting::default() };
        let (committed, start, end, lag) = (Some(5), Some(0), Some(9), Some(4));
        let offset = GroupOffset { committed, start, end, lag, waiting: Some(waiting), ..Default::default() };
        let group = GroupSample { state: "Empty".into(), offsets: vec![offset], ..Default::default() };
        assert_eq!(Verdict::of(&group, &History::default(), 20_000, true).doing, Doing::NotKnown);
    }

    #[test]
    fn nothing_is_ok_on_old_word_or_with_an_offline_partition() {
        let offset = |why: Option<&str>| GroupOffset {
            committed: Some(9),
            start: Some(0),
            end: why.is_none().then_some(9),
            lag: why.is_none().then_some(0),
            untold: why.map(str::to_owned),
            ..Default::default()
        };
        let group = |why| GroupSample { members: 1, offsets: vec![offset(None), offset(why)], ..Default::default() };
        let of = |group: &GroupSample, vouched| Verdict::of(group, &History::default(), 0, vouched);
        assert_eq!(of(&group(None), true).text, "ok");
        assert_eq!(of(&group(None), false).text, "not known");
        let offline = of(&group(Some("no leader")), true);
        assert!(offline.is_fault());
        assert_eq!(
            (offline.text.as_str(), offline.short.as_str()),
            ("stands: 1 of its partitions offline", "1 offline")
        );
        let untold =
            GroupSample { untold: Some(Since { at: 0, or_before: false, why: "broker 3".into() }), ..group(None) };
        assert_eq!(of(&untold, true).text, "not known since 00:00:00Z: broker 3");
    }
}
