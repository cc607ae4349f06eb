//! What to think of a group's lag in a partition, after Burrow's rules: no thresholds to tune, and no false alarm where
//! little is written or commits are rare. What two looks do not prove is not called ok.

use serde::Serialize;

use super::history::Activity;
use super::{GroupPosition, standstill};

/// How long a record may wait before anybody wonders: twice the default `auto.commit.interval.ms`.
pub(super) const TWO_COMMITS_MS: i64 = 10_000;
/// The default `auto.commit.interval.ms`. A shorter sample may catch one commit and mistake it for a high rate.
const COMMIT_INTERVAL_S: f64 = 5.0;

/// What is known of a group in a partition.
#[derive(Clone, Copy, Debug, Default)]
pub struct Facts {
    /// Where the group stands; `None` while the partition does not tell its ends, as one without leader.
    pub standing: Option<GroupPosition>,
    /// Records not read yet where the broker counts them itself, as for share groups.
    pub counted: Option<i64>,
    /// Whether a member has the partition, or may get it.
    pub is_read: bool,
    /// For how many milliseconds the next record has been waiting.
    pub waits_ms: Option<i64>,
    /// Records that arrive a second.
    pub in_rate: Option<f64>,
    /// What came of watching it; `None` after a single look.
    pub watched: Option<Watched>,
}

/// The difference between two looks.
#[derive(Clone, Copy, Debug)]
pub struct Watched {
    /// Seconds between the two.
    pub seconds: f64,
    /// How far the committed offset went; below 0 when it went back.
    pub moved: i64,
    /// The lag at the first look.
    pub lag_before: i64,
}

impl Facts {
    /// Records not read yet.
    pub fn lag(&self) -> Option<i64> {
        self.counted.or_else(|| Some(self.standing?.lag()))
    }

    /// Returns the records that arrived per second during the sample.
    fn sampled_arrival_rate(&self) -> f64 {
        let sample = self.watched.zip(self.lag());
        sample.map_or(0.0, |(watched, lag)| (lag - watched.lag_before + watched.moved) as f64 / watched.seconds)
    }

    /// Returns the records that arrive per second. The average understates traffic that has only just started, so a
    /// higher rate counts if both the sample and the age of the lag show it.
    fn arrival_rate(&self) -> f64 {
        let backlog = self.lag().zip(self.waits_ms).filter(|(_, ms)| *ms >= TWO_COMMITS_MS);
        let accumulated = backlog.map_or(0.0, |(lag, ms)| lag as f64 * 1000.0 / ms as f64);
        accumulated.min(self.sampled_arrival_rate()).max(self.in_rate.unwrap_or(0.0))
    }

    /// What waits has come since the last commits, which is how a group that keeps up looks between two of them.
    fn is_recent(&self, lag: i64) -> bool {
        self.waits_ms.is_some_and(|ms| ms < TWO_COMMITS_MS) || lag as f64 <= arriving_in_two_commits(self.in_rate)
    }
}

fn arriving_in_two_commits(in_rate: Option<f64>) -> f64 {
    in_rate.unwrap_or(0.0) * (TWO_COMMITS_MS as f64 / 1000.0)
}

/// What one reader did in all the partitions that it has, while they were watched.
#[derive(Clone, Copy, Debug, Default)]
pub struct Reader {
    /// Records that it reads per second.
    out_rate: f64,
    /// Records that arrive for it a second.
    in_rate: f64,
    /// Whether it works off what had gathered, so that some partitions may have to wait for their turn.
    has_backlog: bool,
}

impl Reader {
    /// Adds one of its partitions.
    pub fn add(&mut self, facts: &Facts) {
        self.add_with(facts, &Activity::default());
    }

    /// Like [`Reader::add`], but also uses the recent commits for the partition.
    pub fn add_with(&mut self, facts: &Facts, activity: &Activity) {
        let rate = out_rate(facts, activity).unwrap_or(0.0);
        self.in_rate += facts.arrival_rate();
        if rate > 0.0 {
            let lag = facts.watched.map(|watched| watched.lag_before).or_else(|| facts.lag()).unwrap_or(0);
            self.out_rate += rate;
            self.has_backlog |= !activity.keeps_up(facts) && lag as f64 > arriving_in_two_commits(facts.in_rate);
        }
    }

    pub(super) fn has_advanced(&self) -> bool {
        self.out_rate > 0.0
    }

    pub(super) const fn has_backlog(&self) -> bool {
        self.has_backlog
    }
}

/// A judgement with its reason, the better ones first.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "kebab-case", tag = "is", content = "why")]
pub enum Verdict {
    /// It keeps up.
    Ok,
    /// It has a lag, and a single look does not tell whether that shrinks.
    NotKnownYet,
    /// It committed nothing here, as its reader was busy with what had gathered in other partitions.
    OthersFirst {
        /// For how long it was watched.
        seconds: u64,
    },
    /// The partition does not tell.
    Untold {
        /// Why.
        reason: String,
    },
    /// Nothing was ever committed.
    NoCommits,
    /// It has a lag and committed nothing, but was not watched for long enough to say more.
    NoCommitSeen {
        /// For how long it was watched.
        seconds: u64,
    },
    /// It reads less than arrives.
    FallingBehind {
        /// Percent of what arrives that it reads.
        percent: u32,
    },
    /// It has a lag and no consumer: its members have left, or its next commit is overdue.
    Stopped,
    /// It has members and a lag, and committed nothing for longer than members take between two commits.
    Stalled,
    /// It reads committed records only, and the next one waits for a transaction to end.
    HeldBack {
        /// Whose transaction.
        whose: String,
    },
    /// The committed offset went back.
    Rewound {
        /// How far.
        records: i64,
    },
    /// The committed offset is none of this log, as after a topic was made anew.
    PastEnd {
        /// The offset.
        committed: i64,
        /// Where the log ends.
        end: i64,
    },
    /// Rebalances keep it from catching up.
    Rebalancing {
        /// How often a member joined after one had left; 0 if a single rebalance does not complete.
        rejoins: usize,
        /// The time since the first of these rejoins.
        seconds: u64,
    },
}

impl Verdict {
    /// Whether nothing is wrong.
    pub fn is_ok(&self) -> bool {
        *self == Verdict::Ok
    }

    /// Whether the lag stays for as long as this does.
    pub const fn lasts(&self) -> bool {
        matches!(self, Verdict::FallingBehind { .. } | Verdict::Stalled | Verdict::Rebalancing { .. })
    }

    /// Whether it is behind and was not seen to read.
    pub const fn is_standstill(&self) -> bool {
        matches!(
            self,
            Verdict::NotKnownYet | Verdict::OthersFirst { .. } | Verdict::NoCommitSeen { .. } | Verdict::Stalled
        )
    }

    /// Whether it has a figure of one partition, which is not that of another.
    pub(super) const fn has_figure(&self) -> bool {
        matches!(self, Verdict::FallingBehind { .. } | Verdict::Rewound { .. } | Verdict::PastEnd { .. })
    }

    /// The more, the worse.
    pub const fn severity(&self) -> u8 {
        match self {
            Verdict::Ok => 0,
            Verdict::NotKnownYet => 1,
            Verdict::OthersFirst { .. } => 2,
            Verdict::Untold { .. } => 3,
            Verdict::NoCommits => 4,
            Verdict::NoCommitSeen { .. } => 5,
            Verdict::FallingBehind { .. } => 6,
            Verdict::Stopped => 7,
            Verdict::Stalled | Verdict::Rebalancing { .. } => 8,
            Verdict::HeldBack { .. } => 9,
            Verdict::Rewound { .. } => 10,
            Verdict::PastEnd { .. } => 11,
        }
    }
}

impl std::fmt::Display for Verdict {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Verdict::Ok => f.write_str("ok"),
            Verdict::NotKnownYet => f.write_str("not known yet: the sample is too short"),
            Verdict::OthersFirst { seconds } => {
                write!(f, "not known yet: no commit within {seconds}s, its reader was at other partitions")
            }
            Verdict::Untold { reason } => write!(f, "not known: {reason}"),
            Verdict::NoCommits => f.write_str("no offset committed"),
            Verdict::NoCommitSeen { seconds } => write!(f, "not known yet: no commit within {seconds}s"),
            Verdict::FallingBehind { percent } => write!(f, "falling behind: consumes {percent} % of what arrives"),
            Verdict::Stopped => f.write_str("stopped: nobody reads"),
            Verdict::Stalled => f.write_str("stalled: has members, commits nothing"),
            Verdict::Rebalancing { rejoins: 0, .. } => f.write_str("rebalancing: commits nothing meanwhile"),
            Verdict::Rebalancing { rejoins, seconds } => {
                let time = humantime::format_duration(std::time::Duration::from_secs(*seconds)).to_string();
                write!(f, "rebalancing: members rejoined {rejoins} times in {}", time.replace(' ', ""))
            }
            Verdict::HeldBack { whose } => write!(f, "held back: waits for {whose}"),
            Verdict::Rewound { records } => write!(f, "rewound: went back by {records} records"),
            Verdict::PastEnd { committed, end } => {
                write!(f, "committed {} lies past the end {}", grouped(*committed), grouped(*end))
            }
        }
    }
}

/// `1200331` as `1,200,331`: offsets are to be read whole.
pub(super) fn grouped(n: i64) -> String {
    let digits = n.to_string();
    let place = |(i, digit): (usize, char)| {
        let comma = i > 0 && (digits.len() - i).is_multiple_of(3);
        comma.then_some(',').into_iter().chain([digit])
    };
    digits.chars().enumerate().flat_map(place).collect()
}

/// Judges, and gives the seconds until nothing waits where that can be said. `reader` is who has the partition.
pub fn judge(facts: &Facts, reader: &Reader) -> (Verdict, Option<f64>) {
    judge_with(facts, reader, &Activity::default())
}

/// Like [`judge`], but also uses the group's recent commits and rebalances.
pub fn judge_with(facts: &Facts, reader: &Reader, activity: &Activity) -> (Verdict, Option<f64>) {
    let (verdict, drains_in_s) = judge_progress(facts, reader, activity);
    standstill::blame_rebalances(&verdict, facts, activity).map_or((verdict, drains_in_s), |cause| (cause, None))
}

/// Returns the records consumed per second. The commit history is used unless the sample spans several commits.
pub(super) fn out_rate(facts: &Facts, activity: &Activity) -> Option<f64> {
    let sampled = facts.watched.map(|watched| watched.moved.max(0) as f64 / watched.seconds);
    let sample_ms = facts.watched.map_or(0, |watched| (watched.seconds * 1000.0) as i64);
    let logged = activity.commits.filter(|commits| {
        let schedule_ms = commits.schedule_ms().unwrap_or(0);
        !activity.members_left && standstill::observed_ms(facts) <= schedule_ms && sample_ms < 2 * schedule_ms
    });
    logged.and_then(|commits| commits.rate()).or(sampled)
}

fn judge_progress(facts: &Facts, reader: &Reader, activity: &Activity) -> (Verdict, Option<f64>) {
    let verdict = |verdict| (verdict, None);
    let (Some(standing), Some(lag)) = (facts.standing, facts.lag()) else {
        return verdict(Verdict::Untold { reason: "the partition does not answer".to_owned() });
    };
    match standing.committed {
        Some(committed) if standing.is_past_end() => {
            return verdict(Verdict::PastEnd { committed, end: standing.end });
        }
        None if lag > 0 => return verdict(Verdict::NoCommits),
        _ if lag == 0 => return verdict(Verdict::Ok),
        _ => {}
    }
    let moved = facts.watched.map_or(0, |watched| watched.moved);
    if moved < 0 {
        return verdict(Verdict::Rewound { records: -moved });
    }
    if activity.members_left && moved == 0 {
        return verdict(Verdict::Stopped);
    }
    let out = out_rate(facts, activity).unwrap_or(0.0);
    let arriving = facts.arrival_rate();
    let drains = (out > arriving).then(|| lag as f64 / (out - arriving));
    let has_caught_up = facts.watched.is_some_and(|watched| moved >= watched.lag_before);
    // Without a member or a commit, a record that has just arrived does not show that anything reads it.
    let has_consumer = facts.is_read || out > 0.0;
    if has_consumer && (has_caught_up || facts.is_recent(lag)) || activity.keeps_up(facts) {
        // At equal rates the lag only rises and falls with the commits, so a time to drain would be noise.
        return (Verdict::Ok, drains.filter(|_| out > arriving * 1.05));
    }
    if out <= 0.0 {
        return verdict(standstill::classify(facts, reader, activity));
    }
    let is_logged = activity.commits.is_some_and(|commits| commits.rate().is_some());
    let is_short = facts.watched.is_none_or(|watched| watched.seconds < COMMIT_INTERVAL_S);
    if is_short && !(is_logged && facts.in_rate.is_some()) {
        return verdict(Verdict::NotKnownYet);
    }
    // Within a twentieth of each other, the two rates are the same for all that a short sample can tell.
    let is_behind = |out: f64, arriving: f64| out < arriving * 0.95;
    if !is_behind(out, arriving) {
        return (Verdict::Ok, drains);
    }
    // While it reads more elsewhere than arrives in all, it comes to this one as well.
    if reader.has_backlog && !is_behind(reader.out_rate, reader.in_rate) {
        return verdict(Verdict::Ok);
    }
    // The arrival rate is an average over a minute and may come from a burst that is over, so the sample must confirm it.
    if facts.sampled_arrival_rate() > out {
        return verdict(Verdict::FallingBehind { percent: (out / arriving * 100.0).floor() as u32 });
    }
    verdict(if is_short { Verdict::NotKnownYet } else { Verdict::Ok })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn left(lag: i64) -> Option<GroupPosition> {
        Some(GroupPosition { committed: Some(1_000_000), start: 0, end: 1_000_000 + lag })
    }

    /// A partition that a member has, watched for ten seconds.
    fn facts(lag_before: i64, lag: i64, arriving: f64, moved: i64) -> Facts {
        Facts {
            standing: left(lag),
            is_read: true,
            in_rate: Some(arriving),
            watched: Some(Watched { seconds: 10.0, moved, lag_before }),
            ..Facts::default()
        }
    }

    fn of(facts: Facts) -> Verdict {
        alone(facts).0
    }

    /// Judged as the only partition that its reader has.
    fn alone(facts: Facts) -> (Verdict, Option<f64>) {
        among(facts, &[])
    }

    fn among(facts: Facts, others: &[Facts]) -> (Verdict, Option<f64>) {
        let mut reader = Reader::default();
        others.iter().chain([&facts]).for_each(|one| reader.add(one));
        judge(&facts, &reader)
    }

    #[test]
    fn who_reads_more_than_arrives_drains() {
        assert_eq!(alone(facts(55_000, 50_000, 2_100.0, 26_000)), (Verdict::Ok, Some(100.0)));
        assert_eq!(alone(facts(0, 0, 2_100.0, 21_000)), (Verdict::Ok, None));
    }

    #[test]
    fn who_reads_less_falls_behind_and_by_how_much() {
        let (verdict, drains) = alone(facts(8_042_400, 8_100_000, 9_000.0, 32_400));
        assert_eq!((&verdict, drains), (&Verdict::FallingBehind { percent: 36 }, None));
        assert_eq!(verdict.to_string(), "falling behind: consumes 36 % of what arrives");
    }

    #[test]
    fn rewound_stalled_stopped_and_never_committed_are_told_apart() {
        assert_eq!(of(facts(10, 510, 0.0, -500)), Verdict::Rewound { records: 500 });
        let old = Facts { waits_ms: Some(600_000), ..facts(10, 10, 0.0, 0) };
        assert_eq!(of(old), Verdict::Stalled);
        assert_eq!(of(Facts { is_read: false, ..old }), Verdict::Stopped);
        let never = |end| Some(GroupPosition { committed: None, start: 5, end });
        assert_eq!(of(Facts { standing: never(9), ..facts(0, 0, 0.0, 0) }), Verdict::NoCommits);
        assert_eq!(of(Facts { standing: never(5), ..facts(0, 0, 0.0, 0) }), Verdict::Ok);
    }

    #[test]
    fn what_one_look_does_not_prove_is_not_ok() {
        let glance = |lag, waits_ms| of(Facts { watched: None, waits_ms, ..facts(lag, lag, 0.0, 0) });
        assert_eq!(glance(149_000, Some(200_000)), Verdict::NotKnownYet);
        assert_eq!(glance(149_000, None), Verdict::NotKnownYet);
        assert_eq!(glance(3, Some(2_000)), Verdict::Ok, "it has just come");
        assert_eq!(glance(0, None), Verdict::Ok);
        assert!(matches!(of(Facts { standing: None, ..facts(0, 0, 0.0, 0) }), Verdict::Untold { .. }));
    }

    #[test]
    fn an_offset_past_the_end_is_never_ok() {
        let anew = |end| {
            of(Facts { standing: Some(GroupPosition { committed: Some(5_000), start: 0, end }), ..Facts::default() })
        };
        assert_eq!(anew(1_000).to_string(), "committed 5,000 lies past the end 1,000");
        assert_eq!(anew(0), Verdict::PastEnd { committed: 5_000, end: 0 });
    }

    #[test]
    fn who_reads_without_being_a_member_has_not_stopped() {
        assert_eq!(of(Facts { is_read: false, ..facts(1_000, 500, 0.0, 500) }), Verdict::Ok);
    }

    #[test]
    fn a_glance_shorter_than_a_commit_interval_calls_nobody_stalled() {
        let watched = Some(Watched { seconds: 1.2, moved: 0, lag_before: 10 });
        assert_eq!(of(Facts { watched, ..facts(10, 10, 0.0, 0) }), Verdict::NoCommitSeen { seconds: 1 });
    }

    #[test]
    fn a_partition_waits_for_its_turn_while_its_reader_works_off_others() {
        let (still, read) = (facts(50_000, 50_000, 0.0, 0), facts(50_000, 47_000, 0.0, 3_000));
        assert_eq!(among(still, &[read]).0, Verdict::OthersFirst { seconds: 10 });
        // By now it had its turn.
        let long = |moved| Some(Watched { seconds: 60.0, moved, lag_before: 50_000 });
        assert_eq!(
            among(Facts { watched: long(0), ..still }, &[Facts { watched: long(18_000), ..read }]).0,
            Verdict::Stalled
        );
        // The others are read as they come: this one is not.
        assert_eq!(among(still, &[facts(80, 90, 100.0, 1_000)]).0, Verdict::Stalled);
        // It comes to all of them sooner or later.
        let slow = facts(50_000, 50_900, 100.0, 100);
        assert_eq!(among(slow, &[read]).0, Verdict::Ok);
        assert_eq!(of(slow), Verdict::FallingBehind { percent: 10 });
    }

    #[test]
    fn what_has_come_since_the_last_commit_is_no_lag() {
        // One record an hour, and it has just come.
        assert_eq!(of(facts(0, 1, 1.0 / 60.0, 0)), Verdict::Ok);
        assert_eq!(of(Facts { waits_ms: Some(3_000), ..facts(1, 1, 1.0 / 60.0, 0) }), Verdict::Ok);
        // A steady reader just before its next commit.
        assert_eq!(of(facts(400, 490, 100.0, 0)), Verdict::Ok);
        // It has read all that was there, and more has come.
        assert_eq!(of(facts(3_000, 3_400, 100.0, 3_000)), Verdict::Ok);
    }

    /// What linkedin/Burrow called stopped, stalled or in error where nothing was wrong, by the numbers of its issues.
    #[test]
    fn no_false_alarm_that_burrow_is_known_for() {
        let nobody = |facts| Facts { is_read: false, ..facts };
        let left_of_a_transaction = Facts { counted: Some(0), ..facts(1, 1, 0.0, 0) };
        for (issue, facts) in [
            ("38, 128, 140: all is read, and nothing has come for hours", facts(0, 0, 0.0, 0)),
            ("195: the same, and the consumer is at rest", nobody(facts(0, 0, 0.0, 0))),
            ("303: the first record after a long silence", Facts { waits_ms: Some(400), ..facts(0, 1, 0.01, 0) }),
            ("96, 101: the end was asked for before the commit", Facts { standing: left(0), ..facts(0, 0, 90.0, 900) }),
            ("570: only the end of a transaction is left", left_of_a_transaction),
            ("570: the same, and the consumer is at rest", nobody(left_of_a_transaction)),
        ] {
            assert_eq!(of(facts), Verdict::Ok, "{issue}");
        }
    }
}
