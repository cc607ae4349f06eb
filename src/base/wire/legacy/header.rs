//! Describes a message of magic 0 or 1 as a batch, for code that stores or finds it without changing its bytes.

use super::LegacyMessage;
use crate::batch::{Attributes, BatchError, BatchHeader, LOG_OVERHEAD, MAGIC_OFFSET};
use crate::compression::DEFAULT_DECOMPRESSED_LIMIT;
use logbus_model::{LeaderEpoch, ProducerEpoch, ProducerId, Sequence};

/// Returns whether the log entry at the start of `bytes` has magic 0 or 1.
#[inline]
pub fn is_legacy(bytes: &[u8]) -> bool {
    matches!(bytes.get(MAGIC_OFFSET), Some(0 | 1))
}

/// Verifies the CRC of the message at the start of `bytes`, and returns a header with its size, offsets and timestamp.
/// The header has no leader epoch and no producer, and must not be written to a log.
///
/// A wrapper is decompressed to find its first offset. If that fails, it counts as one record at its last offset,
/// because Kafka replicates such a wrapper too.
///
/// # Errors
/// [`BatchError`] if the message is truncated, malformed or does not match its checksum.
pub fn equivalent_header(bytes: &[u8]) -> Result<BatchHeader, BatchError> {
    let message = LegacyMessage::parse(bytes)?;
    if !message.is_valid() {
        return Err(BatchError::CrcMismatch { stored: message.crc, computed: message.computed_crc });
    }
    let (last_offset_delta, record_count) = span_of(&message).unwrap_or((0, 1));
    Ok(BatchHeader {
        base_offset: message.offset + -i64::from(last_offset_delta),
        length: (message.size_in_bytes - LOG_OVERHEAD) as i32,
        leader_epoch: LeaderEpoch::NONE,
        crc: message.crc,
        attributes: Attributes::default(),
        last_offset_delta,
        base_timestamp: message.timestamp,
        max_timestamp: message.timestamp,
        producer_id: ProducerId::NONE,
        producer_epoch: ProducerEpoch::NONE,
        base_sequence: Sequence::NONE,
        record_count,
    })
}

/// Returns the distance from a message's first offset to its last, and its number of records.
fn span_of(message: &LegacyMessage<'_>) -> Option<(i32, i32)> {
    let records = message.records(DEFAULT_DECOMPRESSED_LIMIT).ok()?;
    let first = records.first().map(|first| first.offset.0).filter(|first| (0..=message.offset.0).contains(first))?;
    Some((i32::try_from(message.offset.0 - first).ok()?, i32::try_from(records.len()).ok()?))
}
