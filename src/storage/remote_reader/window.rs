//! A run of whole, verified batches of a remote segment.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;

use crate::cache::Cached;
use crate::segment::OpenSegment;
use logbus_log::LogEntry;
use logbus_model::Offset;
use logbus_segment_objects::ObjectError;
use logbus_wire::batch::{HEADER_LEN, validate_crc};
use logbus_wire::legacy::LegacyMessage;

/// The size of a window, unless one batch is larger.
pub(crate) const WINDOW_BYTES: u64 = 4 << 20;
/// A larger length field counts as damage. It is the default of `socket.request.max.bytes`.
const MAX_BATCH_BYTES: u64 = 100 << 20;

#[derive(Debug)]
pub(crate) struct Window {
    /// Its position in the segment.
    pub(crate) position: u64,
    /// Whether any batch is part of a transaction.
    pub(crate) is_transactional: bool,
    bytes: Bytes,
    /// The end offset and the end position in `bytes` of each valid batch.
    batches: Vec<(Offset, usize)>,
}

/// Batches of a window.
pub(crate) struct Slice<'a> {
    pub(crate) bytes: &'a [u8],
    /// The offset after the last one.
    pub(crate) end: Offset,
    /// Whether they reach the end of the window.
    pub(crate) is_last: bool,
}

impl Cached for Window {
    fn bytes(&self) -> usize {
        self.bytes.len() + self.batches.capacity() * size_of::<(Offset, usize)>()
    }
}

impl Window {
    pub(crate) async fn load(segment: Arc<OpenSegment>, position: u64) -> Result<Window, ObjectError> {
        let objects = &segment.objects;
        let boundary = segment.boundary_at(position);
        let next = segment.positions_after(position, 1).pop().unwrap_or(objects.size());
        let end = next.clamp(position + HEADER_LEN as u64, position + WINDOW_BYTES).min(objects.size());
        let mut bytes = objects.read(position..end).await?;
        // If the first batch is larger than a window, read all of it.
        if let Some(Ok(first)) = parse(&bytes, position, objects.size())
            && (bytes.len() as u64 + 1..=MAX_BATCH_BYTES).contains(&first.size)
        {
            bytes = objects.read(position..first.end()).await?;
        }
        let mut window = Window { position, is_transactional: false, bytes, batches: Vec::new() };
        let mut next_offset = if boundary.is_verified { boundary.offset } else { Offset::ZERO };
        let mut at = 0;
        let reason = loop {
            let rest = &window.bytes[at..];
            let entry = match parse(rest, position + at as u64, objects.size()) {
                Some(Ok(entry)) if entry.size <= rest.len() as u64 => entry,
                Some(Err(reason)) => break reason,
                _ => break "invalid length".to_owned(),
            };
            if at == 0
                && boundary.position == position
                && !boundary.is_verified
                && entry.header.is_some()
                && entry.base_offset > boundary.offset
            {
                let reason = format!("its offset index has offset {} at position {position}", boundary.offset);
                return Err(ObjectError::Damaged { url: objects.indexes_url(), reason });
            }
            // The checksum does not cover the base offset.
            if entry.base_offset < next_offset || entry.last_offset >= segment.end {
                break format!("unexpected offset {}", entry.base_offset);
            }
            if !is_intact(&entry, &rest[..entry.size as usize]) {
                break "wrong checksum".to_owned();
            }
            (at, next_offset) = (at + entry.size as usize, entry.last_offset.next());
            window.is_transactional |= entry.header.is_some_and(|header| header.is_transactional());
            window.batches.push((next_offset, at));
        };
        // After valid batches, a cut or damaged one starts the next window. Failures are not cached, so a restored
        // object is read again.
        if at == 0 {
            let reason = format!("no valid batch at position {position}: {reason}");
            return Err(ObjectError::Damaged { url: objects.log_url(), reason });
        }
        segment.learn(next_offset, position + at as u64);
        Ok(window)
    }

    /// Returns the position of the next window.
    pub(crate) fn next_position(&self) -> u64 {
        self.position + self.batches.last().map_or(0, |(_, end)| *end as u64)
    }

    /// Returns whether a batch has its last offset in the range.
    pub(crate) fn has_batch_in(&self, offsets: Range<Offset>) -> bool {
        self.batches.get(self.first_after(offsets.start)).is_some_and(|(end, _)| *end <= offsets.end)
    }

    fn first_after(&self, offset: Offset) -> usize {
        self.batches.partition_point(|(end, _)| *end <= offset)
    }

    fn start_of(&self, batch: usize) -> usize {
        batch.checked_sub(1).map_or(0, |previous| self.batches[previous].1)
    }

    /// Returns the batches whose last offsets are in the range, as far as they fit.
    pub(crate) fn slice(&self, offsets: Range<Offset>, max_bytes: usize, at_least_one: bool) -> Option<Slice<'_>> {
        let first = self.first_after(offsets.start);
        let from = self.start_of(first);
        let visible = self.batches.get(first..self.first_after(offsets.end))?;
        let count = visible.partition_point(|(_, to)| to - from <= max_bytes).max(usize::from(at_least_one));
        let &(end, to) = visible.get(count.checked_sub(1)?)?;
        Some(Slice { bytes: &self.bytes[from..to], end, is_last: first + count == self.batches.len() })
    }

    /// Returns each batch that ends after `offset`, with its bytes.
    pub(crate) fn entries_after(&self, offset: Offset) -> impl Iterator<Item = (LogEntry, &[u8])> {
        (self.first_after(offset)..self.batches.len()).filter_map(|batch| {
            let from = self.start_of(batch);
            let to = self.batches[batch].1;
            let bytes = &self.bytes[from..to];
            Some((LogEntry::parse(bytes, self.position + from as u64, bytes.len() as u64).ok()?, bytes))
        })
    }
}

/// Parses the header that starts `bytes`, at `position` of a segment of `size` bytes. `None` if they end inside it.
fn parse(bytes: &[u8], position: u64, size: u64) -> Option<Result<LogEntry, String>> {
    let remaining = size - position;
    let has_header = bytes.len() as u64 >= remaining.min(HEADER_LEN as u64);
    (remaining > 0 && has_header).then(|| LogEntry::parse(bytes, position, remaining))
}

fn is_intact(entry: &LogEntry, bytes: &[u8]) -> bool {
    match entry.header {
        Some(_) => validate_crc(bytes).is_ok(),
        None => LegacyMessage::parse(bytes).is_ok_and(|message| message.is_valid()),
    }
}
