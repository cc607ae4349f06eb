//! Converts the messages of magic 0 and 1 in fetched data to batches of magic 2.
//!
//! Each message or wrapper becomes one batch, so a batch is the same from whichever offset it is fetched.

use super::{ATTRIBUTES_OFFSET, LegacyMessage, TIMESTAMP_OFFSET, bad, i32_at, i64_at, is_legacy};
use crate::batch::{
    BatchBuilder, BatchError, BatchHeader, BuilderOptions, HEADER_LEN, LENGTH_OFFSET, LOG_OVERHEAD, MAGIC_OFFSET,
    RecordToWrite, TimestampType,
};
use crate::compression::{Compression, DEFAULT_DECOMPRESSED_LIMIT};
use logbus_model::{Offset, TimestampMs};

/// Fetched data in which every batch has magic 2.
#[derive(Debug)]
pub struct Upconverted {
    /// The batches before the first invalid message. The last one may be truncated.
    pub bytes: Vec<u8>,
    /// The offset of the first invalid message, and its error.
    pub error: Option<(Offset, BatchError)>,
}

/// Converts the old messages in `bytes` and copies the other batches. Returns `None` if there is no old message.
pub fn upconvert(bytes: &[u8]) -> Option<Upconverted> {
    if !entries(bytes).any(is_legacy) {
        return None;
    }
    let mut out = Vec::with_capacity(bytes.len());
    for entry in entries(bytes) {
        if !is_legacy(entry) {
            out.extend_from_slice(entry);
            continue;
        }
        let offset = Offset(i64_at(entry, 0).unwrap_or_default());
        let converted = if entry_size(entry).is_some_and(|size| size > entry.len()) {
            truncated_batch(offset, entry)
        } else {
            LegacyMessage::parse(entry).and_then(|message| batch(&message))
        };
        match converted {
            Ok(batch) => out.extend(batch),
            Err(error) => return Some(Upconverted { bytes: out, error: Some((offset, error)) }),
        }
    }
    Some(Upconverted { bytes: out, error: None })
}

/// Splits log entries of any magic by their length fields. One that is truncated or has an invalid length is the last.
fn entries(mut rest: &[u8]) -> impl Iterator<Item = &[u8]> {
    std::iter::from_fn(move || {
        let entry;
        (entry, rest) = rest.split_at(entry_size(rest).map_or(rest.len(), |size| size.min(rest.len())));
        (!entry.is_empty()).then_some(entry)
    })
}

fn entry_size(entry: &[u8]) -> Option<usize> {
    let size = usize::try_from(i32_at(entry, LENGTH_OFFSET)?).ok()? + LOG_OVERHEAD;
    (size >= LegacyMessage::MIN_SIZE).then_some(size)
}

fn batch(message: &LegacyMessage<'_>) -> Result<Vec<u8>, BatchError> {
    if !message.is_valid() {
        return Err(BatchError::CrcMismatch { stored: message.crc, computed: message.computed_crc });
    }
    let records = message.records(DEFAULT_DECOMPRESSED_LIMIT)?;
    if records.last().is_none_or(|last| last.offset != message.offset) {
        return Err(bad("a wrapper does not have the offset of its last message"));
    }
    let base_offset = records[0].offset;
    let mut builder = BatchBuilder::new(BuilderOptions {
        // Compressing again bounds the memory of a response, and keeps a copied batch within `max.message.bytes`.
        compression: Compression::of(message.codec()?),
        timestamp_type: message.timestamp_type(),
        log_append_time: message.timestamp,
        base_offset,
        ..BuilderOptions::default()
    });
    let mut last_delta = -1;
    for record in &records {
        if !record.is_valid {
            return Err(bad("a message in a wrapper does not match its checksum"));
        }
        let delta = record.offset.0.checked_sub(base_offset.0).and_then(|delta| i32::try_from(delta).ok());
        last_delta = delta.filter(|delta| *delta > last_delta).ok_or_else(|| bad("offsets do not increase"))?;
        let key = record.key.as_deref();
        let value = record.value.as_deref();
        builder.append_at(last_delta, &RecordToWrite { timestamp: record.timestamp, key, value, headers: &[] });
    }
    builder.build()
}

/// Converts a truncated message to a batch that is truncated after its header, for readers that only want timestamps.
/// A wrapper is described by its last offset and its largest timestamp.
fn truncated_batch(offset: Offset, entry: &[u8]) -> Result<Vec<u8>, BatchError> {
    let (timestamp, timestamp_type) = match (entry[MAGIC_OFFSET], i64_at(entry, TIMESTAMP_OFFSET)) {
        (0, _) => (TimestampMs::NONE, TimestampType::CreateTime),
        (_, Some(ms)) if entry[ATTRIBUTES_OFFSET] & 0x08 != 0 => (TimestampMs(ms), TimestampType::LogAppendTime),
        (_, Some(ms)) => (TimestampMs(ms), TimestampType::CreateTime),
        (_, None) => return Ok(Vec::new()),
    };
    let options =
        BuilderOptions { base_offset: offset, timestamp_type, log_append_time: timestamp, ..Default::default() };
    let mut builder = BatchBuilder::new(options);
    builder.append(&RecordToWrite { timestamp, ..RecordToWrite::default() });
    let header: [u8; HEADER_LEN] = BatchHeader::parse(&builder.build()?)?.encode();
    Ok(header.to_vec())
}

#[cfg(test)]
mod tests;
