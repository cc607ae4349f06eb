//! Rewrites a batch with a subset of its records, for compaction (`MemoryRecords.filterTo`). Offsets, sequence numbers,
//! epoch and producer are preserved, so consumers and producers only notice the removed records.

use super::varint::{read_varint, read_varlong, varint_len, varlong_len, write_varint, write_varlong};
use super::{BatchError, BatchHeader, HEADER_LEN, LOG_OVERHEAD, TimestampType, compute_crc};
use crate::compression::{self, Codec, Compression};
use logbus_model::TimestampMs;

/// Builds the filtered batch, record by record.
#[derive(Debug)]
pub struct BatchRewriter {
    header: BatchHeader,
    /// Adjustment of each timestamp delta for the new base timestamp.
    shift: i64,
    out: Vec<u8>,
    count: i32,
    max_timestamp: TimestampMs,
}

impl BatchRewriter {
    /// Creates a rewriter with no records. `horizon` sets a new delete horizon, the time from which tombstones and
    /// markers may be removed. With `None`, an existing horizon is kept.
    pub fn new(header: &BatchHeader, horizon: Option<TimestampMs>) -> BatchRewriter {
        let mut header = *header;
        let base = header.base_timestamp;
        if let Some(horizon) = horizon {
            header.attributes = header.attributes.with_delete_horizon();
            header.base_timestamp = horizon;
        }
        BatchRewriter {
            shift: base.0.wrapping_sub(header.base_timestamp.0),
            header,
            out: vec![0; HEADER_LEN],
            count: 0,
            max_timestamp: TimestampMs::NONE,
        }
    }

    /// Keeps a record, given its length-prefixed bytes from the decompressed body and its timestamp.
    ///
    /// # Errors
    /// [`BatchError::BadRecord`] if the bytes are not a valid record.
    pub fn keep(&mut self, raw: &[u8], timestamp: TimestampMs) -> Result<(), BatchError> {
        if self.shift == 0 {
            self.out.extend_from_slice(raw);
        } else {
            let bad = BatchError::BadRecord { index: self.count, reason: "timestamp" };
            write_shifted(raw, self.shift, &mut self.out).ok_or(bad)?;
        }
        self.count += 1;
        self.max_timestamp = self.max_timestamp.max(timestamp);
        Ok(())
    }

    /// Returns the batch, compressed with its original codec. Without records, it is only a header, which preserves the
    /// producer's state.
    ///
    /// # Errors
    /// [`BatchError`] if compression fails or the batch exceeds the format's 2 GiB limit.
    pub fn finish(self) -> Result<Vec<u8>, BatchError> {
        let BatchRewriter { mut header, mut out, count, max_timestamp, .. } = self;
        let codec = header.codec()?;
        if count == 0 {
            header.attributes = header.attributes.without_records();
            header.base_timestamp = TimestampMs::NONE;
        } else {
            if codec != Codec::None {
                let mut compressed = Vec::with_capacity(out.len() / 2 + HEADER_LEN);
                compressed.resize(HEADER_LEN, 0);
                compression::compress(Compression::of(codec), &out[HEADER_LEN..], &mut compressed)?;
                out = compressed;
            }
            if header.timestamp_type() == TimestampType::CreateTime {
                header.max_timestamp = max_timestamp;
            }
        }
        header.record_count = count;
        header.length = i32::try_from(out.len() - LOG_OVERHEAD).map_err(|_| BatchError::BadLength(-1))?;
        out[..HEADER_LEN].copy_from_slice(&header.encode());
        header.crc = compute_crc(&out);
        out[..HEADER_LEN].copy_from_slice(&header.encode());
        Ok(out)
    }
}

/// Writes a record with its timestamp delta adjusted by `shift`.
fn write_shifted(mut raw: &[u8], shift: i64, out: &mut Vec<u8>) -> Option<()> {
    let size = usize::try_from(read_varint(&mut raw)?).ok()?;
    let (&attributes, mut rest) = raw.get(..size)?.split_first()?;
    let delta = read_varlong(&mut rest)?.wrapping_add(shift);
    let length = 1 + varlong_len(delta) + rest.len();
    out.reserve(varint_len(i32::MAX) + length);
    write_varint(out, i32::try_from(length).ok()?);
    out.push(attributes);
    write_varlong(out, delta);
    out.extend_from_slice(rest);
    Some(())
}

/// Returns the record bytes of a whole batch, decompressing at most `limit` bytes into `scratch` if needed.
///
/// # Errors
/// [`BatchError`] if the batch is truncated or cannot be decompressed within the limit.
pub fn decompressed<'a>(
    header: &BatchHeader,
    batch: &'a [u8],
    scratch: &'a mut Vec<u8>,
    limit: usize,
) -> Result<&'a [u8], BatchError> {
    let needed = header.size_in_bytes();
    let body = batch.get(HEADER_LEN..needed).ok_or(BatchError::Truncated { needed, have: batch.len() })?;
    match header.codec()? {
        Codec::None => Ok(body),
        _ if body.is_empty() => Ok(body),
        codec => {
            scratch.clear();
            compression::decompress(codec, body, limit, scratch)?;
            Ok(scratch)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::batch::{BatchBuilder, BuilderOptions, RecordToWrite, RecordsIter, validate_crc};
    use logbus_model::{Offset, ProducerEpoch, ProducerId, Sequence};
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn kept_records_preserve_offsets_and_timestamps(
            records in proptest::collection::vec((0i64..1 << 45, proptest::collection::vec(any::<u8>(), 0..40), any::<bool>()), 1..20),
            codec in 0i16..5,
            horizon in proptest::option::of(0i64..1 << 45),
        ) {
            let mut builder = BatchBuilder::new(BuilderOptions {
                compression: Compression::of(Codec::from_id(codec).unwrap()),
                base_offset: Offset(70),
                producer_id: ProducerId(3),
                producer_epoch: ProducerEpoch(1),
                base_sequence: Sequence(12),
                ..BuilderOptions::default()
            });
            for (timestamp, key, _) in &records {
                let record = RecordToWrite { timestamp: TimestampMs(*timestamp), key: Some(key), ..Default::default() };
                builder.append(&record);
            }
            let batch = builder.build().unwrap();
            let before = validate_crc(&batch).unwrap();
            let mut scratch = Vec::new();
            let body = decompressed(&before, &batch, &mut scratch, 1 << 20).unwrap();
            let mut rewriter = BatchRewriter::new(&before, horizon.map(TimestampMs));
            let mut at = 0;
            let mut expected = Vec::new();
            for (record, (timestamp, key, is_kept)) in RecordsIter::new(&before, body).zip(&records) {
                let record = record.unwrap();
                if *is_kept {
                    rewriter.keep(&body[at..at + record.size_in_bytes], record.timestamp).unwrap();
                    expected.push((record.offset, *timestamp, key.clone()));
                }
                at += record.size_in_bytes;
            }
            let left = rewriter.finish().unwrap();
            let after = validate_crc(&left).unwrap();
            prop_assert_eq!(
                (after.base_offset, after.last_offset(), after.base_sequence, after.last_sequence(), after.producer_id),
                (before.base_offset, before.last_offset(), before.base_sequence, before.last_sequence(), before.producer_id)
            );
            prop_assert_eq!(after.delete_horizon(), horizon.map(TimestampMs).filter(|_| !expected.is_empty()));
            let mut scratch = Vec::new();
            let body = decompressed(&after, &left, &mut scratch, 1 << 20).unwrap();
            let read: Vec<_> = RecordsIter::new(&after, body)
                .map(|record| record.unwrap())
                .map(|record| (record.offset, record.timestamp.0, record.key.unwrap().to_vec()))
                .collect();
            prop_assert_eq!(read, expected);
        }
    }
}
