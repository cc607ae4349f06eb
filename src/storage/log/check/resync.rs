//! Finds the next valid batch after damage.

use crate::error::LogError;
use crate::scan::{LogEntry, SCAN_CHUNK, Scanner, Step};
use crate::validity::Bounds;
use logbus_model::Offset;
use logbus_wire::batch::{HEADER_LEN, LENGTH_OFFSET, LOG_OVERHEAD, MAGIC_OFFSET};
use logbus_wire::legacy::LegacyMessage;

/// The number of bytes that are searched at once.
const WINDOW: usize = 64 << 10;
/// A batch is trusted if this many headers follow it.
const TRUSTED_CHAIN: usize = 8;

/// The first bytes of a batch, which no checksum of magic 2 covers.
pub(super) type Prefix = [u8; MAGIC_OFFSET + 1];

/// The place at which reading continues.
pub(super) struct Resumption {
    /// The position of the next valid batch, or the size of the file.
    pub(super) position: u64,
    /// The skipped bytes as a batch, if only their prefix is wrong.
    pub(super) restored: Option<(LogEntry, Prefix)>,
}

/// The searches in one file.
pub(super) struct Search {
    size: u64,
    /// The bytes that may still be read for candidates that turn out to be invalid. It keeps the time linear.
    budget: u64,
}

impl Search {
    pub(super) const fn new(size: u64) -> Search {
        Search { size, budget: size.saturating_mul(16).saturating_add(1 << 30) }
    }

    /// Returns whether a search gave up, and skipped the rest of the file.
    pub(super) const fn gave_up(&self) -> bool {
        self.budget == 0
    }

    /// Searches after the invalid batch at `damaged`.
    pub(super) fn resume(
        &mut self,
        scanner: &mut Scanner<'_>,
        damaged: u64,
        bounds: Bounds,
    ) -> Result<Resumption, LogError> {
        let declared_end = declared_end(self.head(scanner, damaged)?, damaged, bounds);
        let mut from = damaged + 1;
        while let Some(found) = self.next_valid(scanner, from, bounds)? {
            let restored = self.restore(scanner, damaged, found.position, bounds)?;
            // The value of one of the damaged batch's records may contain batches.
            let container_end = declared_end.filter(|end| restored.is_none() && found.position < *end);
            match container_end.map(|end| self.chain_break(scanner, &found, end)).transpose()?.flatten() {
                Some(position) => from = position,
                None => return Ok(Resumption { position: found.position, restored }),
            }
        }
        Ok(Resumption { position: self.size, restored: self.restore(scanner, damaged, self.size, bounds)? })
    }

    /// Returns whether the file has only zeros from `position` on.
    pub(super) fn is_zero_from(&self, scanner: &mut Scanner<'_>, position: u64) -> Result<bool, LogError> {
        static ZEROS: [u8; WINDOW] = [0; WINDOW];
        for at in (position..self.size).step_by(WINDOW) {
            let window = scanner.bytes(at, self.length_at(at, WINDOW))?;
            if *window != ZEROS[..window.len()] {
                return Ok(false);
            }
        }
        Ok(true)
    }

    fn length_at(&self, position: u64, max: usize) -> usize {
        (self.size - position).min(max as u64) as usize
    }

    fn head<'s>(&self, scanner: &'s mut Scanner<'_>, position: u64) -> Result<&'s [u8], LogError> {
        scanner.bytes(position, self.length_at(position, HEADER_LEN))
    }

    fn next_valid(
        &mut self,
        scanner: &mut Scanner<'_>,
        mut at: u64,
        bounds: Bounds,
    ) -> Result<Option<LogEntry>, LogError> {
        while at + LegacyMessage::MIN_SIZE as u64 <= self.size && !self.gave_up() {
            let remaining = self.size - at;
            let window = scanner.bytes(at, self.length_at(at, WINDOW + HEADER_LEN))?;
            let starts = WINDOW.min(window.len() + 1 - LegacyMessage::MIN_SIZE);
            let Some(index) = (0..starts).find(|&i| is_plausible(&window[i..], remaining - i as u64, bounds)) else {
                at += starts as u64;
                continue;
            };
            at += index as u64;
            scanner.rewind_to(at);
            if let Step::Entry(entry) = scanner.next()? {
                // A file that has another segment's batches may be damaged too.
                let is_placed = bounds.contain(&entry) || self.has_successor(scanner, &entry)?;
                if is_placed && scanner.checksum_matches(&entry)? {
                    return Ok(Some(entry));
                }
                self.budget = self.budget.saturating_sub(entry.size.max(SCAN_CHUNK as u64 / 16));
            }
            at += 1;
        }
        Ok(None)
    }

    fn has_successor(&self, scanner: &mut Scanner<'_>, entry: &LogEntry) -> Result<bool, LogError> {
        Ok(entry.end() == self.size || scanner.entry_after(entry)?.is_some())
    }

    /// Follows the headers from `first` towards `end`. Returns the position at which they stop too early, if they do.
    fn chain_break(&self, scanner: &mut Scanner<'_>, first: &LogEntry, end: u64) -> Result<Option<u64>, LogError> {
        scanner.rewind_to(end.min(self.size));
        let is_end_confirmed = end <= self.size && !matches!(scanner.next()?, Step::Torn(_));
        let mut last = *first;
        let mut length = 0;
        while last.end() < end.min(self.size) && (is_end_confirmed || length < TRUSTED_CHAIN) {
            match scanner.entry_after(&last)? {
                Some(after) => (last, length) = (after, length + 1),
                None => return Ok(Some(last.end())),
            }
        }
        Ok(None)
    }

    /// Returns the bytes from `start` to `end` as a batch, if they match its checksum.
    fn restore(
        &mut self,
        scanner: &mut Scanner<'_>,
        start: u64,
        end: u64,
        bounds: Bounds,
    ) -> Result<Option<(LogEntry, Prefix)>, LogError> {
        let mut head = self.head(scanner, start)?.to_vec();
        let length = (end - start).checked_sub(LOG_OVERHEAD as u64).and_then(|length| i32::try_from(length).ok());
        let Some(length) = length.filter(|_| head.len() >= LegacyMessage::MIN_SIZE) else { return Ok(None) };
        head[LENGTH_OFFSET..LOG_OVERHEAD].copy_from_slice(&length.to_be_bytes());
        if offset_in(&head) < Offset::ZERO {
            head[..LENGTH_OFFSET].copy_from_slice(&bounds.next.0.to_be_bytes());
        }
        // The checksum of magic 0 and 1 covers the magic.
        for magic in [Some(head[MAGIC_OFFSET]).filter(|magic| *magic < 2), Some(2)].into_iter().flatten() {
            head[MAGIC_OFFSET] = magic;
            if let Ok(entry) = LogEntry::parse(&head, start, end - start)
                && scanner.checksum_matches(&entry)?
            {
                return Ok(head.first_chunk().map(|prefix| (entry, *prefix)));
            }
        }
        self.budget = self.budget.saturating_sub(end - start);
        Ok(None)
    }
}

fn int_at(head: &[u8], at: usize) -> i64 {
    head.get(at..).and_then(<[u8]>::first_chunk).map_or(i64::MIN, |bytes| i32::from_be_bytes(*bytes).into())
}

fn offset_in(head: &[u8]) -> Offset {
    Offset(head.first_chunk().map_or(-1, |bytes| i64::from_be_bytes(*bytes)))
}

/// Returns the end that a damaged batch claims, if its header is otherwise as expected.
fn declared_end(head: &[u8], position: u64, bounds: Bounds) -> Option<u64> {
    let length = int_at(head, LENGTH_OFFSET);
    let is_expected = is_plausible(head, u64::MAX, bounds) && (bounds.next..bounds.end).contains(&offset_in(head));
    is_expected.then(|| position + LOG_OVERHEAD as u64 + length.unsigned_abs())
}

/// Returns whether `head` can be the start of a batch. Random bytes almost never pass.
#[inline]
fn is_plausible(head: &[u8], remaining: u64, bounds: Bounds) -> bool {
    let Some(&[magic @ 0..=2, first_attribute]) = head.get(MAGIC_OFFSET..MAGIC_OFFSET + 2) else { return false };
    let length = int_at(head, LENGTH_OFFSET);
    let size = length + LOG_OVERHEAD as i64;
    if size < LegacyMessage::MIN_SIZE as i64 || size.unsigned_abs() > remaining {
        return false;
    }
    if magic == 2 {
        let attributes = int_at(head, 21) >> 16;
        let last_delta = int_at(head, 23);
        let count = int_at(head, 57);
        return (0..0x80).contains(&attributes) && last_delta >= 0 && (0..=last_delta + 1).contains(&count);
    }
    let key_length = int_at(head, if magic == 0 { 18 } else { 26 });
    first_attribute < 0x10 && (-1..length).contains(&key_length) && (bounds.next..bounds.end).contains(&offset_in(head))
}
