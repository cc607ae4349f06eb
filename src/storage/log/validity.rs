//! The rule for a valid batch in a segment. Recovery, reads, the cleaner, the uploader and `dump-log` all apply it.
//!
//! A batch's checksum does not cover its base offset, so that must fit between the offsets of its neighbors.

use std::fmt;
use std::path::Path;

use crate::error::LogError;
use crate::scan::{LogEntry, Scanner, Step};
use logbus_model::Offset;
use logbus_wire::batch::BatchError;

/// The offsets that the next batch of a segment may have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Bounds {
    /// The offset after the previous batch, or the segment's base offset.
    pub(crate) next: Offset,
    /// An offset above all of the segment's records.
    pub(crate) end: Offset,
}

impl Bounds {
    /// Returns the bounds at the start of a segment. Its indexes cannot address more than 2^31 offsets.
    pub(crate) fn of_segment(base: Offset, end: Option<Offset>) -> Bounds {
        let limit = Offset(base.0.saturating_add(1 << 31));
        Bounds { next: base, end: end.map_or(limit, |end| end.min(limit)) }
    }

    pub(crate) fn contain(self, entry: &LogEntry) -> bool {
        self.next <= entry.base_offset && entry.last_offset < self.end
    }
}

/// The reason why a complete batch is invalid.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Defect {
    Checksum,
    Offset { found: Offset, expected: Offset },
}

impl fmt::Display for Defect {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Defect::Checksum => f.write_str("CRC mismatch"),
            Defect::Offset { found, expected } => write!(f, "unexpected offset {found} after {}", *expected + -1),
        }
    }
}

impl Scanner<'_> {
    /// Verifies the entry that this scanner has just returned.
    pub(crate) fn find_defect(&mut self, entry: &LogEntry, bounds: Bounds) -> Result<Option<Defect>, LogError> {
        let misplaced = Defect::Offset { found: entry.base_offset, expected: bounds.next };
        if !bounds.contain(entry) {
            return Ok(Some(misplaced));
        }
        if !self.checksum_matches(entry)? {
            return Ok(Some(Defect::Checksum));
        }
        if entry.base_offset == bounds.next {
            return Ok(None);
        }
        // Compaction leaves gaps, but no batch after a gap overlaps the next one.
        let overlaps = |after: LogEntry| (bounds.next..=entry.last_offset).contains(&after.base_offset);
        Ok(self.entry_after(entry)?.is_some_and(overlaps).then_some(misplaced))
    }

    /// Returns the header that follows an entry, and leaves the scanner before it.
    pub(crate) fn entry_after(&mut self, entry: &LogEntry) -> Result<Option<LogEntry>, LogError> {
        self.rewind_to(entry.end());
        let after = self.next()?;
        self.rewind_to(entry.end());
        Ok(if let Step::Entry(after) = after { Some(after) } else { None })
    }
}

/// Returns the error for a valid batch of the segment at `path` whose records cannot be decoded. Every replica has the same
/// bytes, so the error names the log, and the segment does not count as damaged.
pub(crate) fn undecodable(path: &Path, entry: &LogEntry, error: &BatchError) -> LogError {
    let name = path.file_name().unwrap_or_default().display();
    let reason = format!(
        "cannot decode the records of the batch at offset {}, position {} of {name}: {error}",
        entry.base_offset, entry.position
    );
    LogError::corrupt(path.parent().unwrap_or(path), reason)
}
