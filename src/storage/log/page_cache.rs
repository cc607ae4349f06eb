//! Tracks newly written ranges of segment files and evicts them from the page cache. The policy that limits page cache
//! use is elsewhere.

use std::fs::File;
use std::num::NonZeroU64;
use std::path::PathBuf;
use std::sync::{Arc, Weak};

use super::error::LogError;
use super::files::FileKind;
use super::handle::Log;
use super::read::FileSlice;

/// The largest folio that the kernel uses for a write (`MAX_PAGECACHE_ORDER`). It only evicts whole folios.
const LARGEST_FOLIO: u64 = 2 << 20;

/// A range of a segment file whose pages are, or were, in the page cache. It is not aligned to batches.
///
/// It does not keep the file open, because a deleted segment's space must be freed and an idle log holds no file
/// handles.
#[derive(Clone, Debug)]
pub struct CachedRange {
    file: Weak<File>,
    path: Option<PathBuf>,
    position: u64,
    len: u64,
}

impl CachedRange {
    /// Returns the length in bytes.
    pub const fn len(&self) -> u64 {
        self.len
    }

    /// Returns whether the range is empty.
    pub const fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Evicts the clean pages and starts writeback of the dirty ones, which a later call can then evict. There is no
    /// way to check whether any remain, because even a non-blocking read loads pages.
    ///
    /// Release the ranges of a file in order. A folio that two ranges share stays until the later range is released.
    pub fn release(&self) {
        let from = self.position.saturating_sub(LARGEST_FOLIO);
        let Some(file) = self.file() else { return };
        let len = NonZeroU64::new(self.position - from + self.len);
        // This is only advice. A file system that ignores it keeps its pages.
        let _ = logbus_platform::file::evict(&file, from, len);
    }

    fn file(&self) -> Option<Arc<File>> {
        self.file.upgrade().or_else(|| File::open(self.path.as_deref()?).ok().map(Arc::new))
    }
}

impl From<&FileSlice> for CachedRange {
    fn from(slice: &FileSlice) -> CachedRange {
        CachedRange { file: Arc::downgrade(&slice.file), path: None, position: slice.position, len: slice.len as u64 }
    }
}

impl Log {
    /// Returns the ranges appended since the last call, once they total at least `min_bytes`.
    ///
    /// # Errors
    /// [`LogError`] if a file cannot be opened.
    pub fn take_appended(&mut self, min_bytes: u64) -> Result<Vec<CachedRange>, LogError> {
        if self.unreported < min_bytes.max(1) {
            return Ok(Vec::new());
        }
        self.unreported = 0;
        let mut ranges = Vec::new();
        // Segments that were rolled since the last call have an unreported tail.
        for segment in self.segments.iter_mut().rev() {
            if segment.reported >= segment.size {
                break;
            }
            let position = segment.reported;
            let len = segment.size - segment.reported;
            let file = Arc::downgrade(&segment.file()?);
            let path = Some(segment.path(FileKind::Log));
            ranges.push(CachedRange { file, path, position, len });
            segment.reported = segment.size;
        }
        ranges.reverse();
        Ok(ranges)
    }
}
