//! After a kill, recovery does not scan the data below the last unsynced checkpoint.

use super::*;

/// Simulates a kill, which keeps everything that was written. Returns the log end offset.
fn killed(log: Log) -> Offset {
    let end = log.end_offset();
    drop(log);
    end
}

#[test]
fn after_a_kill_only_data_after_the_unsynced_checkpoint_is_scanned() {
    let dir = tempfile::tempdir().unwrap();
    let config = LogConfig { segment_bytes: 20_000, index_interval_bytes: 200, ..LogConfig::default() };
    let mut log = open(dir.path(), config.clone());
    let mut sequence = 0;
    let mut write = |log: &mut Log, n: i32| {
        for _ in 0..n {
            append(log, &producer_batch(1, 0, sequence, 2, false));
            sequence += 2;
        }
    };
    write(&mut log, 600);
    assert!(log.segment_count() > 2 && log.uncheckpointed_bytes() > 0);
    log.checkpoint_unsynced().unwrap();
    let written = log.written_offset();
    assert_eq!((log.uncheckpointed_bytes(), written, log.recovery_point()), (0, log.end_offset(), Offset(0)));
    write(&mut log, 5);
    let tail_bytes = log.uncheckpointed_bytes();
    let before = contents(&log);
    let end = killed(log);

    let (mut log, report) = reopen(dir.path(), config.clone(), RecoverySpec { written, ..RecoverySpec::default() });
    assert!(report.notes.is_empty(), "{:?}", report.notes);
    assert!(
        (tail_bytes..tail_bytes + 1000).contains(&report.scanned_bytes),
        "{} for {tail_bytes}",
        report.scanned_bytes
    );
    assert_eq!((log.end_offset(), log.recovery_point()), (end, Offset(0)), "the recovery point does not advance");
    assert_eq!(log.uncheckpointed_bytes(), report.scanned_bytes, "the scanned bytes still need a checkpoint");
    assert_eq!(contents(&log), before);
    let again = producer_batch(1, 0, sequence - 2, 2, false);
    assert!(append(&mut log, &again).duplicate, "the producer state is preserved");

    let whole = killed(log);
    let (log, report) = reopen(dir.path(), config, RecoverySpec::default());
    assert_eq!(log.end_offset(), whole);
    assert!(report.scanned_bytes > 20 * tail_bytes, "without a written offset the whole log is scanned");
}

#[test]
fn a_torn_append_after_the_checkpoint_is_truncated() {
    let dir = tempfile::tempdir().unwrap();
    let mut log = open(dir.path(), LogConfig::default());
    (0..50).for_each(|_| assert!(append(&mut log, &batch(1, 50)).bytes > 0));
    log.checkpoint_unsynced().unwrap();
    let written = log.written_offset();
    append(&mut log, &batch(1, 50));
    let before = contents(&log);
    append(&mut log, &batch(1, 50));
    drop(log);
    let path = dir.path().join(LOG);
    let bytes = fs::read(&path).unwrap();
    fs::write(&path, &bytes[..bytes.len() - 1]).unwrap();
    let (log, report) = reopen(dir.path(), LogConfig::default(), RecoverySpec { written, ..RecoverySpec::default() });
    assert_eq!(contents(&log), before);
    assert_eq!(report.notes.len(), 1, "{:?}", report.notes);
}

#[test]
fn a_written_offset_that_the_files_contradict_is_ignored() {
    let dir = tempfile::tempdir().unwrap();
    let config = LogConfig { segment_bytes: 1000, ..LogConfig::default() };
    let mut log = open(dir.path(), config.clone());
    (0..40).for_each(|_| assert!(append(&mut log, &batch(1, 50)).bytes > 0));
    log.checkpoint_unsynced().unwrap();
    let written = log.written_offset();
    let last = log.active_base_offset();
    let second = log.segments().nth(1).unwrap().0;
    drop(log);
    // Delete the last segment and corrupt an earlier one, which a kill cannot cause.
    for kind in ["log", "index", "timeindex"] {
        fs::remove_file(dir.path().join(format!("{:020}.{kind}", last.0))).unwrap();
    }
    let path = dir.path().join(format!("{:020}.log", second.0));
    let mut bytes = fs::read(&path).unwrap();
    bytes[batch(1, 50).len() + 80] ^= 1;
    fs::write(&path, &bytes).unwrap();
    let (log, report) = reopen(dir.path(), config, RecoverySpec { written, ..RecoverySpec::default() });
    assert_eq!(log.end_offset(), second + 1, "{:?}", report.notes);
    assert!(report.notes[0].contains("checkpointed written offset"), "{:?}", report.notes);
}
