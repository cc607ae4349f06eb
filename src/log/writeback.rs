//! Writes appended ranges to disk ahead of the next sync. The policy that paces these writes is elsewhere.

use std::fs::File;
use std::io;
use std::os::fd::AsRawFd as _;
use std::path::PathBuf;

use super::error::{IoContext as _, LogError};
use super::files::FileKind;
use super::handle::Log;

/// An appended range of a segment file that may not be on disk yet.
#[derive(Debug, PartialEq, Eq)]
pub struct DirtyRange {
    path: PathBuf,
    position: u64,
    len: u64,
}

impl DirtyRange {
    /// Writes the range's pages to disk, `max_bytes` at a time, and waits for each write. This does not make them
    /// durable: it writes no file metadata and does not flush the disk's cache.
    ///
    /// # Errors
    /// If the disk failed a write. The kernel may have dropped those pages, so treat it like a failed sync.
    pub fn write_back(&self, max_bytes: u64) -> Result<(), LogError> {
        // The kernel reports a failed write once per open file, so using the log's own would hide it from the next
        // sync. If the file cannot be opened, it was deleted or moved, or the kernel will write it later.
        let Ok(file) = File::open(&self.path) else { return Ok(()) };
        let (mut position, end) = (self.position, self.position + self.len);
        while position < end {
            let len = (end - position).min(max_bytes.max(1));
            match write_and_wait(&file, position, len) {
                Err(error) if matches!(error.raw_os_error(), Some(libc::EIO | libc::ENOSPC)) => {
                    return Err(error).at("write back", &self.path);
                }
                // The file system or a sandbox does not support the call.
                Err(_) => return Ok(()),
                Ok(()) => position += len,
            }
        }
        Ok(())
    }
}

/// Calls `sync_file_range`, which neither rustix nor nix wraps.
#[allow(unsafe_code)]
fn write_and_wait(file: &File, position: u64, len: u64) -> io::Result<()> {
    let (position, len) = (position.try_into().map_err(io::Error::other)?, len.try_into().map_err(io::Error::other)?);
    let flags = libc::SYNC_FILE_RANGE_WRITE | libc::SYNC_FILE_RANGE_WAIT_AFTER;
    // SAFETY: the call takes no pointers, and `file` keeps the descriptor open.
    let result = unsafe { libc::sync_file_range(file.as_raw_fd(), position, len, flags) };
    if result == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}

impl Log {
    /// Returns the range that was appended to the active segment since the last one that this returned, once it has at
    /// least `min_bytes`.
    pub fn take_dirty(&mut self, min_bytes: u64) -> Option<DirtyRange> {
        let segment = self.active_mut();
        let (position, len) = (segment.dirty_from, segment.size.saturating_sub(segment.dirty_from));
        if len < min_bytes.max(1) {
            return None;
        }
        segment.dirty_from = segment.size;
        Some(DirtyRange { path: segment.path(FileKind::Log), position, len })
    }
}
