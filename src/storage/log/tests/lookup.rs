//! Tests of lookups in sealed segments, whose index is on disk.

use super::*;

const BATCHES: i64 = 3000;

/// Creates an idle log of single-record batches. Every batch is indexed, which fills three index windows.
fn sealed(dir: &Path) -> Log {
    let mut log = open(dir, LogConfig { index_interval_bytes: 1, ..LogConfig::default() });
    (0..BATCHES).for_each(|_| _ = append(&mut log, &batch(1, 500)));
    log.release_idle().unwrap();
    log
}

fn three_from(log: &Log, source: Source, offset: i64) -> Result<Vec<i64>, ReadError> {
    let slice = log.read_from(source, Offset(offset), 3 * batch(1, 500).len(), log.end_offset(), true, NOW)?;
    Ok(batches_of(&slice.unwrap()))
}

#[test]
fn finds_every_batch_forwards_backwards_and_in_random_order() {
    let dir = tempfile::tempdir().unwrap();
    let log = sealed(dir.path());
    let all = 0..BATCHES - 2;
    for at in all.clone().chain(all.clone().rev().step_by(7)).chain((0..200).map(|n| n * 1237 % all.end)) {
        assert_eq!(three_from(&log, Source::Disk, at).unwrap(), [at, at + 1, at + 2]);
    }
}

#[test]
fn a_sequential_reader_does_not_reread_the_index_file() {
    let dir = tempfile::tempdir().unwrap();
    let log = sealed(dir.path());
    three_from(&log, Source::Disk, 10).unwrap();
    let index = dir.path().join("00000000000000000000.index");
    std::fs::remove_file(&index).unwrap();
    // A symlink to itself cannot be opened.
    std::os::unix::fs::symlink(&index, &index).unwrap();
    assert_eq!(three_from(&log, Source::Disk, 900).unwrap(), [900, 901, 902]);
    assert!(three_from(&log, Source::Disk, 2000).is_err());
}

#[test]
fn a_non_blocking_lookup_succeeds_after_warming() {
    // Use the source tree, because the temporary directory may be a tmpfs, which never evicts pages.
    let dir = tempfile::tempdir_in(env!("CARGO_MANIFEST_DIR")).unwrap();
    let log = sealed(dir.path());
    for entry in std::fs::read_dir(dir.path()).unwrap() {
        let file = std::fs::File::open(entry.unwrap().path()).unwrap();
        file.sync_all().unwrap();
        logbus_platform::file::evict(&file, 0, None).unwrap();
    }
    let found = (0..32).find_map(|_| match three_from(&log, Source::PageCache, 2000) {
        Err(ReadError::Log(LogError::NotCached { path, position })) => {
            warm(&path, position);
            None
        }
        found => Some(found.unwrap()),
    });
    assert_eq!(found, Some(vec![2000, 2001, 2002]));
}

/// Replaces the index of the first segment with entries of a relative offset and a position.
fn write_index(dir: &Path, entries: impl Iterator<Item = (usize, usize)>) {
    let bytes = entries.flat_map(|(offset, position)| [offset, position]).flat_map(|n| (n as u32).to_be_bytes());
    std::fs::write(dir.join("00000000000000000000.index"), bytes.collect::<Vec<u8>>()).unwrap();
}

/// Makes every lookup fail that scans the first segment from its start.
fn break_first_batch(dir: &Path) {
    let file = std::fs::File::options().write(true).open(dir.join("00000000000000000000.log")).unwrap();
    file.write_all_at(&[9], 16).unwrap();
}

#[test]
fn uses_an_index_with_one_entry_for_each_append_of_an_older_kafka() {
    // An append has ten batches of three records. It is indexed with its last offset, a compacted one, or its first.
    for indexed in [29, 28, 0] {
        let dir = tempfile::tempdir().unwrap();
        let mut log = open(dir.path(), LogConfig::default());
        let size = batch(3, 100).len();
        (0..200).for_each(|_| _ = append(&mut log, &batch(3, 100)));
        log.release_idle().unwrap();
        write_index(dir.path(), (1..20).map(|n| (30 * n + indexed, 10 * n * size)));
        break_first_batch(dir.path());
        for at in 60..600 {
            let slice = log.read(Offset(at), 25 * size, log.end_offset(), true).unwrap().unwrap();
            let found = batches_of(&slice);
            assert_eq!(found[0], at - at % 3, "indexed with offset {indexed}");
            assert!(slice.len <= 25 * size && slice.upper_bound.0 >= found[found.len() - 1] + 3);
        }
    }
}

#[test]
fn a_wrong_index_entry_hides_no_batch() {
    let dir = tempfile::tempdir().unwrap();
    let mut log = open(dir.path(), LogConfig::default());
    let size = batch(1, 5000).len();
    (0..30).for_each(|_| _ = append(&mut log, &batch(1, 5000)));
    for (offset, position) in (10 * size - 70..10 * size + 70).map(|at| (10, at)).chain([(3, 10 * size), (99, size)]) {
        log.release_idle().unwrap();
        write_index(dir.path(), [(offset, position)].into_iter());
        for at in [3, 10, 11, 29] {
            let slice = log.read(Offset(at), 1, log.end_offset(), true).unwrap().unwrap();
            assert_eq!(batches_of(&slice), [at], "entry {offset} at {position}");
        }
    }
}

#[test]
fn uses_an_index_with_the_first_offset_of_a_compressed_message() {
    let dir = tempfile::tempdir().unwrap();
    let segment = include_bytes!("../../../../tests/data/fixtures/old-formats/v1-gzip.log");
    std::fs::write(dir.path().join("00000000000000000000.log"), segment).unwrap();
    let mut log = open(dir.path(), LogConfig::default());
    log.release_idle().unwrap();
    let second = logbus_wire::legacy::LegacyMessage::parse(segment).unwrap().size_in_bytes;
    write_index(dir.path(), [(3, second)].into_iter());
    break_first_batch(dir.path());
    assert_eq!(log.read(Offset(3), 1, log.end_offset(), true).unwrap().unwrap().position, second as u64);
}
