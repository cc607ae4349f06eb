//! Non-blocking reads. A reader that waited for the disk while holding a log's lock would also block its producers.

use std::fs::File;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

use rustix::io::Errno;

use super::error::{IoContext, LogError};
use logbus_platform::file::read_cached;

/// Number of bytes that [`warm`] reads, enough for a scan from one index entry to the next.
const WARM_BYTES: usize = 16 << 10;

/// The source that a lookup may read from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Source {
    /// The page cache only. A miss is [`LogError::NotCached`]. If the file system has no non-blocking reads, a normal
    /// read is used.
    PageCache,
    /// The page cache or the disk.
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
            match read_cached(file, out, position) {
                Ok(len) if len == out.len() => return Ok(()),
                Ok(1..) | Err(Errno::AGAIN) => return Err(LogError::NotCached { path: path(), position }),
                // The read below reports the error.
                Ok(0) | Err(_) => {}
            }
        }

        file.read_exact_at(out, position).or_else(|error| Err(error).at("read", &path()))
    }
}

/// Loads the data named by [`LogError::NotCached`] into the page cache. Blocks on the disk, but needs no lock.
pub fn warm(path: &Path, position: u64) {
    // The file may have been deleted. Any other error recurs in the lookup, which reports it.
    let _ = File::open(path).and_then(|file| file.read_at(&mut [0; WARM_BYTES], position));
}
