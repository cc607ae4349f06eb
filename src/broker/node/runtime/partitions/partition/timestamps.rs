//! Verifies the max timestamp in a batch header against the batch's records.
//!
//! Retention, the time index and lookups by timestamp rely on that field, and some client libraries set it to 0 or to
//! the first record's timestamp. Kafka reads the records of every batch (`LogValidator`). logbus does the same for
//! uncompressed batches, which costs almost nothing after the checksum. Compressed batches are read if the header value
//! is impossible, and are otherwise sampled: a library that gets it wrong does so in all of its batches.

use std::sync::atomic::{AtomicU8, Ordering};

use logbus_log::crc_with;
use logbus_model::TimestampMs;
use logbus_state::produce::AcceptedBatch;
use logbus_wire::batch::{BatchHeader, HEADER_LEN, RecordsIter, max_timestamp};
use logbus_wire::compression::Codec;

/// Number of compressed batches to verify before a partition's producers are trusted.
const INITIAL_CHECKS: u8 = 8;
/// Number of compressed batches to verify after a wrong header.
const CHECKS_AFTER_MISMATCH: u8 = u8::MAX;
/// Once producers are trusted, one in this many batches is verified, selected by the low bits of its checksum.
const SAMPLE_INTERVAL: u32 = 64;

/// Tracks whether the max timestamps from a partition's producers are trusted.
#[derive(Debug)]
pub(super) struct TimestampTrust(AtomicU8);

impl Default for TimestampTrust {
    fn default() -> TimestampTrust {
        TimestampTrust(AtomicU8::new(INITIAL_CHECKS))
    }
}

impl TimestampTrust {
    /// Sets the header's max timestamp from the records, unless the topic uses `LogAppendTime`. `limit` is the maximum
    /// decompressed size. If the records cannot be read, the header is left unchanged.
    pub(super) fn correct(&self, batch: &mut AcceptedBatch, limit: usize) {
        let header = &batch.header;
        if batch.log_append_time.is_some() {
            return;
        }
        let found = match header.codec() {
            Ok(Codec::None) => max_timestamp(header, &batch.bytes[HEADER_LEN..]),
            Ok(_) if self.should_verify(header) => {
                let found = max_compressed(header, &batch.bytes, limit);
                self.record_result(found.is_none_or(|max| max == header.max_timestamp));
                found
            }
            _ => None,
        };
        if let Some(max) = found.filter(|max| *max != header.max_timestamp) {
            batch.header.max_timestamp = max;
            batch.header.crc = crc_with(&batch.header, &batch.bytes);
        }
    }

    fn should_verify(&self, header: &BatchHeader) -> bool {
        let is_impossible = header.max_timestamp < header.base_timestamp
            || (header.record_count == 1 && header.max_timestamp != header.base_timestamp);
        is_impossible || self.0.load(Ordering::Relaxed) > 0 || header.crc.is_multiple_of(SAMPLE_INTERVAL)
    }

    /// Records the result of a verification. Two concurrent results may count as one.
    fn record_result(&self, is_correct: bool) {
        let remaining = self.0.load(Ordering::Relaxed);
        self.0.store(if is_correct { remaining.saturating_sub(1) } else { CHECKS_AFTER_MISMATCH }, Ordering::Relaxed);
    }
}

fn max_compressed(header: &BatchHeader, bytes: &[u8], limit: usize) -> Option<TimestampMs> {
    let mut scratch = Vec::new();
    let mut records = RecordsIter::of(header, bytes, &mut scratch, limit).ok()?;
    records.try_fold(TimestampMs::NONE, |max, record| Some(max.max(record.ok()?.timestamp)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use logbus_state::produce::TransactionTerms;
    use logbus_wire::batch::{BatchBuilder, BuilderOptions, RecordToWrite, compute_crc, validate_crc};
    use logbus_wire::compression::Compression;

    const LIMIT: usize = 1 << 20;

    /// Builds a batch of records with these timestamps, whose header claims that `max` is the largest.
    fn claimed(codec: Codec, times: &[i64], max: i64) -> AcceptedBatch {
        let options = BuilderOptions { compression: Compression::of(codec), ..BuilderOptions::default() };
        let mut builder = BatchBuilder::new(options);
        for time in times {
            let timestamp = TimestampMs(*time);
            builder.append(&RecordToWrite { timestamp, value: Some(b"v"), ..RecordToWrite::default() });
        }
        let mut bytes = builder.build().unwrap();
        let header = BatchHeader { max_timestamp: TimestampMs(max), ..BatchHeader::parse(&bytes).unwrap() };
        bytes[..HEADER_LEN].copy_from_slice(&header.encode());
        let header = BatchHeader { crc: compute_crc(&bytes), ..header };
        bytes[..HEADER_LEN].copy_from_slice(&header.encode());
        AcceptedBatch { header, bytes: bytes.into(), log_append_time: None, terms: TransactionTerms::default() }
    }

    /// Returns the max timestamp that would be written to the log, after validating the checksum.
    fn corrected(trust: &TimestampTrust, mut batch: AcceptedBatch) -> i64 {
        trust.correct(&mut batch, LIMIT);
        let mut written = batch.bytes.to_vec();
        written[..HEADER_LEN].copy_from_slice(&batch.header.encode());
        validate_crc(&written).unwrap().max_timestamp.get()
    }

    #[test]
    fn max_timestamp_comes_from_the_records() {
        for codec in [Codec::None, Codec::Gzip, Codec::Lz4, Codec::Snappy, Codec::Zstd] {
            for claim in [-1, 0, 1_000, 1_007, i64::MAX] {
                let trust = TimestampTrust::default();
                assert_eq!(
                    corrected(&trust, claimed(codec, &[1_000, 1_007, 1_003], claim)),
                    1_007,
                    "{codec:?} {claim}"
                );
            }
        }
    }

    #[test]
    fn log_append_time_skips_the_records() {
        let mut batch = claimed(Codec::None, &[1_000, 1_007], 0);
        batch.log_append_time = Some(TimestampMs(5));
        TimestampTrust::default().correct(&mut batch, LIMIT);
        assert_eq!(batch.header.max_timestamp, TimestampMs(0), "the log sets the timestamp");
    }

    #[test]
    fn trusts_producers_until_a_header_is_wrong() {
        let trust = TimestampTrust::default();
        let honest = || claimed(Codec::Lz4, &[1_000, 1_007], 1_007);
        (0..INITIAL_CHECKS).for_each(|_| assert_eq!(corrected(&trust, honest()), 1_007));
        assert!(!trust.should_verify(&BatchHeader { crc: 1, ..honest().header }));
        assert!(
            trust.should_verify(&BatchHeader { crc: SAMPLE_INTERVAL, ..honest().header }),
            "some batches are sampled"
        );
        assert_eq!(
            corrected(&trust, claimed(Codec::Lz4, &[1_000, 1_007], 0)),
            1_007,
            "an impossible value is always verified"
        );
        assert!(trust.should_verify(&BatchHeader { crc: 1, ..honest().header }));
    }

    #[test]
    fn unreadable_records_leave_the_header_unchanged() {
        let mut batch = claimed(Codec::None, &[1_000], 1_000);
        batch.header.record_count = 9;
        assert_eq!(max_timestamp(&batch.header, &batch.bytes[HEADER_LEN..]), None);
        TimestampTrust::default().correct(&mut batch, LIMIT);
        assert_eq!(batch.header.max_timestamp, TimestampMs(1_000));
    }
}
