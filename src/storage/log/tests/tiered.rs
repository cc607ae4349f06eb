//! A log whose older records are in tiered storage.

use super::*;
use crate::files::{FileKind, LEADER_EPOCH_FILE, segment_file_name};
use crate::producers::ProducerStates;
use crate::tiered::RemotePart;

fn open_tiered(dir: &Path, spec: RecoverySpec) -> (Log, RecoveryReport) {
    Log::open_tiered(dir, Arc::new(LogConfig::default()), spec, true, NOW).unwrap()
}

fn append_in(log: &mut Log, epoch: i32, bytes: &[u8]) {
    let batch = BatchToAppend { header: BatchHeader::parse(bytes).unwrap(), bytes };
    log.append(&[batch], LeaderEpoch(epoch), NOW, &AppendOptions::default()).unwrap();
}

fn epochs(log: &Log) -> Vec<(i32, i64)> {
    log.leader_epochs().iter().map(|(epoch, start)| (epoch.0, start.0)).collect()
}

/// Four segments of ten records, in the epochs 0, 1, 1 and 2. The first two are only in tiered storage.
fn half_remote(dir: &Path) -> Log {
    let (mut log, _) = open_tiered(dir, RecoverySpec::default());
    for epoch in [0, 1, 1, 2] {
        log.roll_active(NOW).unwrap();
        append_in(&mut log, epoch, &batch(10, 1));
    }
    log.set_deletable_end(Offset(20));
    assert_eq!(log.delete_copied_segments(Offset(40), NOW).unwrap().len(), 2);
    log
}

#[test]
fn the_start_offset_and_epochs_of_the_remote_part_survive_a_restart() {
    for is_clean in [true, false] {
        let dir = tempfile::tempdir().unwrap();
        let mut log = half_remote(dir.path());
        if is_clean {
            log.close_clean(NOW).unwrap();
        }
        drop(log);
        let spec = RecoverySpec { clean_shutdown: is_clean, log_start_offset: Offset(3), ..RecoverySpec::default() };
        let (log, report) = open_tiered(dir.path(), spec);
        assert_eq!((log.start_offset().0, log.local_start_offset().0), (3, 20));
        assert_eq!(epochs(&log), [(0, 3), (1, 10), (2, 30)], "{:?}", report.notes);
        assert!(matches!(log.read(Offset(19), 100, Offset(40), true), Err(ReadError::OutOfRange { .. })));
    }
}

#[test]
fn rebuilt_epochs_keep_those_of_the_remote_part() {
    let dir = tempfile::tempdir().unwrap();
    half_remote(dir.path()).close_clean(NOW).unwrap();
    std::fs::write(dir.path().join(LEADER_EPOCH_FILE), "0\n3\n0 0\n1 10\n7 30\n").unwrap();
    assert_eq!(epochs(&open_tiered(dir.path(), CLEAN).0), [(0, 0), (1, 10), (2, 30)]);
}

#[test]
fn neither_retention_nor_disk_usage_deletes_a_segment_without_a_copy() {
    let dir = tempfile::tempdir().unwrap();
    let mut log = half_remote(dir.path());
    log.set_config(Arc::new(LogConfig { retention_ms: Some(0), retention_bytes: Some(0), ..LogConfig::default() }));
    assert!(log.delete_old_segments(Offset(40), NOW + 1_000).unwrap().is_empty());
    assert!(log.delete_oldest_closed(Offset(40)).unwrap().is_none());
    log.set_deletable_end(Offset(30));
    assert!(log.delete_oldest_closed(Offset(40)).unwrap().is_some());
    assert_eq!((log.start_offset().0, log.local_start_offset().0), (0, 30));
}

#[test]
fn a_truncation_forgets_which_segments_have_a_copy() {
    let dir = tempfile::tempdir().unwrap();
    let mut log = half_remote(dir.path());
    log.set_deletable_end(Offset(30));
    log.truncate_to(Offset(30), NOW).unwrap();
    assert!(log.delete_copied_segments(Offset(30), NOW).unwrap().is_empty());
}

#[test]
fn a_truncation_into_the_remote_part_keeps_the_log_start_offset() {
    let dir = tempfile::tempdir().unwrap();
    let mut log = half_remote(dir.path());
    log.truncate_to(Offset(15), NOW).unwrap();
    let (log, _) = open_tiered(dir.path(), RecoverySpec::default());
    assert_eq!((log.start_offset().0, log.end_offset().0, epochs(&log)), (0, 0, vec![]));
}

#[test]
fn switching_off_starts_the_log_at_its_first_segment() {
    let dir = tempfile::tempdir().unwrap();
    let mut log = half_remote(dir.path());
    log.set_tiered(false).unwrap();
    assert_eq!((log.start_offset().0, epochs(&log)), (20, vec![(1, 20), (2, 30)]));
}

#[test]
fn a_log_that_starts_after_a_remote_part_indexes_the_abort_of_an_earlier_transaction() {
    let source = tempfile::tempdir().unwrap();
    let copy = tempfile::tempdir().unwrap();
    let (mut log, _) = open_tiered(source.path(), RecoverySpec::default());
    append(&mut log, &batch(4, 1));
    append(&mut log, &producer_batch(9, 0, 0, 6, true));
    log.roll_active(NOW).unwrap();
    append(&mut log, &batch(1, 1));
    std::fs::remove_file(source.path().join(segment_file_name(Offset(10), FileKind::Snapshot))).unwrap();
    let producers = ProducerStates::from_snapshot(&log.rebuild_snapshot(Offset(10)).unwrap(), NOW, i64::MAX).unwrap();
    let part = RemotePart { start: Offset(2), end: Offset(10), epochs: vec![(LeaderEpoch(0), Offset(0))], producers };

    let mut follower = open(copy.path(), LogConfig::default());
    append(&mut follower, &batch(3, 1));
    follower.restart_after_remote(&part, NOW).unwrap();
    drop(follower);
    let (mut follower, _) =
        open_tiered(copy.path(), RecoverySpec { log_start_offset: Offset(2), ..Default::default() });
    assert_eq!((follower.end_offset().0, epochs(&follower)), (10, vec![(0, 2)]));
    append(&mut follower, &marker(9, 0, false));
    let aborted = follower.aborted_transactions(Offset(2), Offset(5)).unwrap();
    assert_eq!(aborted.iter().map(|txn| (txn.first_offset.0, txn.last_offset.0)).collect::<Vec<_>>(), [(4, 10)]);
}

#[test]
fn a_corrupt_segment_is_not_copied() {
    let dir = tempfile::tempdir().unwrap();
    let log = half_remote(dir.path());
    let segment = log.segment_to_copy(Offset(20), Offset(30)).unwrap().unwrap();
    segment.verify().unwrap();
    assert!(segment.read_indexes().unwrap().producer_snapshot.is_some());
    segment.file.write_all_at(b"?", segment.size - 1).unwrap();
    assert!(matches!(segment.verify(), Err(LogError::Corrupt { .. })));
    assert!(log.segment_to_copy(Offset(30), Offset(40)).unwrap().is_none(), "the active segment");
}
