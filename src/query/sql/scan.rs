//! Fetches and decompresses the batches of one scan, within the statement's memory limit.

use std::ops::Range;

use bytes::Bytes;

use crate::bounds::Bounds;
use crate::execution::Execution;
use crate::memory::Reservation;
use crate::snapshot::Snapshot;
use crate::{Result, SqlError};
use logbus_client::At;
use logbus_client::shortfall::Part;
use logbus_model::format;
use logbus_transfer::bounded::{Reader, hides_committed_records};
use logbus_transfer::fetch::{Batch, Chunk, batch_error};
use logbus_wire::batch::{BatchError, BatchHeader, HEADER_LEN, RecordsIter, decompressed};
use logbus_wire::compression::{Codec, CompressionError, DEFAULT_DECOMPRESSED_LIMIT};

/// The responses for some ranges of a topic.
pub(crate) struct Scan<'a> {
    execution: &'a Execution,
    reader: Reader,
    /// The wanted offsets behind open transactions. They matter only to a scan that reaches its end.
    held_back: Vec<(At, Range<i64>)>,
    /// Whether the rows come from this scan, so that it reports unreachable partitions instead of failing.
    is_for_rows: bool,
    memory: Reservation,
}

impl<'a> Scan<'a> {
    /// Starts reading the records within `bounds`.
    pub fn open(execution: &'a Execution, snapshot: &Snapshot, bounds: &Bounds) -> Result<Scan<'a>> {
        let ranges = snapshot.ranges(execution, bounds)?;
        execution.control.add_offsets(ranges.iter().map(|(_, offsets)| offsets.end.abs_diff(offsets.start)).sum(), 0);
        Ok(Scan { held_back: snapshot.held_back(bounds), is_for_rows: true, ..Scan::sample(execution, ranges) })
    }

    /// Starts reading ranges that are not part of the result.
    pub fn sample(execution: &'a Execution, ranges: Vec<(At, Range<i64>)>) -> Scan<'a> {
        let reader = Reader::new(&execution.engine.cluster, ranges).with_whole_batches();
        let memory = Reservation::new(execution.engine.limits);
        Scan { execution, reader, held_back: Vec::new(), is_for_rows: false, memory }
    }

    /// Waits for the next response. Its batches must be opened with [`open_batch`].
    pub fn next_chunks(&mut self) -> Result<Option<Vec<Chunk>>> {
        let execution = self.execution;
        match execution.wait(self.reader.next())? {
            Ok(Some(chunks)) => {
                // The next response is already on its way.
                let responses = if self.reader.unread().is_empty() { 1 } else { 2 };
                let bytes: usize = chunks.iter().flat_map(|chunk| &chunk.batches).map(|batch| batch.bytes.len()).sum();
                self.memory.grow_to(responses * bytes)?;
                return Ok(Some(chunks));
            }
            Ok(None) => {}
            Err(error) if error.is_retriable() && self.is_for_rows => {
                for (topic, partition) in self.reader.unread().keys() {
                    execution.report_missing(Part::Records, &format!("{topic}-{partition}"), &error.to_string())?;
                }
            }
            Err(error) => return Err(error.into()),
        }
        for (at, held) in std::mem::take(&mut self.held_back) {
            let is_partial = execution.update(|tally| tally.is_cut_short(&at.0))
                || execution.wait(hides_committed_records(&execution.engine.cluster, &at, &held))?;
            execution.update(|tally| tally.add_held_back(at, held, is_partial));
        }
        Ok(None)
    }
}

/// A decompressed batch, which counts against the memory limit until it is dropped.
struct Body {
    bytes: Vec<u8>,
    _memory: Reservation,
}

impl AsRef<[u8]> for Body {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

/// Returns the records of a batch from the offset `start` on, and a header that counts only those.
pub(crate) fn open_batch(execution: &Execution, at: &At, batch: &Batch, start: i64) -> Result<(BatchHeader, Bytes)> {
    let mut header = batch.header;
    let mut body = if matches!(header.codec(), Ok(Codec::None)) {
        batch.bytes.slice(HEADER_LEN..)
    } else {
        decompress(execution, at, batch)?
    };
    if header.base_offset.0 < start {
        let mut skipped_bytes = 0;
        for record in RecordsIter::new(&batch.header, &body) {
            let record = record.map_err(|source| batch_error(at, header.base_offset.0, source))?;
            if record.offset.0 >= start {
                break;
            }
            skipped_bytes += record.size_in_bytes;
            header.record_count -= 1;
        }
        body = body.slice(skipped_bytes..);
    }
    Ok((header, body))
}

fn decompress(execution: &Execution, at: &At, Batch { header, bytes }: &Batch) -> Result<Bytes> {
    let mut memory = Reservation::new(execution.engine.limits);
    let mut body = Vec::new();
    let limit = memory.available().min(DEFAULT_DECOMPRESSED_LIMIT);
    match decompressed(header, bytes, &mut body, limit) {
        Ok(_) => {}
        Err(BatchError::Compression(CompressionError::TooLarge { .. })) if limit < DEFAULT_DECOMPRESSED_LIMIT => {
            return Err(SqlError::LimitExceeded(format!(
                "the query exceeded the memory limit: the batch at offset {} of {}-{} decompresses to more than {}",
                header.base_offset.0,
                at.0,
                at.1,
                format::size(limit as u64)
            )));
        }
        Err(source) => return Err(batch_error(at, header.base_offset.0, source).into()),
    }
    if execution.engine.limits.is_some() {
        body.shrink_to_fit();
    }
    memory.grow_to(body.len())?;
    Ok(Bytes::from_owner(Body { bytes: body, _memory: memory }))
}
