//! Reads the batches of a segment for the cleaner. Messages of magic 0 and 1 are converted to magic 2 (KIP-724).

use std::fs::File;
use std::path::Path;

use super::rewrite::SourceSegment;
use crate::error::{IoContext, LogError};
use crate::open_files::OPEN_FILES;
use crate::scan::{LogEntry, SCAN_CHUNK, Scanner, Step};
use crate::validity::{Bounds, undecodable};
use logbus_wire::batch::{BatchError, BatchHeader};
use logbus_wire::legacy::upconvert;

/// A callback that receives the size of each chunk read or written, and returns whether to continue.
pub(super) type Throttler<'a> = &'a mut dyn FnMut(usize) -> bool;

/// A callback that receives each entry of a segment with its batch of magic 2, and returns whether to continue.
type BatchVisitor<'a> = &'a mut dyn FnMut(&LogEntry, &BatchHeader, &[u8]) -> Result<bool, LogError>;

/// Verifies the CRC of each batch of a segment and passes the batch to `visit`. Returns `false` if `pace` or `visit`
/// stopped early.
pub(super) fn for_each_batch(
    path: &Path,
    source: &SourceSegment,
    pace: Throttler<'_>,
    visit: BatchVisitor<'_>,
) -> Result<bool, LogError> {
    if source.size == 0 {
        return Ok(true);
    }
    let file = OPEN_FILES.open_with_retry(|| File::open(path)).at("open", path)?;
    let mut scanner = Scanner::new(&file, path, 0, source.size, SCAN_CHUNK.min(source.size as usize));
    let mut large = Vec::new();
    let mut reported = 0;
    let mut bounds = Bounds::of_segment(source.base, Some(source.end));
    loop {
        let entry = match scanner.next()? {
            Step::Entry(entry) => entry,
            Step::End => return Ok(true),
            Step::Torn(reason) => {
                return Err(LogError::corrupt(
                    path,
                    format!("no valid batch at position {}: {reason}", scanner.position()),
                ));
            }
        };
        if entry.end() - reported >= SCAN_CHUNK as u64 || entry.end() == source.size {
            if !pace((entry.end() - reported) as usize) {
                return Ok(false);
            }
            reported = entry.end();
        }
        if entry.size <= SCAN_CHUNK as u64 {
            // The checksum and `visit` then share one read.
            scanner.bytes(entry.position, entry.size as usize)?;
        }
        if let Some(defect) = scanner.find_defect(&entry, bounds)? {
            return Err(corrupt_batch(path, &entry, &defect.to_string()));
        }
        bounds.next = entry.last_offset.next();
        let bytes = scanner.entry_bytes(&entry, &mut large)?;
        let proceeds = match &entry.header {
            Some(header) => visit(&entry, header, bytes)?,
            None => {
                let (header, batch) = convert(bytes).map_err(|error| undecodable(path, &entry, &error))?;
                visit(&entry, &header, &batch)?
            }
        };
        if !proceeds {
            return Ok(false);
        }
    }
}

fn corrupt_batch(path: &Path, entry: &LogEntry, reason: &str) -> LogError {
    let position = entry.position;
    let offset = entry.base_offset;
    LogError::corrupt(path, format!("invalid batch at position {position}, offset {offset}: {reason}"))
}

/// Verifies a message of magic 0 or 1 and converts it to a batch.
fn convert(message: &[u8]) -> Result<(BatchHeader, Vec<u8>), BatchError> {
    let converted = upconvert(message).ok_or(BatchError::BadMagic(2))?;
    match converted.error {
        Some((_, error)) => Err(error),
        None => Ok((BatchHeader::parse(&converted.bytes)?, converted.bytes)),
    }
}
