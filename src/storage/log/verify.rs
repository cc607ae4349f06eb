//! Detects corruption on read. Every range is verified each time it is served, unless it was just appended (`recent`).
//! A disk may return wrong data, and a batch's CRC covers neither its base offset nor its leader epoch.
//!
//! This module and `read` depend on each other, because they are two halves of `handle`.

use std::collections::BTreeSet;
use std::ops::RangeBounds;
use std::path::Path;

use super::error::LogError;
use super::files::parse_file_name;
use super::handle::Log;
use super::read::FileSlice;
use super::scan::{LOOKUP_CHUNK, LazyPath, LogEntry, SCAN_CHUNK, Scanner, Step};
use super::source::Source;
use super::validity::{Bounds, Defect};
use logbus_model::Offset;

/// Size of one read from the page cache. The buffer stays in the CPU's cache until its checksum is computed.
const CACHED_CHUNK: usize = 64 << 10;

/// The expected bounds of a range that must be verified.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Unchecked {
    /// The offset that its first batch must reach.
    pub(super) requested: Offset,
    /// The offsets that its first batch may have.
    pub(super) bounds: Bounds,
    /// The position at which its last batch must end.
    pub(super) range_end: u64,
    /// Size of the segment.
    pub(super) segment_end: u64,
    /// The log's truncation count when the range was looked up.
    pub(super) truncations: u64,
    /// Whether corruption had been found in the log.
    pub(super) is_suspect: bool,
}

/// The valid batches at the start of a range.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Verified {
    /// Their size in bytes.
    pub len: usize,
    /// The offset after them.
    next: Offset,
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

    /// Returns whether the slice must be verified, and its log is known to have corruption.
    pub fn is_suspect(&self) -> bool {
        self.unchecked.is_some_and(|expected| expected.is_suspect)
    }

    /// Returns whether an unchecked slice was looked up before the latest of a log's `truncations`. The range may then
    /// hold other records, so a failed verification proves nothing.
    pub fn predates(&self, truncations: u64) -> bool {
        self.unchecked.is_some_and(|expected| expected.truncations != truncations)
    }

    /// Verifies each batch's CRC, and that its offsets fit between those of its neighbours. This reads the range, so it
    /// may be slow. `dir` is the log's directory, for the error.
    ///
    /// It stops before the first corrupt batch. If [`FileSlice::first`] has cut a batch, it covers that whole batch.
    ///
    /// # Errors
    /// [`LogError::Corrupt`] with the file and position if the first batch is corrupt, or [`LogError::Io`].
    pub fn verify(&self, dir: &Path) -> Result<Verified, LogError> {
        self.verify_from(Source::Disk, dir)
    }

    /// Like [`FileSlice::verify`], but also stops before a batch that is not in the page cache. Returns `None` if it
    /// cannot verify the first batch, for whatever reason. [`FileSlice::verify`] then reports any error.
    pub fn verify_cached(&self) -> Option<Verified> {
        self.verify_from(Source::PageCache, Path::new("")).ok()
    }

    /// Splits the slice into its verified batches and the rest, if there is any.
    pub fn split(&self, verified: Verified) -> (FileSlice, Option<FileSlice>) {
        let Verified { len, next } = verified;
        let rest = (len < self.len).then(|| FileSlice {
            position: self.position + len as u64,
            len: self.len - len,
            unchecked: self.unchecked.map(|all| Unchecked { bounds: Bounds { next, ..all.bounds }, ..all }),
            ..self.clone()
        });
        (FileSlice { len, unchecked: None, ..self.clone() }, rest)
    }

    /// Returns the expected bounds, also of a slice that was just appended.
    fn expected(&self) -> Unchecked {
        let end = self.position + self.len as u64;
        self.unchecked.unwrap_or(Unchecked {
            requested: self.segment_base,
            bounds: Bounds { next: self.segment_base, end: self.upper_bound },
            range_end: end,
            segment_end: end,
            truncations: 0,
            is_suspect: false,
        })
    }

    fn verify_from(&self, source: Source, dir: &Path) -> Result<Verified, LogError> {
        let expected = self.expected();
        let path = LazyPath::Segment { dir, base: self.segment_base };
        let max_chunk = if source == Source::PageCache { CACHED_CHUNK } else { SCAN_CHUNK };
        let chunk = self.len.clamp(LOOKUP_CHUNK, max_chunk);
        let mut scanner =
            Scanner::new(&self.file, path, self.position, expected.segment_end, chunk).with_source(source);

        let mut verified = Verified { len: 0, next: expected.bounds.next };
        while verified.len < self.len {
            let bounds = Bounds { next: verified.next, ..expected.bounds };
            match next_batch(&mut scanner, Unchecked { bounds, ..expected }) {
                Ok(Ok(entry)) => {
                    verified = Verified { len: (entry.end() - self.position) as usize, next: entry.last_offset.next() };
                }
                // The valid batches are served. The read that starts after them reports the problem.
                Ok(Err(_)) | Err(LogError::NotCached { .. }) if verified.len > 0 => break,
                Ok(Err(reason)) => {
                    let reason = format!("invalid batch at position {}: {reason}", self.position);
                    return Err(LogError::corrupt(&path.path(), reason));
                }
                Err(error) => return Err(error),
            }
        }
        Ok(verified)
    }
}

/// Returns the scanner's next batch, or what is wrong with it.
fn next_batch(scanner: &mut Scanner<'_>, expected: Unchecked) -> Result<Result<LogEntry, InvalidBatch>, LogError> {
    let reason = match scanner.next()? {
        Step::End => InvalidBatch::EndOfFile,
        Step::Torn(reason) => InvalidBatch::Torn(reason),
        Step::Entry(entry) if entry.end() > expected.range_end => InvalidBatch::BeyondRange,
        Step::Entry(entry) if entry.last_offset < expected.requested => {
            let next = expected.requested.max(expected.bounds.next);
            InvalidBatch::Defect(Defect::Offset { found: entry.base_offset, expected: next })
        }
        Step::Entry(entry) => match scanner.find_defect(&entry, expected.bounds)? {
            Some(defect) => InvalidBatch::Defect(defect),
            None => return Ok(Ok(entry)),
        },
    };
    Ok(Err(reason))
}

impl Log {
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
