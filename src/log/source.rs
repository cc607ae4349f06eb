//! Reads that must not wait for a disk: whoever holds a log's lock would have its producers wait as well.

use std::fs::File;
use std::io::IoSliceMut;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

use rustix::io::{Errno, ReadWriteFlags, preadv2};

use super::error::{IoContext, LogError};

/// Bytes that [`warm`] reads: a walk from one entry of the index to the next finds all it needs.
const WARMED: usize = 16 << 10;

/// Where the bytes of a lookup may come from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Source {
    /// From memory alone; what is not there is [`LogError::NotCached`]. A file system that cannot tell is read.
    PageCache,
    /// From wherever they are.
    Disk,
}

impl Source {
    /// Fills `out` from `position` on.
    pub(crate) fn read(
        self,
        file: &File,
        out: &mut [u8],
        position: u64,
        path: impl Fn() -> PathBuf,
    ) -> Result<(), LogError> {
        if self == Source::PageCache {
            match preadv2(file, &mut [IoSliceMut::new(out)], position, ReadWriteFlags::NOWAIT) {
                Ok(n) if n == out.len() => return Ok(()),
                Ok(1..) | Err(Errno::AGAIN) => return Err(LogError::NotCached { path: path(), position }),
                // The read below says what is wrong.
                Ok(0) | Err(_) => {}
            }
        }
        file.read_exact_at(out, position).or_else(|error| Err(error).at("read", &path()))
    }
}

/// Brings into the page cache what [`LogError::NotCached`] named. Waits for the disk, and needs no lock.
pub fn warm(path: &Path, position: u64) {
    // The file may be gone by now; any other fault is met again by the lookup, which tells it.
    let _ = File::open(path).and_then(|file| file.read_at(&mut [0; WARMED], position));
}
