//! Describes a replica's log, and finds the most complete one.

use logbus_model::{BrokerId, LeaderEpoch, Offset};
use logbus_wire::messages::replica_log_info::{EpochStart, ReplicaLogInfo};

/// Replicas diverge in their last few epochs, while a compacted log can have thousands.
const MAX_EPOCHS: usize = 8;

/// Describes a log from its end offset and the start offsets of its leader epochs. The caller names the partition.
pub fn log_info(end: Offset, epochs: &[(LeaderEpoch, Offset)]) -> ReplicaLogInfo {
    // A leader starts its epoch before it has records in it, even if it has lost earlier ones.
    let with_records = &epochs[..epochs.partition_point(|(_, start)| *start < end)];
    let latest = &with_records[with_records.len().saturating_sub(MAX_EPOCHS)..];
    let convert = |(epoch, start): &(LeaderEpoch, Offset)| EpochStart { epoch: epoch.get(), start_offset: start.get() };
    ReplicaLogInfo {
        log_end_offset: end.get(),
        leader_epochs: latest.iter().map(convert).collect(),
        ..ReplicaLogInfo::default()
    }
}

/// Returns the replica with the highest last leader epoch, and then the highest end offset.
///
/// Unlike in the KIP, only a log that contains that of the last known leader counts. A leader can commit the records of
/// an earlier epoch without writing any in its own, and a replica that was down meanwhile may have a later epoch.
pub(super) fn most_complete(logs: &[(BrokerId, &ReplicaLogInfo)], last_leader: Option<BrokerId>) -> Option<BrokerId> {
    let of_last_leader = logs.iter().find(|(id, _)| Some(*id) == last_leader).map(|(_, log)| *log);
    let is_candidate = |id: BrokerId, log: &ReplicaLogInfo| {
        Some(id) == last_leader || of_last_leader.is_none_or(|of_last_leader| contains(log, of_last_leader))
    };
    let candidates = logs.iter().filter(|(id, log)| is_candidate(*id, log));
    // `max_by_key` returns the last of equal logs, and the first in the assignment is preferred.
    let best = candidates
        .rev()
        .max_by_key(|(id, log)| (last_epoch(log), log.log_end_offset, !log.is_corrupt, Some(*id) == last_leader));
    best.map(|(id, _)| *id)
}

/// Returns whether the valid prefix of `log` reaches as far as `other`, and does not diverge from it before that.
fn contains(log: &ReplicaLogInfo, other: &ReplicaLogInfo) -> bool {
    let diverges = |start: &EpochStart| {
        last_epoch(other).is_some_and(|last| start.epoch > last) && start.start_offset < other.log_end_offset
    };
    let valid_end = if log.is_corrupt { log.valid_end_offset } else { log.log_end_offset };
    valid_end >= other.log_end_offset && !log.leader_epochs.iter().any(diverges)
}

fn last_epoch(log: &ReplicaLogInfo) -> Option<i32> {
    log.leader_epochs.last().map(|last| last.epoch)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn log(end: i64, epochs: &[(i32, i64)]) -> ReplicaLogInfo {
        log_info(
            Offset(end),
            &Vec::from_iter(epochs.iter().map(|(epoch, start)| (LeaderEpoch(*epoch), Offset(*start)))),
        )
    }

    /// The brokers are numbered from 1.
    fn elected(logs: &[ReplicaLogInfo], last_leader: Option<i32>) -> i32 {
        let logs = Vec::from_iter((1..).map(BrokerId).zip(logs));
        most_complete(&logs, last_leader.map(BrokerId)).unwrap().get()
    }

    #[test]
    fn the_last_epoch_counts_before_the_end_offset() {
        assert_eq!(
            elected(&[log(300, &[(1, 0)]), log(120, &[(1, 0), (2, 100)]), log(110, &[(1, 0), (2, 100)])], None),
            2
        );
    }

    #[test]
    fn a_replica_with_the_tail_that_the_last_leader_lost_replaces_it() {
        assert_eq!(elected(&[log(90, &[(1, 0)]), log(95, &[(1, 0)]), log(120, &[(1, 0), (2, 100)])], Some(1)), 3);
        assert_eq!(elected(&[log(0, &[]), log(5, &[(1, 0)])], Some(1)), 2);
    }

    #[test]
    fn equal_logs_leave_the_last_leader_or_the_first_replica() {
        let logs = [log(5, &[(1, 0)]), log(5, &[(1, 0)]), log(5, &[(1, 0)])];
        assert_eq!((elected(&logs, Some(2)), elected(&logs, None)), (2, 1));
    }

    #[test]
    fn a_later_epoch_that_diverges_from_the_last_leader_was_never_committed() {
        assert_eq!(elected(&[log(120, &[(4, 0)]), log(130, &[(4, 0), (5, 100)])], Some(1)), 1);
    }

    #[test]
    fn an_epoch_without_records_does_not_count() {
        assert_eq!(elected(&[log(50, &[(4, 0), (6, 50)]), log(100, &[(4, 0)])], Some(1)), 2);
    }

    #[test]
    fn offsets_do_not_go_back_if_retention_has_emptied_the_last_leader() {
        assert_eq!(elected(&[log(1_000, &[]), log(500, &[(2, 0)])], Some(1)), 1);
    }

    #[test]
    fn a_corrupt_log_replaces_the_last_leader_only_if_its_valid_prefix_reaches_as_far() {
        let corrupt = |valid_end_offset| ReplicaLogInfo { is_corrupt: true, valid_end_offset, ..log(100, &[(1, 0)]) };
        assert_eq!(elected(&[log(90, &[(1, 0)]), corrupt(89)], Some(1)), 1);
        assert_eq!(elected(&[log(90, &[(1, 0)]), corrupt(90)], Some(1)), 2);
        assert_eq!(elected(&[corrupt(50), log(100, &[(1, 0)])], Some(1)), 2);
    }
}
