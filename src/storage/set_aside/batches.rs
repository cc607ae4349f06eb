//! Finds the valid batches in a segment that may have torn or corrupt bytes anywhere.

use std::fs::File;
use std::ops::{ControlFlow, Range};
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use crate::error::IoContext as _;
use logbus_removal::FileError;
use logbus_wire::batch::{BatchHeader, HEADER_LEN, LENGTH_OFFSET, LOG_OVERHEAD, MAGIC_OFFSET, validate_crc};

const CHUNK: usize = 1 << 20;
/// The smallest message of the formats before version 2.
const MIN_OLD_MESSAGE: usize = 14;

/// A valid batch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Batch {
    pub(crate) bytes: Range<u64>,
    pub(crate) offsets: Range<i64>,
    pub(crate) epoch: i32,
    pub(crate) crc: u32,
    pub(crate) is_transactional: bool,
}

impl Batch {
    /// Returns whether both have the same records, in whichever file.
    pub(crate) fn is_same(&self, other: &Batch) -> bool {
        (self.offsets.end, self.epoch, self.crc) == (other.offsets.end, other.epoch, other.crc)
    }
}

/// The valid batches of a segment.
#[derive(Clone, Debug, Default)]
pub(crate) struct Summary {
    /// Their positions. Neighbours are joined.
    pub(crate) valid: Vec<Range<u64>>,
    pub(crate) first: Option<Batch>,
    pub(crate) last: Option<Batch>,
    pub(crate) has_transactions: bool,
}

impl Summary {
    pub(crate) fn end(&self) -> Option<i64> {
        self.last.as_ref().map(|last| last.offsets.end)
    }

    pub(crate) fn valid_bytes(&self) -> u64 {
        self.valid.iter().map(|range| range.end - range.start).sum()
    }
}

pub(crate) fn summarize(path: &Path, base: i64) -> Result<Summary, FileError> {
    let mut summary = Summary::default();
    visit(path, base, &mut |batch| {
        match summary.valid.last_mut() {
            Some(run) if run.end == batch.bytes.start => run.end = batch.bytes.end,
            _ => summary.valid.push(batch.bytes.clone()),
        }
        summary.has_transactions |= batch.is_transactional;
        summary.first.get_or_insert_with(|| batch.clone());
        summary.last = Some(batch);
        ControlFlow::Continue(())
    })?;
    Ok(summary)
}

/// Passes each valid batch to `on_batch`, until that breaks. `base` is the offset in the file's name.
pub(crate) fn visit(
    path: &Path,
    base: i64,
    on_batch: &mut dyn FnMut(Batch) -> ControlFlow<()>,
) -> Result<(), FileError> {
    let file = File::open(path).at("open", path)?;
    let size = file.metadata().at("stat", path)?.len();
    let mut window = Window { file, size, start: 0, bytes: Vec::new() };
    let (mut position, mut next, mut is_aligned) = (0, base, true);
    while position < size {
        let allowed = next..base.saturating_add(i64::from(i32::MAX));
        let Some(batch) = window.batch_at(position, &allowed, is_aligned).at("read", path)? else {
            (position, is_aligned) = (position + 1, false);
            continue;
        };
        (position, next, is_aligned) = (batch.bytes.end, batch.offsets.end, true);
        if on_batch(batch).is_break() {
            break;
        }
    }
    Ok(())
}

/// A buffered part of a file.
struct Window {
    file: File,
    size: u64,
    start: u64,
    bytes: Vec<u8>,
}

impl Window {
    /// Returns `length` bytes, or fewer at the end of the file. Positions never decrease.
    fn get(&mut self, position: u64, length: usize) -> std::io::Result<&[u8]> {
        let left = usize::try_from(self.size - position).unwrap_or(usize::MAX);
        let length = length.min(left);
        if position + length as u64 > self.start + self.bytes.len() as u64 {
            self.bytes.resize(length.max(CHUNK).min(left), 0);
            self.file.read_exact_at(&mut self.bytes, position)?;
            self.start = position;
        }
        Ok(&self.bytes[(position - self.start) as usize..][..length])
    }

    /// Returns the valid batch that starts at `position` with an `allowed` offset, if there is one.
    fn batch_at(&mut self, position: u64, allowed: &Range<i64>, is_aligned: bool) -> std::io::Result<Option<Batch>> {
        let left = self.size - position;
        let head = self.get(position, HEADER_LEN)?;
        let word = |at: usize| head.get(at..)?.first_chunk().copied().map(u32::from_be_bytes);
        let (Some(offset), Some(length), Some(old_crc), Some(&magic)) = (
            head.first_chunk().copied().map(i64::from_be_bytes),
            word(LENGTH_OFFSET),
            word(LOG_OVERHEAD),
            head.get(MAGIC_OFFSET),
        ) else {
            return Ok(None);
        };
        let size = u64::from(length) + LOG_OVERHEAD as u64;
        if !allowed.contains(&offset) || size > left {
            return Ok(None);
        }
        let bytes = position..position + size;
        if magic < 2 {
            // Recovery verifies its checksum. Its offset is that of its last record.
            let is_message = is_aligned && length as usize >= MIN_OLD_MESSAGE;
            return Ok(is_message.then(|| Batch {
                bytes,
                offsets: allowed.start..offset + 1,
                epoch: -1,
                crc: old_crc,
                is_transactional: false,
            }));
        }
        if BatchHeader::parse(head).is_err() {
            return Ok(None);
        }
        Ok(validate_crc(self.get(position, size as usize)?).ok().map(|header| Batch {
            bytes,
            offsets: offset..offset.saturating_add(i64::from(header.last_offset_delta.max(0)) + 1),
            epoch: header.leader_epoch.0,
            is_transactional: header.is_transactional(),
            crc: header.crc,
        }))
    }
}
