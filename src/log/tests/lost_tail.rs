//! A system crash after a roll: the next segment's file exists, but the last batches of the closed one are lost.

use super::*;
use crate::files::{FileKind, segment_file_name};

fn cut(dir: &Path, base: i64, kind: FileKind, size: usize) {
    let file = std::fs::File::options().write(true).open(dir.join(segment_file_name(Offset(base), kind))).unwrap();
    file.set_len(size as u64).unwrap();
}

/// Writes segments of two batches at the offsets 0, 20 and 40. The middle one keeps only this many batches.
fn with_gap(kept: usize) -> tempfile::TempDir {
    let dir = tempfile::tempdir().unwrap();
    let mut log = open(dir.path(), LogConfig::default());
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

/// Replaces the middle segment with a copy, as compaction does. Apache Kafka's files have no attribute either.
fn rewrite(dir: &Path) {
    let path = dir.join(segment_file_name(Offset(20), FileKind::Log));
    let bytes = std::fs::read(&path).unwrap();
    std::fs::remove_file(&path).unwrap();
    std::fs::write(&path, bytes).unwrap();
}

fn recover(dir: &Path, recovery_point: i64) -> Log {
    let spec = RecoverySpec { recovery_point: Offset(recovery_point), only_torn: true, ..RecoverySpec::default() };
    reopen(dir, LogConfig::default(), spec).0
}

fn assert_ends_at(dir: &Path, end: i32) {
    let mut log = recover(dir, 20);
    let appended = append(&mut log, &producer_batch(1, 0, end, 10, false));
    assert_eq!((appended.first_offset, appended.duplicate), (Offset(end.into()), false));
    drop(log);
    assert_eq!(contents(&recover(dir, 0)), Vec::from_iter((0..=i64::from(end)).step_by(10).map(|base| (base, 10))));
}

#[test]
fn the_log_ends_before_the_lost_batches_although_the_later_files_are_whole() {
    for (kept, end) in [(0, 20), (1, 30)] {
        assert_ends_at(with_gap(kept).path(), end);
    }
}

#[test]
fn without_the_attribute_another_lost_file_shows_the_loss() {
    for (kept, end) in [(0, 20), (1, 30)] {
        for also_lost in [FileKind::Log, FileKind::Snapshot] {
            let dir = with_gap(kept);
            rewrite(dir.path());
            cut(dir.path(), 40, also_lost, 0);
            assert_ends_at(dir.path(), end);
        }
    }
}

#[test]
fn a_gap_that_compaction_may_have_left_is_kept() {
    let dir = with_gap(1);
    rewrite(dir.path());
    assert_eq!(recover(dir.path(), 0).end_offset(), Offset(60));
    cut(dir.path(), 40, FileKind::Snapshot, 0);
    assert_eq!(recover(dir.path(), 40).end_offset(), Offset(60));
}

#[test]
fn a_gap_that_a_follower_fetched_after_a_truncation_is_kept() {
    let fetch = |log: &mut Log, base| {
        let bytes =
            batch_with(BuilderOptions { base_offset: Offset(base), ..BuilderOptions::default() }, 10, 10, NOW.0);
        let header = BatchHeader::parse(&bytes).unwrap();
        log.append_as_follower(&[BatchToAppend { header, bytes: &bytes }], NOW).unwrap();
    };
    let dir = with_gap(2);
    let one_batch_each = LogConfig { segment_bytes: 300, ..LogConfig::default() };
    let mut log = open(dir.path(), one_batch_each);
    log.truncate_to(Offset(30), NOW).unwrap();
    fetch(&mut log, 35);
    drop(log);
    cut(dir.path(), 35, FileKind::Snapshot, 0);
    assert_eq!(contents(&recover(dir.path(), 0)), [(0, 10), (10, 10), (20, 10), (35, 10)]);
}
