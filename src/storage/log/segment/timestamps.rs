//! The timestamps of a segment: first and largest timestamp, age, and lookup by timestamp.

use std::fs;

use super::{MaxRecord, MaxTimestamp, Segment};
use crate::error::{IoContext, LogError};
use crate::files::FileKind;
use crate::index::{IndexView, TimeEntry};
use crate::scan::{LOOKUP_CHUNK, LogEntry, Scanner, Step};
use logbus_model::{Offset, TimestampMs};

impl Segment {
    /// Returns the timestamp of the first batch, or [`TimestampMs::NONE`] if the segment is empty.
    pub(crate) fn first_timestamp(&self) -> Result<TimestampMs, LogError> {
        if let Some(first) = self.first_timestamp.get() {
            return Ok(*first);
        }
        if self.size == 0 {
            return Ok(TimestampMs::NONE);
        }
        let file = self.file()?;
        match Scanner::new(&file, self.lazy_path(), 0, self.size, LOOKUP_CHUNK).next()? {
            Step::Entry(entry) => Ok(*self.first_timestamp.get_or_init(|| entry.max_timestamp)),
            _ => Ok(TimestampMs::NONE),
        }
    }

    /// Returns the largest timestamp, or [`TimestampMs::NONE`] if no batch has one.
    pub(crate) fn max_timestamp(&self) -> Result<MaxTimestamp, LogError> {
        if let Some(active) = &self.active {
            return Ok(active.max);
        }
        if let Some(max) = self.sealed_max.get() {
            return Ok(*max);
        }
        let none = MaxTimestamp { timestamp: TimestampMs::NONE, offset: self.base };
        if self.size == 0 {
            return Ok(none);
        }
        let max = match IndexView::<TimeEntry>::open(&self.path(FileKind::TimeIndex))?.last()? {
            None => none,
            Some(e) => {
                let indexed =
                    MaxTimestamp { timestamp: TimestampMs(e.timestamp), offset: self.base + i64::from(e.offset) };
                if self.verify_time_entry(indexed)? { indexed } else { self.scan_max_timestamp(none)? }
            }
        };
        // An index that lost its last entries would make retention delete the segment early.
        let is_complete = self.last_timestamp()?.is_none_or(|last| last <= max.timestamp);
        let max = if is_complete { max } else { self.scan_max_timestamp(max)? };
        Ok(*self.sealed_max.get_or_init(|| max))
    }

    /// Returns the offset of the first record with the timestamp of `max`, if it is known without reading.
    pub(crate) fn known_max_record(&self, max: MaxTimestamp) -> Option<Offset> {
        let known = self.max_record.lock().filter(|known| known.batch_last == self.relative(max.offset))?;
        Some(self.base + i64::from(known.record))
    }

    /// Keeps the result of a lookup for [`Segment::known_max_record`].
    pub(crate) fn remember_max_record(&self, max: MaxTimestamp, record: Offset) {
        *self.max_record.lock() =
            Some(MaxRecord { batch_last: self.relative(max.offset), record: self.relative(record) });
    }

    /// Returns the timestamp of the last batch, unless the end of the segment is corrupt.
    fn last_timestamp(&self) -> Result<Option<TimestampMs>, LogError> {
        match self.next_offset().and_then(|end| self.entry_of(end + -1)) {
            Err(LogError::Corrupt { .. }) => Ok(None),
            last => Ok(last?.map(|entry| entry.max_timestamp)),
        }
    }

    /// Returns whether a time index entry matches its batch. An index has no checksum.
    fn verify_time_entry(&self, indexed: MaxTimestamp) -> Result<bool, LogError> {
        match self.entry_of(indexed.offset) {
            Ok(entry) => Ok(entry.is_some_and(|entry| refers_to(indexed, &entry))),
            Err(LogError::Corrupt { .. }) => Ok(false),
            Err(error) => Err(error),
        }
    }

    /// Finds the largest timestamp by scanning the batches, up to the first invalid one.
    fn scan_max_timestamp(&self, none: MaxTimestamp) -> Result<MaxTimestamp, LogError> {
        let file = self.file()?;
        let mut scanner = Scanner::new(&file, self.lazy_path(), 0, self.size, 16 * LOOKUP_CHUNK);
        let mut max = none;
        while let Step::Entry(entry) = scanner.next()? {
            if entry.max_timestamp > max.timestamp {
                max = MaxTimestamp { timestamp: entry.max_timestamp, offset: entry.last_offset };
            }
        }
        Ok(max)
    }

    /// Returns the timestamp that retention uses: the largest one, or the file's modification time if batches have
    /// none.
    pub(crate) fn retention_timestamp(&self) -> Result<TimestampMs, LogError> {
        let max = self.max_timestamp()?.timestamp;
        if max.0 >= 0 { Ok(max) } else { self.last_write() }
    }

    /// Returns whether the first or last batch of a sealed segment, which ends at `end`, has an inconsistent max
    /// timestamp. If so, neither the time index nor the largest timestamp is reliable.
    pub(crate) fn has_bad_max_timestamp(&self, end: Offset) -> Result<bool, LogError> {
        if let Some(known) = self.bad_max_timestamp.get() {
            return Ok(*known);
        }
        let mut found = false;
        for offset in [self.base, end + -1] {
            found |= match self.entry_of(offset) {
                Ok(entry) => entry.is_some_and(|entry| entry.has_bad_max_timestamp()),
                // A corrupt batch is no evidence either way.
                Err(LogError::Corrupt { .. }) => false,
                Err(error) => return Err(error),
            };
        }
        // Do not cache the result for the active segment, which may get more batches.
        Ok(if self.active.is_none() { *self.bad_max_timestamp.get_or_init(|| found) } else { found })
    }

    /// Returns the file's modification time.
    pub(crate) fn last_write(&self) -> Result<TimestampMs, LogError> {
        let path = self.path(FileKind::Log);
        let modified = fs::metadata(&path).and_then(|m| m.modified()).at("stat", &path)?;
        let since = modified.duration_since(std::time::UNIX_EPOCH).unwrap_or_default();
        Ok(TimestampMs(i64::try_from(since.as_millis()).unwrap_or(i64::MAX)))
    }

    fn with_time_index<R>(
        &self,
        with: impl FnOnce(IndexView<'_, TimeEntry>) -> Result<R, LogError>,
    ) -> Result<R, LogError> {
        match &self.active {
            Some(active) => with(IndexView::Memory(active.times.entries())),
            None => with(IndexView::open(&self.path(FileKind::TimeIndex))?),
        }
    }

    /// Returns the first entry at or after `from` that may have a timestamp at or after `timestamp`. The time index is
    /// skipped if max timestamps are inconsistent.
    pub(crate) fn entry_of_timestamp(
        &self,
        timestamp: TimestampMs,
        from: Offset,
        skip_index: bool,
    ) -> Result<Option<LogEntry>, LogError> {
        let floor = if skip_index {
            None
        } else {
            self.with_time_index(|index| index.last_where(|e| e.timestamp <= timestamp.0))?
        };
        let floor = floor
            .map(|e| MaxTimestamp { timestamp: TimestampMs(e.timestamp), offset: self.base + i64::from(e.offset) });
        let known = match floor {
            Some(indexed) if self.verify_time_entry(indexed)? => indexed.offset,
            _ => self.base,
        };
        // The floor entry may itself have the timestamp. It is found by its last offset.
        let Some(first) = self.entry_of(known.max(from))? else { return Ok(None) };
        let file = self.file()?;
        let mut scanner = Scanner::new(&file, self.lazy_path(), first.position, self.size, LOOKUP_CHUNK);
        loop {
            match scanner.next()? {
                Step::Entry(entry)
                    if (entry.max_timestamp >= timestamp || entry.has_bad_max_timestamp())
                        && entry.last_offset >= from =>
                {
                    return Ok(Some(entry));
                }
                Step::Entry(_) => {}
                Step::End => return Ok(None),
                Step::Torn(reason) => return Err(self.invalid_batch_error(scanner.position(), &reason)),
            }
        }
    }
}

/// Returns whether a time index entry refers to `entry`.
fn refers_to(indexed: MaxTimestamp, entry: &LogEntry) -> bool {
    entry.last_offset == indexed.offset && (entry.header.is_none() || entry.max_timestamp == indexed.timestamp)
}
