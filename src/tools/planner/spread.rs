//! Keeps each topic spread over the brokers. A quiet topic costs nothing to move, so a search would otherwise pile it
//! onto the brokers that are short of replicas. It may be busy at night.

use std::collections::BTreeMap;
use std::ops::Range;

use crate::Partition;
use crate::balance::{BUSY_SHARE, NOISE};
use crate::draft::Draft;

/// A topic that has all of the cluster's bytes or traffic may put this many more shares on one broker, with equal and
/// with very unequal partitions. Only uneven counts may be able to balance the brokers.
const EXTRA_SHARES: (f64, f64) = (1.0, 5.0);

/// A topic, and how much it matters for the balance.
pub(crate) struct Topic {
    /// Its positions in the snapshot.
    pub partitions: Range<usize>,
    /// Its share of the cluster's bytes or traffic.
    pub share: f64,
    /// How unequal its partitions are, from 0 to 1.
    pub skew: f64,
}

/// Returns the part by which the largest of the amounts exceeds their mean, up to 1.
pub(crate) fn skew(amounts: impl ExactSizeIterator<Item = f64>) -> f64 {
    let count = amounts.len() as f64;
    let (sum, max) = amounts.fold((0.0, 0.0_f64), |(sum, max), amount| (sum + amount, max.max(amount)));
    if sum > 0.0 { (max * count / sum - 1.0).min(1.0) } else { 0.0 }
}

/// The limit on the replicas, or on the leaders, that a broker has of one topic.
pub(crate) struct Spread {
    /// The partitions of each topic, in the snapshot's order, and the number of shares that a broker may have. The
    /// second number holds even if the figures are slightly off.
    topics: Vec<(Range<usize>, f64, f64)>,
    /// Each broker's part of a topic. The parts add up to 1.
    parts: Vec<f64>,
    counts_leaders: bool,
}

impl Spread {
    pub(crate) fn new(topics: &[Topic], parts: Vec<f64>, counts_leaders: bool) -> Spread {
        let (equal, unequal) = EXTRA_SHARES;
        let shares = |topic: &Topic, error: f64| {
            // Both figures are ratios of two amounts that may be off in opposite directions.
            let lowered = |ratio: f64| ratio * (1.0 - 2.0 * error);
            let share = (lowered(topic.share + BUSY_SHARE) - BUSY_SHARE).max(0.0);
            1.0 + share * (equal + (unequal - equal) * (lowered(1.0 + topic.skew) - 1.0).max(0.0))
        };
        Spread {
            topics: topics
                .iter()
                .map(|topic| (topic.partitions.clone(), shares(topic, 0.0), shares(topic, NOISE)))
                .collect(),
            parts,
            counts_leaders,
        }
    }

    /// Returns whether the receiver stays within its share of the topic, or at least has no more than the giver had.
    pub(crate) fn allows(&self, draft: &Draft<'_>, partition: usize, from: usize, to: usize, is_certain: bool) -> bool {
        let (topic, likely, certain) = &self.topics[self.topics.partition_point(|(topic, ..)| topic.end <= partition)];
        let shares = if is_certain { certain } else { likely };
        let count = |broker: usize| {
            let counts = |other: &&usize| !self.counts_leaders || draft.placements[**other].slots[0].broker == broker;
            draft.hosted[broker].range(topic.clone()).filter(counts).count() as f64
        };
        let total = topic.len() * if self.counts_leaders { 1 } else { draft.placements[partition].factor };
        let after = count(to) + 1.0;
        after <= total as f64 * self.parts[to] * shares + 0.9
            || after * self.parts[from] <= count(from) * self.parts[to]
    }
}

/// What each broker leads.
#[derive(Default)]
pub(crate) struct Leaderships<'a> {
    of_topics: BTreeMap<(&'a str, i32), usize>,
    /// The output, and the number of partitions.
    totals: BTreeMap<i32, (f64, usize)>,
}

impl<'a> Leaderships<'a> {
    pub(crate) fn add(&mut self, partition: &'a Partition, broker: i32) {
        *self.of_topics.entry((&partition.topic, broker)).or_default() += 1;
        let (output, count) = self.totals.entry(broker).or_default();
        *output += partition.output(partition.replicas.len());
        *count += 1;
    }

    /// Returns a key that is lowest for the broker that should lead one more partition.
    pub(crate) fn rank(&self, partition: &'a Partition, broker: i32) -> (usize, u64, usize) {
        let (output, count) = self.totals.get(&broker).copied().unwrap_or_default();
        let is_busy = partition.output(partition.replicas.len()) > 0.0;
        let of_topic = self.of_topics.get(&(partition.topic.as_str(), broker)).copied().unwrap_or(0);
        (of_topic, if is_busy { output as u64 } else { 0 }, count)
    }
}
