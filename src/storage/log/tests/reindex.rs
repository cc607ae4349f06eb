//! Indexes rebuilt from the batches are identical to the original ones.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;

use super::*;
use crate::files::FileKind;

fn check_indexes(dir: &std::path::Path) -> Vec<crate::SegmentIndexes> {
    let replica = crate::check::Replica::open(dir).unwrap();
    crate::reindex::plan_indexes(&replica, INTERVAL, &mut |_| ()).unwrap().0
}

const INTERVAL: u32 = 300;

fn files(dir: &Path) -> BTreeMap<String, Vec<u8>> {
    let read = |entry: std::io::Result<fs::DirEntry>| {
        let entry = entry.unwrap();
        (entry.file_name().into_string().unwrap(), fs::read(entry.path()).unwrap())
    };
    fs::read_dir(dir).unwrap().filter(|entry| entry.as_ref().unwrap().path().is_file()).map(read).collect()
}

/// Writes more than three segments, with transactions that span them.
fn write_log(dir: &Path) {
    let config = LogConfig { segment_bytes: 3000, index_interval_bytes: INTERVAL, ..LogConfig::default() };
    let mut log = open(dir, config);
    for round in 0..12 {
        append(&mut log, &producer_batch(1, 0, round * 4, 4, true));
        append(&mut log, &producer_batch(2, 0, round * 9, 9, true));
        append(&mut log, &marker(1, 0, round % 3 == 0));
        append(&mut log, &batch_at(5, 60, NOW.0 + i64::from(round) * 10));
        append(&mut log, &marker(2, 0, round % 2 == 0));
    }
    log.close_clean(NOW).unwrap();
}

fn states(dir: &Path) -> Vec<(FileKind, IndexState)> {
    let checked = check_indexes(dir);
    checked.into_iter().flat_map(|segment| segment.indexes).map(|index| (index.kind, index.state)).collect()
}

fn repair(dir: &Path) -> usize {
    let bad = check_indexes(dir).into_iter().flat_map(|segment| segment.indexes);
    let bad: Vec<_> = bad.filter(|index| index.state != IndexState::Good).collect();
    bad.iter().for_each(|index| _ = crate::reindex::replace_indexes(&[index]).unwrap());
    bad.len()
}

fn files_ending_in(dir: &Path, extension: &str) -> Vec<PathBuf> {
    let mut found: Vec<_> = files(dir).into_keys().filter(|n| n.ends_with(extension)).map(|n| dir.join(n)).collect();
    found.sort();
    found
}

#[test]
fn lost_indexes_are_rebuilt_byte_for_byte() {
    let dir = tempfile::tempdir().unwrap();
    write_log(dir.path());
    let before = files(dir.path());
    assert!(
        files_ending_in(dir.path(), ".log").len() > 3 && files_ending_in(dir.path(), ".txnindex").len() > 2,
        "{:?}",
        before.keys()
    );
    assert!(states(dir.path()).iter().all(|(_, state)| *state == IndexState::Good));
    for kind in ["index", "timeindex", "txnindex"] {
        files_ending_in(dir.path(), &format!(".{kind}")).iter().for_each(|file| fs::remove_file(file).unwrap());
    }
    assert!(states(dir.path()).iter().filter(|(_, state)| *state == IndexState::Missing).count() > 8);
    repair(dir.path());
    assert_eq!(files(dir.path()), before);
}

#[test]
fn detects_invalid_entries_and_rebuilds_only_those_indexes() {
    let dir = tempfile::tempdir().unwrap();
    write_log(dir.path());
    let before = files(dir.path());
    let offsets = files_ending_in(dir.path(), ".index")[1].clone();
    let times = files_ending_in(dir.path(), ".timeindex")[0].clone();
    let mut bytes = fs::read(&offsets).unwrap();
    bytes[7] ^= 1;
    fs::write(&offsets, bytes).unwrap();
    let mut bytes = fs::read(&times).unwrap();
    bytes.pop();
    fs::write(&times, bytes).unwrap();
    let wrong: Vec<_> = states(dir.path()).into_iter().filter(|(_, state)| *state != IndexState::Good).collect();
    assert_eq!(wrong.len(), 2, "{wrong:?}");
    assert!(
        wrong.contains(&(FileKind::OffsetIndex, IndexState::Wrong("entry 0 does not match any batch".into()))),
        "{wrong:?}"
    );
    assert_eq!(repair(dir.path()), 2);
    assert_eq!(files(dir.path()), before);
}

#[test]
fn accepts_preallocated_zeros_and_leaves_a_torn_log_unchanged() {
    let dir = tempfile::tempdir().unwrap();
    write_log(dir.path());
    let index = files_ending_in(dir.path(), ".index").pop().unwrap();
    let mut bytes = fs::read(&index).unwrap();
    bytes.extend([0; 80]);
    fs::write(&index, &bytes).unwrap();
    assert!(states(dir.path()).iter().all(|(_, state)| *state == IndexState::Good));
    let log = files_ending_in(dir.path(), ".log").pop().unwrap();
    let mut bytes = fs::read(&log).unwrap();
    bytes.extend([7; 30]);
    fs::write(&log, &bytes).unwrap();
    let last = check_indexes(dir.path()).pop().unwrap();
    assert_eq!(last.torn.as_ref().map(|(at, _)| *at), Some(bytes.len() as u64 - 30));
    assert_eq!(fs::read(&log).unwrap(), bytes);
}

/// Uses segments and indexes written by Kafka.
#[test]
fn kafkas_indexes_are_rebuilt_byte_for_byte() {
    let kafkas = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../tests/data/fixtures/segments/kafka-log/t-0");
    let dir = tempfile::tempdir().unwrap();
    let mut before = BTreeMap::new();
    for (name, bytes) in files(&kafkas).into_iter() {
        if name.ends_with(".log") || name.ends_with(".snapshot") {
            fs::write(dir.path().join(&name), &bytes).unwrap();
        }
        before.insert(name, bytes);
    }
    repair(dir.path());
    let after = files(dir.path());
    let indexes = |files: &BTreeMap<String, Vec<u8>>| -> BTreeMap<String, Vec<u8>> {
        files.iter().filter(|(n, _)| n.ends_with("index")).map(|(n, b)| (n.clone(), b.clone())).collect()
    };
    assert!(!indexes(&before).is_empty());
    assert_eq!(indexes(&after), indexes(&before));
}
