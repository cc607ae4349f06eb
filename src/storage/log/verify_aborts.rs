//! Verifies the transaction indexes of an earlier run before a `read_committed` fetch relies on them. Each
//! range is verified once, on its first read.
//!
//! The outcome of a transaction is in its marker, which may be far beyond the fetched range. So the owner of the log
//! alternates between [`Log::next_abort_range`], with its lock, and [`AbortVerification::scan`], without it.

use std::ops::Range;
use std::path::Path;

use crate::abort_check::AbortCheck;
use crate::error::{LogError, ReadError};
use crate::files::{FileKind, segment_file_name};
use crate::handle::Log;
use crate::read::FileSlice;
use crate::scan::{LOOKUP_CHUNK, Scanner, Step, read_entry};
use logbus_model::Offset;

/// The smallest step. It also limits how many unverified ranges small fetches can leave.
const MIN_STEP_BYTES: usize = 256 << 10;
/// A larger control batch is not a transaction marker.
const MAX_MARKER_BYTES: u64 = 1 << 16;

/// The verification of the transactions that have records in one fetched range.
#[derive(Debug)]
pub struct AbortVerification {
    fetched: Range<Offset>,
    step_bytes: usize,
    /// The first offset that has not been scanned. `None` after an invalid batch, which its own read reports.
    next: Option<Offset>,
    check: AbortCheck,
}

impl AbortVerification {
    /// Compares the markers in a range with the index. `dir` is the log's directory.
    ///
    /// # Errors
    /// [`LogError::Corrupt`] if they differ, or [`LogError::Io`].
    pub fn scan(&mut self, slice: &FileSlice, dir: &Path) -> Result<(), LogError> {
        let path = dir.join(segment_file_name(slice.segment_base, FileKind::Log));
        let end = slice.position + slice.len as u64;
        let mut scanner = Scanner::new(&slice.file, &path, slice.position, end, 16 * LOOKUP_CHUNK);
        while scanner.position() < end {
            let entry = match scanner.next()? {
                Step::Entry(entry) if self.next.is_some_and(|next| next <= entry.last_offset) => entry,
                _ => {
                    self.next = None;
                    break;
                }
            };
            self.next = Some(entry.last_offset.next());
            let Some(batch) = entry.header.filter(|batch| batch.is_transactional()) else { continue };
            if !batch.is_control() {
                self.check.on_batch(&path, &batch, &[])?;
            } else if entry.size <= MAX_MARKER_BYTES {
                self.check.on_batch(&path, &batch, &read_entry(&slice.file, &path, &entry)?)?;
            }
        }
        Ok(())
    }
}

impl Log {
    /// Starts the verification of a range that was read from offset `from`, unless it needs none.
    #[inline]
    pub fn begin_abort_verification(&self, from: Offset, slice: &FileSlice) -> Option<Box<AbortVerification>> {
        let fetched = from..slice.upper_bound;
        let overlaps = |range: &Range<Offset>| range.start < fetched.end && fetched.start < range.end;
        self.unverified_aborts.iter().any(overlaps).then(|| {
            let step_bytes = slice.len.max(MIN_STEP_BYTES);
            Box::new(AbortVerification { fetched, step_bytes, next: Some(from), check: AbortCheck::default() })
        })
    }

    /// Returns the next range to scan, or `None` once the fetched range is verified.
    ///
    /// # Errors
    /// [`LogError`] if an index cannot be read.
    pub fn next_abort_range(&mut self, verification: &mut AbortVerification) -> Result<Option<FileSlice>, LogError> {
        let AbortVerification { fetched, step_bytes, next, check } = verification;
        let verified_to = check.first_open().or(*next).unwrap_or(fetched.end);
        if let Some(next) = next.filter(|_| verified_to < fetched.end) {
            match self.read(next, *step_bytes, self.end, true) {
                Ok(Some(slice)) => {
                    check.add_entries(&self.aborted_transactions(next, slice.upper_bound)?);
                    return Ok(Some(slice));
                }
                // No marker can be read that would contradict the index.
                Ok(None) | Err(ReadError::OutOfRange { .. } | ReadError::Log(LogError::Corrupt { .. })) => {}
                Err(ReadError::Log(error)) => return Err(error),
            }
        }
        self.unverified_aborts = without(&self.unverified_aborts, fetched.start..verified_to.max(fetched.end));
        Ok(None)
    }
}

fn without(ranges: &[Range<Offset>], removed: Range<Offset>) -> Vec<Range<Offset>> {
    let parts =
        |range: &Range<Offset>| [range.start..range.end.min(removed.start), range.start.max(removed.end)..range.end];
    ranges.iter().flat_map(parts).filter(|part| !part.is_empty()).collect()
}
