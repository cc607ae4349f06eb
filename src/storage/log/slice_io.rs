//! Reads and page cache checks on a [`FileSlice`].

use std::io;
use std::os::unix::fs::FileExt as _;

use rustix::io::Errno;

use super::read::FileSlice;
use logbus_platform::file::read_cached;

/// Distance between page cache probes within a range. Read-ahead arrives in larger chunks, and a worker that sends a
/// chunk that is still being read blocks all of its connections.
const PROBE_EVERY: usize = 128 * 1024;

impl FileSlice {
    /// Fills `out`, starting `at` bytes into the range.
    ///
    /// # Errors
    /// If the file cannot be read that far.
    pub fn read_exact_at(&self, out: &mut [u8], at: u64) -> io::Result<()> {
        self.file.read_exact_at(out, self.position + at)
    }

    /// Returns the first `len` bytes of the range.
    #[must_use]
    pub fn first(&self, len: usize) -> FileSlice {
        FileSlice { len: self.len.min(len), ..self.clone() }
    }

    /// Returns the bytes of the range, or `None` if reading would block on the disk. Falls back to a normal read if the
    /// file system has no non-blocking reads.
    pub fn read_if_resident(&self) -> io::Result<Option<Vec<u8>>> {
        let mut out = vec![0; self.len];
        match read_cached(&self.file, &mut out, self.position) {
            Ok(n) if n == self.len => Ok(Some(out)),
            Ok(_) | Err(Errno::AGAIN) => Ok(None),
            Err(_) => self.read_exact_at(&mut out, 0).map(|()| Some(out)),
        }
    }

    /// Returns whether the range is in the page cache, so that sending it is unlikely to block on the disk.
    ///
    /// It probes the middle as well as both ends, because a lookup may just have read the ends. If the file system has
    /// no non-blocking reads, the range counts as resident.
    pub fn is_resident(&self) -> bool {
        let probe = |position: u64| !matches!(read_cached(&self.file, &mut [0], position), Err(Errno::AGAIN));
        if self.hot || self.len == 0 {
            return true;
        }
        let last = self.position + self.len as u64 - 1;
        (self.position..last).step_by(PROBE_EVERY).all(probe) && probe(last)
    }

    /// Reads the range into the page cache, through `buffer`. This may be slow, so never call it on an async worker.
    pub fn warm(&self, buffer: &mut [u8]) -> io::Result<()> {
        // The kernel's own read-ahead allocates large folios. FADV_WILLNEED allocates single pages, which triples the
        // CPU time of reading, sending and evicting them.
        let mut at = 0;
        while at < self.len {
            let n = (self.len - at).min(buffer.len());
            self.file.read_exact_at(&mut buffer[..n], self.position + at as u64)?;
            at += n;
        }
        Ok(())
    }
}
