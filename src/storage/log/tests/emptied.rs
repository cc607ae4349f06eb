//! The log end offset never goes back, however the records were deleted and however the process ended.

use super::*;
use std::fs;

const SHORT_RETENTION: LogConfig = LogConfig {
    segment_bytes: 1 << 20,
    segment_ms: i64::MAX,
    segment_jitter_ms: 0,
    index_interval_bytes: 4096,
    segment_index_bytes: 1 << 20,
    retention_ms: Some(5_000),
    retention_bytes: None,
    delete_old_segments: true,
    flush_messages: None,
    flush_ms: None,
    file_delete_delay_ms: 0,
    producer_id_expiration_ms: i64::MAX,
    preallocate: false,
};
const LATER: TimestampMs = TimestampMs(NOW.0 + 1_000_000);

/// Creates a log with records at offsets 0 to 4 from an idempotent producer.
fn five_records(dir: &Path, config: LogConfig) -> Log {
    let mut log = open(dir, config);
    append(&mut log, &producer_batch(1, 0, 0, 3, false));
    append(&mut log, &producer_batch(1, 0, 3, 2, false));
    log
}

fn span(log: &Log) -> (i64, i64) {
    (log.start_offset().0, log.end_offset().0)
}

/// Reopens the log after a clean or unclean shutdown. Returns the log and the recovery notes.
fn restart(mut log: Log, config: LogConfig, clean: bool) -> (Log, Vec<String>) {
    let dir = log.dir().to_owned();
    let spec = if clean {
        let recovery_point = log.close_clean(LATER).unwrap();
        RecoverySpec { recovery_point, ..CLEAN }
    } else {
        // No checkpoint was written.
        RecoverySpec::default()
    };
    drop(log);
    let (log, report) = Log::open(&dir, Arc::new(config), spec, LATER).unwrap();
    (log, report.notes)
}

#[test]
fn a_log_emptied_by_retention_keeps_its_end_offset() {
    let by_size = LogConfig { retention_ms: None, retention_bytes: Some(0), ..SHORT_RETENTION };
    let by_hand = LogConfig { retention_ms: None, delete_old_segments: false, ..SHORT_RETENTION };
    for config in [SHORT_RETENTION, by_size, by_hand.clone()] {
        for clean in [true, false] {
            let dir = tempfile::tempdir().unwrap();
            let mut log = five_records(dir.path(), config.clone());
            if config == by_hand {
                log.delete_records(Offset(5)).unwrap();
            }
            assert_eq!(log.delete_old_segments(Offset(5), LATER).unwrap().len(), 1);
            log.purge_retired(LATER).unwrap();
            assert_eq!((span(&log), log.size()), ((5, 5), 0));
            assert!(
                dir.path().join("00000000000000000005.log").exists(),
                "the file name holds the end offset, as in Kafka"
            );
            for _ in 0..2 {
                let notes;
                (log, notes) = restart(log, config.clone(), clean);
                assert_eq!((span(&log), notes), ((5, 5), vec![]), "clean shutdown: {clean}");
            }
            assert!(append(&mut log, &producer_batch(1, 0, 3, 2, false)).duplicate, "the producer state is preserved");
            assert_eq!(append(&mut log, &producer_batch(1, 0, 5, 1, false)).first_offset, Offset(5));
        }
    }
}

#[test]
fn disk_usage_retention_of_the_last_closed_segment_keeps_the_end_offset() {
    let dir = tempfile::tempdir().unwrap();
    let mut log = five_records(dir.path(), SHORT_RETENTION);
    // The active segment has no file yet, as after a roll without a write.
    log.roll(Offset(5), NOW).unwrap();
    assert!(log.delete_oldest_closed(Offset(5)).unwrap().is_some());
    assert_eq!(span(&restart(log, SHORT_RETENTION, false).0), (5, 5));
}

#[test]
fn a_fully_truncated_log_keeps_its_offsets_after_a_restart() {
    for at in [0, 3, 5, 90] {
        let dir = tempfile::tempdir().unwrap();
        let mut log = five_records(dir.path(), SHORT_RETENTION);
        log.start_over(Offset(at), logbus_removal::DeleteCause::Requested, NOW).unwrap();
        assert_eq!(span(&log), (at, at));
        let (mut log, notes) = restart(log, SHORT_RETENTION, false);
        assert_eq!((span(&log), notes), ((at, at), vec![]));
        assert_eq!(append(&mut log, &batch(1, 1)).first_offset, Offset(at));
        assert_eq!(contents(&log), [(at, 1)]);
    }
}

/// Recreates what earlier versions left of a log emptied by retention: everything except the segment at the log end
/// offset.
fn without_segments(log: Log, clean: bool) -> std::path::PathBuf {
    let dir = log.dir().to_owned();
    if clean {
        let mut log = log;
        log.close_clean(LATER).unwrap();
    }
    for kind in ["log", "index", "timeindex"] {
        fs::remove_file(dir.join(format!("{:020}.{kind}", 5))).unwrap();
    }
    dir
}

#[test]
fn repairs_a_directory_that_an_earlier_version_left_without_segments() {
    for clean in [true, false] {
        let root = tempfile::tempdir().unwrap();
        let mut log = five_records(root.path(), SHORT_RETENTION);
        log.delete_old_segments(Offset(5), LATER).unwrap();
        log.purge_retired(LATER).unwrap();
        let dir = without_segments(log, clean);
        let spec = RecoverySpec { clean_shutdown: clean, ..RecoverySpec::default() };
        let (log, report) = Log::open(&dir, Arc::new(SHORT_RETENTION), spec, LATER).unwrap();
        assert_eq!((span(&log), log.lost_end()), ((5, 5), Offset(0)));
        assert!(report.notes.len() == 1 && report.notes[0].contains("continues at offset 5"), "{:?}", report.notes);
        let (mut log, notes) = restart(log, SHORT_RETENTION, false);
        assert_eq!((span(&log), notes), ((5, 5), vec![]), "the repair is permanent");
        assert!(append(&mut log, &producer_batch(1, 0, 3, 2, false)).duplicate, "the producer state is preserved");
    }
}

#[test]
fn each_remaining_file_reveals_the_end_offset_of_a_lost_log() {
    let emptied = |keep: &str| {
        let root = tempfile::tempdir().unwrap();
        let mut log = five_records(root.path(), SHORT_RETENTION);
        log.close_clean(NOW).unwrap();
        drop(log);
        for entry in fs::read_dir(root.path()).unwrap() {
            let path = entry.unwrap().path();
            if !path.to_string_lossy().ends_with(keep) {
                fs::remove_file(path).unwrap();
            }
        }
        root
    };
    let opened = |root: &tempfile::TempDir, spec: RecoverySpec| {
        let (log, _) = Log::open(root.path(), Arc::new(SHORT_RETENTION), spec, LATER).unwrap();
        (span(&log), log.lost_end().0)
    };
    assert_eq!(opened(&emptied("snapshot"), RecoverySpec::default()), ((0, 0), 5));
    for spec in [
        RecoverySpec { recovery_point: Offset(5), ..RecoverySpec::default() },
        RecoverySpec { high_watermark: Offset(5), ..RecoverySpec::default() },
        RecoverySpec { written: Offset(5), ..RecoverySpec::default() },
    ] {
        assert_eq!(opened(&emptied("nothing"), spec), ((0, 0), 5));
    }
}

#[test]
fn the_empty_epoch_checkpoint_of_a_new_kafka_partition_is_not_reported() {
    let dir = tempfile::tempdir().unwrap();
    for name in ["leader-epoch-checkpoint", "00000000000000000000.log"] {
        std::fs::write(dir.path().join(name), "").unwrap();
    }
    assert_eq!(reopen(dir.path(), LogConfig::default(), CLEAN).1.notes, [""; 0]);
}
