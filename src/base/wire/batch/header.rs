//! Parses, validates and updates the 61-byte header of a batch.

use crate::compression::{Codec, CompressionError};
use logbus_model::{LeaderEpoch, Offset, ProducerEpoch, ProducerId, Sequence, TimestampMs};

/// Size of the offset and length fields that precede every log entry, for any magic.
pub const LOG_OVERHEAD: usize = 12;
/// Position of the length field.
pub const LENGTH_OFFSET: usize = 8;
/// Position of the magic byte, in every version of the format.
pub const MAGIC_OFFSET: usize = 16;
/// Size of a magic-2 header, which is followed by the first record.
pub const HEADER_LEN: usize = 61;

const CRC_OFFSET: usize = 17;
const ATTRIBUTES_OFFSET: usize = 21;
const MAX_TIMESTAMP_OFFSET: usize = 35;

/// An invalid record batch.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BatchError {
    /// Fewer bytes than the batch needs.
    #[error("the batch is truncated: {have} of {needed} bytes")]
    Truncated {
        /// Bytes that the batch needs.
        needed: usize,
        /// Bytes available.
        have: usize,
    },
    /// The length field is smaller than a header or larger than allowed.
    #[error("invalid batch length {0}")]
    BadLength(i32),
    /// Not magic 2.
    #[error("the batch has magic {0}, expected 2")]
    BadMagic(i8),
    /// The body does not match the checksum in the header.
    #[error("the batch is corrupt (stored crc = {stored}, computed crc = {computed})")]
    CrcMismatch {
        /// Checksum in the header.
        stored: u32,
        /// Checksum of the bytes.
        computed: u32,
    },
    /// Codec bits 5, 6 or 7.
    #[error("the batch uses unknown compression codec {0}")]
    UnknownCodec(i16),
    /// A record cannot be parsed or extends beyond its batch.
    #[error("record {index} of the batch is malformed: {reason}")]
    BadRecord {
        /// Its index in the batch.
        index: i32,
        /// The problem with the record.
        reason: &'static str,
    },
    /// The body cannot be decompressed, or exceeds the size limit.
    #[error(transparent)]
    Compression(#[from] CompressionError),
}

/// The source of a record's timestamp (`message.timestamp.type`).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum TimestampType {
    /// The producer's time.
    CreateTime,
    /// The broker's time at append, one for the whole batch.
    LogAppendTime,
}

/// The attribute bits of a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Default)]
pub struct Attributes(pub i16);

impl Attributes {
    const LOG_APPEND_TIME: i16 = 0x08;
    const TRANSACTIONAL: i16 = 0x10;
    const CONTROL: i16 = 0x20;
    const DELETE_HORIZON: i16 = 0x40;

    /// Creates the attributes of a new batch.
    pub const fn new(codec: Codec, timestamps: TimestampType, transactional: bool, control: bool) -> Attributes {
        let mut bits = codec.id();
        if matches!(timestamps, TimestampType::LogAppendTime) {
            bits |= Self::LOG_APPEND_TIME;
        }
        if transactional {
            bits |= Self::TRANSACTIONAL;
        }
        if control {
            bits |= Self::CONTROL;
        }
        Attributes(bits)
    }

    /// Returns the raw codec bits, which may be invalid.
    pub const fn codec_bits(self) -> i16 {
        self.0 & 0x07
    }

    /// Returns the timestamp type.
    const fn timestamp_type(self) -> TimestampType {
        if self.0 & Self::LOG_APPEND_TIME != 0 { TimestampType::LogAppendTime } else { TimestampType::CreateTime }
    }

    /// Whether the batch belongs to a transaction.
    pub const fn is_transactional(self) -> bool {
        self.0 & Self::TRANSACTIONAL != 0
    }

    /// Whether the batch contains control records, which applications never see.
    const fn is_control(self) -> bool {
        self.0 & Self::CONTROL != 0
    }

    /// Whether the base timestamp is a delete horizon, set by compaction (KIP-534).
    const fn has_delete_horizon(self) -> bool {
        self.0 & Self::DELETE_HORIZON != 0
    }

    pub(super) const fn with_delete_horizon(self) -> Attributes {
        Attributes(self.0 | Self::DELETE_HORIZON)
    }

    /// Returns the attributes for a batch with all records removed: no codec and no delete horizon.
    pub(super) const fn without_records(self) -> Attributes {
        Attributes(self.0 & !(Self::DELETE_HORIZON | 0x07))
    }

    const fn with_timestamp_type(self, timestamps: TimestampType) -> Attributes {
        match timestamps {
            TimestampType::CreateTime => Attributes(self.0 & !Self::LOG_APPEND_TIME),
            TimestampType::LogAppendTime => Attributes(self.0 | Self::LOG_APPEND_TIME),
        }
    }
}

/// The header of a magic-2 batch (`DefaultRecordBatch`). Parsing bounds the length but does not check the CRC.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BatchHeader {
    /// Offset of the first record; 0 in what a producer sends.
    pub base_offset: Offset,
    /// The length field: the number of bytes that follow it.
    pub length: i32,
    /// The leader epoch in which the batch was appended.
    pub leader_epoch: LeaderEpoch,
    /// CRC-32C of everything from the attributes on.
    pub crc: u32,
    /// Codec, timestamp type and the flags.
    pub attributes: Attributes,
    /// Last offset minus base offset.
    pub last_offset_delta: i32,
    /// The timestamp that the records' deltas are relative to, or the delete horizon.
    pub base_timestamp: TimestampMs,
    /// Largest timestamp of the records.
    pub max_timestamp: TimestampMs,
    /// The producer, or [`ProducerId::NONE`].
    pub producer_id: ProducerId,
    /// The producer's epoch.
    pub producer_epoch: ProducerEpoch,
    /// Sequence number of the first record.
    pub base_sequence: Sequence,
    /// Number of records; less than the offset span after compaction.
    pub record_count: i32,
}

fn i16_at(b: &[u8], at: usize) -> i16 {
    i16::from_be_bytes([b[at], b[at + 1]])
}

fn i32_at(b: &[u8], at: usize) -> i32 {
    i32::from_be_bytes([b[at], b[at + 1], b[at + 2], b[at + 3]])
}

fn i64_at(b: &[u8], at: usize) -> i64 {
    (i64::from(i32_at(b, at)) << 32) | i64::from(i32_at(b, at + 4) as u32)
}

impl BatchHeader {
    /// Parses the header at the start of `bytes`, which may be shorter or longer than the batch.
    ///
    /// # Errors
    /// [`BatchError`] if there are fewer than 61 bytes, the magic is not 2, or the length is invalid.
    pub fn parse(bytes: &[u8]) -> Result<BatchHeader, BatchError> {
        if bytes.len() < HEADER_LEN {
            return Err(BatchError::Truncated { needed: HEADER_LEN, have: bytes.len() });
        }
        let magic = bytes[MAGIC_OFFSET] as i8;
        if magic != 2 {
            return Err(BatchError::BadMagic(magic));
        }
        let length = i32_at(bytes, LENGTH_OFFSET);
        if length < (HEADER_LEN - LOG_OVERHEAD) as i32 || length > i32::MAX - LOG_OVERHEAD as i32 {
            return Err(BatchError::BadLength(length));
        }
        Ok(BatchHeader {
            base_offset: Offset(i64_at(bytes, 0)),
            length,
            leader_epoch: LeaderEpoch(i32_at(bytes, 12)),
            crc: i32_at(bytes, CRC_OFFSET) as u32,
            attributes: Attributes(i16_at(bytes, ATTRIBUTES_OFFSET)),
            last_offset_delta: i32_at(bytes, 23),
            base_timestamp: TimestampMs(i64_at(bytes, 27)),
            max_timestamp: TimestampMs(i64_at(bytes, MAX_TIMESTAMP_OFFSET)),
            producer_id: ProducerId(i64_at(bytes, 43)),
            producer_epoch: ProducerEpoch(i16_at(bytes, 51)),
            base_sequence: Sequence(i32_at(bytes, 53)),
            record_count: i32_at(bytes, 57),
        })
    }

    /// Encodes the header as 61 bytes, without recomputing the CRC.
    pub fn encode(&self) -> [u8; HEADER_LEN] {
        let mut out = [0u8; HEADER_LEN];
        out[0..8].copy_from_slice(&self.base_offset.0.to_be_bytes());
        out[8..12].copy_from_slice(&self.length.to_be_bytes());
        out[12..16].copy_from_slice(&self.leader_epoch.0.to_be_bytes());
        out[16] = 2;
        out[17..21].copy_from_slice(&self.crc.to_be_bytes());
        out[21..23].copy_from_slice(&self.attributes.0.to_be_bytes());
        out[23..27].copy_from_slice(&self.last_offset_delta.to_be_bytes());
        out[27..35].copy_from_slice(&self.base_timestamp.0.to_be_bytes());
        out[35..43].copy_from_slice(&self.max_timestamp.0.to_be_bytes());
        out[43..51].copy_from_slice(&self.producer_id.0.to_be_bytes());
        out[51..53].copy_from_slice(&self.producer_epoch.0.to_be_bytes());
        out[53..57].copy_from_slice(&self.base_sequence.0.to_be_bytes());
        out[57..61].copy_from_slice(&self.record_count.to_be_bytes());
        out
    }

    /// Returns the size of the whole batch, including the header.
    pub const fn size_in_bytes(&self) -> usize {
        self.length as usize + LOG_OVERHEAD
    }

    /// Returns the offset of the last record. Saturates if malicious fields would overflow.
    pub const fn last_offset(&self) -> Offset {
        Offset(self.base_offset.0.saturating_add(self.last_offset_delta as i64))
    }

    /// Returns the offset that follows the batch.
    pub const fn next_offset(&self) -> Offset {
        Offset(self.last_offset().0.saturating_add(1))
    }

    /// Returns the sequence number of the last record, or [`Sequence::NONE`].
    pub fn last_sequence(&self) -> Sequence {
        if self.base_sequence == Sequence::NONE {
            Sequence::NONE
        } else {
            self.base_sequence.advance(self.last_offset_delta.max(0))
        }
    }

    /// Returns the codec of the body.
    ///
    /// # Errors
    /// [`BatchError::UnknownCodec`] for codec ids 5 to 7.
    pub fn codec(&self) -> Result<Codec, BatchError> {
        let bits = self.attributes.codec_bits();
        Codec::from_id(bits).ok_or(BatchError::UnknownCodec(bits))
    }

    /// Returns the timestamp type.
    pub const fn timestamp_type(&self) -> TimestampType {
        self.attributes.timestamp_type()
    }

    /// Whether the batch belongs to a transaction.
    pub const fn is_transactional(&self) -> bool {
        self.attributes.is_transactional()
    }

    /// Whether the batch holds control records.
    pub const fn is_control(&self) -> bool {
        self.attributes.is_control()
    }

    /// Whether the batch has a producer id.
    pub const fn has_producer_id(&self) -> bool {
        self.producer_id.0 > ProducerId::NONE.0
    }

    /// Returns the time from which compaction may drop the batch's tombstones and markers, if it is set.
    pub const fn delete_horizon(&self) -> Option<TimestampMs> {
        if self.attributes.has_delete_horizon() { Some(self.base_timestamp) } else { None }
    }

    /// Sets the timestamp type and max timestamp. This invalidates the CRC.
    pub const fn set_timestamp(&mut self, timestamps: TimestampType, max_timestamp: TimestampMs) {
        self.attributes = self.attributes.with_timestamp_type(timestamps);
        self.max_timestamp = max_timestamp;
    }

    /// Writes the base offset and leader epoch into a batch. The CRC covers neither.
    ///
    /// # Panics
    /// If `batch` is shorter than a header.
    pub fn stamp_offset_and_epoch(batch: &mut [u8], base_offset: Offset, leader_epoch: LeaderEpoch) {
        batch[0..8].copy_from_slice(&base_offset.0.to_be_bytes());
        batch[12..16].copy_from_slice(&leader_epoch.0.to_be_bytes());
    }
}

fn batch_bytes<'a>(header: &BatchHeader, bytes: &'a [u8]) -> Result<&'a [u8], BatchError> {
    let needed = header.size_in_bytes();
    bytes.get(..needed).ok_or(BatchError::Truncated { needed, have: bytes.len() })
}

/// Computes the CRC-32C for the header of `batch`, which must be exactly one batch.
///
/// # Panics
/// If `batch` is shorter than a header.
pub fn compute_crc(batch: &[u8]) -> u32 {
    crc32c(&batch[ATTRIBUTES_OFFSET..])
}

/// Computes a CRC-32C. Each call of `crc_fast` compiles its own copy of the SIMD code, so other crates call this.
#[inline(never)]
pub fn crc32c(bytes: &[u8]) -> u32 {
    crc_fast::checksum(crc_fast::CrcAlgorithm::Crc32Iscsi, bytes) as u32
}

/// Parses the batch at the start of `bytes` and verifies its CRC.
///
/// # Errors
/// [`BatchError`] if the batch is truncated, is not magic 2, or does not match its checksum.
pub fn validate_crc(bytes: &[u8]) -> Result<BatchHeader, BatchError> {
    let header = BatchHeader::parse(bytes)?;
    let computed = compute_crc(batch_bytes(&header, bytes)?);
    if computed != header.crc {
        return Err(BatchError::CrcMismatch { stored: header.crc, computed });
    }
    Ok(header)
}

/// Splits a buffer into batches, yielding the header and bytes of each. Ends with the error of the first invalid batch.
/// A partial batch at the end, as in a fetch response, yields [`BatchError::Truncated`].
pub fn batches(bytes: &[u8]) -> impl Iterator<Item = Result<(BatchHeader, &[u8]), BatchError>> {
    let mut rest = bytes;
    std::iter::from_fn(move || {
        if rest.is_empty() {
            return None;
        }
        let result = BatchHeader::parse(rest).and_then(|header| Ok((header, batch_bytes(&header, rest)?)));
        rest = match &result {
            Ok((_, batch)) => &rest[batch.len()..],
            Err(_) => &[],
        };
        Some(result)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn crc_is_crc32c() {
        assert_eq!(crc32c(b"123456789"), 0xe306_9283);
    }

    proptest! {
        #[test]
        fn any_bytes_parse_or_fail_without_a_panic(bytes in proptest::collection::vec(any::<u8>(), 0..200)) {
            let _ = validate_crc(&bytes);
            let _ = batches(&bytes).count();
        }

        #[test]
        fn header_round_trips(mut raw in proptest::array::uniform32(any::<u8>()), tail in proptest::array::uniform29(any::<u8>())) {
            raw[8..12].copy_from_slice(&100i32.to_be_bytes());
            raw[16] = 2;
            let bytes: Vec<u8> = raw.iter().chain(&tail).copied().collect();
            let header = BatchHeader::parse(&bytes).unwrap();
            prop_assert_eq!(header.encode().to_vec(), bytes);
            let _ = header.last_sequence();
            let _ = header.next_offset();
        }
    }
}
