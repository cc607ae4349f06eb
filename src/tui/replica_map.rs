//! The map of replicas: a row for each broker, and a column for each partition or range of partitions.
//!
//! A column means the same partitions in every row. Trouble on one broker is then a row, and trouble with one topic is
//! a column.

use std::collections::HashMap;
use std::ops::Range;

use logbus_watch::ClusterSnapshot;
use logbus_watch::partition::{State, Trust};

/// The state of a replica, from the least to the most notable.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum ReplicaState {
    Follower,
    Leader,
    /// A reassignment is adding it.
    Adding,
    /// The metadata may be stale.
    Unknown,
    OutOfSync,
    /// Its partition has no reachable leader.
    Offline,
}

/// The states of all replicas.
#[derive(Debug)]
pub(super) struct ReplicaMap {
    partitions: usize,
    /// Each topic, with the positions of its partitions.
    topics: Vec<(String, Range<usize>)>,
    /// Each broker's replicas, with the position of their partition among those of the cluster.
    brokers: HashMap<i32, Vec<(u32, ReplicaState)>>,
}

impl ReplicaMap {
    pub(super) fn of(cluster: &ClusterSnapshot) -> ReplicaMap {
        let trust = Trust::of(cluster);
        let mut brokers: HashMap<i32, Vec<_>> = HashMap::new();
        let mut partitions = 0;

        for partition in cluster.snapshot.topics.iter().flat_map(|topic| &topic.partitions) {
            let is_offline = trust.state(partition, None) >= State::Unanswered;
            let out_of_sync = trust.out(partition);

            for &broker in &partition.replicas {
                let state = match broker {
                    _ if is_offline => ReplicaState::Offline,
                    _ if out_of_sync.contains(&broker) => ReplicaState::OutOfSync,
                    _ if !trust.is_vouched => ReplicaState::Unknown,
                    _ if partition.made.contains(&broker) => ReplicaState::Adding,
                    _ if partition.leader == Some(broker) => ReplicaState::Leader,
                    _ => ReplicaState::Follower,
                };
                brokers.entry(broker).or_default().push((partitions as u32, state));
            }
            partitions += 1;
        }
        let mut end = 0;
        let topics = cluster.snapshot.topics.iter().map(|topic| {
            let start = end;
            end += topic.partitions.len();
            (topic.name.clone(), start..end)
        });
        ReplicaMap { partitions, topics: topics.collect(), brokers }
    }

    /// Returns the most partitions that a cell stands for, in a row of this width.
    pub(super) fn partitions_per_cell(&self, width: usize) -> usize {
        self.partitions.div_ceil(width.max(1)).max(1)
    }

    /// Returns each topic with its cells, in a row of this width.
    pub(super) fn topics(&self, width: usize) -> impl Iterator<Item = (&str, Range<usize>)> {
        let cell = move |position: usize| position * width.min(self.partitions) / self.partitions.max(1);
        self.topics.iter().map(move |(name, positions)| (name.as_str(), cell(positions.start)..cell(positions.end)))
    }

    /// Returns a broker's row. Each cell has the worst of its replicas, or `None` if the broker has none there.
    pub(super) fn row(&self, broker: i32, width: usize) -> Vec<Option<ReplicaState>> {
        let mut cells = vec![None; width.min(self.partitions)];
        let count = cells.len();

        for &(position, state) in self.brokers.get(&broker).into_iter().flatten() {
            if let Some(cell) = cells.get_mut(position as usize * count / self.partitions) {
                *cell = (*cell).max(Some(state));
            }
        }
        cells
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use logbus_watch::samples::{PartitionSample, TopicSample};

    fn map(partitions: Vec<PartitionSample>) -> ReplicaMap {
        let mut cluster = ClusterSnapshot::default();
        cluster.snapshot.topics = vec![TopicSample { partitions, ..Default::default() }];
        ReplicaMap::of(&cluster)
    }

    fn partition(leader: Option<i32>, isr: &[i32]) -> PartitionSample {
        PartitionSample { leader, replicas: vec![1, 2], isr: isr.to_vec(), ..Default::default() }
    }

    #[test]
    fn one_bad_replica_among_thousands_is_visible_in_its_cell() {
        let mut partitions = vec![partition(Some(1), &[1, 2]); 40_000];
        partitions[20_000] = partition(Some(1), &[1]);
        partitions[39_999] = partition(None, &[]);

        let map = map(partitions);
        let cells_with = |broker, state| {
            let row = map.row(broker, 50);
            Vec::from_iter((0..row.len()).filter(|&cell| row[cell] == Some(state)))
        };
        assert_eq!(map.partitions_per_cell(50), 800);
        assert_eq!(cells_with(2, ReplicaState::OutOfSync), [25]);
        assert_eq!(cells_with(1, ReplicaState::OutOfSync), [0; 0]);
        assert_eq!(cells_with(1, ReplicaState::Offline), [49]);
    }

    #[test]
    fn a_replica_is_not_shown_as_healthy_without_fresh_metadata() {
        let map = map(vec![partition(Some(1), &[1, 2])]);
        assert_eq!(map.row(1, 10), [Some(ReplicaState::Unknown)]);
        assert_eq!(map.row(3, 10), [None]);
        assert_eq!(map.row(1, 0), []);
    }
}
