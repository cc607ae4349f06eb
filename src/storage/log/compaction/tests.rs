//! Compacts random histories of keyed records and transactions, and compares the result with a table of the latest
//! values.

mod damaged_index;
mod deletion;
mod old_formats;

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use proptest::prelude::*;

use super::*;
use crate::tests::{CLEAN, NOW, append, bytes_of, marker, open, reopen};
use crate::{Log, LogConfig, LogError, RecoverySpec};
use logbus_model::{Offset, ProducerEpoch, ProducerId, Sequence, TimestampMs};
use logbus_wire::batch::{BatchBuilder, BuilderOptions, RecordToWrite, RecordsIter, batches};
use logbus_wire::compression::{Codec, Compression};

const DELETE_RETENTION_MS: i64 = 1_000;

#[derive(Clone, Debug)]
enum Step {
    /// Appends a value or a tombstone for each key, in a producer's transaction or without a producer.
    Append {
        keys: Vec<(u8, bool)>,
        producer: Option<usize>,
        codec: i16,
    },
    End {
        producer: usize,
        committed: bool,
    },
    Compact {
        memory: usize,
    },
    Wait,
    Restart {
        clean: bool,
    },
}

fn step() -> impl Strategy<Value = Step> {
    let keys = proptest::collection::vec((0u8..12, prop::bool::weighted(0.8)), 1..6);
    prop_oneof![
        12 => (keys, proptest::option::of(0usize..3), 0i16..5)
            .prop_map(|(keys, producer, codec)| Step::Append { keys, producer, codec }),
        4 => (0usize..3, any::<bool>()).prop_map(|(producer, committed)| Step::End { producer, committed }),
        3 => (300usize..30_000).prop_map(|memory| Step::Compact { memory }),
        1 => Just(Step::Wait),
        1 => any::<bool>().prop_map(|clean| Step::Restart { clean }),
    ]
}

pub(super) fn config() -> LogConfig {
    LogConfig {
        segment_bytes: 700,
        index_interval_bytes: 100,
        delete_old_segments: false,
        retention_ms: None,
        ..LogConfig::default()
    }
}

pub(super) const RULES: CompactionRules = CompactionRules {
    min_dirty_ratio: 0.0,
    min_lag_ms: 0,
    max_lag_ms: i64::MAX,
    delete_retention_ms: DELETE_RETENTION_MS,
};

/// Compacts the cleanable range and returns the new cleaner checkpoint.
pub(super) fn compact(log: &mut Log, checkpoint: Offset, memory: usize, now: TimestampMs) -> Offset {
    let range = log.compactable(checkpoint, log.end_offset(), 0, now).unwrap();
    if range.dirty_bytes == 0 {
        return checkpoint;
    }
    let compaction = log.compaction(&range).unwrap();
    let mut replace = |rewritten: Rewritten| log.replace(&rewritten, now);
    let mut keys = KeyOffsets::new(memory);
    let compacted = compaction.run(&mut keys, &RULES, now, &mut |_| true, &mut replace).unwrap().unwrap();
    assert!(compacted.end <= range.end && compacted.after <= compacted.before + 64, "{compacted:?}");
    compacted.end
}

/// A record as a `read_committed` consumer sees it: offset, key and value.
pub(super) type ConsumedRecord = (i64, u8, Option<Vec<u8>>);

pub(super) fn committed(log: &Log) -> Vec<ConsumedRecord> {
    let end = log.last_stable_offset(log.end_offset());
    let mut aborted = log.aborted_transactions(Offset::ZERO, end).unwrap();
    let mut seen = Vec::new();
    let mut next = log.start_offset();
    let mut open = Vec::new();
    while let Some(slice) = log.read(next, 1 << 20, end, true).unwrap() {
        let bytes = bytes_of(&slice);
        for batch in batches(&bytes) {
            let (header, bytes) = batch.unwrap();
            next = header.next_offset();
            aborted.retain(|txn| {
                let begins = txn.first_offset <= header.last_offset();
                open.extend(begins.then_some(txn.producer_id));
                !begins
            });
            if header.is_control() {
                open.retain(|id| *id != header.producer_id);
                continue;
            }
            if header.is_transactional() && open.contains(&header.producer_id) {
                continue;
            }
            let mut scratch = Vec::new();
            for record in RecordsIter::of(&header, bytes, &mut scratch, 1 << 20).unwrap() {
                let record = record.unwrap();
                seen.push((record.offset.0, record.key.unwrap()[0], record.value.map(<[u8]>::to_vec)));
            }
        }
    }
    seen
}

fn last_values(seen: &[ConsumedRecord]) -> BTreeMap<u8, Vec<u8>> {
    let mut table = BTreeMap::new();
    for (_, key, value) in seen {
        match value {
            Some(value) => drop(table.insert(*key, value.clone())),
            None => drop(table.remove(key)),
        }
    }
    table
}

struct Producers {
    open: [Vec<ConsumedRecord>; 3],
    sequences: [i32; 3],
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(60))]
    #[test]
    fn keeps_the_latest_committed_value_of_each_key(steps in proptest::collection::vec(step(), 1..120)) {
        let dir = tempfile::tempdir().unwrap();
        let mut log = open(dir.path(), config());
        let mut now = NOW;
        let mut done = Offset::ZERO;
        let mut all = Vec::<ConsumedRecord>::new();
        let mut producers = Producers { open: Default::default(), sequences: [0; 3] };
        for (n, step) in steps.into_iter().enumerate() {
            match step {
                Step::Append { keys, producer, codec } => {
                    let options = BuilderOptions {
                        compression: Compression::of(Codec::from_id(codec).unwrap()),
                        transactional: producer.is_some(),
                        producer_id: producer.map_or(ProducerId::NONE, |id| ProducerId(id as i64)),
                        producer_epoch: producer.map_or(ProducerEpoch::NONE, |_| ProducerEpoch(0)),
                        base_sequence: producer.map_or(Sequence::NONE, |id| Sequence(producers.sequences[id])),
                        ..BuilderOptions::default()
                    };
                    let mut builder = BatchBuilder::new(options);
                    let value = format!("written in step {n}").into_bytes();
                    for (key, has_value) in &keys {
                        let key = [*key];
                        let value = has_value.then_some(value.as_slice());
                        builder.append(&RecordToWrite { timestamp: now, key: Some(&key), value, headers: &[] });
                    }
                    let first = append(&mut log, &builder.build().unwrap()).first_offset.0;
                    let records = keys.iter().enumerate().map(|(i, (key, has_value))| {
                        (first + i as i64, *key, has_value.then(|| value.clone()))
                    });
                    match producer {
                        None => all.extend(records),
                        Some(id) => {
                            producers.sequences[id] += keys.len() as i32;
                            producers.open[id].extend(records);
                        }
                    }
                }
                Step::End { producer, committed } => {
                    append(&mut log, &marker(producer as i64, 0, committed));
                    let records = std::mem::take(&mut producers.open[producer]);
                    all.extend(records.into_iter().filter(|_| committed));
                }
                Step::Compact { memory } => done = compact(&mut log, done, memory, now),
                Step::Wait => now = now + DELETE_RETENTION_MS,
                Step::Restart { clean } => {
                    let spec = if clean {
                        log.close_clean(now).unwrap();
                        CLEAN
                    } else {
                        RecoverySpec::default()
                    };
                    let end = log.end_offset();
                    drop(log);
                    let (opened, report) = reopen(dir.path(), config(), spec);
                    prop_assert_eq!((opened.end_offset(), report.truncated_bytes), (end, 0), "{:?}", report.notes);
                    log = opened;
                }
            }
            all.sort();
            let stable = log.last_stable_offset(log.end_offset()).0;
            let expected: Vec<ConsumedRecord> = all.iter().filter(|(offset, ..)| *offset < stable).cloned().collect();
            let seen = committed(&log);
            prop_assert_eq!(last_values(&seen), last_values(&expected));
            prop_assert!(seen.iter().all(|one| expected.binary_search(one).is_ok()), "the log has a record that was never committed");
            for id in 0..3 {
                let known = log.producer_states().get(ProducerId(id)).map(|entry| entry.next_sequence().0);
                prop_assert!(known.is_none_or(|next| next == producers.sequences[id as usize]), "{:?}", known);
            }
        }
    }
}

pub(super) fn keyed(key: u8, n: usize) -> Vec<u8> {
    let mut builder = BatchBuilder::new(BuilderOptions::default());
    let value = vec![b'v'; 10 + n % 7];
    builder.append(&RecordToWrite { timestamp: NOW, key: Some(&[key]), value: Some(&value), headers: &[] });
    builder.build().unwrap()
}

/// Appends sixty records with five keys, across many segments.
pub(super) fn fill(log: &mut Log) {
    for n in 0..60 {
        append(log, &keyed((n % 5) as u8, n));
    }
}

fn copy(from: &Path, to: &Path) {
    for file in fs::read_dir(from).unwrap() {
        let file = file.unwrap();
        fs::copy(file.path(), to.join(file.file_name())).unwrap();
    }
}

#[test]
fn a_kill_at_any_step_of_a_swap_loses_no_record() {
    let dir = tempfile::tempdir().unwrap();
    let mut log = open(dir.path(), config());
    fill(&mut log);
    log.close_clean(NOW).unwrap();
    let before = last_values(&committed(&log));
    let range = log.compactable(Offset::ZERO, log.end_offset(), 0, NOW).unwrap();
    let compaction = log.compaction(&range).unwrap();
    let mut kills = 0;
    let mut replace = |rewritten: Rewritten| {
        let steps = rewritten.renames().len();
        for killed_after in 0..=steps {
            let copied = tempfile::tempdir().unwrap();
            copy(dir.path(), copied.path());
            for step in rewritten.renames().into_iter().take(killed_after) {
                let at = |path: &Path| copied.path().join(path.file_name().unwrap());
                // A segment may lack some index files.
                let _ = fs::rename(at(&step.from), at(&step.to));
            }
            let (found, _) = reopen(copied.path(), config(), CLEAN);
            assert_eq!(last_values(&committed(&found)), before, "killed after step {killed_after} of {steps}");
            assert_eq!(found.end_offset(), Offset(60));
            kills += 1;
        }
        log.replace(&rewritten, NOW)
    };
    let compacted = compaction.run(&mut KeyOffsets::new(1 << 20), &RULES, NOW, &mut |_| true, &mut replace);
    assert!(compacted.unwrap().is_some() && kills > 20, "{kills}");
    assert_eq!(last_values(&committed(&log)), before);
    assert!(log.size() < 1_500, "{}", log.size());
}

#[test]
fn a_full_disk_at_any_step_of_a_swap_leaves_the_log_as_it_was() {
    let dir = tempfile::tempdir().unwrap();
    let mut log = open(dir.path(), config());
    fill(&mut log);
    log.close_clean(NOW).unwrap();
    let before = last_values(&committed(&log));
    let range = log.compactable(Offset::ZERO, log.end_offset(), 0, NOW).unwrap();
    let compaction = log.compaction(&range).unwrap();
    let segment_files = || {
        let names = fs::read_dir(dir.path()).unwrap().map(|file| file.unwrap().file_name().into_string().unwrap());
        std::collections::BTreeSet::from_iter(names.filter(|name| !name.starts_with("logbus-")))
    };
    let mut failures = 0;
    let mut replace = |rewritten: Rewritten| {
        let files = segment_files();
        let records = committed(&log);
        for failing in rewritten.renames() {
            let result = log.replace_by(&rewritten, NOW, |step| {
                let path = step.from.clone();
                let source = std::io::ErrorKind::StorageFull.into();
                let is_failing = (&step.from, &step.to) == (&failing.from, &failing.to);
                if is_failing { Err(crate::LogError::Io { action: "rename", path, source }) } else { step.apply() }
            });
            assert!(result.is_err_and(|error| error.is_full()) && log.fence_cause().is_none(), "{failing:?}");
            assert_eq!((&segment_files(), &committed(&log)), (&files, &records), "{failing:?}");
            failures += 1;
        }
        log.replace(&rewritten, NOW)
    };
    let compacted = compaction.run(&mut KeyOffsets::new(1 << 20), &RULES, NOW, &mut |_| true, &mut replace);
    assert!(compacted.unwrap().is_some() && failures > 20, "{failures}");
    assert_eq!(last_values(&committed(&log)), before);
}

#[test]
fn compaction_aborts_after_a_truncation_or_segment_deletion() {
    let dir = tempfile::tempdir().unwrap();
    let mut log = open(dir.path(), config());
    fill(&mut log);
    let range = log.compactable(Offset::ZERO, log.end_offset(), 0, NOW).unwrap();
    for change in [0, 1] {
        let compaction = log.compaction(&range).unwrap();
        if change == 0 {
            log.truncate_to(Offset(58), NOW).unwrap();
        } else {
            log.delete_records(Offset(20)).unwrap();
            log.delete_old_segments(log.end_offset(), NOW).unwrap();
        }
        let before = committed(&log);
        let mut replace = |rewritten: Rewritten| log.replace(&rewritten, NOW);
        let compacted = compaction.run(&mut KeyOffsets::new(1 << 20), &RULES, NOW, &mut |_| true, &mut replace);
        assert!(matches!(&compacted, Ok(None)) || matches!(&compacted, Err(LogError::Io { .. })), "{compacted:?}");
        assert_eq!(committed(&log), before);
    }
    let left = fs::read_dir(dir.path())
        .unwrap()
        .filter(|f| f.as_ref().unwrap().path().extension() == Some("cleaned".as_ref()));
    assert_eq!(left.count(), 0);
}

#[test]
fn compaction_fails_on_a_corrupt_batch_and_reports_its_offset() {
    let dir = tempfile::tempdir().unwrap();
    let mut log = open(dir.path(), config());
    fill(&mut log);
    let first = dir.path().join("00000000000000000000.log");
    let mut bytes = fs::read(&first).unwrap();
    bytes[200] ^= 1;
    fs::write(&first, bytes).unwrap();
    let range = log.compactable(Offset::ZERO, log.end_offset(), 0, NOW).unwrap();
    let compaction = log.compaction(&range).unwrap();
    let never = &mut |_| panic!("nothing may be replaced");
    let found = compaction.run(&mut KeyOffsets::new(1 << 20), &RULES, NOW, &mut |_| true, never).unwrap_err();
    assert!(matches!(&found, LogError::Corrupt { .. }) && found.to_string().contains("offset"), "{found}");
}
