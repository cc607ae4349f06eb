//! Classifies a group's lag in a partition, following Burrow's rules: no thresholds to tune, and no false alarms for
//! low traffic or rare commits. A partition is ok only if the sample proves it.

use serde::Serialize;

use super::history::Activity;
use super::{GroupPosition, standstill};
use logbus_model::plural;

/// Time that a record may normally stay uncommitted: twice the default `auto.commit.interval.ms`.
pub(super) const TWO_COMMITS_MS: i64 = 10_000;
/// The default `auto.commit.interval.ms`. A shorter sample may catch one commit and mistake it for a high rate.
const COMMIT_INTERVAL_S: f64 = 5.0;

/// The measurements for a group in one partition.
#[derive(Clone, Copy, Debug, Default)]
pub struct Facts {
    /// The group's position. `None` if the log offsets are unavailable, for example without a leader.
    pub standing: Option<GroupPosition>,
    /// The lag, if the broker computes it, as it does for share groups.
    pub counted: Option<i64>,
    /// Whether the partition is assigned to a member, or may be.
    pub is_read: bool,
    /// Age of the next unread record, in milliseconds.
    pub waits_ms: Option<i64>,
    /// Records produced per second.
    pub in_rate: Option<f64>,
    /// The change during the sample. `None` after a single poll.
    pub watched: Option<Watched>,
}

/// The change between two polls.
#[derive(Clone, Copy, Debug)]
pub struct Watched {
    /// Seconds between the polls.
    pub seconds: f64,
    /// Change of the committed offset. Negative if it moved back.
    pub moved: i64,
    /// The lag at the first poll.
    pub lag_before: i64,
}

impl Facts {
    /// Returns the number of records not yet consumed.
    pub fn lag(&self) -> Option<i64> {
        self.counted.or_else(|| Some(self.standing?.lag()))
    }

    /// Returns the records that arrived per second during the sample.
    fn sampled_arrival_rate(&self) -> f64 {
        let sample = self.watched.zip(self.lag());
        sample.map_or(0.0, |(watched, lag)| (lag - watched.lag_before + watched.moved) as f64 / watched.seconds)
    }

    /// Returns the records that arrive per second. A caller's average understates traffic that has only just started.
    fn arrival_rate(&self) -> f64 {
        self.sampled_arrival_rate().max(self.in_rate.unwrap_or(0.0))
    }

    /// Returns whether the unread records arrived since the last commits. A group that keeps up looks like this between
    /// commits.
    fn is_recent(&self, lag: i64, activity: &Activity) -> bool {
        // One burst during the sample must not excuse an offset that has not moved for a long time.
        let is_overdue = standstill::observed_ms(self) > 0
            && activity.commits.is_some_and(|commits| commits.unchanged_ms >= TWO_COMMITS_MS);
        self.waits_ms.is_some_and(|ms| ms < TWO_COMMITS_MS)
            || !is_overdue && lag as f64 <= arriving_in_two_commits(self.in_rate)
    }

    /// Returns whether more records are unread than arrive between the group's commits.
    #[doc(hidden)]
    pub fn has_backlog(&self, activity: &Activity) -> bool {
        self.lag().is_some_and(|lag| lag > 0 && !self.is_recent(lag, activity) && !activity.keeps_up(self))
    }
}

fn arriving_in_two_commits(in_rate: Option<f64>) -> f64 {
    in_rate.unwrap_or(0.0) * (TWO_COMMITS_MS as f64 / 1000.0)
}

/// The totals of one consumer over all its partitions during the sample.
#[derive(Clone, Copy, Debug, Default)]
pub struct Reader {
    /// Records consumed per second.
    out_rate: f64,
    /// Records produced per second to its partitions.
    in_rate: f64,
    /// Whether it is working through a backlog, so that some partitions may have to wait.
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

/// A classification of a group's lag, with its reason, roughly from best to worst.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "kebab-case", tag = "is", content = "why")]
pub enum Verdict {
    /// The group keeps up.
    Ok,
    /// There is a lag, and the sample is too short to show whether it shrinks.
    NotKnownYet,
    /// There was no commit for this partition, because its consumer was busy with a backlog in others.
    OthersFirst {
        /// Duration of the sample.
        seconds: u64,
    },
    /// The partition's offsets are unavailable.
    Untold {
        /// The cause.
        reason: String,
    },
    /// No offset was ever committed.
    NoCommits,
    /// There is a lag and no commit was seen, but the sample is too short for a conclusion.
    NoCommitSeen {
        /// Duration of the sample.
        seconds: u64,
    },
    /// The group consumes more slowly than records arrive.
    FallingBehind {
        /// The consume rate as a percentage of the arrival rate.
        percent: u32,
    },
    /// There is a lag and no consumer: the members have left, or the next commit is overdue.
    Stopped,
    /// The group has members and a lag, but has not committed for longer than its commit interval allows.
    Stalled,
    /// The group reads with `read_committed`, and an open transaction blocks its next record.
    HeldBack {
        /// A description of the transaction.
        whose: String,
    },
    /// The committed offset moved back.
    Rewound {
        /// The distance in records.
        records: i64,
    },
    /// The committed offset is past the log end offset, for example because the topic was recreated.
    PastEnd {
        /// The committed offset.
        committed: i64,
        /// The log end offset.
        end: i64,
    },
    /// Rebalances keep the group from catching up.
    Rebalancing {
        /// How often a member joined after one had left; 0 if a single rebalance does not complete.
        rejoins: usize,
        /// The time since the first of these rejoins.
        seconds: u64,
    },
}

impl Verdict {
    /// Returns whether the verdict is `Ok`.
    pub fn is_ok(&self) -> bool {
        *self == Verdict::Ok
    }

    /// Returns whether the lag cannot drain while this verdict holds.
    pub const fn lasts(&self) -> bool {
        matches!(self, Verdict::FallingBehind { .. } | Verdict::Stalled | Verdict::Rebalancing { .. })
    }

    /// Returns whether the group has a lag and was not seen to advance.
    pub const fn is_standstill(&self) -> bool {
        matches!(
            self,
            Verdict::NotKnownYet | Verdict::OthersFirst { .. } | Verdict::NoCommitSeen { .. } | Verdict::Stalled
        )
    }

    /// Returns whether the verdict contains a number that is specific to one partition.
    pub(super) const fn is_partition_specific(&self) -> bool {
        matches!(self, Verdict::FallingBehind { .. } | Verdict::Rewound { .. } | Verdict::PastEnd { .. })
    }

    /// Returns the severity. Higher is worse.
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
            Verdict::NotKnownYet => f.write_str("unknown: the sample is too short"),
            Verdict::OthersFirst { seconds } => {
                write!(f, "unknown: no commit within {seconds}s, the consumer is busy with other partitions")
            }
            Verdict::Untold { reason } => write!(f, "unknown: {reason}"),
            Verdict::NoCommits => f.write_str("no offset committed"),
            Verdict::NoCommitSeen { seconds } => write!(f, "unknown: no commit within {seconds}s"),
            Verdict::FallingBehind { percent } => write!(f, "falling behind: consumes {percent}% of incoming records"),
            Verdict::Stopped => f.write_str("stopped: no active consumer"),
            Verdict::Stalled => f.write_str("stalled: has members but no commits"),
            Verdict::Rebalancing { rejoins: 0, .. } => f.write_str("rebalancing: no commits meanwhile"),
            Verdict::Rebalancing { rejoins, seconds } => {
                let time = humantime::format_duration(std::time::Duration::from_secs(*seconds)).to_string();
                write!(f, "rebalancing: members rejoined {rejoins} times in {}", time.replace(' ', ""))
            }
            Verdict::HeldBack { whose } => write!(f, "held back: waiting for {whose}"),
            Verdict::Rewound { records } => write!(f, "rewound: offset moved back by {}", plural(records, "record")),
            Verdict::PastEnd { committed, end } => {
                write!(
                    f,
                    "committed offset {} is past the log end offset {}",
                    with_separators(*committed),
                    with_separators(*end)
                )
            }
        }
    }
}

/// Formats `1200331` as `1,200,331`. Offsets must not be rounded.
pub(super) fn with_separators(n: i64) -> String {
    let digits = n.to_string();
    let place = |(i, digit): (usize, char)| {
        let comma = i > 0 && (digits.len() - i).is_multiple_of(3);
        comma.then_some(',').into_iter().chain([digit])
    };
    digits.chars().enumerate().flat_map(place).collect()
}

/// Returns the verdict, and the seconds until the lag is drained if that is known. `reader` is the partition's
/// consumer.
pub fn evaluate(facts: &Facts, reader: &Reader) -> (Verdict, Option<f64>) {
    evaluate_with(facts, reader, &Activity::default())
}

/// Like [`evaluate`], but also uses the group's recent commits and rebalances.
pub fn evaluate_with(facts: &Facts, reader: &Reader, activity: &Activity) -> (Verdict, Option<f64>) {
    let (verdict, drains_in_s) = evaluate_progress(facts, reader, activity);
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

fn evaluate_progress(facts: &Facts, reader: &Reader, activity: &Activity) -> (Verdict, Option<f64>) {
    let verdict = |verdict| (verdict, None);
    let (Some(standing), Some(lag)) = (facts.standing, facts.lag()) else {
        return verdict(Verdict::Untold { reason: "the partition's offsets are unavailable".to_owned() });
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
    if activity.members_left {
        return verdict(Verdict::Stopped);
    }
    let out = out_rate(facts, activity).unwrap_or(0.0);
    let arriving = facts.arrival_rate();
    let drains = (out > arriving).then(|| lag as f64 / (out - arriving));
    // In a long sample, even a consumer that falls behind gets through the backlog that it started with.
    let has_caught_up = facts.watched.is_some_and(|Watched { lag_before, .. }| {
        moved >= lag_before && (lag <= lag_before || lag_before as f64 <= arriving_in_two_commits(Some(arriving)))
    });
    // Without a member or a commit, a record that has just arrived does not show that anything reads it.
    let has_consumer = facts.is_read || out > 0.0;
    if has_consumer && (has_caught_up || facts.is_recent(lag, activity)) || activity.keeps_up(facts) {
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
    // A short sample cannot distinguish rates that are within 5% of each other.
    let is_behind = |out: f64, arriving: f64| out < arriving * 0.95;
    if !is_behind(out, arriving) {
        return (Verdict::Ok, drains);
    }
    // A consumer whose total rate exceeds its total arrival rate will get to this partition too.
    if reader.has_backlog && !is_behind(reader.out_rate, reader.in_rate) {
        return verdict(Verdict::Ok);
    }
    // A caller's arrival rate may be an average that includes an earlier burst, so the sample must confirm it.
    if facts.sampled_arrival_rate() > out {
        return verdict(Verdict::FallingBehind { percent: (out / arriving * 100.0).floor() as u32 });
    }
    verdict(if is_short { Verdict::NotKnownYet } else { Verdict::Ok })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with_lag(lag: i64) -> Option<GroupPosition> {
        Some(GroupPosition { committed: Some(1_000_000), start: 0, end: 1_000_000 + lag })
    }

    /// Returns the facts for an assigned partition, sampled for ten seconds.
    fn facts(lag_before: i64, lag: i64, arriving: f64, moved: i64) -> Facts {
        Facts {
            standing: with_lag(lag),
            is_read: true,
            in_rate: Some(arriving),
            watched: Some(Watched { seconds: 10.0, moved, lag_before }),
            ..Facts::default()
        }
    }

    fn verdict_of(facts: Facts) -> Verdict {
        alone(facts).0
    }

    /// Evaluates a partition as its consumer's only one.
    fn alone(facts: Facts) -> (Verdict, Option<f64>) {
        among(facts, &[])
    }

    fn among(facts: Facts, others: &[Facts]) -> (Verdict, Option<f64>) {
        let mut reader = Reader::default();
        others.iter().chain([&facts]).for_each(|one| reader.add(one));
        evaluate(&facts, &reader)
    }

    #[test]
    fn a_faster_consumer_drains_its_lag() {
        assert_eq!(alone(facts(55_000, 50_000, 2_100.0, 26_000)), (Verdict::Ok, Some(100.0)));
        assert_eq!(alone(facts(0, 0, 2_100.0, 21_000)), (Verdict::Ok, None));
    }

    #[test]
    fn a_slower_consumer_falls_behind() {
        let (verdict, drains) = alone(facts(8_042_400, 8_100_000, 9_000.0, 32_400));
        assert_eq!((&verdict, drains), (&Verdict::FallingBehind { percent: 36 }, None));
        assert_eq!(verdict.to_string(), "falling behind: consumes 36% of incoming records");
    }

    #[test]
    fn distinguishes_rewound_stalled_stopped_and_never_committed() {
        assert_eq!(verdict_of(facts(10, 510, 0.0, -500)), Verdict::Rewound { records: 500 });
        let old = Facts { waits_ms: Some(600_000), ..facts(10, 10, 0.0, 0) };
        assert_eq!(verdict_of(old), Verdict::Stalled);
        assert_eq!(verdict_of(Facts { is_read: false, ..old }), Verdict::Stopped);
        let never = |end| Some(GroupPosition { committed: None, start: 5, end });
        assert_eq!(verdict_of(Facts { standing: never(9), ..facts(0, 0, 0.0, 0) }), Verdict::NoCommits);
        assert_eq!(verdict_of(Facts { standing: never(5), ..facts(0, 0, 0.0, 0) }), Verdict::Ok);
    }

    #[test]
    fn an_old_lag_is_unknown_after_a_single_poll() {
        let single_poll = |lag, waits_ms| verdict_of(Facts { watched: None, waits_ms, ..facts(lag, lag, 0.0, 0) });
        assert_eq!(single_poll(149_000, Some(200_000)), Verdict::NotKnownYet);
        assert_eq!(single_poll(149_000, None), Verdict::NotKnownYet);
        assert_eq!(single_poll(3, Some(2_000)), Verdict::Ok, "the records just arrived");
        assert_eq!(single_poll(0, None), Verdict::Ok);
        assert!(matches!(verdict_of(Facts { standing: None, ..facts(0, 0, 0.0, 0) }), Verdict::Untold { .. }));
    }

    #[test]
    fn an_offset_past_the_end_is_never_ok() {
        let recreated = |end| {
            verdict_of(Facts {
                standing: Some(GroupPosition { committed: Some(5_000), start: 0, end }),
                ..Facts::default()
            })
        };
        assert_eq!(recreated(1_000).to_string(), "committed offset 5,000 is past the log end offset 1,000");
        assert_eq!(recreated(0), Verdict::PastEnd { committed: 5_000, end: 0 });
    }

    #[test]
    fn a_consumer_without_membership_is_not_stopped() {
        assert_eq!(verdict_of(Facts { is_read: false, ..facts(1_000, 500, 0.0, 500) }), Verdict::Ok);
    }

    #[test]
    fn a_sample_shorter_than_the_commit_interval_never_reports_stalled() {
        let watched = Some(Watched { seconds: 1.2, moved: 0, lag_before: 10 });
        assert_eq!(verdict_of(Facts { watched, ..facts(10, 10, 0.0, 0) }), Verdict::NoCommitSeen { seconds: 1 });
    }

    #[test]
    fn a_partition_may_wait_while_its_consumer_drains_others() {
        let (still, read) = (facts(50_000, 50_000, 0.0, 0), facts(50_000, 47_000, 0.0, 3_000));
        assert_eq!(among(still, &[read]).0, Verdict::OthersFirst { seconds: 10 });
        // After a minute, its turn should have come.
        let long = |moved| Some(Watched { seconds: 60.0, moved, lag_before: 50_000 });
        assert_eq!(
            among(Facts { watched: long(0), ..still }, &[Facts { watched: long(18_000), ..read }]).0,
            Verdict::Stalled
        );
        // The other partitions have no backlog, so this one is stalled.
        assert_eq!(among(still, &[facts(80, 90, 100.0, 1_000)]).0, Verdict::Stalled);
        // The consumer will get to every partition eventually.
        let slow = facts(50_000, 50_900, 100.0, 100);
        assert_eq!(among(slow, &[read]).0, Verdict::Ok);
        assert_eq!(verdict_of(slow), Verdict::FallingBehind { percent: 10 });
    }

    #[test]
    fn records_since_the_last_commit_are_ok() {
        // One record per hour, which has just arrived.
        assert_eq!(verdict_of(facts(0, 1, 1.0 / 60.0, 0)), Verdict::Ok);
        assert_eq!(verdict_of(Facts { waits_ms: Some(3_000), ..facts(1, 1, 1.0 / 60.0, 0) }), Verdict::Ok);
        // A steady consumer just before its next commit.
        assert_eq!(verdict_of(facts(400, 490, 100.0, 0)), Verdict::Ok);
        // The consumer read the whole earlier lag, and more records have arrived.
        assert_eq!(verdict_of(facts(3_000, 3_400, 100.0, 3_000)), Verdict::Ok);
    }

    /// Cases that linkedin/Burrow wrongly reported as stopped, stalled or in error, by its issue numbers.
    #[test]
    fn avoids_burrows_known_false_alarms() {
        let unassigned = |facts| Facts { is_read: false, ..facts };
        let left_of_a_transaction = Facts { counted: Some(0), ..facts(1, 1, 0.0, 0) };
        for (issue, facts) in [
            ("38, 128, 140: no lag, and no records for hours", facts(0, 0, 0.0, 0)),
            ("195: the same, with no active consumer", unassigned(facts(0, 0, 0.0, 0))),
            ("303: the first record after a long idle period", Facts { waits_ms: Some(400), ..facts(0, 1, 0.01, 0) }),
            (
                "96, 101: the log end offset was fetched before the commit",
                Facts { standing: with_lag(0), ..facts(0, 0, 90.0, 900) },
            ),
            ("570: only a transaction marker is left", left_of_a_transaction),
            ("570: the same, with no active consumer", unassigned(left_of_a_transaction)),
        ] {
            assert_eq!(verdict_of(facts), Verdict::Ok, "{issue}");
        }
    }
}
