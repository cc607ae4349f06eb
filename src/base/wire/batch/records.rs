//! Iterates over the records of a batch without allocating.

use super::varint::{read_varint, read_varlong};
use super::{BatchError, BatchHeader, HEADER_LEN, TimestampType};
use crate::compression::{self, Codec};
use logbus_model::{Offset, TimestampMs};

/// One record, borrowed from the decompressed body of its batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Record<'a> {
    /// Its offset in the log.
    pub offset: Offset,
    /// Its timestamp: the batch's maximum under LogAppendTime.
    pub timestamp: TimestampMs,
    /// Offset minus the batch's base offset, as written.
    pub offset_delta: i32,
    /// Attribute byte; 0 in every version so far.
    pub attributes: i8,
    /// The key, if any.
    pub key: Option<&'a [u8]>,
    /// The value; `None` is a tombstone in a compacted topic.
    pub value: Option<&'a [u8]>,
    /// The headers, in order, duplicates kept.
    pub headers: Headers<'a>,
    /// Size of the record in the decompressed body, including its length prefix.
    pub size_in_bytes: usize,
}

/// A record header: a name, which may repeat, and a value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Header<'a> {
    /// The name; UTF-8 by convention, not checked by Kafka's broker.
    pub key: &'a [u8],
    /// The value, if any.
    pub value: Option<&'a [u8]>,
}

/// Iterator over the headers of a record. They were validated when the record was read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub struct Headers<'a> {
    rest: &'a [u8],
    count: i32,
}

impl<'a> Headers<'a> {
    /// Returns whether no headers remain.
    pub const fn is_empty(&self) -> bool {
        self.count == 0
    }
}

impl<'a> Iterator for Headers<'a> {
    type Item = Header<'a>;

    fn next(&mut self) -> Option<Header<'a>> {
        if self.count == 0 {
            return None;
        }
        self.count -= 1;
        read_header(&mut self.rest).ok()
    }
}

fn take<'a>(input: &mut &'a [u8], len: i32, what: &'static str) -> Result<Option<&'a [u8]>, &'static str> {
    if len < 0 {
        return Ok(None);
    }
    let (head, tail) = input.split_at_checked(len as usize).ok_or(what)?;
    *input = tail;
    Ok(Some(head))
}

fn read_header<'a>(input: &mut &'a [u8]) -> Result<Header<'a>, &'static str> {
    let key_len = read_varint(input).ok_or("header key length")?;
    let key = take(input, key_len, "header key is longer than the record")?.ok_or("header key is null")?;
    let value_len = read_varint(input).ok_or("header value length")?;
    let value = take(input, value_len, "header value is longer than the record")?;
    Ok(Header { key, value })
}

/// Iterator over the records of one batch. It ends after the first error. As in Kafka, bytes that remain after
/// `record_count` records are an error.
#[derive(Debug)]
pub struct RecordsIter<'a> {
    rest: &'a [u8],
    base_offset: Offset,
    base_timestamp: TimestampMs,
    append_time: Option<TimestampMs>,
    count: i32,
    index: i32,
}

impl<'a> RecordsIter<'a> {
    /// Iterates over `body`, the decompressed bytes after the header. See [`RecordsIter::of`].
    pub fn new(header: &BatchHeader, body: &'a [u8]) -> RecordsIter<'a> {
        RecordsIter {
            rest: body,
            base_offset: header.base_offset,
            base_timestamp: header.base_timestamp,
            append_time: (header.timestamp_type() == TimestampType::LogAppendTime).then_some(header.max_timestamp),
            count: header.record_count.max(0),
            index: 0,
        }
    }

    /// Iterates over the records of a whole batch, decompressing at most `limit` bytes into `scratch` if needed.
    ///
    /// # Errors
    /// [`BatchError`] if the body cannot be decompressed within the limit. The CRC is not checked.
    pub fn of(
        header: &BatchHeader,
        batch: &'a [u8],
        scratch: &'a mut Vec<u8>,
        limit: usize,
    ) -> Result<RecordsIter<'a>, BatchError> {
        let needed = header.size_in_bytes();
        let body = batch.get(HEADER_LEN..needed).ok_or(BatchError::Truncated { needed, have: batch.len() })?;
        match header.codec()? {
            Codec::None => Ok(RecordsIter::new(header, body)),
            codec => {
                scratch.clear();
                compression::decompress(codec, body, limit, scratch)?;
                Ok(RecordsIter::new(header, scratch))
            }
        }
    }

    fn read(&mut self) -> Result<Record<'a>, &'static str> {
        let before = self.rest.len();
        let size = read_varint(&mut self.rest).ok_or("length")?;
        let mut body = take(&mut self.rest, size, "longer than the batch")?.ok_or("negative length")?;
        let size_in_bytes = before - self.rest.len();
        let (&attributes, tail) = body.split_first().ok_or("no attributes")?;
        body = tail;
        let timestamp_delta = read_varlong(&mut body).ok_or("timestamp")?;
        let offset_delta = read_varint(&mut body).ok_or("offset")?;
        let key_len = read_varint(&mut body).ok_or("key length")?;
        let key = take(&mut body, key_len, "key is longer than the record")?;
        let value_len = read_varint(&mut body).ok_or("value length")?;
        let value = take(&mut body, value_len, "value is longer than the record")?;
        let count = read_varint(&mut body).ok_or("header count")?;
        // A header takes at least two bytes, which limits the count.
        if count < 0 || count as usize > body.len() / 2 {
            return Err("header count");
        }
        let headers = Headers { rest: body, count };
        for _ in 0..count {
            read_header(&mut body)?;
        }
        if !body.is_empty() {
            return Err("bytes left after the last header");
        }
        Ok(Record {
            offset: Offset(self.base_offset.0.saturating_add(i64::from(offset_delta))),
            timestamp: self.append_time.unwrap_or(self.base_timestamp + timestamp_delta),
            offset_delta,
            attributes: attributes as i8,
            key,
            value,
            headers,
            size_in_bytes,
        })
    }
}

/// Returns the largest record timestamp of an uncompressed batch body, or `None` if the records cannot be parsed. Reads
/// only the length and timestamp of each record.
pub fn max_timestamp(header: &BatchHeader, mut body: &[u8]) -> Option<TimestampMs> {
    let mut latest = None;
    let mut left = usize::try_from(header.record_count).ok()?;
    while left > 0 {
        let short = read_short_timestamp_delta(body);
        let (delta, rest) = short.or_else(|| read_timestamp_delta(body))?;
        let size = body.len() - rest.len();
        let alike = short.and(body.first_chunk()).map_or(0, |&head| count_same_prefix(head, size, rest));
        (latest, left) = (latest.max(Some(delta)), left.saturating_sub(1 + alike));
        body = rest.get(alike * size..)?;
    }
    latest.map(|delta| header.base_timestamp + delta)
}

/// Counts the consecutive records that start with the same bytes as a short record, and so have the same size and
/// timestamp. With a fixed stride, the CPU can read ahead without waiting for each length.
#[inline]
fn count_same_prefix(head: [u8; 4], size: usize, body: &[u8]) -> usize {
    let mask = if head[0] < 0x80 { 0x00ff_ffff } else { u32::MAX };
    let is_alike = |record: &[u8]| {
        record.first_chunk().is_some_and(|its| (u32::from_le_bytes(*its) ^ u32::from_le_bytes(head)) & mask == 0)
    };
    // `chunks_exact` costs a division, which batches with varying record sizes should not pay.
    if size < head.len() || !is_alike(body) {
        return 0;
    }
    body.chunks_exact(size).take_while(|record| is_alike(record)).count()
}

/// Returns the timestamp delta of the first record, and the bytes after the record.
fn read_timestamp_delta(mut body: &[u8]) -> Option<(i64, &[u8])> {
    let size = usize::try_from(read_varint(&mut body)?).ok()?;
    let (record, rest) = body.split_at_checked(size)?;
    // The attributes come first.
    Some((read_varlong(&mut record.get(1..)?)?, rest))
}

/// Fast path of `read_timestamp_delta` that needs one memory load. It handles a one- or two-byte length and a one-byte
/// timestamp delta, which covers nearly all records.
#[inline]
fn read_short_timestamp_delta(body: &[u8]) -> Option<(i64, &[u8])> {
    let word = u64::from_le_bytes(*body.first_chunk()?);
    let (raw, taken) = match word & 0x8080 {
        0 | 0x8000 => (word & 0x7f, 1),
        0x80 => ((word & 0x7f) | ((word >> 1) & 0x3f80), 2),
        _ => return None,
    };
    let time = (word >> (8 * (taken + 1))) & 0xff;
    // The lowest bit is the sign. A record with a timestamp has at least two bytes.
    if time >= 0x80 || raw & 1 != 0 || raw < 4 {
        return None;
    }
    let rest = body.get(taken + (raw >> 1) as usize..)?;
    Some((((time >> 1) as i64) ^ -((time & 1) as i64), rest))
}

impl<'a> Iterator for RecordsIter<'a> {
    type Item = Result<Record<'a>, BatchError>;

    fn next(&mut self) -> Option<Self::Item> {
        let index = self.index;
        if index == self.count {
            if self.rest.is_empty() {
                return None;
            }
            self.rest = &[];
            return Some(Err(BatchError::BadRecord { index, reason: "bytes left after the last record" }));
        }
        self.index += 1;
        match self.read() {
            Ok(record) => Some(Ok(record)),
            Err(reason) => {
                self.index = self.count;
                self.rest = &[];
                Some(Err(BatchError::BadRecord { index, reason }))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn finds_max_timestamp_among_runs_of_similar_records(
            runs in proptest::collection::vec((1usize..5, prop_oneof![0usize..3, 56usize..60, Just(9000)], -70i64..300), 1..12),
        ) {
            let mut builder = crate::batch::BatchBuilder::new(Default::default());
            for &(count, size, time) in &runs {
                let (timestamp, value) = (TimestampMs(1000 + time), vec![0; size]);
                for _ in 0..count {
                    builder.append(&crate::batch::RecordToWrite { timestamp, value: Some(&value), ..Default::default() });
                }
            }
            let batch = builder.build().unwrap();
            let header = BatchHeader::parse(&batch).unwrap();
            let largest = runs.iter().map(|run| TimestampMs(1000 + run.2)).max();
            prop_assert_eq!(max_timestamp(&header, &batch[HEADER_LEN..]), largest);
            prop_assert_eq!(max_timestamp(&header, &batch[HEADER_LEN..batch.len() - 1]), None);
        }

        #[test]
        fn timestamp_fast_path_matches_slow_path(
            mut body in proptest::collection::vec(any::<u8>(), 0..300),
            size in 0u8..=255,
            second in 0u8..4,
        ) {
            // Random bytes rarely form a valid length.
            body.iter_mut().zip([size, second]).for_each(|(byte, wanted)| *byte = wanted);
            if let Some(found) = read_short_timestamp_delta(&body) {
                prop_assert_eq!(Some(found), read_timestamp_delta(&body));
            }
        }
    }
}
