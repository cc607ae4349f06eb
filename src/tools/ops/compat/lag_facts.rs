//! Evaluates one partition from a caller's own measurements, by replaying them as polls.

use crate::lag::{Activity, GroupPosition, Verdict};
use logbus_lag::{
    Assessment, Condition, Expectation, GroupPoll, GroupState, NextRecord, Offsets, Outage, PartitionPoll, Role,
};

const REPLAY_INTERVAL_MS: i64 = 10_000;
const MAX_REPLAYED_POLLS: i64 = 12;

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

    fn offsets(&self) -> Option<Offsets> {
        let GroupPosition { committed, start, end } = self.standing?;
        Some(Offsets { committed, start, end, lag: self.lag()? })
    }

    /// Returns the age of the next record. Without a timestamp, it follows from the lag of a group that is sampled.
    fn next(&self) -> NextRecord {
        let rate = self.in_rate.filter(|rate| *rate > 0.0 && self.watched.is_some_and(|watched| watched.moved == 0));
        let estimate = self.lag().zip(rate).map(|(lag, rate)| (lag as f64 * 1000.0 / rate) as i64);
        self.waits_ms.or(estimate).map_or(NextRecord::Unknown, NextRecord::Age)
    }

    /// Returns the offsets at the start of the sample.
    fn offsets_before(&self) -> Option<Offsets> {
        let (now, Watched { moved, lag_before: lag, .. }) = (self.offsets()?, self.watched?);
        let committed = now.committed?.saturating_sub(moved);
        Some(Offsets { committed: Some(committed), end: committed.saturating_add(lag).min(now.end), lag, ..now })
    }
}

/// The totals of one consumer over all its partitions during the sample.
#[derive(Clone, Copy, Debug, Default)]
pub struct Reader {
    lag_before: i64,
    moved: i64,
    lag: i64,
}

impl Reader {
    /// Adds one of its partitions.
    pub fn add(&mut self, facts: &Facts) {
        if let Some((watched, lag)) = facts.watched.filter(|watched| watched.moved > 0).zip(facts.lag()) {
            self.lag_before = self.lag_before.saturating_add(watched.lag_before);
            (self.moved, self.lag) = (self.moved.saturating_add(watched.moved), self.lag.saturating_add(lag));
        }
    }

    /// Like [`Reader::add`]. The recent commits count when the partition is evaluated.
    pub fn add_with(&mut self, facts: &Facts, _activity: &Activity) {
        self.add(facts);
    }

    /// Returns the offsets of its other partitions as those of one, after this share of the sample.
    fn others(&self, facts: &Facts, share: f64) -> Option<Offsets> {
        let mut own = Reader::default();
        own.add(facts);
        let between = |first: i64, last: i64| (first as f64 + (last as f64 - first as f64) * share) as i64;
        let committed = between(0, self.moved - own.moved);
        let lag = between(self.lag_before - own.lag_before, self.lag - own.lag);
        let offsets = Offsets { committed: Some(committed), start: 0, end: committed.saturating_add(lag), lag };
        (self.moved > own.moved).then_some(offsets)
    }
}

impl Activity {
    /// Returns whether the group commits on schedule and had caught up at its last commit.
    pub fn keeps_up(&self, facts: &Facts) -> bool {
        self.commits.is_some() && assess(facts, &Reader::default(), self).condition == Condition::Ok
    }
}

/// Returns the verdict, and the seconds until the lag is drained if that is known. `reader` is the partition's
/// consumer.
pub fn evaluate(facts: &Facts, reader: &Reader) -> (Verdict, Option<f64>) {
    evaluate_with(facts, reader, &Activity::default())
}

/// Like [`evaluate`], but also uses the group's recent commits and rebalances.
pub fn evaluate_with(facts: &Facts, reader: &Reader, activity: &Activity) -> (Verdict, Option<f64>) {
    let verdict = assess(facts, reader, activity);
    let gain = verdict.rates.map(|(produced, consumed)| consumed - produced).filter(|gain| *gain > 0.0);
    (Verdict::of(&verdict, facts.offsets(), None, None), gain.zip(facts.lag()).map(|(gain, lag)| lag as f64 / gain))
}

fn assess(facts: &Facts, reader: &Reader, activity: &Activity) -> Assessment {
    let mut logged = logbus_lag::Logged::from(*activity);
    // A reader's commits show that it advances, but not from where.
    logged.commits.iter_mut().for_each(|commits| commits.has_advanced |= commits.progress.is_some());
    let own = PartitionPoll {
        topic: "",
        partition: 0,
        offsets: facts.offsets().ok_or(Outage::Other),
        owner: facts.is_read.then_some(0),
        next: facts.next(),
        is_held: false,
        estimated_in_rate: facts.in_rate,
        logged,
    };
    let sample_ms = facts.watched.map_or(0, |watched| (watched.seconds * 1000.0) as i64);
    let poll = |at: i64, own: PartitionPoll<'static>| {
        let other = |offsets| PartitionPoll { partition: 1, offsets: Ok(offsets), next: NextRecord::Unknown, ..own };
        let others = reader.others(facts, at as f64 / sample_ms.max(1) as f64);
        let partitions = [own].into_iter().chain(others.map(other)).collect();
        let state = if activity.is_rebalancing { "PreparingRebalance" } else { "Stable" };
        // A verdict has no variant for an inactive group.
        let expectation = Expectation { role: Some(Role::Service), ..Expectation::default() };
        GroupPoll { at, members: facts.is_read.into(), state, is_share: false, expectation, partitions }
    };
    let mut state = GroupState::default();
    if let Some(before) = facts.offsets_before() {
        // While this partition waits, the others are taken to have advanced steadily.
        let is_waiting = before.committed == facts.offsets().and_then(|now| now.committed);
        let polls = if is_waiting { (sample_ms / REPLAY_INTERVAL_MS).clamp(1, MAX_REPLAYED_POLLS) } else { 1 };
        for number in 0..polls {
            state.observe(&poll(sample_ms / polls * number, PartitionPoll { offsets: Ok(before), ..own }));
        }
    }
    state.observe(&poll(sample_ms, own))[0]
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
        let still = facts(50_000, 50_000, 0.0, 0);
        let read = facts(50_000, 47_000, 0.0, 3_000);
        assert_eq!(among(still, &[read]).0, Verdict::OthersFirst { seconds: 10 });
        // The other partitions have no backlog, so this one is stalled.
        let old = Facts { waits_ms: Some(600_000), ..still };
        assert_eq!(among(old, &[read]).0, Verdict::Ok);
        assert_eq!(among(old, &[facts(80, 90, 100.0, 1_000)]).0, Verdict::Stalled);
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
}
