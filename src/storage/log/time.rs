//! Lookup by timestamp (ListOffsets).

use super::error::LogError;
use super::files::FileKind;
use super::handle::Log;
use super::scan::{LOOKUP_CHUNK, LogEntry, Scanner, read_entry};
use super::segment::{MaxTimestamp, Segment};
use super::validity::undecodable;
use logbus_model::{LeaderEpoch, Offset, TimestampMs};
use logbus_wire::batch::{BatchError, RecordsIter, validate_crc};
use logbus_wire::compression::DEFAULT_DECOMPRESSED_LIMIT;
use logbus_wire::legacy::LegacyMessage;

/// The result of a lookup by timestamp.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TimestampOffset {
    /// Its timestamp.
    pub timestamp: TimestampMs,
    /// Its offset.
    pub offset: Offset,
    /// The leader epoch in which it was written.
    pub epoch: Option<LeaderEpoch>,
}

impl Log {
    /// Returns the first record with a timestamp at or after `timestamp`, or `None` if all are earlier.
    ///
    /// # Errors
    /// [`LogError`] on an I/O error, or if the record's batch is corrupt.
    pub fn offset_for_timestamp(&self, timestamp: TimestampMs) -> Result<Option<TimestampOffset>, LogError> {
        for (i, segment) in self.segments.iter().enumerate() {
            if segment.size == 0 {
                continue;
            }
            let skip_index = segment.has_bad_max_timestamp(self.segment_end(i))?;
            if !skip_index && segment.max_timestamp()?.timestamp < timestamp {
                continue;
            }
            let mut from = self.start;
            while let Some(entry) = segment.entry_of_timestamp(timestamp, from, skip_index)? {
                let found = find_record(segment, &entry, |t, offset| t >= timestamp && offset >= from)?;
                if let Some((timestamp, offset)) = found {
                    return Ok(Some(TimestampOffset { timestamp, offset, epoch: self.epoch_at(offset) }));
                }
                from = entry.last_offset.next();
            }
        }
        Ok(None)
    }

    /// Returns the first record with the log's largest timestamp, or `None` if no record has a timestamp (KIP-734).
    ///
    /// # Errors
    /// [`LogError`] on an I/O error, or if the record's batch is corrupt.
    pub fn offset_of_max_timestamp(&self) -> Result<Option<TimestampOffset>, LogError> {
        let mut best: Option<(&Segment, MaxTimestamp)> = None;
        for segment in self.segments.iter().filter(|segment| segment.size > 0) {
            let max = segment.max_timestamp()?;
            // On a tie the first one wins, as in Kafka.
            if max.timestamp > best.map_or(TimestampMs::NONE, |(_, best)| best.timestamp) {
                best = Some((segment, max));
            }
        }
        let Some((segment, max)) = best else { return Ok(None) };
        let found = |offset| TimestampOffset { timestamp: max.timestamp, offset, epoch: self.epoch_at(offset) };
        if let Some(offset) = segment.known_max_record(max) {
            return Ok(Some(found(offset)));
        }
        let Some(entry) = segment.entry_of(max.offset)? else { return Ok(None) };
        let record = find_record(segment, &entry, |timestamp, _| timestamp == max.timestamp)?;
        record.inspect(|(_, offset)| segment.remember_max_record(max, *offset));
        Ok(record.map(|(_, offset)| found(offset)))
    }
}

/// Returns the timestamp and offset of the first record in `entry` that satisfies `predicate`.
fn find_record(
    segment: &Segment,
    entry: &LogEntry,
    predicate: impl Fn(TimestampMs, Offset) -> bool,
) -> Result<Option<(TimestampMs, Offset)>, LogError> {
    let path = segment.path(FileKind::Log);
    let file = segment.file()?;
    let bytes = read_entry(&file, &path, entry)?;
    let error = match first_record(entry, &bytes, predicate) {
        Ok(found) => return Ok(found),
        Err(error) => error,
    };
    if Scanner::new(&file, &path, entry.position, entry.end(), LOOKUP_CHUNK).checksum_matches(entry)? {
        return Err(undecodable(&path, entry, &error));
    }
    Err(LogError::corrupt(&path, format!("invalid batch at position {}: {error}", entry.position)))
}

/// Returns the timestamp and offset of the first record in an entry's `bytes` that satisfies `predicate`.
///
/// # Errors
/// [`BatchError`] if the entry is corrupt.
pub fn first_record(
    entry: &LogEntry,
    bytes: &[u8],
    predicate: impl Fn(TimestampMs, Offset) -> bool,
) -> Result<Option<(TimestampMs, Offset)>, BatchError> {
    match &entry.header {
        Some(header) => {
            validate_crc(bytes)?;
            let mut scratch = Vec::new();
            for record in RecordsIter::of(header, bytes, &mut scratch, DEFAULT_DECOMPRESSED_LIMIT)? {
                let record = record?;
                if predicate(record.timestamp, record.offset) {
                    return Ok(Some((record.timestamp, record.offset)));
                }
            }
            Ok(None)
        }
        None => {
            let records = LegacyMessage::parse(bytes)?.records(DEFAULT_DECOMPRESSED_LIMIT)?;
            let mut found = records.iter().map(|record| (record.timestamp, record.offset));
            Ok(found.find(|&(timestamp, offset)| predicate(timestamp, offset)))
        }
    }
}
