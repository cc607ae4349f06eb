//! Writes appended ranges to disk ahead of the next sync. The policy that paces these writes is elsewhere.

use std::fs::File;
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
        let mut position = self.position;
        let end = self.position + self.len;
        while position < end {
            let len = (end - position).min(max_bytes.max(1));
            match logbus_platform::file::write_back(&file, position, len) {
                Err(error) if matches!(error.raw_os_error(), Some(libc::EIO | libc::ENOSPC)) => {
                    return Err(error).at("write back", &self.path);
                }
                // The operating system, the file system or a sandbox does not support the call.
                Err(_) => return Ok(()),
                Ok(()) => position += len,
            }
        }
        Ok(())
    }
}

impl Log {
    /// Returns the range that was appended to the active segment since the last one that this returned, once it has at
    /// least `min_bytes`.
    ///
    /// A segment with transactions is left to the kernel, as in Kafka. Otherwise its records would reach the disk long
    /// before their coordinator's log, and a power cut would leave transactions that no coordinator knows.
    pub fn take_dirty(&mut self, min_bytes: u64) -> Option<DirtyRange> {
        let segment = self.active_mut();
        let position = segment.dirty_from;
        let len = segment.size.saturating_sub(segment.dirty_from);
        if len < min_bytes.max(1) || segment.has_transactions {
            return None;
        }
        segment.dirty_from = segment.size;
        Some(DirtyRange { path: segment.path(FileKind::Log), position, len })
    }
}
