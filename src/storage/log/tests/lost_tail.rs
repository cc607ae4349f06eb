//! A system crash after a roll: the next segment's file exists, but the last batches of the closed one are lost.

use super::*;
use crate::TopicTraits;
use crate::files::{FileKind, segment_file_name};
use logbus_removal::set_aside::tails;

fn cut(dir: &Path, base: i64, kind: FileKind, size: usize) {
    let file = std::fs::File::options().write(true).open(dir.join(segment_file_name(Offset(base), kind))).unwrap();
    file.set_len(size as u64).unwrap();
}

/// Writes segments of two batches at the offsets 0, 20 and 40. The middle one keeps only this many batches. Unless the log
/// `is_compacted`, its files are like those that Apache Kafka leaves.
fn with_gap(kept: usize, is_compacted: bool) -> tempfile::TempDir {
    let dir = tempfile::tempdir().unwrap();
    let mut log = open(dir.path(), LogConfig::default());
    log.set_compacted(is_compacted);
    for base in [0, 20, 40] {
        log.roll_active(NOW).unwrap();
        for sequence in [base, base + 10] {
            append(&mut log, &producer_batch(1, 0, sequence, 10, false));
        }
    }
    drop(log);
    cut(dir.path(), 20, FileKind::Log, kept * producer_batch(1, 0, 0, 10, false).len());
    dir
}

fn recover(dir: &Path, recovery_point: i64, compacted_to: Option<i64>) -> Log {
    let spec = RecoverySpec { recovery_point: Offset(recovery_point), only_torn: true, ..RecoverySpec::default() };
    let topic = TopicTraits { is_replica: true, is_tiered: false, compacted_to: compacted_to.map(Offset) };
    Log::open_of_topic(dir, LogConfig::default().into(), spec, topic, NOW).unwrap().0
}

#[test]
fn the_log_ends_before_the_lost_batches_and_the_later_ones_are_set_aside() {
    for (kept, end) in [(0, 20), (1, 30)] {
        for (is_compacted, compacted_to) in [(false, Some(0)), (true, None)] {
            let dir = with_gap(kept, is_compacted);
            let later = std::fs::read(dir.path().join(segment_file_name(Offset(40), FileKind::Log))).unwrap();
            let mut log = recover(dir.path(), 20, compacted_to);
            let appended = append(&mut log, &producer_batch(1, 0, end, 10, false));
            assert_eq!((appended.first_offset, appended.duplicate), (Offset(end.into()), false));
            drop(log);
            let expected = Vec::from_iter((0..=i64::from(end)).step_by(10).map(|base| (base, 10)));
            assert_eq!(contents(&recover(dir.path(), 0, compacted_to)), expected);
            let [tail] = &tails(dir.path()).unwrap()[..] else { panic!("one tail is set aside") };
            assert_eq!(std::fs::read(tail.join(segment_file_name(Offset(40), FileKind::Log))).unwrap(), later);
        }
    }
}

#[test]
fn a_gap_that_compaction_may_have_left_is_kept_even_if_the_snapshots_are_torn() {
    for compacted_to in [None, Some(40)] {
        let dir = with_gap(1, false);
        cut(dir.path(), 40, FileKind::Snapshot, 0);
        assert_eq!(recover(dir.path(), 0, compacted_to).end_offset(), Offset(60));
    }
}

#[test]
fn a_gap_that_a_follower_fetched_after_a_truncation_is_kept() {
    let fetch = |log: &mut Log, base| {
        let bytes =
            batch_with(BuilderOptions { base_offset: Offset(base), ..BuilderOptions::default() }, 10, 10, NOW.0);
        let header = BatchHeader::parse(&bytes).unwrap();
        log.append_as_follower(&[BatchToAppend { header, bytes: &bytes }], NOW).unwrap();
    };
    let dir = with_gap(2, true);
    let one_batch_each = LogConfig { segment_bytes: 300, ..LogConfig::default() };
    let mut log = open(dir.path(), one_batch_each);
    log.truncate_to(Offset(30), NOW).unwrap();
    fetch(&mut log, 35);
    drop(log);
    assert_eq!(contents(&recover(dir.path(), 0, None)), [(0, 10), (10, 10), (20, 10), (35, 10)]);
}

#[test]
fn zeros_in_a_record_do_not_make_corruption_below_the_recovery_point_a_torn_write() {
    let dir = tempfile::tempdir().unwrap();
    let mut log = open(dir.path(), LogConfig::default());
    for _ in 0..5 {
        let mut batch = BatchBuilder::new(BuilderOptions::default());
        batch.append(&RecordToWrite { timestamp: NOW, key: None, value: Some(&[0; 2_000]), headers: &[] });
        append(&mut log, &batch.build().unwrap());
    }
    drop(log);
    let path = dir.path().join(segment_file_name(Offset(0), FileKind::Log));
    let mut bytes = std::fs::read(&path).unwrap();
    bytes[2_200] ^= 1;
    std::fs::write(&path, &bytes).unwrap();
    let spec = RecoverySpec { recovery_point: Offset(5), only_torn: true, ..RecoverySpec::default() };
    let refused = Log::open(dir.path(), LogConfig::default().into(), spec, NOW).unwrap_err();
    assert!(refused.to_string().contains("valid batches follow"), "{refused}");
    assert_eq!(std::fs::read(&path).unwrap(), bytes);
}

#[test]
fn retention_keeps_a_segment_whose_time_index_lost_its_last_entries() {
    let dir = tempfile::tempdir().unwrap();
    let config = LogConfig { retention_ms: Some(1_000), index_interval_bytes: 1, ..LogConfig::default() };
    let mut log = open(dir.path(), config.clone());
    for timestamp in [NOW.0 - 900, NOW.0 - 900, NOW.0] {
        append(&mut log, &batch_with(BuilderOptions::default(), 1, 10, timestamp));
    }
    log.close_clean(NOW).unwrap();
    cut(dir.path(), 0, FileKind::TimeIndex, 12);
    let (mut log, _) = reopen(dir.path(), config, RecoverySpec { clean_shutdown: true, ..RecoverySpec::default() });
    assert_eq!(log.delete_old_segments(Offset(3), NOW + 500).unwrap(), []);
    assert_eq!(log.delete_old_segments(Offset(3), NOW + 2_000).unwrap().len(), 1);
}

#[test]
fn a_log_without_its_first_segment_keeps_its_start_and_counts_as_corrupt() {
    let dir = with_gap(2, false);
    std::fs::remove_file(dir.path().join(segment_file_name(Offset(0), FileKind::Log))).unwrap();
    let log = recover(dir.path(), 60, Some(0));
    assert_eq!((log.start_offset(), log.damaged(), log.end_offset()), (Offset(0), Some(Offset(0)), Offset(60)));
}

#[test]
fn a_segment_that_retention_renamed_is_not_missing_after_an_interrupted_recovery() {
    let dir = with_gap(2, false);
    let first = dir.path().join(segment_file_name(Offset(0), FileKind::Log));
    std::fs::rename(&first, first.with_added_extension("deleted")).unwrap();
    // Recovery fails when it cannot remove this.
    let obstacle = dir.path().join("leader-epoch-checkpoint.tmp");
    std::fs::create_dir(&obstacle).unwrap();
    assert!(Log::open(dir.path(), LogConfig::default().into(), RecoverySpec::default(), NOW).is_err());
    std::fs::remove_dir(&obstacle).unwrap();

    let log = recover(dir.path(), 60, Some(0));
    assert_eq!((log.start_offset(), log.end_offset()), (Offset(20), Offset(60)));
    assert!(!first.with_added_extension("deleted").exists());
}

#[test]
fn a_log_that_was_once_compacted_keeps_its_gaps_without_any_checkpoint() {
    let dir = with_gap(1, false);
    let mut log = recover(dir.path(), 60, None);
    log.set_compacted(true);
    log.close_clean(NOW).unwrap();
    let log = recover(dir.path(), 0, Some(0));
    assert_eq!((log.end_offset(), log.damaged()), (Offset(60), None));
}

#[test]
fn segments_that_tiering_deleted_are_not_missing_after_it_is_switched_off() {
    let dir = with_gap(2, false);
    let mut log = recover(dir.path(), 60, Some(0));
    log.set_tiered(true).unwrap();
    log.set_deletable_end(Offset(20));
    assert_eq!(log.delete_copied_segments(Offset(20), NOW).unwrap().len(), 1);
    log.close_clean(NOW).unwrap();
    let log = recover(dir.path(), 60, Some(0));
    assert_eq!((log.start_offset(), log.damaged()), (Offset(20), None));
}
