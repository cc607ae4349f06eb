//! Tests the rounds of a flusher that has threads.

use super::*;
use crate::runtime::partitions::partition::flusher::{Handover, MAX_ROUNDS};

fn partitions_in(log_dir: &Path, count: i32) -> Vec<Arc<Partition>> {
    let home = home_in(log_dir, MAX_ROUNDS);
    Vec::from_iter((0..count).map(|index| partition_in(Arc::clone(&home), index, LogPresence::New, 1, &[1])))
}

/// Appends a record, and returns the wait for its sync.
fn produce(partition: &Arc<Partition>) -> Settled {
    let appended = match partition.produce(batch(None), Acks::Leader, 9, NOW).unwrap() {
        Produced::Now(appended) => appended,
        Produced::Soon(appending) => appending.blocking_recv().unwrap().unwrap(),
    };
    appended.durable.unwrap()
}

#[test]
fn the_logs_of_one_request_are_handed_over_together_and_all_become_durable() {
    let root = tempfile::tempdir().unwrap();
    let partitions = partitions_in(root.path(), 200);

    let handover = Handover::begin();
    let syncs = Vec::from_iter(partitions.iter().map(produce));
    assert_eq!(partitions[0].home.load().flusher.waiting(), 200);
    drop(handover);

    for (partition, sync) in partitions.iter().zip(syncs) {
        assert_eq!(sync.blocking_recv(), Ok(Ok(())));
        assert_eq!(partition.lock().log.recovery_point(), Offset(1));
    }
}

#[test]
fn a_log_that_a_checkpoint_is_syncing_holds_back_no_other_log_of_its_round() {
    let root = tempfile::tempdir().unwrap();
    let partitions = partitions_in(root.path(), 20);
    let checkpoint = partitions[0].syncing.lock();

    let handover = Handover::begin();
    let mut syncs = Vec::from_iter(partitions.iter().map(produce));
    drop(handover);
    for sync in syncs.drain(1..) {
        assert_eq!(sync.blocking_recv(), Ok(Ok(())));
    }
    assert_eq!(syncs[0].try_recv(), Err(TryRecvError::Empty));

    drop(checkpoint);
    assert_eq!(syncs.remove(0).blocking_recv(), Ok(Ok(())));
}

#[test]
fn no_append_of_concurrent_producers_is_forgotten_or_acknowledged_early() {
    let root = tempfile::tempdir().unwrap();
    let partitions = partitions_in(root.path(), 12);

    std::thread::scope(|scope| {
        for producer in 0..8 {
            let partitions = &partitions;
            scope.spawn(move || {
                for request in 0..100 {
                    let written = &partitions[..1 + (producer * request) % partitions.len()];
                    let ends = Vec::from_iter(written.iter().map(|partition| partition.lock().log.end_offset()));
                    let syncs = Vec::from_iter(written.iter().map(produce));

                    for ((partition, end), sync) in written.iter().zip(ends).zip(syncs) {
                        assert_eq!(sync.blocking_recv(), Ok(Ok(())));
                        assert!(partition.lock().log.recovery_point() > end);
                    }
                }
            });
        }
    });
}
