//! Disk space reserved in each log directory and in the metadata directory: a preallocated file that is removed when the
//! disk fills up.
//!
//! Deletions, uploads and reassignments are recorded first, so they need free space before they can free any.

use std::fs::{self, File};
use std::path::Path;

use rustix::fs::statvfs;
use rustix::io::Errno;

use super::{DirKind, parse_dir_name};
use crate::error::{IoContext, LogError};
use logbus_removal::{DeleteCause, delete_dir, remove_derived};

/// The file's name.
pub const RESERVE_FILE: &str = "logbus-reserve";

/// The free space of a directory's file system.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Space {
    /// Available bytes.
    pub free: u64,
    /// Size of the reserve file on this file system.
    pub reserve: u64,
}

impl Space {
    /// Queries the file system of `dir`.
    pub fn of(dir: &Path) -> Result<Space, LogError> {
        let stat = statvfs(dir).at("stat the file system of", dir)?;
        let bytes = |blocks: u64| blocks.saturating_mul(stat.f_frsize);
        Ok(Space { free: bytes(stat.f_bavail), reserve: (bytes(stat.f_blocks) / 64).clamp(256 << 10, 16 << 20) })
    }

    /// Returns whether the disk is too full to accept records. Once full, it stays full until twice the reserve is
    /// free.
    pub const fn is_full(self, was_full: bool) -> bool {
        self.free < if was_full { 2 * self.reserve } else { self.reserve / 4 }
    }
}

/// Creates the reserve file if it does not exist. Does nothing if the file system cannot preallocate space.
pub fn keep_reserve(dir: &Path, space: Space) -> Result<(), LogError> {
    let path = dir.join(RESERVE_FILE);
    if space.free < 2 * space.reserve || fs::metadata(&path).is_ok_and(|file| file.len() > 0) {
        return Ok(());
    }
    let file = File::create(&path).at("create", &path)?;
    match logbus_platform::file::allocate(&file, space.reserve) {
        Ok(()) => Ok(()),
        Err(Errno::OPNOTSUPP | Errno::NOSYS | Errno::INVAL | Errno::NOSPC | Errno::DQUOT) => {
            Ok(remove_derived(&path).map(drop)?)
        }
        Err(e) => Err(e).at("allocate", &path),
    }
}

/// Removes the reserve file. Returns whether it existed.
pub fn spend_reserve(dir: &Path) -> bool {
    remove_derived(&dir.join(RESERVE_FILE)).unwrap_or(false)
}

/// Frees space for startup on a nearly full disk, by removing the reserve file and the directories of deleted
/// partitions.
///
/// Returns whether the disk is too full to accept records. That includes the case where the reserve was removed earlier
/// and does not fit yet.
pub fn free_space_for_startup(dir: &Path) -> bool {
    let Ok(space) = Space::of(dir) else { return false };
    if !space.is_full(false) {
        return space.is_full(!dir.join(RESERVE_FILE).exists());
    }
    spend_reserve(dir);
    for entry in fs::read_dir(dir).into_iter().flatten().flatten() {
        let name = entry.file_name();
        if matches!(name.to_str().and_then(parse_dir_name), Some((_, DirKind::Delete))) {
            // A failed removal is retried later.
            let _ = delete_dir(&entry.path(), DeleteCause::Retired);
        }
    }
    true
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_disk_stays_full_until_twice_the_reserve_is_free() {
        let with_free = |free| Space { free, reserve: 400 };
        assert!(!with_free(100).is_full(false));
        assert!(with_free(99).is_full(false));
        assert!(with_free(799).is_full(true));
        assert!(!with_free(800).is_full(true));
    }

    #[test]
    fn the_reserve_is_preallocated_and_released_once() {
        let dir = tempfile::tempdir().unwrap();
        let space = Space { free: 1 << 20, reserve: 64 << 10 };
        keep_reserve(dir.path(), Space { free: 100 << 10, ..space }).unwrap();
        assert!(!spend_reserve(dir.path()), "there was not enough free space");
        keep_reserve(dir.path(), space).unwrap();
        if let Ok(file) = fs::metadata(dir.path().join(RESERVE_FILE)) {
            assert_eq!(file.len(), 64 << 10);
            assert!(spend_reserve(dir.path()));
        }
        assert!(!spend_reserve(dir.path()));
    }
}
