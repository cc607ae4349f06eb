//! Room that the directory of the metadata log keeps for the hour in which its disk is full: a file without content, which
//! is removed then. Deletions are metadata too, and must find room before they can make any.

use std::fs::{self, File};
use std::path::Path;

use rustix::fs::{FallocateFlags, fallocate, statvfs};
use rustix::io::Errno;

use super::{DirKind, parse_dir_name};
use crate::error::{IoContext, LogError};

/// The file's name.
pub const RESERVE_FILE: &str = "logbus-reserve";

/// The file system of a directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Space {
    /// Bytes that may still be written.
    pub free: u64,
    /// Bytes that a reserve has there.
    pub reserve: u64,
}

impl Space {
    /// Asks the system.
    pub fn of(dir: &Path) -> Result<Space, LogError> {
        let stat = statvfs(dir).at("stat the file system of", dir)?;
        let bytes = |blocks: u64| blocks.saturating_mul(stat.f_frsize);
        Ok(Space { free: bytes(stat.f_bavail), reserve: (bytes(stat.f_blocks) / 64).clamp(256 << 10, 16 << 20) })
    }

    /// Whether records have to wait for room. Once they do, they wait until there is room for the reserve again, and as
    /// much beside it.
    pub const fn is_full(self, was_full: bool) -> bool {
        self.free < if was_full { 2 * self.reserve } else { self.reserve / 4 }
    }
}

/// Makes the reserve, if it is not there. Does without where the file system cannot give room to a file in advance.
pub fn keep_reserve(dir: &Path, space: Space) -> Result<(), LogError> {
    let path = dir.join(RESERVE_FILE);
    if space.free < 2 * space.reserve || fs::metadata(&path).is_ok_and(|file| file.len() > 0) {
        return Ok(());
    }
    let file = File::create(&path).at("create", &path)?;
    match fallocate(&file, FallocateFlags::empty(), 0, space.reserve) {
        Ok(()) => Ok(()),
        Err(Errno::OPNOTSUPP | Errno::NOSYS | Errno::INVAL | Errno::NOSPC | Errno::DQUOT) => {
            fs::remove_file(&path).at("remove", &path)
        }
        Err(e) => Err(e).at("allocate", &path),
    }
}

/// Gives the reserve away. Whether there was one.
pub fn spend_reserve(dir: &Path) -> bool {
    fs::remove_file(dir.join(RESERVE_FILE)).is_ok()
}

/// Makes room for a start where there is next to none: the reserve goes, and so does what was deleted before. Whether records
/// have to wait for room: also where the reserve went before, and does not fit yet.
pub fn make_room_to_start(dir: &Path) -> bool {
    let Ok(space) = Space::of(dir) else { return false };
    if !space.is_full(false) {
        return space.is_full(!dir.join(RESERVE_FILE).exists());
    }
    spend_reserve(dir);
    for entry in fs::read_dir(dir).into_iter().flatten().flatten() {
        let name = entry.file_name();
        if matches!(name.to_str().and_then(parse_dir_name), Some((_, DirKind::Delete))) {
            // What stays is tried again later.
            let _ = fs::remove_dir_all(entry.path());
        }
    }
    true
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_wait_until_the_reserve_fits_twice() {
        let of = |free| Space { free, reserve: 400 };
        assert!(!of(100).is_full(false));
        assert!(of(99).is_full(false));
        assert!(of(799).is_full(true));
        assert!(!of(800).is_full(true));
    }

    #[test]
    fn the_reserve_has_its_room_and_is_given_away_once() {
        let dir = tempfile::tempdir().unwrap();
        let space = Space { free: 1 << 20, reserve: 64 << 10 };
        keep_reserve(dir.path(), Space { free: 100 << 10, ..space }).unwrap();
        assert!(!spend_reserve(dir.path()), "there was no room for it");
        keep_reserve(dir.path(), space).unwrap();
        if let Ok(file) = fs::metadata(dir.path().join(RESERVE_FILE)) {
            assert_eq!(file.len(), 64 << 10);
            assert!(spend_reserve(dir.path()));
        }
        assert!(!spend_reserve(dir.path()));
    }
}
