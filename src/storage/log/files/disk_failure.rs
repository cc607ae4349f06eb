//! Detects a failed disk, and makes the next recovery trust only what reached it.

use std::fs::{self, File, OpenOptions};
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use super::WRITTEN_CHECKPOINT;
use crate::dir::scan_log_dir;
use crate::error::{IoContext as _, LogError, ignore_disk_full};
use logbus_removal::remove_derived;

/// The target of test writes. Its content has no meaning.
const PROBE_FILE: &str = "logbus-disk-probe";
/// An empty file that exists from a directory's failure until the next start.
const FAILURE_MARKER: &str = "logbus-disk-failed";

/// Writes and syncs one byte, which finds a failed or read-only disk even if its partitions are idle.
///
/// # Errors
/// If the disk failed. A lack of space, memory or file descriptors is no evidence of that.
pub fn probe_disk(dir: &Path) -> Result<(), LogError> {
    let path = dir.join(PROBE_FILE);
    let file = OpenOptions::new().write(true).create(true).truncate(false).open(&path);
    match file.and_then(|file| file.write_all_at(b"\n", 0).and_then(|()| file.sync_data())) {
        Err(error) if matches!(error.raw_os_error(), Some(libc::EMFILE | libc::ENFILE | libc::ENOMEM)) => Ok(()),
        result => ignore_disk_full(result.at("write to", &path)),
    }
}

/// Leaves a marker for [`discard_unsynced_after_failure`], as far as the disk allows. A file system that accepts no
/// changes must be mounted again, which invalidates the written offsets and the page cache too.
pub fn record_disk_failure(dir: &Path) {
    let _ = remove_derived(&dir.join(WRITTEN_CHECKPOINT));
    let _ = File::create(dir.join(FAILURE_MARKER));
}

/// Prepares the recovery of a directory that failed in the previous run, and returns whether it did.
///
/// Linux marks a page as clean even if its write failed. Recovery would find such a page intact, and the hole would
/// appear only after its eviction, so this evicts the logs first.
pub fn discard_unsynced_after_failure(dir: &Path) -> Result<bool, LogError> {
    let marker = dir.join(FAILURE_MARKER);
    if !marker.try_exists().at("stat", &marker)? {
        return Ok(false);
    }
    remove_derived(&dir.join(WRITTEN_CHECKPOINT))?;
    for log in scan_log_dir(dir)?.into_iter().filter(|log| log.path.is_dir()) {
        for entry in fs::read_dir(&log.path).at("list", &log.path)? {
            let path = entry.at("list", &log.path)?.path();
            let file = File::open(&path).at("open", &path)?;
            logbus_platform::file::evict(&file, 0, None).at("evict", &path)?;
        }
    }
    remove_derived(&marker)?;
    Ok(true)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::super::{read_written, write_written};
    use super::*;
    use logbus_model::{Offset, TopicName, TopicPartition};

    #[test]
    fn written_offsets_do_not_survive_a_failure_even_if_they_are_written_after_it() {
        let dir = tempfile::tempdir().unwrap();
        let offsets = BTreeMap::from([(TopicPartition::new(TopicName::new("t").unwrap(), 0), Offset(7))]);
        record_disk_failure(dir.path());
        write_written(dir.path(), &offsets).unwrap();
        assert!(discard_unsynced_after_failure(dir.path()).unwrap());
        assert!(read_written(dir.path()).is_empty());

        write_written(dir.path(), &offsets).unwrap();
        assert!(!discard_unsynced_after_failure(dir.path()).unwrap());
        assert_eq!(read_written(dir.path()), if logbus_platform::IS_PORTABLE { BTreeMap::new() } else { offsets });
    }

    #[test]
    fn the_probe_fails_in_a_directory_that_is_gone() {
        let dir = tempfile::tempdir().unwrap();
        probe_disk(dir.path()).unwrap();
        assert!(probe_disk(&dir.path().join("gone")).is_err());
    }
}
