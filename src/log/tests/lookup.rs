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
    let slice = log.read_from(source, Offset(offset), 3 * batch(1, 500).len(), log.end_offset(), true)?;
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
