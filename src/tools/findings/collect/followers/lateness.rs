//! Decides from samples of the replicas' end offsets which followers keep storing records late. This module is pure.
//!
//! A delay counts from the end of one sample to the start of a later one, so the distance to the brokers cannot add to it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use logbus_model::SortRows as _;

/// A follower is late if it still lacks a record after this time. That is more than a fetch takes between regions.
const LATE: Duration = Duration::from_millis(200);
/// A slow broker is late for at least one in this many samples, and this many times as often as the others.
const LATE_RATIO: usize = 4;
/// Fewer late samples can be one pause.
const MIN_LATE_SAMPLES: usize = 3;

/// The end offsets of one partition's in-sync replicas.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Ends {
    /// The highest of any replica.
    pub(super) highest: i64,
    /// Each follower's broker, with its end offset.
    pub(super) followers: Vec<(i32, i64)>,
}

impl Ends {
    pub(super) fn are_equal(&self) -> bool {
        self.followers.iter().all(|(_, end)| *end == self.highest)
    }
}

/// One request to each broker. All samples list the same partitions in the same order.
#[derive(Clone, Debug)]
pub(super) struct Sample {
    pub(super) sent_at: Duration,
    pub(super) received_at: Duration,
    pub(super) partitions: Vec<Ends>,
}

/// Returns the followers that lack in `later` what their partition had in `earlier`. If all of several followers lack
/// it, their leader or the machine is the cause, and none is returned for that partition.
pub(super) fn behind(earlier: &Sample, later: &Sample) -> BTreeSet<i32> {
    let mut found = BTreeSet::new();
    for (then, now) in earlier.partitions.iter().zip(&later.partitions) {
        let lacking = now.followers.iter().filter(|(_, end)| *end < then.highest).map(|(broker, _)| *broker);
        let lacking = Vec::from_iter(lacking);
        if lacking.len() == 1 || lacking.len() < now.followers.len() {
            found.extend(lacking);
        }
    }
    found
}

/// Returns the late brokers of each sample that is old enough to evaluate.
pub(super) fn late_by_sample(samples: &[Sample]) -> Vec<BTreeSet<i32>> {
    let late = |earlier: &Sample| {
        let later = samples.iter().find(|later| later.sent_at >= earlier.received_at + LATE)?;
        Some(behind(earlier, later))
    };
    samples.iter().filter_map(late).collect()
}

/// Returns the brokers that are late often, until the end and unlike their peers, each with its longest delay.
pub(super) fn slow_brokers(samples: &[Sample]) -> Vec<(i32, Duration)> {
    let late = late_by_sample(samples);
    let followers = samples.iter().flat_map(|sample| &sample.partitions).flat_map(|ends| &ends.followers);
    let mut counts: BTreeMap<i32, usize> = followers.map(|(broker, _)| (*broker, 0)).collect();
    for broker in late.iter().flatten() {
        *counts.entry(*broker).or_default() += 1;
    }

    let is_slow = |broker: i32, count: usize| {
        let mut of_peers = Vec::from_iter(counts.iter().filter(|(id, _)| **id != broker).map(|(_, count)| *count));
        of_peers.sort_rows();
        let median_of_peers = of_peers.get(of_peers.len() / 2).copied().unwrap_or(0);

        let is_often = count >= MIN_LATE_SAMPLES && count * LATE_RATIO >= late.len();
        let is_still_late = late[late.len() * 2 / 3..].iter().any(|brokers| brokers.contains(&broker));
        is_often && is_still_late && count >= median_of_peers * LATE_RATIO
    };
    let slow = counts.iter().filter(|(broker, count)| is_slow(**broker, **count));
    slow.map(|(broker, _)| (*broker, longest_delay(samples, *broker))).collect()
}

fn longest_delay(samples: &[Sample], broker: i32) -> Duration {
    let mut longest = Duration::ZERO;
    for (index, earlier) in samples.iter().enumerate() {
        let still_behind = samples[index..].iter().rev().find(|later| behind(earlier, later).contains(&broker));
        if let Some(later) = still_behind {
            longest = longest.max(later.sent_at.saturating_sub(earlier.received_at));
        }
    }
    longest
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Samples three brokers that each lead a partition with one record per millisecond. `delay_ms` gets the leader, the
    /// follower and the time.
    fn slow(round_trip_ms: i64, delay_ms: impl Fn(i32, i32, i64) -> i64) -> Vec<i32> {
        let sample = |index: i64| {
            let sent_ms = index * (100 + round_trip_ms);
            let ends = |leader: i32| {
                let followers = (1..=3).filter(|broker| *broker != leader);
                let followers = followers.map(|broker| (broker, sent_ms - delay_ms(leader, broker, sent_ms))).collect();
                Ends { highest: sent_ms, followers }
            };
            Sample {
                sent_at: Duration::from_millis(sent_ms as u64),
                received_at: Duration::from_millis((sent_ms + round_trip_ms) as u64),
                partitions: (1..=3).map(ends).collect(),
            }
        };

        let samples = Vec::from_iter((0..30).map(sample));
        slow_brokers(&samples).into_iter().map(|(broker, _)| broker).collect()
    }

    #[test]
    fn a_follower_that_is_always_late_is_slow() {
        assert_eq!(slow(1, |_, follower, _| if follower == 3 { 500 } else { 2 }), [3]);
    }

    #[test]
    fn a_busy_machine_delays_all_and_names_none() {
        assert!(slow(1, |_, _, _| 500).is_empty());
        assert!(slow(1, |_, follower, ms| if ms / 500 % 3 + 1 == i64::from(follower) { 500 } else { 2 }).is_empty());
    }

    #[test]
    fn the_followers_of_a_slow_leader_are_not_named() {
        assert!(slow(1, |leader, _, _| if leader == 1 { 500 } else { 2 }).is_empty());
    }

    #[test]
    fn one_pause_is_not_slowness() {
        assert!(slow(1, |_, follower, ms| if follower == 3 && ms < 1_500 { ms + 1 } else { 2 }).is_empty());
    }

    #[test]
    fn distance_makes_no_broker_late() {
        assert!(slow(400, |_, follower, _| if follower == 3 { 150 } else { 2 }).is_empty());
    }
}
