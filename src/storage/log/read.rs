//! The read path: finds the file range that serves a fetch, without copying it.

use std::fs::File;
use std::sync::Arc;

use super::error::{LogError, ReadError};
use super::files::FileKind;
use super::handle::Log;
use super::scan::{Scanner, Step};
use super::segment::Segment;
use super::source::Source;
use super::txn_index::{AbortedTxn, read_txn_index};
use super::validity::Bounds;
use super::verify::Unchecked;
use logbus_model::{Offset, TimestampMs};

/// A range of whole batches in a file. The file stays readable while the slice exists, even if the segment is deleted.
#[derive(Clone, Debug)]
pub struct FileSlice {
    /// The `.log` file.
    pub file: Arc<File>,
    /// Position of the first batch, which contains the requested offset or is the next one after it.
    pub position: u64,
    /// Length in bytes. The slice ends at a batch boundary.
    pub len: usize,
    /// Base offset of the segment.
    pub segment_base: Offset,
    /// Whether it was just appended, so that it is almost certainly in the page cache.
    pub hot: bool,
    /// An offset above every record in the slice: the bound for [`Log::aborted_transactions`].
    pub upper_bound: Offset,
    /// Set if the batches must be verified before they are served ([`FileSlice::verify`]).
    pub unchecked: Option<Unchecked>,
}

impl Log {
    /// Finds the batches from `offset` up to `max_offset` (the high watermark, last stable offset or log end offset).
    ///
    /// Returns whole batches of at most `max_bytes` in total. With `at_least_one_batch`, the first batch is returned
    /// regardless of its size. Returns `None` if there is nothing to read yet, or if the first batch does not fit.
    ///
    /// # Errors
    /// [`ReadError::OutOfRange`] if `offset` is outside the log, or [`ReadError::Log`] on a storage error.
    pub fn read(
        &self,
        offset: Offset,
        max_bytes: usize,
        max_offset: Offset,
        at_least_one_batch: bool,
    ) -> Result<Option<FileSlice>, ReadError> {
        self.read_from(Source::Disk, offset, max_bytes, max_offset, at_least_one_batch, TimestampMs::now())
    }

    /// Like [`Log::read`], for a caller that may not want to block on the disk during the lookup.
    pub fn read_from(
        &self,
        source: Source,
        offset: Offset,
        max_bytes: usize,
        max_offset: Offset,
        at_least_one_batch: bool,
        now: TimestampMs,
    ) -> Result<Option<FileSlice>, ReadError> {
        let start = self.local_start_offset();
        if offset < start || offset > self.end {
            return Err(ReadError::OutOfRange { offset, start, end: self.end });
        }
        let max_offset = max_offset.min(self.end);
        if offset >= max_offset || (max_bytes == 0 && !at_least_one_batch) {
            return Ok(None);
        }

        let first = self.segment_index(offset);
        for (index, segment) in self.segments.iter().enumerate().skip(first) {
            // If compaction emptied the end of a segment, the read continues in the next one.
            let Some(from) = segment.position_of(offset, source)? else { continue };

            let end_offset = self.segments.get(index + 1).map_or(self.end, |next| next.base);
            let params = ReadParams { source, max_bytes, max_offset, at_least_one_batch };
            let Some(mut slice) = read_segment(segment, from, params, end_offset)? else { return Ok(None) };

            slice.hot = self.recent.contains(offset, now);
            if !slice.hot {
                slice.unchecked = Some(Unchecked {
                    requested: offset.max(segment.base),
                    bounds: Bounds { next: segment.min_offset_at(from), end: end_offset },
                    range_end: from + slice.len as u64,
                    segment_end: segment.size,
                    truncations: self.truncations,
                    is_suspect: self.corruption.is_some(),
                });
            }
            return Ok(Some(slice));
        }
        Ok(None)
    }

    /// Returns the aborted transactions that have records in `[from, to)`, sorted by first offset.
    ///
    /// # Errors
    /// [`LogError`] if an index cannot be read.
    pub fn aborted_transactions(&self, from: Offset, to: Offset) -> Result<Vec<AbortedTxn>, LogError> {
        let mut found: Vec<AbortedTxn> = Vec::new();
        for segment in &self.segments[self.segment_index(from)..] {
            let indexed =
                if segment.has_aborted { read_txn_index(&segment.path(FileKind::TxnIndex))? } else { Vec::new() };
            let entries = || indexed.iter().chain(&segment.pending_aborted);
            found.extend(entries().filter(|txn| txn.overlaps(from, to)));

            // No transaction that began below `to` can have a later marker.
            if entries().next_back().is_some_and(|last| last.last_stable_offset >= to) {
                break;
            }
        }

        found.sort_by_key(|txn| txn.first_offset);
        Ok(found)
    }

    /// Returns the index of the segment whose range contains `offset`.
    pub(super) fn segment_index(&self, offset: Offset) -> usize {
        self.segments.partition_point(|segment| segment.base <= offset).saturating_sub(1)
    }
}

/// The parameters of a read from one segment.
#[derive(Clone, Copy)]
struct ReadParams {
    source: Source,
    max_bytes: usize,
    max_offset: Offset,
    at_least_one_batch: bool,
}

/// Finds the batches to read from position `from` on. `end_offset` is above every record of the segment.
fn read_segment(
    segment: &Segment,
    from: u64,
    params: ReadParams,
    end_offset: Offset,
) -> Result<Option<FileSlice>, LogError> {
    let ReadParams { source, max_bytes, max_offset, .. } = params;

    // Read up to the end of the segment, or up to the batch that contains `max_offset`.
    let limit = if max_offset >= end_offset {
        segment.size
    } else {
        segment.position_of(max_offset, source)?.unwrap_or(segment.size)
    };
    if from >= limit {
        return Ok(None);
    }

    // Within that limit, end at the last batch boundary that `max_bytes` allows.
    let file = segment.file()?;
    let max_position = from.saturating_add(max_bytes as u64);
    let (to, upper_bound) = if max_position >= limit {
        (limit, end_offset.min(max_offset))
    } else if let Some(boundary) = segment.boundary_before(from, max_position, source)? {
        boundary
    } else {
        match scan_for_end(segment, &file, from, max_position, limit, params)? {
            Some(found) => found,
            None => return Ok(None),
        }
    };

    Ok(Some(FileSlice {
        file,
        position: from,
        len: (to - from) as usize,
        segment_base: segment.base,
        hot: false,
        upper_bound,
        unchecked: None,
    }))
}

/// Finds the end of the last batch that fits by scanning headers. Used when the index has no entry in range.
fn scan_for_end(
    segment: &Segment,
    file: &File,
    from: u64,
    max_position: u64,
    limit: u64,
    params: ReadParams,
) -> Result<Option<(u64, Offset)>, LogError> {
    let mut scanner = Scanner::for_headers(file, segment.lazy_path(), from, limit, params.source);
    let mut found = None;
    loop {
        match scanner.next()? {
            Step::Entry(entry) => {
                let fits = entry.end() <= max_position || (found.is_none() && params.at_least_one_batch);
                if !fits {
                    return Ok(found);
                }
                found = Some((entry.end(), entry.last_offset.next()));
                if entry.end() >= max_position {
                    return Ok(found);
                }
            }
            Step::End => return Ok(found),
            Step::Torn(reason) => return Err(segment.invalid_batch_error(scanner.position(), &reason)),
        }
    }
}
