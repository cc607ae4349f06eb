//! Detects corruption on read. A range that this process has not written or scanned is verified once, before it is
//! served, and so is one that was marked as unverified. A disk may return wrong data, and a batch's CRC covers neither
//! its base offset nor its leader epoch.
//!
//! This module and `read` depend on each other, because they are two halves of `handle`.

use std::collections::BTreeSet;
use std::ops::RangeBounds;
use std::path::Path;

use super::error::LogError;
use super::files::{FileKind, parse_file_name, segment_file_name};
use super::handle::Log;
use super::read::FileSlice;
use super::scan::{LOOKUP_CHUNK, SCAN_CHUNK, Scanner, Step};
use super::validity::{Bounds, Defect};
use logbus_model::Offset;

/// Maximum size of a read that needs verification, because the reader has to wait for it.
pub(super) const MAX_VERIFY_BYTES: usize = 1 << 20;

/// The expected bounds of a range that must be verified.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Unchecked {
    /// The offset that its first batch must reach.
    pub(super) requested: Offset,
    /// An offset above every record of the segment.
    pub(super) upper_bound: Offset,
    /// Size of the segment.
    pub(super) segment_end: u64,
}

/// The corruption found in a log.
#[derive(Debug, Default)]
pub(super) struct Corruption {
    /// Base offsets of the corrupt segments. Never empty.
    segments: BTreeSet<Offset>,
    reported: BTreeSet<String>,
    /// The offsets that recovery found no segment for.
    pub(super) holes: Vec<std::ops::Range<Offset>>,
}

/// The reason why a range does not have a valid batch at some position.
#[derive(Debug, thiserror::Error)]
enum InvalidBatch {
    #[error("unexpected end of file")]
    EndOfFile,
    #[error("invalid length")]
    BeyondRange,
    /// The scanner cannot parse it.
    #[error("{0}")]
    Torn(String),
    #[error("{0}")]
    Defect(Defect),
}

impl FileSlice {
    /// Returns whether the slice must be verified before it is served.
    pub const fn is_unchecked(&self) -> bool {
        self.unchecked.is_some()
    }

    /// Verifies each batch's CRC, and that its offsets fit between those of its neighbours. This reads the range, so it
    /// may be slow. `dir` is the log's directory.
    ///
    /// Returns the number of valid bytes, up to the first corrupt batch.
    ///
    /// # Errors
    /// [`LogError::Corrupt`] with the file and position if the first batch is corrupt, or [`LogError::Io`].
    pub fn check(&self, dir: &Path) -> Result<usize, LogError> {
        self.unchecked.map_or(Ok(self.len), |expected| self.check_within(expected, dir))
    }

    /// Like [`FileSlice::check`], also for batches that were verified or written before. It is for readers in the broker,
    /// whose records no client verifies.
    ///
    /// # Errors
    /// As for [`FileSlice::check`].
    pub fn check_all(&self, dir: &Path) -> Result<usize, LogError> {
        let segment_end = self.position + self.len as u64;
        let whole_slice = Unchecked { requested: self.segment_base, upper_bound: self.upper_bound, segment_end };
        self.check_within(self.unchecked.unwrap_or(whole_slice), dir)
    }

    fn check_within(&self, expected: Unchecked, dir: &Path) -> Result<usize, LogError> {
        let path = dir.join(segment_file_name(self.segment_base, FileKind::Log));
        let chunk = SCAN_CHUNK.min(self.len).max(LOOKUP_CHUNK);
        let mut scanner = Scanner::new(&self.file, &path, self.position, expected.segment_end, chunk);
        let Some((position, reason)) = self.find_corruption(&mut scanner, expected)? else { return Ok(self.len) };

        // The valid batches are served. The read that starts at the invalid one reports it.
        if position > self.position {
            return Ok((position - self.position) as usize);
        }
        Err(LogError::corrupt(&path, format!("invalid batch at position {position}: {reason}")))
    }

    /// Returns the position of the first invalid batch, and what is wrong with it.
    fn find_corruption(
        &self,
        scanner: &mut Scanner<'_>,
        expected: Unchecked,
    ) -> Result<Option<(u64, InvalidBatch)>, LogError> {
        let end = self.position + self.len as u64;
        let mut bounds = Bounds { next: self.segment_base, end: expected.upper_bound };
        while scanner.position() < end {
            let position = scanner.position();
            let reason = match scanner.next()? {
                Step::End => InvalidBatch::EndOfFile,
                Step::Torn(reason) => InvalidBatch::Torn(reason),
                Step::Entry(entry) if entry.end() > end => InvalidBatch::BeyondRange,
                Step::Entry(entry) if position == self.position && entry.last_offset < expected.requested => {
                    InvalidBatch::Defect(Defect::Offset { found: entry.base_offset, expected: expected.requested })
                }
                Step::Entry(entry) => match scanner.find_defect(&entry, bounds)? {
                    Some(defect) => InvalidBatch::Defect(defect),
                    None => {
                        bounds.next = entry.last_offset.next();
                        continue;
                    }
                },
            };
            return Ok(Some((position, reason)));
        }
        Ok(None)
    }
}

impl Log {
    /// Records that a range was verified, so that it need not be verified again.
    pub fn mark_verified(&mut self, slice: &FileSlice) {
        let from = slice.position;
        let to = slice.position + slice.len as u64;
        let Some(segment) = self.segments.iter_mut().find(|segment| segment.base == slice.segment_base) else { return };

        // Readers move forward, so only the ends of the unverified range shrink. A range in the middle is verified
        // again later.
        let unchecked = &mut segment.unchecked;
        if from <= unchecked.start && unchecked.start < to {
            unchecked.start = to.min(unchecked.end);
        } else if from < unchecked.end && unchecked.end <= to {
            unchecked.end = from;
        }
    }

    /// Makes the next read of a range verify it, although this process has written or verified it.
    pub fn mark_unverified(&mut self, slice: &FileSlice) {
        let from = slice.position;
        let to = slice.position + slice.len as u64;
        let Some(segment) = self.segments.iter_mut().find(|segment| segment.base == slice.segment_base) else { return };

        let unchecked = &mut segment.unchecked;
        *unchecked = if unchecked.is_empty() { from..to } else { unchecked.start.min(from)..unchecked.end.max(to) };
    }

    /// Records corruption in a segment. Returns whether it is new and should be reported. Ignores a segment that was
    /// deleted during the read.
    pub fn found_damaged(&mut self, segment: Offset, error: &LogError) -> bool {
        /// Maximum number of distinct errors to report.
        const MAX_REPORTED: usize = 100;
        if segment < self.segments[0].base {
            return false;
        }

        let corruption = self.corruption.get_or_insert_default();
        corruption.segments.insert(segment);
        corruption.reported.len() < MAX_REPORTED && corruption.reported.insert(error.to_string())
    }

    /// Returns the base offset of the segment that an error shows to be damaged. `None` if the error is about something
    /// that another replica cannot repair, such as records that a producer encoded wrongly.
    pub fn segment_damaged_by(error: &LogError) -> Option<Offset> {
        let LogError::Corrupt { path, .. } = error else { return None };
        let (base, _, suffix) = parse_file_name(path.file_name()?.to_str()?)?;
        suffix.is_empty().then_some(base)
    }

    /// Returns the base offset of the first segment that was found corrupt, if any.
    pub fn damaged(&self) -> Option<Offset> {
        self.corruption.as_ref().and_then(|corruption| corruption.segments.first().copied())
    }

    /// Returns whether segments are missing from the log.
    pub fn has_holes(&self) -> bool {
        self.corruption.as_ref().is_some_and(|corruption| !corruption.holes.is_empty())
    }

    /// Forgets the corruption in segments whose base offset is outside `bases`, because they were deleted.
    pub(super) fn retain_corruption(&mut self, bases: impl RangeBounds<Offset>) {
        self.corruption.take_if(|corruption| {
            corruption.segments.retain(|base| bases.contains(base));
            corruption.holes.retain(|hole| bases.contains(&hole.start));
            corruption.segments.is_empty()
        });
    }

    /// Returns the base offset of the segment that contains `offset`.
    pub fn segment_of(&self, offset: Offset) -> Offset {
        self.segments[self.segment_index(offset)].base
    }
}
