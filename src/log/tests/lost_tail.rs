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

fn recover(dir: &Path, recovery_point: i64) -> Log {
    let spec = RecoverySpec { recovery_point: Offset(recovery_point), only_torn: true, ..RecoverySpec::default() };
    reopen(dir, LogConfig::default(), spec).0
}

#[test]
fn the_log_ends_before_the_lost_batches_and_accepts_them_again() {
    for (kept, end) in [(0, 20), (1, 30)] {
        for also_lost in [FileKind::Log, FileKind::Snapshot] {
            let dir = with_gap(kept);
            cut(dir.path(), 40, also_lost, 0);
            let mut log = recover(dir.path(), 20);
            let appended = append(&mut log, &producer_batch(1, 0, end, 10, false));
            assert_eq!((appended.first_offset, appended.duplicate), (Offset(end.into()), false));
            drop(log);
            assert_eq!(contents(&recover(dir.path(), 0)).len(), 3 + kept);
        }
    }
}

#[test]
fn a_gap_that_compaction_may_have_left_is_kept() {
    let dir = with_gap(1);
    assert_eq!(recover(dir.path(), 0).end_offset(), Offset(60));
    cut(dir.path(), 40, FileKind::Snapshot, 0);
    assert_eq!(recover(dir.path(), 40).end_offset(), Offset(60));
}
