//! Moves between the disks of one broker.

use std::cmp::Reverse;

use crate::Snapshot;
use crate::disks::Space;
use logbus_model::SortRows as _;

/// The move of a replica to another disk of its broker.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DiskMove {
    /// The topic and the partition.
    pub at: (String, i32),
    /// The broker.
    pub broker: i32,
    /// The position of the source among the broker's disks.
    pub from: usize,
    /// The position of the destination.
    pub to: usize,
}

/// Plans moves off the disks that are above the limit. The largest replicas go first, so that few are needed.
/// Also returns each broker and disk that ends below the limit.
pub fn relieve(snapshot: &Snapshot, limit_percent: f64) -> (Vec<DiskMove>, Vec<(i32, usize)>) {
    let mut space = Space::new(snapshot, limit_percent);
    let mut moves = Vec::new();
    let mut relieved = Vec::new();
    for (index, broker) in snapshot.brokers.iter().enumerate() {
        for (from, disk) in broker.disks.iter().enumerate() {
            let mut excess = -disk.headroom(limit_percent);
            let stored = snapshot.partitions.iter().filter_map(|partition| {
                let replica = partition.replicas.iter().find(|r| r.broker == broker.id && r.disk == from)?;
                Some((replica.bytes.filter(|bytes| *bytes > 0)?, partition))
            });
            let mut stored: Vec<_> = stored.collect();
            stored.sort_rows_by_key(|(bytes, _)| Reverse(*bytes));
            for (bytes, partition) in stored {
                let (to, headroom) = space.roomiest(index);
                if excess > 0.0 && bytes as f64 <= headroom {
                    space.take(index, to, bytes);
                    excess -= bytes as f64;
                    moves.push(DiskMove {
                        at: (partition.topic.clone(), partition.partition),
                        broker: broker.id,
                        from,
                        to,
                    });
                }
            }
            relieved.extend((excess <= 0.0).then_some((broker.id, from)));
        }
    }
    (moves, relieved)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Broker, Disk, Partition, Replica};

    #[test]
    fn two_full_disks_do_not_overfill_a_third_and_a_cordoned_one_gets_nothing() {
        let sizes: [&[u64]; 4] = [&[5, 30, 60], &[5, 30, 60], &[40], &[]];
        let mut broker = Broker::default();
        let mut partitions = Vec::new();
        for (disk, sizes) in sizes.into_iter().enumerate() {
            let replica_bytes = sizes.iter().sum();
            let free_bytes = 100 - replica_bytes;
            let is_cordoned = sizes.is_empty();
            broker.disks.push(Disk { total_bytes: 100, free_bytes, replica_bytes, is_cordoned, ..Disk::default() });
            for (partition, bytes) in (0..).zip(sizes) {
                let replicas = vec![Replica { bytes: Some(*bytes), disk, ..Replica::default() }];
                partitions.push(Partition { topic: disk.to_string(), partition, replicas, ..Partition::default() });
            }
        }
        let (moves, relieved) = relieve(&Snapshot { brokers: vec![broker], partitions }, 80.0);
        let moves: Vec<_> = moves.iter().map(|m| (m.at.0.as_str(), m.at.1, m.to)).collect();
        assert_eq!(moves, [("0", 1, 2), ("1", 0, 2)]);
        assert_eq!(relieved, [(0, 0), (0, 2), (0, 3)]);
    }
}
