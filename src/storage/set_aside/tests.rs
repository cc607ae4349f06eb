//! The rules, and their effect on files. `tests/it/storage/set_aside.rs` restores logs for a real broker.

use std::fs;
use std::path::{Path, PathBuf};

use super::*;
use logbus_log::files::{FileKind, segment_file_name, stray_dir_name};
use logbus_model::{LeaderEpoch, Offset, TimestampMs, TopicName, TopicPartition};
use logbus_removal::set_aside::{Manifest, Offsets, Tail};
use logbus_removal::{DeleteCause, SetAsideCause};
use logbus_wire::batch::{BatchBuilder, BatchHeader, BuilderOptions, RecordToWrite};

fn batches(offsets: std::ops::Range<i64>, epoch: i32) -> Vec<u8> {
    let batch = |offset| {
        let mut builder = BatchBuilder::new(BuilderOptions::default());
        builder.append(&RecordToWrite { value: Some(b"value"), ..RecordToWrite::default() });
        let mut batch = builder.build().unwrap();
        BatchHeader::stamp_offset_and_epoch(&mut batch, Offset(offset), LeaderEpoch(epoch));
        batch
    };
    offsets.flat_map(batch).collect()
}

fn segment(dir: &Path, base: i64) -> PathBuf {
    dir.join(segment_file_name(Offset(base), FileKind::Log))
}

/// Returns a stray log with segments at 0, 10 and 20. Without a time, it has no manifest.
fn stray(root: &Path, at_ms: Option<i64>, lost: Option<Offsets>) -> Entry {
    let path = root.join(stray_dir_name(&TopicPartition::new(TopicName::new("t").unwrap(), 0)));
    fs::create_dir(&path).unwrap();
    [0, 10, 20].into_iter().for_each(|base| fs::write(segment(&path, base), batches(base..base + 10, 0)).unwrap());
    if let Some(at_ms) = at_ms {
        Manifest { lost, ..Manifest::new(SetAsideCause::NotAssigned, Offset(0), TimestampMs(at_ms)) }
            .write(&path)
            .unwrap();
    }
    Entry::read(&path).unwrap().unwrap()
}

fn bases(entry: &Entry) -> Option<Vec<i64>> {
    Entry::read(&entry.path).unwrap().map(|entry| entry.segments.iter().map(|segment| segment.base).collect())
}

#[test]
fn routine_records_give_way_first_but_not_the_report_of_a_loss_or_a_foreign_directory() {
    let root = tempfile::tempdir().unwrap();
    let lost = Some(Offsets { first: 30, end: 40 });
    let all = [(None, None), (Some(3), None), (Some(2), None), (Some(1), lost)]
        .map(|(at, lost)| stray(root.path(), at, lost));
    let needed = 2 * all[0].bytes() + 1;
    assert!(give_way(&all, needed, |_| {}) >= needed);
    assert_eq!(all.each_ref().map(bases), [Some(vec![0, 10, 20]), None, None, Some(vec![10, 20])]);
    assert!(give_way([&Entry::read(&all[3].path).unwrap().unwrap()], u64::MAX, |_| {}) > 0);
    assert_eq!(bases(&all[3]), Some(vec![]));
    assert_eq!(all.each_ref().map(|entry| rules::is_expired(entry, 10, TimestampMs(12))), [false, false, true, true]);
    assert_eq!(all.each_ref().map(|entry| rules::past_retention(entry, 0, TimestampMs(i64::MAX))), [0, 3, 3, 3]);
}

#[test]
fn a_replica_that_gives_way_keeps_the_loss_that_its_tail_records() {
    let root = tempfile::tempdir().unwrap();
    let entry = stray(root.path(), Some(2), None);
    let lost = Offsets { first: 30, end: 40 };
    Tail::begin(
        &entry.path,
        &Manifest { lost: Some(lost), ..Manifest::new(SetAsideCause::Missing, Offset(0), TimestampMs(1)) },
    )
    .unwrap();
    entry.delete_oldest(usize::MAX, DeleteCause::OutOfSpace).unwrap();
    assert_eq!(Vec::from_iter(list(root.path()).unwrap().iter().filter_map(Entry::lost)), [lost]);
}

#[test]
fn the_log_start_deletes_segments_unless_it_only_jumped_to_the_end_of_a_loss() {
    let root = tempfile::tempdir().unwrap();
    let entry = stray(root.path(), Some(1), None);
    let follow = |log_start, lost_ends: &[i64]| {
        follow_log_start(&Entry::read(&entry.path).unwrap().unwrap(), log_start, lost_ends).unwrap();
        bases(&entry)
    };
    assert_eq!(follow(15, &[30]), Some(vec![10, 20]));
    assert_eq!(follow(29, &[30]), Some(vec![20]));
    assert_eq!(Manifest::read(&entry.path).unwrap().unwrap().log_start, 29);
    assert_eq!(follow(30, &[30]), Some(vec![20]));
    assert_eq!(follow(30, &[]), Some(vec![20]), "the record of the loss was discarded");
    assert_eq!(follow(31, &[30]), None);
}

/// Restores a tail that was truncated at offset 5. Returns the log's bytes, the replaced bytes and the result.
fn restore_tail(live: &[(i64, Vec<u8>)], tail: &[(i64, Vec<u8>)]) -> (Vec<u8>, Vec<u8>, Restored) {
    let root = tempfile::tempdir().unwrap();
    let log = root.path().join("t-0");
    fs::create_dir(&log).unwrap();
    let manifest =
        Manifest { truncated_to: Some(5), ..Manifest::new(SetAsideCause::Diverged, Offset(0), TimestampMs(1)) };
    let aside = Tail::begin(&log, &manifest).unwrap().dir().unwrap().to_owned();
    for (dir, files) in [(&log, live), (&aside, tail)] {
        files.iter().for_each(|(base, bytes)| fs::write(segment(dir, *base), bytes).unwrap());
    }
    let restored = restore(&Entry::read(&aside).unwrap().unwrap(), &[root.path().to_owned()], TimestampMs(2)).unwrap();
    assert_eq!(aside.exists(), restored.invalid_bytes > 0);
    let read = |dir: &Path| -> Vec<u8> {
        entry::segments(dir).unwrap().iter().flat_map(|segment| fs::read(&segment.path).unwrap()).collect()
    };
    let replaced = list(root.path()).unwrap().into_iter().filter(|entry| restored.replaced.contains(&entry.id));
    (read(&log), replaced.flat_map(|entry| read(&entry.path)).collect(), restored)
}

#[test]
fn a_restored_tail_sets_aside_what_took_its_place() {
    let live = [(0, [batches(0..5, 0), batches(5..7, 1)].concat()), (7, batches(7..20, 1)), (20, Vec::new())];
    let (log, replaced, restored) = restore_tail(&live, &[(5, batches(5..8, 0)), (8, batches(8..10, 0))]);
    assert_eq!((log, replaced, restored.offsets, restored.gap), (batches(0..10, 0), batches(5..20, 1), 5..10, None));
}

#[test]
fn records_that_the_log_still_has_are_not_restored_twice() {
    // A crash interrupted the copy, or a restore was interrupted after its first file.
    let mut partial = batches(5..8, 0);
    partial.truncate(partial.len() - 9);
    for first in [partial, batches(5..8, 0)] {
        let (log, replaced, _) = restore_tail(&[(0, batches(0..8, 0))], &[(5, first), (8, batches(8..10, 0))]);
        assert_eq!((log, replaced), (batches(0..10, 0), Vec::new()));
    }
}

#[test]
fn invalid_bytes_stay_set_aside_and_the_batches_after_them_are_restored() {
    let mut torn = batches(5..10, 0);
    torn[10] ^= 0x40;
    let (log, _, restored) = restore_tail(&[(0, batches(0..5, 0))], &[(5, torn.clone())]);
    assert_eq!((log, restored.gap), ([batches(0..5, 0), batches(6..10, 0)].concat(), Some(5..6)));
    // The replica has fetched the corrupt batch again.
    let (log, _, restored) = restore_tail(&[(0, batches(0..7, 0))], &[(5, torn)]);
    assert_eq!((log, restored.gap), (batches(0..10, 0), None));
}

#[test]
fn a_tail_is_not_restored_across_a_gap_that_may_have_had_a_transactions_marker() {
    let root = tempfile::tempdir().unwrap();
    let log = root.path().join("t-0");
    fs::create_dir(&log).unwrap();
    let manifest =
        Manifest { truncated_to: Some(1), ..Manifest::new(SetAsideCause::LostTail, Offset(0), TimestampMs(1)) };
    let aside = Tail::begin(&log, &manifest).unwrap().dir().unwrap().to_owned();
    let mut open = BatchBuilder::new(BuilderOptions { transactional: true, ..BuilderOptions::default() });
    open.append(&RecordToWrite::default());
    fs::write(segment(&log, 0), open.build().unwrap()).unwrap();
    fs::write(segment(&aside, 2), batches(2..4, 0)).unwrap();
    let refused = restore(&Entry::read(&aside).unwrap().unwrap(), &[root.path().to_owned()], TimestampMs(2));
    assert!(matches!(refused, Err(Error::Refused { problem, .. }) if problem.contains("has transactions")));
    assert!(segment(&aside, 2).exists());
}

#[test]
fn a_tail_does_not_replace_records_of_a_tiered_log() {
    let root = tempfile::tempdir().unwrap();
    let log = root.path().join("t-0");
    fs::create_dir(&log).unwrap();
    let manifest =
        Manifest { truncated_to: Some(5), ..Manifest::new(SetAsideCause::Diverged, Offset(0), TimestampMs(1)) };
    let aside = Tail::begin(&log, &manifest).unwrap().dir().unwrap().to_owned();
    fs::write(segment(&aside, 5), batches(5..8, 0)).unwrap();
    fs::write(segment(&log, 20), batches(20..22, 1)).unwrap();
    fs::write(log.join("logbus-tiered-from-0"), "").unwrap();
    let refused = restore(&Entry::read(&aside).unwrap().unwrap(), &[root.path().to_owned()], TimestampMs(2));
    assert!(matches!(refused, Err(Error::Refused { problem, .. }) if problem.contains("bucket")));
    assert!(segment(&aside, 5).exists() && segment(&log, 20).exists());
}
