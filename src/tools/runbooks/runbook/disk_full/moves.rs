//! Chooses the replicas to move from full log directories to others of the same broker.

use std::collections::BTreeMap;

use super::disks::Dir;
use logbus_client::At;
use logbus_ops::log_dirs::Cordon;
use logbus_planner::{Broker, Disk, Partition, Replica, Snapshot, log_dirs};

pub(super) struct Move<'a> {
    pub at: At,
    pub from: &'a Dir,
    pub to: &'a str,
}

#[derive(Default)]
pub(super) struct Plan<'a> {
    pub moves: Vec<Move<'a>>,
    /// The directories that the moves bring below the limit.
    pub relieved: Vec<&'a Dir>,
}

/// Never fills a destination beyond `limit` percent. A move that an earlier run started keeps its destination.
pub(super) fn plan<'a>(dirs: &'a [Dir], cordons: &BTreeMap<i32, Cordon>, limit: f64) -> Plan<'a> {
    let mut plan = Plan::default();
    for dirs in dirs.chunk_by(|a, b| a.broker == b.broker) {
        let id = dirs[0].broker;
        let dirs = Vec::from_iter(dirs.iter().filter(|dir| dir.is_healthy() || dir.is_full()));
        let disks = dirs.iter().map(|dir| disk(dir, cordons.get(&id))).collect();
        let mut snapshot =
            Snapshot { brokers: vec![Broker { id, disks, ..Broker::default() }], partitions: Vec::new() };
        for (disk, from) in dirs.iter().copied().enumerate().filter(|(_, dir)| dir.is_full()) {
            for replica in from.log_dir.replicas.iter().filter(|replica| !replica.is_future) {
                let at = (replica.topic.clone(), replica.partition);
                let bytes = replica.size.max(0) as u64;
                let Some(to) = dirs.iter().position(|to| to.is_healthy() && to.holds(&at)) else {
                    let replicas = vec![Replica { broker: id, is_in_sync: true, bytes: Some(bytes), disk }];
                    snapshot.partitions.push(Partition {
                        topic: at.0,
                        partition: at.1,
                        replicas,
                        ..Partition::default()
                    });
                    continue;
                };
                let disks = &mut snapshot.brokers[0].disks;
                disks[disk].free_bytes += bytes;
                disks[to].free_bytes = disks[to].free_bytes.saturating_sub(bytes);
                plan.moves.push(Move { at, from, to: &dirs[to].log_dir.path });
            }
        }
        let (moves, relieved) = log_dirs::relieve(&snapshot, limit);
        plan.moves.extend(moves.into_iter().map(|m| Move {
            at: m.at,
            from: dirs[m.from],
            to: &dirs[m.to].log_dir.path,
        }));
        plan.relieved.extend(relieved.into_iter().map(|(_, disk)| dirs[disk]).filter(|dir| dir.is_full()));
    }
    plan
}

fn disk(Dir { log_dir, .. }: &Dir, cordon: Option<&Cordon>) -> Disk {
    let size = |bytes: Option<i64>| bytes.unwrap_or(0).max(0) as u64;
    Disk {
        path: log_dir.path.clone(),
        total_bytes: size(log_dir.total_bytes),
        free_bytes: size(log_dir.usable_bytes),
        // The limit applies to the whole disk, whatever has filled it.
        replica_bytes: size(log_dir.total_bytes),
        is_cordoned: cordon.is_some_and(|cordon| cordon.dirs.contains(&log_dir.path)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use logbus_model::ErrorCode;
    use logbus_ops::log_dirs::{LogDirDescription, Replica};

    /// Returns a directory of 100 bytes that holds a topic of the same name.
    fn dir(broker: i32, name: &str, sizes: &[i64]) -> Dir {
        let replica = |(partition, &size)| Replica {
            topic: name.into(),
            partition,
            size,
            offset_lag: 0,
            is_future: false,
            is_uncleanable: false,
        };
        let log_dir = LogDirDescription {
            path: name.into(),
            error: ErrorCode::None,
            total_bytes: Some(100),
            usable_bytes: Some(100 - sizes.iter().sum::<i64>()),
            replicas: (0..).zip(sizes).map(replica).collect(),
        };
        Dir::new(broker, log_dir, 80.0)
    }

    #[test]
    fn two_full_directories_do_not_overfill_one_destination() {
        let dirs = [dir(1, "a", &[5, 30, 60]), dir(1, "b", &[5, 30, 60]), dir(1, "c", &[40]), dir(2, "d", &[])];
        let plan = plan(&dirs, &BTreeMap::new(), 80.0);
        let moves: Vec<_> = plan.moves.iter().map(|m| (m.at.0.as_str(), m.at.1, m.to)).collect();
        assert_eq!(moves, [("a", 1, "c"), ("b", 0, "c")]);
        assert!(matches!(plan.relieved[..], [only] if only.is(&dirs[0])));
    }
}
