mod coalescing;

use super::*;
use crate::producers::ProducerRefusal;
use logbus_wire::batch::{TimestampType, validate_crc};

#[test]
fn append_assigns_offsets_and_epoch_and_leaves_bodies_unchanged() {
    let dir = tempfile::tempdir().unwrap();
    let mut log = open(dir.path(), LogConfig::default());
    let sent = batch(3, 20);
    let header = BatchHeader::parse(&sent).unwrap();
    let info = log
        .append(
            &[BatchToAppend { header, bytes: &sent }, BatchToAppend { header, bytes: &sent }],
            LeaderEpoch(5),
            NOW,
            &AppendOptions::default(),
        )
        .unwrap();
    assert_eq!((info.first_offset.0, info.last_offset.0, info.bytes), (0, 5, 2 * sent.len() as u64));
    let slice = log.read(Offset(0), 1 << 20, Offset(6), true).unwrap().unwrap();
    let bytes = bytes_of(&slice);
    let second = &bytes[sent.len()..];
    let stored = validate_crc(second).unwrap();
    assert_eq!((stored.base_offset.0, stored.leader_epoch.0), (3, 5));
    assert_eq!(second[16..], sent[16..]);
    assert_eq!(log.leader_epochs(), [(LeaderEpoch(5), Offset(0))]);
}

#[test]
fn log_append_time_is_set_with_a_valid_crc() {
    let dir = tempfile::tempdir().unwrap();
    let mut log = open(dir.path(), LogConfig::default());
    let sent = batch(3, 20);
    let header = BatchHeader::parse(&sent).unwrap();
    let options = AppendOptions { log_append_time: Some(TimestampMs(99)), ..AppendOptions::default() };
    log.append(&[BatchToAppend { header, bytes: &sent }], LeaderEpoch(0), NOW, &options).unwrap();
    let bytes = bytes_of(&log.read(Offset(0), 1 << 20, Offset(3), true).unwrap().unwrap());
    let stored = validate_crc(&bytes).unwrap();
    assert_eq!((stored.timestamp_type(), stored.max_timestamp.0), (TimestampType::LogAppendTime, 99));
}

#[test]
fn reads_return_whole_batches_within_the_offset_and_size_limits() {
    let dir = tempfile::tempdir().unwrap();
    for released in [false, true] {
        let mut log =
            open(&dir.path().join(released.to_string()), LogConfig { segment_bytes: 20_000, ..LogConfig::default() });
        let size = batch(10, 20).len();
        (0..200).for_each(|_| assert!(append(&mut log, &batch(10, 20)).bytes > 0));
        if released {
            log.release_idle().unwrap();
        }
        assert!(log.segment_count() > 2);
        for offset in [0, 5, 9, 10, 555, 1999] {
            let slice = log.read(Offset(offset), 3 * size, Offset(2000), true).unwrap().unwrap();
            let found = batches_of(&slice);
            assert_eq!(found[0], offset / 10 * 10, "starts with the batch of {offset}");
            assert!(found.len() <= 3);
            assert!(found.last().unwrap() + 10 <= slice.upper_bound.0);
        }
        let slice = log.read(Offset(40), 1 << 20, Offset(60), true).unwrap().unwrap();
        assert_eq!(batches_of(&slice), [40, 50]);
        assert_eq!(slice.upper_bound, Offset(60));
        // A batch that contains the max offset is excluded.
        assert_eq!(batches_of(&log.read(Offset(40), 1 << 20, Offset(65), true).unwrap().unwrap()), [40, 50]);
        assert!(log.read(Offset(2000), 100, Offset(2000), true).unwrap().is_none());
        assert!(log.read(Offset(60), 100, Offset(60), true).unwrap().is_none());
        assert!(log.read(Offset(0), size - 1, Offset(2000), false).unwrap().is_none());
        let first = log.read(Offset(0), 1, Offset(2000), true).unwrap().unwrap();
        assert_eq!(batches_of(&first), [0]);
        assert!(matches!(log.read(Offset(2001), 1, Offset(2000), true), Err(ReadError::OutOfRange { .. })));
        assert_eq!(contents(&log).len(), 200);
    }
}

#[test]
fn finds_every_offset_with_a_sparse_index() {
    let dir = tempfile::tempdir().unwrap();
    let mut log = open(dir.path(), LogConfig { index_interval_bytes: 300, ..LogConfig::default() });
    let mut bases = Vec::new();
    for i in 0..300 {
        let info = append(&mut log, &batch(1 + i % 7, 5 + i * 13 % 200));
        bases.push((info.first_offset.0, info.last_offset.0));
    }
    for released in [false, true] {
        if released {
            log.release_idle().unwrap();
        }
        for &(base, last) in &bases {
            for offset in [base, last] {
                let slice = log.read(Offset(offset), 700, log.end_offset(), true).unwrap().unwrap();
                assert_eq!(batches_of(&slice)[0], base);
            }
        }
    }
}

#[test]
fn adds_an_index_entry_once_the_interval_is_exceeded() {
    let dir = tempfile::tempdir().unwrap();
    let overhead = batch(1, 2000).len() - 2000;
    for (first, entries) in [(4096, 0), (4097, 1)] {
        let dir = dir.path().join(first.to_string());
        let mut log = open(&dir, LogConfig::default());
        append(&mut log, &batch(1, first - overhead));
        append(&mut log, &batch(1, 100));
        log.close_clean(NOW).unwrap();
        let index = std::fs::read(dir.join("00000000000000000000.index")).unwrap();
        assert_eq!(index.len(), entries * 8, "after {first} bytes");
        if entries == 1 {
            assert_eq!(index[..], [0, 0, 0, 1, 0, 0, 0x10, 0x01]);
        }
    }
}

#[test]
fn a_follower_appends_batches_that_exceed_the_segment_size() {
    let dir = tempfile::tempdir().unwrap();
    let mut log = open(dir.path(), LogConfig { segment_bytes: 500, ..LogConfig::default() });
    for (offset, size) in [(0, 1000), (1, 10), (2, 1000), (3, 1000)] {
        let bytes = batch(1, size);
        let header = BatchHeader { base_offset: Offset(offset), ..BatchHeader::parse(&bytes).unwrap() };
        log.append_as_follower(&[BatchToAppend { header, bytes: &bytes }], NOW).unwrap();
    }
    assert_eq!((log.segment_count(), contents(&log)), (4, vec![(0, 1), (1, 1), (2, 1), (3, 1)]));
}

#[test]
fn segments_roll_by_size_time_index_and_offset_span() {
    let dir = tempfile::tempdir().unwrap();
    let size = batch(1, 100).len() as u64;
    let mut log = open(&dir.path().join("size"), LogConfig { segment_bytes: 2 * size, ..LogConfig::default() });
    (0..5).for_each(|_| assert!(append(&mut log, &batch(1, 100)).bytes > 0));
    assert_eq!(log.segments().map(|s| s.0.0).collect::<Vec<_>>(), [0, 2, 4]);
    assert!(matches!(try_append(&mut log, &batch(1, 1000)), Err(AppendError::TooLarge { .. })));

    let mut log = open(&dir.path().join("time"), LogConfig { segment_ms: 1000, ..LogConfig::default() });
    for timestamp in [0, 1000, 1001, 1500, 2002] {
        append(&mut log, &batch_at(1, 10, timestamp));
    }
    assert_eq!(log.segments().map(|s| s.0.0).collect::<Vec<_>>(), [0, 2, 4]);

    let config = LogConfig { segment_index_bytes: 24, index_interval_bytes: 0, ..LogConfig::default() };
    let mut log = open(&dir.path().join("index"), config);
    (0..6).for_each(|i| assert!(append(&mut log, &batch_at(1, 10, i)).bytes > 0));
    assert_eq!(log.segments().map(|s| s.0.0).collect::<Vec<_>>(), [0, 2, 4]);

    let mut log = open(&dir.path().join("span"), LogConfig::default());
    append(&mut log, &batch(1, 10));
    let far = batch_with(BuilderOptions { base_offset: Offset(1 << 31), ..BuilderOptions::default() }, 1, 10, NOW.0);
    let header = BatchHeader::parse(&far).unwrap();
    log.append_as_follower(&[BatchToAppend { header, bytes: &far }], NOW).unwrap();
    assert_eq!(log.segments().map(|s| s.0.0).collect::<Vec<_>>(), [0, 1], "the new segment leaves no gap");
    assert_eq!(log.end_offset().0, (1 << 31) + 1);
    assert_eq!(contents(&log), [(0, 1), (1 << 31, 1)]);
}

#[test]
fn a_follower_keeps_offsets_and_refuses_those_below_its_end() {
    let dir = tempfile::tempdir().unwrap();
    let mut log = open(dir.path(), LogConfig::default());
    let at = |offset| {
        batch_with(
            BuilderOptions { base_offset: Offset(offset), leader_epoch: LeaderEpoch(3), ..BuilderOptions::default() },
            2,
            10,
            NOW.0,
        )
    };
    let mut follow = |offset| {
        let bytes = at(offset);
        let header = BatchHeader::parse(&bytes).unwrap();
        log.append_as_follower(&[BatchToAppend { header, bytes: &bytes }], NOW)
    };
    follow(100).unwrap();
    follow(110).unwrap();
    assert!(matches!(follow(111), Err(AppendError::OutOfOrderOffset { expected: Offset(112), .. })));
    assert_eq!(log.end_offset(), Offset(112));
    assert_eq!(log.leader_epochs(), [(LeaderEpoch(3), Offset(100))]);
    // A read at an offset in the gap returns the next batch.
    assert_eq!(batches_of(&log.read(Offset(105), 1 << 20, Offset(112), true).unwrap().unwrap()), [110]);
}

#[test]
fn a_duplicate_batch_returns_its_original_offsets() {
    let dir = tempfile::tempdir().unwrap();
    let mut log = open(dir.path(), LogConfig::default());
    append(&mut log, &batch(5, 10));
    append(&mut log, &producer_batch(1, 0, 0, 3, false));
    append(&mut log, &producer_batch(1, 0, 3, 2, false));
    let again = append(&mut log, &producer_batch(1, 0, 0, 3, false));
    assert!(again.duplicate);
    assert_eq!((again.first_offset.0, again.last_offset.0), (5, 7));
    assert_eq!(log.end_offset(), Offset(10));
    assert!(matches!(try_append(&mut log, &producer_batch(1, 0, 9, 1, false)), Err(AppendError::Producer(_))));
    assert!(append(&mut log, &batch(1, 1)).bytes > 0, "a rejected batch does not fence the log");
}

#[test]
fn finds_the_aborted_transactions_that_overlap_a_range() {
    let dir = tempfile::tempdir().unwrap();
    let mut log = open(dir.path(), LogConfig { segment_bytes: 400, ..LogConfig::default() });
    append(&mut log, &producer_batch(1, 0, 0, 2, true)); // 0-1
    append(&mut log, &producer_batch(2, 0, 0, 2, true)); // 2-3
    assert_eq!(log.last_stable_offset(Offset(4)), Offset(0));
    append(&mut log, &marker(1, 0, false)); // 4
    append(&mut log, &marker(2, 0, true)); // 5
    append(&mut log, &producer_batch(1, 0, 2, 2, true)); // 6-7
    append(&mut log, &marker(1, 0, false)); // 8
    assert_eq!(log.last_stable_offset(Offset(9)), Offset(9));
    assert_eq!(log.last_stable_offset(Offset(8)), Offset(6));
    let aborted = |from, to| -> Vec<(i64, i64, i64)> {
        let found = log.aborted_transactions(Offset(from), Offset(to)).unwrap();
        found.iter().map(|t| (t.first_offset.0, t.last_offset.0, t.last_stable_offset.0)).collect()
    };
    assert_eq!(aborted(0, 9), [(0, 4, 2), (6, 8, 9)]);
    assert_eq!(aborted(0, 6), [(0, 4, 2)]);
    assert_eq!(aborted(5, 9), [(6, 8, 9)]);
    assert_eq!(aborted(5, 6), []);
}

#[test]
fn a_failed_write_fences_the_log() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("gone");
    let mut log = open(&path, LogConfig::default());
    std::fs::remove_dir_all(&path).unwrap();
    let error = try_append(&mut log, &batch(1, 1)).unwrap_err();
    assert!(matches!(&error, AppendError::Log(LogError::Io { .. })), "{error}");
    std::fs::create_dir(&path).unwrap();
    let error = try_append(&mut log, &batch(1, 1)).unwrap_err();
    assert!(matches!(&error, AppendError::Log(LogError::Fenced { .. })), "{error}");
    assert!(log.flush(Offset(1), NOW).is_err());
}

#[test]
fn an_idle_log_opens_and_creates_no_files() {
    let dir = tempfile::tempdir().unwrap();
    let mut log = open(dir.path(), LogConfig::default());
    assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 0);
    append(&mut log, &batch(1, 1));
    let open_files = || {
        let fds = std::fs::read_dir("/proc/self/fd").unwrap();
        fds.filter(|fd| std::fs::read_link(fd.as_ref().unwrap().path()).is_ok_and(|to| to.starts_with(dir.path())))
            .count()
    };
    assert_eq!(open_files(), 1);
    log.release_idle().unwrap();
    assert_eq!(open_files(), 0);
    append(&mut log, &batch(1, 1));
    assert_eq!(contents(&log), [(0, 1), (1, 1)]);
    drop(log);
    let (log, _) = reopen(dir.path(), LogConfig::default(), RecoverySpec::default());
    assert_eq!(open_files(), 0, "a reopened log has no open files either");
    assert_eq!(contents(&log), [(0, 1), (1, 1)]);
}

#[test]
fn a_failed_sync_fences_the_log_and_is_not_tried_again() {
    let dir = tempfile::tempdir().unwrap();
    let mut log = open(dir.path(), LogConfig { flush_messages: Some(3), ..LogConfig::default() });
    assert!(!append(&mut log, &batch(2, 1)).flush_due);
    assert!(append(&mut log, &batch(1, 1)).flush_due);
    let ticket = log.flush_ticket().unwrap().unwrap();
    assert_eq!(ticket.up_to(), Offset(3));
    let failure =
        LogError::Io { action: "sync", path: dir.path().into(), source: std::io::Error::other("disk on fire") };
    assert!(log.flushed(&ticket, Err(failure), NOW).is_err());
    assert_eq!(log.recovery_point(), Offset(0));
    assert!(log.fence_cause().is_some_and(|cause| cause.contains("disk on fire")));
    assert!(matches!(log.flush_ticket(), Err(LogError::Fenced { .. })));
    assert!(matches!(try_append(&mut log, &batch(1, 1)), Err(AppendError::Log(LogError::Fenced { .. }))));
    assert_eq!(contents(&log), [(0, 2), (2, 1)], "existing records are still readable");
}

#[test]
fn records_are_synced_while_an_index_waits_for_free_space() {
    let dir = tempfile::tempdir().unwrap();
    let mut log = open(dir.path(), LogConfig::default());
    append(&mut log, &producer_batch(7, 0, 0, 1, true));
    append(&mut log, &marker(7, 0, false));
    log.has_pending_indexes = true;

    let ticket = log.flush_ticket().unwrap().expect("the marker needs a sync");
    assert!(ticket.syncs_records());
    log.flushed(&ticket, ticket.sync(), NOW).unwrap();
    assert_eq!(log.recovery_point(), Offset(0), "recovery must rebuild the index");

    assert_eq!(log.checkpoint(NOW).unwrap(), Offset(2));
}

#[test]
fn a_segment_whose_sync_runs_out_of_space_has_a_failed_disk_and_not_a_full_one() {
    let is_full = |action, file: &str| {
        LogError::Io { action, path: file.into(), source: std::io::ErrorKind::StorageFull.into() }.is_full()
    };

    assert!(!is_full("sync", "t-0/00000000000000000000.log"));
    assert!(is_full("write to", "t-0/00000000000000000000.log"));
    assert!(is_full("sync", "t-0/00000000000000000000.log.cleaned"), "the cleaner discards this file");
}

#[test]
fn a_failed_sync_of_the_directory_fences_the_log_whatever_its_caller_does() {
    let dir = tempfile::tempdir().unwrap();
    let mut log = open(dir.path(), LogConfig::default());
    append(&mut log, &batch(1, 1));
    drop(dir);
    assert!(log.sync_entries_now().is_err());
    assert!(matches!(try_append(&mut log, &batch(1, 1)), Err(AppendError::Log(LogError::Fenced { .. }))));
}

#[test]
fn a_start_offset_whose_marker_failed_to_sync_does_not_count_as_stored() {
    let dir = tempfile::tempdir().unwrap();
    let mut log = open(dir.path(), LogConfig::default());
    append(&mut log, &batch(2, 1));
    log.delete_records(Offset(1)).unwrap();
    let marker = crate::markers::Marker::StartsAt;
    log.markers.add(dir.path(), marker, Offset(1)).unwrap();
    drop(dir);
    assert!(matches!(log.set_marker(marker, Offset(1)), Err(LogError::Io { action: "sync", .. })));
    assert!(matches!(log.store_start_offset(), Err(LogError::Fenced { .. })));
}

#[test]
fn a_successful_sync_does_not_hide_a_concurrent_failure() {
    let dir = tempfile::tempdir().unwrap();
    let mut log = open(dir.path(), LogConfig::default());
    append(&mut log, &batch(1, 1));
    let first = log.flush_ticket().unwrap().unwrap();
    let second = log.flush_ticket().unwrap().unwrap();
    let failure = LogError::Io { action: "sync", path: dir.path().into(), source: std::io::Error::other("lost") };
    assert!(log.flushed(&first, Err(failure), NOW).is_err());
    assert!(matches!(log.flushed(&second, second.sync(), NOW), Err(LogError::Fenced { .. })));
    assert_eq!(log.recovery_point(), Offset(0));
}

#[test]
fn every_flush_syncs_the_directory_until_one_succeeds() {
    let dir = tempfile::tempdir().unwrap();
    let mut log = open(dir.path(), LogConfig::default());
    append(&mut log, &batch(1, 1));
    let under_way = log.flush_ticket().unwrap().unwrap();
    let later = log.flush_ticket().unwrap().unwrap();
    assert!(under_way.syncs_directory() && later.syncs_directory());
    log.flushed(&under_way, under_way.sync(), NOW).unwrap();
    append(&mut log, &batch(1, 1));
    assert!(!log.flush_ticket().unwrap().unwrap().syncs_directory());
}

#[test]
fn a_sync_started_before_a_truncation_does_not_advance_the_recovery_point() {
    let dir = tempfile::tempdir().unwrap();
    let mut log = open(dir.path(), LogConfig::default());
    append(&mut log, &batch(2, 1));
    append(&mut log, &batch(2, 1));
    let ticket = log.flush_ticket().unwrap().unwrap();
    log.truncate_to(Offset(2), NOW).unwrap();
    append(&mut log, &batch(2, 1));
    log.flushed(&ticket, ticket.sync(), NOW).unwrap();
    assert_eq!(log.recovery_point(), Offset(0));
}

#[test]
fn an_idle_log_takes_less_than_a_kibibyte() {
    assert!(size_of::<Log>() + size_of::<crate::segment::Segment>() < 768);
}

#[test]
fn a_resident_range_is_read_without_blocking() {
    let dir = tempfile::tempdir().unwrap();
    let mut log = open(dir.path(), LogConfig::default());
    append(&mut log, &batch(3, 100));
    let slice = log.read(Offset(0), 1 << 20, log.end_offset(), true).unwrap().unwrap();
    assert!(slice.is_resident());
    assert_eq!(slice.read_if_resident().unwrap().unwrap(), bytes_of(&slice));
    assert_eq!(slice.first(10).len, 10);
    slice.warm(&mut [0; 7]).unwrap();
}

#[test]
fn a_range_of_an_old_segment_with_a_gap_in_the_page_cache_is_not_resident() {
    // Use the source tree, because the temporary directory may be a tmpfs, which never evicts pages.
    let file = Arc::new(tempfile::tempfile_in(env!("CARGO_MANIFEST_DIR")).unwrap());
    // The pages of one large write may be cached and evicted in folios of 2 MiB.
    let len = 16 << 20;
    std::os::unix::fs::FileExt::write_all_at(&*file, &vec![7; len], 0).unwrap();
    file.sync_data().unwrap();
    let segment_base = Offset(0);
    let upper_bound = Offset(1);
    let old = FileSlice { file, position: 0, len, segment_base, hot: false, upper_bound, unchecked: None };
    let evict = |from: usize, len: usize| {
        logbus_platform::file::evict(&old.file, from as u64, std::num::NonZeroU64::new(len as u64))
    };
    assert!(old.is_resident());
    // The probe triggers read-ahead, which a fast disk may complete before the probe returns. So try several times.
    let gap_is_seen = (0..50).any(|_| {
        evict(len / 4, len / 2).unwrap();
        !old.is_resident()
    });
    // The portable version evicts nothing.
    assert_eq!(gap_is_seen, !logbus_platform::IS_PORTABLE);
}

#[test]
fn a_segment_with_transactions_is_not_written_back_early() {
    let root = tempfile::tempdir().unwrap();
    let mut log = open(root.path(), LogConfig::default());
    append(&mut log, &producer_batch(7, 0, 0, 1, false));
    assert!(log.take_dirty(1).is_some());
    append(&mut log, &producer_batch(8, 0, 0, 1, true));
    assert_eq!(log.take_dirty(1), None);
}

#[test]
fn the_sync_after_a_roll_covers_the_closed_segments_and_does_not_postpone_flush_ms() {
    let root = tempfile::tempdir().unwrap();
    let mut log = open(root.path(), LogConfig { segment_bytes: 2_500, flush_ms: Some(100), ..LogConfig::default() });
    let rolls = [(); 4].map(|()| {
        append(&mut log, &batch(1, 1000));
        log.take_has_rolled()
    });
    assert_eq!(rolls, [false, false, true, false]);

    let ticket = log.closed_segments_ticket().unwrap().unwrap();
    log.flushed(&ticket, ticket.sync(), NOW + 99).unwrap();
    assert_eq!(log.recovery_point(), Offset(2));
    assert!(log.closed_segments_ticket().unwrap().is_none());
    assert!(log.flush_due(NOW + 100));
}

#[test]
fn dirty_ranges_are_returned_once_and_survive_the_deletion_of_their_file() {
    let root = tempfile::tempdir().unwrap();
    let one = batch(1, 1000);
    let size = one.len() as u64;
    let mut log = open(root.path(), LogConfig::default());
    append(&mut log, &one);
    assert_eq!(log.take_dirty(2 * size), None, "below the minimum size");
    append(&mut log, &one);
    let range = log.take_dirty(2 * size).unwrap();
    assert_eq!(log.take_dirty(1), None);
    range.write_back(size / 3).unwrap();
    log.truncate_to(Offset::ZERO, NOW).unwrap();
    (0..2).for_each(|_| _ = append(&mut log, &one));
    assert_eq!(log.take_dirty(1).as_ref(), Some(&range), "the range that was truncated and rewritten");
    root.close().unwrap();
    range.write_back(size).unwrap();
}

#[test]
fn appended_ranges_are_reported_once_across_segments() {
    let root = tempfile::tempdir().unwrap();
    let one = batch(1, 1000);
    let size = one.len() as u64;
    let mut log = open(root.path(), LogConfig { segment_bytes: 3 * size, ..LogConfig::default() });
    append(&mut log, &one);
    assert!(log.take_appended(2 * size).unwrap().is_empty(), "below the minimum size");
    (0..4).for_each(|_| _ = append(&mut log, &one));
    assert_eq!(log.segment_count(), 2);
    let lengths = |log: &mut Log| log.take_appended(1).unwrap().iter().map(CachedRange::len).collect::<Vec<_>>();
    assert_eq!(lengths(&mut log), [3 * size, 2 * size]);
    assert_eq!(lengths(&mut log), [0; 0]);
    append(&mut log, &one);
    assert_eq!(lengths(&mut log), [size]);
    log.truncate_to(Offset(4), NOW).unwrap();
    append(&mut log, &one);
    assert_eq!(lengths(&mut log), [size], "the range that was truncated and rewritten");
}

#[test]
fn only_the_last_small_batch_of_a_leader_is_served_from_memory() {
    let dir = tempfile::tempdir().unwrap();
    let mut log = open(dir.path(), LogConfig::default());
    let last = |log: &Log| log.read(log.end_offset() + -1, 1, log.end_offset(), true).unwrap().unwrap();
    append(&mut log, &batch(1, 100));
    let first = last(&log);
    append(&mut log, &batch(1, 100));
    let second = last(&log);
    assert_eq!((log.bytes_in_memory(&first), log.bytes_in_memory(&second)), (None, Some(&bytes_of(&second)[..])));

    // A follower replaces the batch with another of the same size.
    log.truncate_to(Offset(1), NOW).unwrap();
    assert_eq!(log.bytes_in_memory(&second), None);
    let bytes = batch_at(1, 100, NOW.0 + 1);
    let header =
        BatchHeader { base_offset: Offset(1), leader_epoch: LeaderEpoch(1), ..BatchHeader::parse(&bytes).unwrap() };
    log.append_as_follower(&[BatchToAppend { header, bytes: &bytes }], NOW).unwrap();
    assert_eq!((last(&log).len, log.bytes_in_memory(&last(&log))), (second.len, None));
}

#[test]
fn large_batches_and_idle_logs_keep_no_copy_in_memory() {
    let dir = tempfile::tempdir().unwrap();
    let mut log = open(dir.path(), LogConfig::default());
    let last = |log: &Log| log.read(log.end_offset() + -1, 1, log.end_offset(), true).unwrap().unwrap();
    append(&mut log, &batch(1, 5000));
    assert_eq!(log.bytes_in_memory(&last(&log)), None);
    append(&mut log, &batch(1, 100));
    let small = last(&log);
    assert!(log.bytes_in_memory(&small).is_some());
    log.release_idle().unwrap();
    assert_eq!(log.bytes_in_memory(&small), None);
}
