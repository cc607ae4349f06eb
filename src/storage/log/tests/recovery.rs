mod written_offset;

use super::*;
use std::fs;

const LOG: &str = "00000000000000000000.log";

fn write_log(dir: &Path, batches: usize) -> Vec<(i64, i32)> {
    let mut log = open(dir, LogConfig::default());
    (0..batches).for_each(|i| assert!(append(&mut log, &batch(1 + i % 3, 50)).bytes > 0));
    contents(&log)
}

#[test]
fn a_clean_close_needs_no_scan() {
    let dir = tempfile::tempdir().unwrap();
    let mut log = open(dir.path(), LogConfig { segment_bytes: 2000, ..LogConfig::default() });
    (0..50).for_each(|i| assert!(append(&mut log, &producer_batch(1, 0, i * 2, 2, false)).bytes > 0));
    let before = contents(&log);
    assert_eq!(log.close_clean(NOW).unwrap(), Offset(100));
    let (mut log, report) = reopen(dir.path(), LogConfig::default(), CLEAN);
    assert_eq!(report, RecoveryReport::default());
    assert_eq!((log.end_offset(), log.recovery_point()), (Offset(100), Offset(100)));
    assert_eq!(contents(&log), before);
    assert!(append(&mut log, &producer_batch(1, 0, 98, 2, false)).duplicate);
    assert!(!append(&mut log, &producer_batch(1, 0, 100, 2, false)).duplicate);
}

#[test]
fn a_producers_last_five_batches_survive_restart_and_truncation() {
    let dir = tempfile::tempdir().unwrap();
    // Small segments, so that the five batches span two of them.
    let config = LogConfig { segment_bytes: 400, ..LogConfig::default() };
    let mut log = open(dir.path(), config.clone());
    for i in 0..12 {
        append(&mut log, &producer_batch(1, 0, i * 2, 2, false));
        append(&mut log, &producer_batch(2, 0, i, 1, false));
    }
    log.close_clean(NOW).unwrap();
    let (mut log, _) = reopen(dir.path(), config, CLEAN);
    for i in 7..12 {
        assert!(append(&mut log, &producer_batch(1, 0, i * 2, 2, false)).duplicate, "batch {i} of producer 1");
        assert!(append(&mut log, &producer_batch(2, 0, i, 1, false)).duplicate, "batch {i} of producer 2");
    }
    assert!(try_append(&mut log, &producer_batch(1, 0, 12, 2, false)).is_err(), "the sixth batch is not retained");
    log.truncate_to(Offset(33), NOW).unwrap();
    assert!(
        append(&mut log, &producer_batch(1, 0, 14, 2, false)).duplicate,
        "the remaining batches are still detected after a truncation"
    );
}

#[test]
fn truncates_a_tail_torn_at_any_byte() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("p");
    let before = write_log(&path, 4);
    let whole = fs::read(path.join(LOG)).unwrap();
    let last = batch(1, 50).len();
    for cut in 1..=last {
        fs::remove_dir_all(&path).unwrap();
        fs::create_dir(&path).unwrap();
        fs::write(path.join(LOG), &whole[..whole.len() - cut]).unwrap();
        let (mut log, report) = reopen(&path, LogConfig::default(), RecoverySpec::default());
        assert_eq!(contents(&log), before[..3], "cut by {cut}");
        assert_eq!(report.truncated_bytes, (last - cut) as u64);
        assert_eq!(report.notes.len(), usize::from(cut < last), "{:?}", report.notes);
        append(&mut log, &batch(1, 50));
        assert_eq!(contents(&log), before);
    }
}

#[test]
fn truncates_trailing_garbage_and_zeros() {
    let dir = tempfile::tempdir().unwrap();
    for (name, tail) in [("zeros", vec![0u8; 5000]), ("ones", vec![0xff; 300]), ("text", b"hello world".repeat(9))] {
        let path = dir.path().join(name);
        let before = write_log(&path, 10);
        let mut bytes = fs::read(path.join(LOG)).unwrap();
        let good = bytes.len();
        bytes.extend_from_slice(&tail);
        fs::write(path.join(LOG), &bytes).unwrap();
        let (log, report) = reopen(&path, LogConfig::default(), RecoverySpec::default());
        assert_eq!(contents(&log), before);
        assert_eq!(report.truncated_bytes, tail.len() as u64);
        assert!(report.notes[0].contains(&format!("at position {good},")), "{:?}", report.notes);
        assert_eq!(fs::metadata(path.join(LOG)).unwrap().len(), good as u64);
    }
}

#[test]
fn a_flipped_bit_truncates_the_log_and_deletes_later_segments() {
    let dir = tempfile::tempdir().unwrap();
    let mut log = open(dir.path(), LogConfig { segment_bytes: 1000, ..LogConfig::default() });
    (0..40).for_each(|_| assert!(append(&mut log, &batch(1, 50)).bytes > 0));
    assert!(log.segment_count() > 3);
    let second = log.segments().nth(1).unwrap().0;
    drop(log);
    let path = dir.path().join(format!("{:020}.log", second.0));
    let mut bytes = fs::read(&path).unwrap();
    bytes[batch(1, 50).len() + 80] ^= 1;
    fs::write(&path, &bytes).unwrap();
    let (mut log, report) = reopen(dir.path(), LogConfig::default(), RecoverySpec::default());
    assert_eq!(log.end_offset(), second + 1);
    assert_eq!(report.notes.len(), 2, "{:?}", report.notes);
    assert!(report.notes[0].contains("CRC mismatch") && report.notes[1].contains("segments after an invalid batch"));
    assert_eq!(log.segment_count(), 2);
    append(&mut log, &batch(1, 50));
    assert_eq!(contents(&log).len() as i64, log.end_offset().0);
}

#[test]
fn a_missing_index_is_rebuilt_byte_for_byte() {
    let dir = tempfile::tempdir().unwrap();
    let mut log = open(dir.path(), LogConfig { segment_bytes: 60_000, ..LogConfig::default() });
    (0..60).for_each(|i| assert!(append(&mut log, &batch_at(1, 2000, i * 7 % 31)).bytes > 0));
    log.close_clean(NOW).unwrap();
    for name in ["00000000000000000000.index", "00000000000000000000.timeindex"] {
        let path = dir.path().join(name);
        let original = fs::read(&path).unwrap();
        assert!(!original.is_empty());
        fs::remove_file(&path).unwrap();
        let (mut log, report) = reopen(dir.path(), LogConfig::default(), CLEAN);
        assert_eq!(report.notes, [format!("rebuilt missing index {name}")]);
        assert_eq!(fs::read(&path).unwrap(), original);
        log.close_clean(NOW).unwrap();
    }
}

#[test]
fn a_checkpoint_shortens_the_recovery_of_a_log_whose_appends_are_all_synced() {
    let dir = tempfile::tempdir().unwrap();
    let mut log = open(dir.path(), LogConfig::default());
    let size = batch(1, 2000).len() as u64;
    for timestamp in 0..100 {
        append(&mut log, &batch_at(1, 2000, timestamp));
    }
    log.flush(Offset(100), NOW).unwrap();
    assert!(log.needs_checkpoint() && log.flush_ticket().unwrap().is_none());

    log.checkpoint_unsynced().unwrap();
    let ticket = log.flush_ticket().unwrap().expect("the indexes need a sync");
    log.flushed(&ticket, ticket.sync(), NOW).unwrap();
    assert!(!log.needs_checkpoint() && log.flush_ticket().unwrap().is_none());

    drop(log);
    let spec = RecoverySpec { recovery_point: Offset(100), ..RecoverySpec::default() };
    let (_, report) = reopen(dir.path(), LogConfig::default(), spec);
    assert!(report.scanned_bytes <= 4 * size, "{} of {}", report.scanned_bytes, 100 * size);
}

#[test]
fn only_data_after_the_checkpoint_is_scanned() {
    let dir = tempfile::tempdir().unwrap();
    let mut log = open(dir.path(), LogConfig::default());
    let size = batch(1, 2000).len() as u64;
    (0..100).for_each(|i| assert!(append(&mut log, &batch_at(1, 2000, i)).bytes > 0));
    let recovery_point = log.checkpoint(NOW).unwrap();
    assert_eq!(recovery_point, Offset(100));
    (100..110).for_each(|i| assert!(append(&mut log, &batch_at(1, 2000, i)).bytes > 0));
    let before = contents(&log);
    drop(log);
    let spec = RecoverySpec { recovery_point, ..RecoverySpec::default() };
    let (log, report) = reopen(dir.path(), LogConfig::default(), spec);
    assert!(report.notes.is_empty(), "{:?}", report.notes);
    assert!(report.scanned_bytes <= 14 * size, "{} of {}", report.scanned_bytes, 110 * size);
    assert_eq!(contents(&log), before);
    assert_eq!(log.recovery_point(), recovery_point);
    // The rebuilt indexes match those from a full scan.
    let index = fs::read(dir.path().join("00000000000000000000.index")).unwrap();
    let times = fs::read(dir.path().join("00000000000000000000.timeindex")).unwrap();
    drop(log);
    let _ = reopen(dir.path(), LogConfig::default(), RecoverySpec::default());
    assert_eq!(fs::read(dir.path().join("00000000000000000000.index")).unwrap(), index);
    assert_eq!(fs::read(dir.path().join("00000000000000000000.timeindex")).unwrap(), times);
}

#[test]
fn a_checkpoint_that_is_too_low_or_too_high_is_harmless() {
    let dir = tempfile::tempdir().unwrap();
    let before = write_log(dir.path(), 200);
    for point in [0, 7, 399, 100_000] {
        let spec = RecoverySpec { recovery_point: Offset(point), ..RecoverySpec::default() };
        let (log, report) = reopen(dir.path(), LogConfig::default(), spec);
        assert_eq!(contents(&log), before);
        let too_high = point > log.end_offset().0;
        assert_eq!(report.notes.iter().any(|note| note.contains("ignored")), too_high, "{:?}", report.notes);
        if too_high {
            assert!(report.scanned_bytes >= log.size(), "the whole segment is scanned");
            assert_eq!(log.recovery_point(), log.end_offset());
        }
    }
}

#[test]
fn detects_a_checkpoint_beyond_a_torn_tail() {
    let dir = tempfile::tempdir().unwrap();
    let before = write_log(dir.path(), 200);
    let path = dir.path().join(LOG);
    let spec = RecoverySpec { recovery_point: Offset(399), ..RecoverySpec::default() };
    drop(reopen(dir.path(), LogConfig::default(), spec));
    let len = fs::metadata(&path).unwrap().len();
    fs::OpenOptions::new().write(true).open(&path).unwrap().set_len(len - 10).unwrap();
    let (log, report) = reopen(dir.path(), LogConfig::default(), spec);
    assert_eq!(contents(&log), before[..199]);
    assert!(
        report.notes.iter().any(|note| note.contains("ignored the checkpointed recovery point")),
        "{:?}",
        report.notes
    );
}

#[test]
fn a_half_written_snapshot_is_discarded_and_the_state_rebuilt() {
    let dir = tempfile::tempdir().unwrap();
    let mut log = open(dir.path(), LogConfig { segment_bytes: 500, ..LogConfig::default() });
    (0..20).for_each(|i| assert!(append(&mut log, &producer_batch(1, 0, i * 2, 2, false)).bytes > 0));
    log.close_clean(NOW).unwrap();
    let path = dir.path().join("00000000000000000040.snapshot");
    let whole = fs::read(&path).unwrap();
    fs::write(&path, &whole[..whole.len() - 20]).unwrap();
    let (mut log, report) = reopen(dir.path(), LogConfig::default(), CLEAN);
    assert_eq!(report.notes.len(), 1);
    assert!(report.notes[0].starts_with("discarded 00000000000000000040.snapshot"), "{:?}", report.notes);
    assert!(append(&mut log, &producer_batch(1, 0, 38, 2, false)).duplicate);
    log.close_clean(NOW).unwrap();
}

#[test]
fn a_half_written_snapshot_is_reported_even_if_a_full_scan_does_not_need_it() {
    let dir = tempfile::tempdir().unwrap();
    let mut log = open(dir.path(), LogConfig { segment_bytes: 500, ..LogConfig::default() });
    (0..20).for_each(|i| assert!(append(&mut log, &producer_batch(1, 0, i * 2, 2, false)).bytes > 0));
    let newest = log.active_base_offset();
    drop(log);
    let name = format!("{:020}.snapshot", newest.0);
    let path = dir.path().join(&name);
    let whole = fs::read(&path).unwrap();
    fs::write(&path, &whole[..whole.len() / 2]).unwrap();
    let (mut log, report) = reopen(dir.path(), LogConfig::default(), RecoverySpec::default());
    assert_eq!(report.notes.len(), 1, "{:?}", report.notes);
    assert!(report.notes[0].starts_with(&format!("discarded {name}")), "{:?}", report.notes);
    assert!(!path.exists());
    assert!(append(&mut log, &producer_batch(1, 0, 38, 2, false)).duplicate);
    // The latest remaining snapshot is valid, so recovery after a clean shutdown reports nothing.
    log.close_clean(NOW).unwrap();
    assert_eq!(reopen(dir.path(), LogConfig::default(), CLEAN).1, RecoveryReport::default());
}

#[test]
fn producers_and_aborted_transactions_survive_a_crash() {
    let dir = tempfile::tempdir().unwrap();
    let config = LogConfig { segment_bytes: 600, ..LogConfig::default() };
    let mut log = open(dir.path(), config.clone());
    for i in 0..10 {
        append(&mut log, &producer_batch(1, 0, i * 2, 2, true));
        append(&mut log, &producer_batch(2, 0, i, 1, true));
        append(&mut log, &marker(1, 0, i % 2 == 0));
        append(&mut log, &marker(2, 0, i % 3 == 0));
    }
    append(&mut log, &producer_batch(1, 0, 20, 2, true));
    let end = log.end_offset();
    let aborted = log.aborted_transactions(Offset(0), end).unwrap();
    assert_eq!(aborted.len(), 5 + 6);
    let stable = log.last_stable_offset(end);
    assert_eq!(stable, end + -2);
    let point = Offset(17);
    drop(log);
    for recovery_point in [Offset(0), point, end] {
        let spec = RecoverySpec { recovery_point, ..RecoverySpec::default() };
        let (mut log, report) = reopen(dir.path(), config.clone(), spec);
        assert!(report.notes.is_empty(), "{:?}", report.notes);
        assert_eq!(log.aborted_transactions(Offset(0), end).unwrap(), aborted);
        assert_eq!(log.last_stable_offset(end), stable);
        assert!(append(&mut log, &producer_batch(1, 0, 20, 2, true)).duplicate);
    }
}

#[test]
fn leader_epochs_are_rebuilt_if_their_file_is_damaged() {
    let dir = tempfile::tempdir().unwrap();
    let mut log = open(dir.path(), LogConfig::default());
    for epoch in [0, 0, 3, 4] {
        let bytes = batch(2, 10);
        let header = BatchHeader::parse(&bytes).unwrap();
        let batch = BatchToAppend { header, bytes: &bytes };
        log.append(&[batch], LeaderEpoch(epoch), NOW, &AppendOptions::default()).unwrap();
    }
    let epochs = log.leader_epochs().to_vec();
    assert_eq!(epochs.len(), 3);
    log.close_clean(NOW).unwrap();
    fs::write(dir.path().join("leader-epoch-checkpoint"), "0\n9\n").unwrap();
    let (log, report) = reopen(dir.path(), LogConfig::default(), CLEAN);
    assert_eq!(log.leader_epochs(), epochs);
    assert_eq!(report.notes.len(), 1);
    assert_eq!(fs::read_to_string(dir.path().join("leader-epoch-checkpoint")).unwrap(), "0\n3\n0 0\n3 4\n4 6\n");
}

#[test]
fn a_log_that_ends_below_its_start_offset_restarts_there() {
    let dir = tempfile::tempdir().unwrap();
    write_log(dir.path(), 5);
    let spec = RecoverySpec { log_start_offset: Offset(500), ..RecoverySpec::default() };
    let (mut log, report) = reopen(dir.path(), LogConfig::default(), spec);
    assert_eq!((log.start_offset(), log.end_offset()), (Offset(500), Offset(500)));
    assert!(report.notes.iter().any(|note| note.contains("restarted the log there")), "{:?}", report.notes);
    assert_eq!(append(&mut log, &batch(1, 1)).first_offset, Offset(500));
}

#[test]
fn leftovers_of_deletion_compaction_and_replacement_are_cleared() {
    let dir = tempfile::tempdir().unwrap();
    let before = write_log(dir.path(), 5);
    let log_bytes = fs::read(dir.path().join(LOG)).unwrap();
    for name in [
        "00000000000000000000.log.deleted",
        "00000000000000000003.log.cleaned",
        "00000000000000000003.log.swap",
        "leader-epoch-checkpoint.tmp",
        "00000000000000000777.timeindex",
    ] {
        fs::write(dir.path().join(name), b"x").unwrap();
    }
    let (log, _) = reopen(dir.path(), LogConfig::default(), RecoverySpec::default());
    assert_eq!(contents(&log), before);
    drop(log);
    let mut names: Vec<_> =
        fs::read_dir(dir.path()).unwrap().map(|e| e.unwrap().file_name().into_string().unwrap()).collect();
    names.sort();
    let kept = ["00000000000000000000.index", LOG, "00000000000000000000.timeindex", "leader-epoch-checkpoint"];
    assert_eq!(names, kept);

    // A completed `.swap` file replaces the segments that it covers.
    fs::write(dir.path().join("00000000000000000000.log.swap"), &log_bytes[..batch(1, 50).len()]).unwrap();
    let (log, report) = reopen(dir.path(), LogConfig::default(), RecoverySpec::default());
    assert_eq!(contents(&log), before[..1]);
    assert!(report.notes[0].contains("completed an interrupted compaction"), "{:?}", report.notes);
}

#[test]
fn a_corrupt_index_is_detected_on_use() {
    let dir = tempfile::tempdir().unwrap();
    let mut log = open(dir.path(), LogConfig { index_interval_bytes: 300, ..LogConfig::default() });
    (0..50).for_each(|_| assert!(append(&mut log, &batch(2, 50)).bytes > 0));
    let before = contents(&log);
    log.close_clean(NOW).unwrap();
    let path = dir.path().join("00000000000000000000.index");
    let whole = fs::read(&path).unwrap();
    let mut shifted = whole.clone();
    shifted.as_chunks_mut::<8>().0.iter_mut().for_each(|entry| entry[7] ^= 4);
    for corrupt in [vec![0; whole.len()], vec![0xff; 64], shifted] {
        fs::write(&path, &corrupt).unwrap();
        let (log, _) = reopen(dir.path(), LogConfig::default(), CLEAN);
        assert_eq!(log.end_offset(), Offset(100));
        for &(base, _) in &before {
            let slice = log.read(Offset(base + 1), 1, Offset(100), true).unwrap().unwrap();
            assert_eq!(bytes_of(&slice)[..8], base.to_be_bytes());
        }
    }
}

proptest::proptest! {
    #![proptest_config(proptest::prelude::ProptestConfig::with_cases(100))]
    #[test]
    fn a_corrupt_segment_recovers_to_a_prefix_and_accepts_appends(
        at in proptest::prelude::any::<proptest::sample::Index>(),
        with in proptest::collection::vec(proptest::prelude::any::<u8>(), 1..40),
    ) {
        let dir = tempfile::tempdir().unwrap();
        let before = write_log(dir.path(), 20);
        let path = dir.path().join(LOG);
        let mut bytes = fs::read(&path).unwrap();
        let at = at.index(bytes.len());
        let n = with.len().min(bytes.len() - at);
        bytes[at..at + n].copy_from_slice(&with[..n]);
        fs::write(&path, &bytes).unwrap();
        // The offline reader must reach the end of the file without failing.
        let mut reader = inspect::SegmentReader::open(&path).unwrap();
        loop {
            match reader.next_batch().unwrap() {
                inspect::SegmentStep::Batch(batch) => drop(reader.load(&batch, 1 << 20).unwrap()),
                inspect::SegmentStep::Torn { .. } => {}
                inspect::SegmentStep::End => break,
            }
        }
        let (mut log, _) = reopen(dir.path(), LogConfig::default(), RecoverySpec::default());
        let after = contents(&log);
        // The CRC does not cover the base offset and leader epoch, so corruption there may go undetected. Offsets must
        // still be in order.
        proptest::prop_assert!(after.len() <= before.len());
        proptest::prop_assert!(after.windows(2).all(|w| w[0].0 < w[1].0));
        let end = log.end_offset();
        proptest::prop_assert_eq!(append(&mut log, &batch(1, 1)).first_offset, end);
    }
}

#[test]
fn a_log_without_a_directory_touches_no_disk_before_its_first_append() {
    let root = tempfile::tempdir().unwrap();
    let dir = root.path().join("t-0");
    let mut log = Log::new_lazy(&dir, Arc::new(LogConfig::default()), Offset(0), NOW);
    log.assign_epoch_start(LeaderEpoch(3), Offset(0)).unwrap();
    log.checkpoint_unsynced().unwrap();
    log.release_idle().unwrap();
    assert!(log.delete_old_segments(Offset(0), NOW).unwrap().is_empty());
    assert_eq!(log.close_clean(NOW).unwrap(), Offset(0));
    assert_eq!((log.latest_epoch(), dir.exists()), (Some(LeaderEpoch(3)), false));
    let bytes = batch(2, 10);
    let header = BatchHeader::parse(&bytes).unwrap();
    log.append(&[BatchToAppend { header, bytes: &bytes }], LeaderEpoch(3), NOW, &AppendOptions::default()).unwrap();
    let before = contents(&log);
    log.close_clean(NOW).unwrap();
    let (log, report) = reopen(&dir, LogConfig::default(), CLEAN);
    assert_eq!((contents(&log), report), (before, RecoveryReport::default()));
    assert_eq!(log.leader_epochs(), [(LeaderEpoch(3), Offset(0))]);
}

#[test]
fn a_leader_epoch_is_written_with_its_first_record() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("leader-epoch-checkpoint");
    let mut log = open(dir.path(), LogConfig::default());
    append(&mut log, &batch(2, 10));
    let before = fs::read_to_string(&file).unwrap();
    log.assign_epoch_start(LeaderEpoch(4), Offset(2)).unwrap();
    assert_eq!(log.latest_epoch(), Some(LeaderEpoch(4)));
    assert_eq!(fs::read_to_string(&file).unwrap(), before);
    let bytes = batch(1, 10);
    let header = BatchHeader::parse(&bytes).unwrap();
    log.append(&[BatchToAppend { header, bytes: &bytes }], LeaderEpoch(4), NOW, &AppendOptions::default()).unwrap();
    assert_eq!(fs::read_to_string(&file).unwrap(), "0\n2\n0 0\n4 2\n");
}

#[test]
fn the_epoch_file_is_synced_before_records_count_as_durable() {
    let dir = tempfile::tempdir().unwrap();
    let mut log = open(dir.path(), LogConfig::default());
    append_in_epoch(&mut log, 1);
    log.flush(log.end_offset(), NOW).unwrap();
    append_in_epoch(&mut log, 1);
    assert!(!log.flush_ticket().unwrap().unwrap().syncs_directory(), "only records were added");
    append_in_epoch(&mut log, 4);
    let under_way = log.flush_ticket().unwrap().unwrap();
    assert!(under_way.syncs_directory());
    append_in_epoch(&mut log, 5);
    log.flushed(&under_way, under_way.sync(), NOW).unwrap();
    assert!(log.flush_ticket().unwrap().unwrap().syncs_directory(), "the earlier sync does not cover a later epoch");
}

#[test]
fn epochs_lost_in_a_system_crash_are_rebuilt_from_the_batches() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("leader-epoch-checkpoint");
    let mut log = open(dir.path(), LogConfig::default());
    (1..=4).for_each(|epoch| append_in_epoch(&mut log, epoch));
    let before = log.leader_epochs().to_vec();
    log.close_clean(NOW).unwrap();
    for left in ["", "0\n1\n1 0\n", "0\n2\n1 0\n9 2\n"] {
        fs::write(&file, left).unwrap();
        for spec in [CLEAN, RecoverySpec::default()] {
            let (log, _) = reopen(dir.path(), LogConfig::default(), spec);
            assert_eq!(log.leader_epochs(), before, "{left:?}");
        }
    }
    fs::remove_file(&file).unwrap();
    assert_eq!(reopen(dir.path(), LogConfig::default(), CLEAN).0.leader_epochs(), before);
}

#[test]
fn rebuilding_an_index_keeps_the_epochs_of_later_segments() {
    let dir = tempfile::tempdir().unwrap();
    let config = LogConfig { segment_bytes: 200, ..LogConfig::default() };
    let mut log = open(dir.path(), config.clone());
    (1..=6).for_each(|epoch| append_in_epoch(&mut log, epoch));
    assert!(log.segment_count() > 2);
    let before = log.leader_epochs().to_vec();
    log.close_clean(NOW).unwrap();
    fs::remove_file(dir.path().join("00000000000000000000.index")).unwrap();
    let (log, report) = reopen(dir.path(), config, CLEAN);
    assert_eq!((log.leader_epochs(), report.notes.len()), (&before[..], 1), "{:?}", report.notes);
}

#[test]
fn epochs_are_right_whichever_segments_recovery_scans() {
    let config = LogConfig { segment_bytes: 200, ..LogConfig::default() };
    let crashed = |at| RecoverySpec { recovery_point: Offset(at), ..RecoverySpec::default() };
    let specs = [CLEAN, crashed(0), crashed(10), crashed(16)];
    let cases = [0, 1, 2].into_iter().flat_map(|start| [0, 4, 12].map(|unindexed| (Offset(start), unindexed)));
    for ((start, unindexed), spec) in cases.flat_map(|case| specs.map(|spec| (case, spec))) {
        let dir = tempfile::tempdir().unwrap();
        let mut log = open(dir.path(), config.clone());
        (1..=8).for_each(|epoch| append_in_epoch(&mut log, epoch));
        log.delete_records(start).unwrap();
        let before = log.leader_epochs().to_vec();
        log.close_clean(NOW).unwrap();
        fs::remove_file(dir.path().join(format!("{unindexed:020}.index"))).unwrap();
        let spec = RecoverySpec { log_start_offset: start, ..spec };
        let (log, _) = reopen(dir.path(), config.clone(), spec);
        assert_eq!(log.leader_epochs(), before, "segment {unindexed} has no index, {spec:?}");
    }
}

/// Writes a log whose epoch 1 was compacted away, as were the first batches of epoch 2. Returns its epoch file.
fn write_compacted_log(dir: &Path) -> &'static str {
    let mut log = open(dir, LogConfig::default());
    for (epoch, base_offset) in [(0, 0), (2, 122), (3, 124)] {
        let mut bytes = batch(2, 10);
        let header = BatchHeader::parse(&bytes).unwrap();
        let header = BatchHeader { base_offset: Offset(base_offset), leader_epoch: LeaderEpoch(epoch), ..header };
        bytes[..logbus_wire::batch::HEADER_LEN].copy_from_slice(&header.encode());
        log.append_as_follower(&[BatchToAppend { header, bytes: &bytes }], NOW).unwrap();
    }
    log.close_clean(NOW).unwrap();
    "0\n4\n0 0\n1 10\n2 22\n3 124\n"
}

#[test]
fn no_start_changes_the_epochs_of_a_healthy_compacted_log() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("leader-epoch-checkpoint");
    let epochs = write_compacted_log(dir.path());
    fs::write(&file, epochs).unwrap();
    for spec in [CLEAN, RecoverySpec::default()] {
        let (_, report) = reopen(dir.path(), LogConfig::default(), spec);
        assert_eq!((fs::read_to_string(&file).unwrap().as_str(), report.notes), (epochs, Vec::new()));
    }
}

#[test]
fn a_correction_keeps_the_epochs_that_no_batch_contradicts() {
    for spec in [CLEAN, RecoverySpec::default()] {
        for (right, wrong) in [("3 124", "3 125"), ("3 124", "7 124"), ("1 10", "1 1")] {
            let dir = tempfile::tempdir().unwrap();
            let file = dir.path().join("leader-epoch-checkpoint");
            fs::write(&file, write_compacted_log(dir.path()).replace(right, wrong)).unwrap();
            reopen(dir.path(), LogConfig::default(), spec);
            let corrected = fs::read_to_string(&file).unwrap();
            assert!(corrected.ends_with("\n2 22\n3 124\n") && !corrected.contains("\n1 1\n"), "{wrong}: {corrected}");
        }
    }
}

fn append_in_epoch(log: &mut Log, epoch: i32) {
    let bytes = batch(2, 10);
    let header = BatchHeader::parse(&bytes).unwrap();
    log.append(&[BatchToAppend { header, bytes: &bytes }], LeaderEpoch(epoch), NOW, &AppendOptions::default()).unwrap();
}

#[test]
fn producer_state_survives_delete_records() {
    let dir = tempfile::tempdir().unwrap();
    let config = LogConfig { segment_bytes: 1500, ..LogConfig::default() };
    let mut log = open(dir.path(), config.clone());
    (0..12).for_each(|i| assert!(append(&mut log, &producer_batch(1, 0, i * 2, 2, false)).bytes > 0));
    let end = log.end_offset();
    let next = log.producer_states().get(ProducerId(1)).unwrap().next_sequence();
    assert!(log.delete_records(end).unwrap());
    drop(log);
    // After a kill the whole last segment is scanned, so replay starts from the snapshot before it.
    let spec = RecoverySpec { log_start_offset: end, ..RecoverySpec::default() };
    let (mut log, _) = reopen(dir.path(), config, spec);
    assert_eq!((log.start_offset(), log.end_offset()), (end, end));
    assert_eq!(log.producer_states().get(ProducerId(1)).map(|entry| entry.next_sequence()), Some(next));
    assert!(append(&mut log, &producer_batch(1, 0, 22, 2, false)).duplicate, "the last batch, sent again");
    assert!(!append(&mut log, &producer_batch(1, 0, 24, 2, false)).duplicate);
}
