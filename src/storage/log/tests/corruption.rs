//! Tests of corrupt data in a log.

use super::*;
use std::fs;

const LOG: &str = "00000000000000000000.log";
const TORN_ONLY: RecoverySpec = RecoverySpec { only_torn: true, ..UNCLEAN };
const UNCLEAN: RecoverySpec = RecoverySpec { clean_shutdown: false, ..CLEAN };

/// Writes a log of single-record batches. Returns the size of one batch.
fn write_log(dir: &Path, batches: usize) -> usize {
    let mut log = open(dir, LogConfig { index_interval_bytes: 1, ..LogConfig::default() });
    let one = batch(1, 600);
    (0..batches).for_each(|_| assert!(append(&mut log, &one).bytes > 0));
    log.close_clean(NOW).unwrap();
    one.len()
}

fn edit_segment(dir: &Path, edit: impl FnOnce(&mut Vec<u8>)) {
    let mut bytes = fs::read(dir.join(LOG)).unwrap();
    edit(&mut bytes);
    fs::write(dir.join(LOG), bytes).unwrap();
}

#[test]
fn valid_batches_after_a_corrupt_one_are_not_truncated() {
    let dir = tempfile::tempdir().unwrap();
    let one = write_log(dir.path(), 9);
    edit_segment(dir.path(), |bytes| bytes[4 * one + 100] ^= 4);
    let before = fs::read(dir.path().join(LOG)).unwrap();
    let refused = Log::open(dir.path(), Arc::default(), TORN_ONLY, NOW).unwrap_err().to_string();
    let expected = format!("invalid batch at position {}, offset 4 (", 4 * one);
    assert!(refused.contains(&expected) && refused.contains(&format!("follow at position {}", 5 * one)), "{refused}");
    assert!(fs::read(dir.path().join(LOG)).unwrap() == before, "nothing is changed");
    let (log, _) = reopen(dir.path(), LogConfig::default(), UNCLEAN);
    assert_eq!(log.end_offset(), Offset(4), "truncation is allowed if other replicas have the data");
}

#[test]
fn a_torn_write_is_truncated_even_if_a_later_page_reached_the_disk() {
    for (name, edit) in [
        ("nothing after", (|bytes, one| bytes[8 * one + 100] ^= 4) as fn(&mut Vec<u8>, usize)),
        ("half a batch", |bytes, one| bytes.truncate(8 * one + one / 2)),
        ("zeros after", |bytes, one| bytes[4 * one + 100..].fill(0)),
        ("zeros between", |bytes, _| bytes[4096..8192].fill(0)),
    ] {
        let dir = tempfile::tempdir().unwrap();
        let one = write_log(dir.path(), 20);
        edit_segment(dir.path(), |bytes| {
            bytes.truncate(if name == "zeros between" { bytes.len() } else { 9 * one });
            edit(bytes, one);
        });
        let (log, report) = reopen(dir.path(), LogConfig::default(), TORN_ONLY);
        assert_eq!(report.notes.len(), 1, "{name}: {:?}", report.notes);
        assert!(log.end_offset() < Offset(9), "{name}: {}", log.end_offset());
    }
}

#[test]
fn every_read_is_verified_unless_its_records_were_just_appended() {
    let dir = tempfile::tempdir().unwrap();
    write_log(dir.path(), 9);
    let (mut log, _) = reopen(dir.path(), LogConfig::default(), UNCLEAN);
    append(&mut log, &batch(1, 600));
    let read = |offset: i64, now: TimestampMs| {
        log.read_from(Source::Disk, Offset(offset), 1 << 20, log.end_offset(), true, now).unwrap().unwrap()
    };

    assert!(read(9, NOW).hot && !read(9, NOW).is_unchecked());
    for slice in [read(8, NOW), read(8, NOW), read(9, NOW + 2_000)] {
        assert!(!slice.hot && slice.is_unchecked());
        assert_eq!(slice.verify(dir.path()).unwrap().len, slice.len);
    }
}

#[test]
fn a_range_is_verified_in_steps_of_whole_batches() {
    let dir = tempfile::tempdir().unwrap();
    let one = write_log(dir.path(), 5);
    let (log, _) = reopen(dir.path(), LogConfig::default(), CLEAN);
    let all = log.read(Offset(0), 1 << 20, log.end_offset(), true).unwrap().unwrap();
    // Only the previous step shows that this base offset is too low.
    edit_segment(dir.path(), |bytes| bytes[2 * one + 7] = 1);

    let (first, rest) = all.split(all.first(one + 1).verify(dir.path()).unwrap());
    assert_eq!((batches_of(&first), first.is_unchecked()), (vec![0, 1], false));
    let rest = rest.unwrap();
    assert_eq!(rest.verify_cached(), None);
    let error = rest.verify(dir.path()).unwrap_err().to_string();
    assert!(error.contains(&format!("invalid batch at position {}", 2 * one)), "{error}");
}

#[test]
fn detects_a_lowered_base_offset_in_the_last_batch_of_an_open_log() {
    let dir = tempfile::tempdir().unwrap();
    let mut log = open(dir.path(), LogConfig::default());
    let ten = batch(10, 10);
    (0..2).for_each(|_| assert!(append(&mut log, &ten).bytes > 0));
    edit_segment(dir.path(), |bytes| bytes[ten.len() + 7] = 8);

    let slice = log.read(Offset(10), 1 << 20, log.end_offset(), true).unwrap().unwrap();
    assert!(slice.verify(dir.path()).is_err());
}

#[test]
fn detects_a_bad_crc_or_offset_and_serves_the_other_batches() {
    type Edit = fn(&mut Vec<u8>, usize);
    let cases: [(&str, Edit); 4] = [
        ("value", |bytes, one| bytes[4 * one + 300] ^= 1),
        ("checksum", |bytes, one| bytes[4 * one + 18] ^= 1),
        ("offset up", |bytes, one| bytes[4 * one + 6] ^= 1),
        ("offset down", |bytes, one| bytes[4 * one + 7] ^= 4),
    ];
    for (name, edit) in cases {
        let dir = tempfile::tempdir().unwrap();
        let one = write_log(dir.path(), 9);
        edit_segment(dir.path(), |bytes| edit(bytes, one));
        let (log, _) = reopen(dir.path(), LogConfig { index_interval_bytes: 1, ..LogConfig::default() }, CLEAN);
        let refused: Vec<i64> = (0..9)
            .filter(|offset| match log.read(Offset(*offset), 1, log.end_offset(), true) {
                Ok(Some(slice)) => slice.verify(dir.path()).is_err(),
                Ok(None) => panic!("{name}: nothing at {offset}"),
                Err(ReadError::Log(LogError::Corrupt { .. })) => true,
                Err(error) => panic!("{name}: {error}"),
            })
            .collect();
        assert!(refused.contains(&4) && refused.len() <= 2, "{name}: {refused:?}");
    }
}

#[test]
fn corruption_below_a_checkpoint_leaves_no_gap_before_later_segments() {
    let dir = tempfile::tempdir().unwrap();
    let config = LogConfig { segment_bytes: 5000, index_interval_bytes: 1, ..LogConfig::default() };
    let mut log = open(dir.path(), config.clone());
    let one = batch(1, 600);
    (0..20).for_each(|_| assert!(append(&mut log, &one).bytes > 0));
    assert!(log.segment_count() >= 3);
    log.close_clean(NOW).unwrap();
    // Corrupt the last batch below the checkpoint, in the first of several segments.
    let trusted = Offset(5);
    edit_segment(dir.path(), |bytes| bytes[4 * one.len() + 100] ^= 4);
    let (log, report) = reopen(dir.path(), config, RecoverySpec { recovery_point: trusted, ..UNCLEAN });
    assert_eq!((log.end_offset(), log.segment_count()), (Offset(4), 1), "{:?}", report.notes);
    assert_eq!(contents(&log).len(), 4);
}
