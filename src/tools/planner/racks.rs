//! The rule for racks: a partition's replicas are spread over them as evenly as possible.

use std::collections::BTreeMap;

use crate::Snapshot;

/// The rack of each broker. A broker without `broker.rack` is a rack of its own.
pub(crate) struct Racks {
    of: Vec<usize>,
    /// The brokers in each rack that may get replicas.
    targets: Vec<Vec<usize>>,
    is_target: Vec<bool>,
    /// Whether every such broker has a rack. Otherwise a plan keeps the spread, but cannot know how to improve it.
    pub are_known: bool,
}

impl Racks {
    pub(crate) fn new(snapshot: &Snapshot, is_target: &[bool]) -> Racks {
        let mut numbers = BTreeMap::new();
        let mut of = Vec::new();
        let mut targets = Vec::<Vec<usize>>::new();
        for (index, broker) in snapshot.brokers.iter().enumerate() {
            let rack = *numbers.entry(broker.rack.as_deref().ok_or(index)).or_insert_with(|| {
                targets.push(Vec::new());
                targets.len() - 1
            });
            of.push(rack);
            targets[rack].extend(is_target[index].then_some(index));
        }
        let are_known = targets.iter().flatten().all(|index| snapshot.brokers[*index].rack.is_some());
        Racks { of, targets, is_target: is_target.to_vec(), are_known }
    }

    /// Returns the brokers in the same rack that may get replicas.
    pub(crate) fn neighbors(&self, broker: usize) -> &[usize] {
        &self.targets[self.of[broker]]
    }

    /// Returns how many of `brokers` are in the rack of `broker`.
    pub(crate) fn count(&self, brokers: impl Iterator<Item = usize>, broker: usize) -> usize {
        brokers.filter(|other| self.of[*other] == self.of[broker]).count()
    }

    /// Returns the number of pairs of brokers that share a rack. The most even spread has the fewest.
    pub(crate) fn crowding(&self, brokers: &[usize]) -> usize {
        brokers.iter().enumerate().map(|(at, broker)| self.count(brokers[..at].iter().copied(), *broker)).sum()
    }

    /// Returns the lowest crowding with `more` further replicas, regardless of free space.
    pub(crate) fn least_crowding(&self, brokers: &[usize], more: usize) -> usize {
        let mut brokers = brokers.to_vec();
        for _ in 0..more {
            let free = self.targets.iter().filter_map(|rack| rack.iter().find(|broker| !brokers.contains(broker)));
            let mut counted = free.map(|broker| (self.count(brokers.iter().copied(), *broker), *broker));
            let best = counted.clone().find(|(count, _)| *count == 0).or_else(|| counted.by_ref().min());
            brokers.extend(best.map(|(_, broker)| broker));
        }
        self.crowding(&brokers)
    }

    /// Returns whether moving one replica could improve the spread, regardless of free space.
    pub(crate) fn can_improve(&self, brokers: &[usize]) -> bool {
        let crowding = self.crowding(brokers);
        let without = |at: usize| [&brokers[..at], &brokers[at + 1..]].concat();
        let improves = |at: usize| self.is_target[brokers[at]] && self.least_crowding(&without(at), 1) < crowding;
        crowding > 0 && (0..brokers.len()).any(improves)
    }
}
