//! Chooses the replicas to move from full log directories to others of the same broker.

use std::cmp::Reverse;

use super::disks::Dir;
use logbus_client::At;
use logbus_model::SortRows as _;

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

/// Moves the largest replicas first, and never fills a destination beyond `limit` percent.
pub(super) fn plan(dirs: &[Dir], limit: f64) -> Plan<'_> {
    let headroom = |dir: &Dir| {
        let reserved = dir.log_dir.total_bytes.unwrap_or(0) as f64 * (100.0 - limit) / 100.0;
        dir.log_dir.usable_bytes.unwrap_or(0) - reserved as i64
    };
    let mut targets: Vec<_> = dirs.iter().filter(|dir| dir.is_healthy()).map(|dir| (dir, headroom(dir))).collect();
    let mut plan = Plan::default();
    for from in dirs.iter().filter(|dir| dir.is_full()) {
        let mut excess = -headroom(from);
        let mut replicas: Vec<_> = from.log_dir.replicas.iter().filter(|r| !r.is_future && r.size > 0).collect();
        replicas.sort_rows_by_key(|replica| Reverse(replica.size));
        for replica in replicas {
            let at = (replica.topic.clone(), replica.partition);
            // A move that an earlier run started keeps its destination.
            let fits = |to: &Dir, free: i64| to.broker == from.broker && (to.holds(&at) || replica.size <= free);
            let candidates = targets.iter_mut().filter(|(to, free)| fits(to, *free));
            let Some((to, free)) = candidates.max_by_key(|(to, free)| (to.holds(&at), *free)) else { continue };
            (*free, excess) = (*free - replica.size, excess - replica.size);
            plan.moves.push(Move { at, from, to: &to.log_dir.path });
            if excess <= 0 {
                plan.relieved.push(from);
                break;
            }
        }
    }
    plan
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
        let plan = plan(&dirs, 80.0);
        let moves: Vec<_> = plan.moves.iter().map(|m| (m.at.0.as_str(), m.at.1, m.to)).collect();
        assert_eq!(moves, [("a", 1, "c"), ("b", 0, "c")]);
        assert!(matches!(plan.relieved[..], [only] if only.is(&dirs[0])));
    }
}
