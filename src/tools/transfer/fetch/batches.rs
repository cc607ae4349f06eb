//! Picks the committed batches out of a Fetch response by their headers.

use std::cmp::Reverse;
use std::collections::{BTreeSet, BinaryHeap};
use std::ops::Range;

use bytes::Bytes;

use super::batch_error;
use crate::transfer::Position;
use logbus_client::At;
use logbus_ops::Result;
use logbus_wire::batch::{
    BatchBuilder, BatchError, BatchHeader, BuilderOptions, ControlRecordType, Record, RecordToWrite, RecordsIter,
    batches, validate_crc,
};
use logbus_wire::compression::Compression;
use logbus_wire::messages::fetch::PartitionData;

/// Maximum size of a decompressed batch. It is generous, because a batch that was backed up must be restorable.
const MAX_DECOMPRESSED_BYTES: usize = 1 << 30;

/// A record batch in wire format.
#[derive(Clone, Debug)]
pub struct Batch {
    /// The parsed header.
    pub header: BatchHeader,
    /// The whole batch, including the header.
    pub bytes: Bytes,
}

impl Batch {
    /// Returns the number of records.
    pub(crate) fn record_count(&self) -> i64 {
        self.header.record_count.max(0).into()
    }

    /// Decodes the records.
    pub fn records<'a>(&'a self, scratch: &'a mut Vec<u8>) -> Result<RecordsIter<'a>, BatchError> {
        RecordsIter::of(&self.header, &self.bytes, scratch, MAX_DECOMPRESSED_BYTES)
    }

    fn is_abort_marker(&self) -> Result<bool, BatchError> {
        let mut scratch = Vec::new();
        // Compaction can leave a control batch without its marker.
        let Some(marker) = self.records(&mut scratch)?.next() else { return Ok(false) };
        Ok(ControlRecordType::from_key(marker?.key)? == ControlRecordType::Abort)
    }

    /// Returns the batch without its records below `start`, or `None` if no record remains.
    fn starting_at(self, start: i64) -> Result<Option<Batch>, BatchError> {
        if self.header.base_offset.0 >= start {
            return Ok(Some(self));
        }
        let compression = Compression::of(self.header.codec()?);
        let BatchHeader { base_offset, producer_id, producer_epoch, base_sequence, .. } = self.header;
        let options = BuilderOptions {
            compression,
            base_offset,
            producer_id,
            producer_epoch,
            base_sequence,
            ..Default::default()
        };
        let mut builder = BatchBuilder::new(options);
        let mut scratch = Vec::new();
        let mut last_delta = -1;
        for record in self.records(&mut scratch)? {
            let record = record?;
            if record.offset.0 >= start && record.offset_delta > last_delta {
                last_delta = record.offset_delta;
                append_record(&mut builder, last_delta, &record);
            }
        }
        if builder.is_empty() {
            return Ok(None);
        }
        let bytes = Bytes::from(builder.build()?);
        Ok(Some(Batch { header: BatchHeader::parse(&bytes)?, bytes }))
    }
}

/// Appends a copy of a record to a batch.
pub(crate) fn append_record(builder: &mut BatchBuilder, offset_delta: i32, record: &Record<'_>) {
    let headers: Vec<_> = record.headers.map(|header| (header.key, header.value)).collect();
    let copy = RecordToWrite { timestamp: record.timestamp, key: record.key, value: record.value, headers: &headers };
    builder.append_at(offset_delta, &copy);
}

/// Returns the batches in `wanted` that a `read_committed` consumer sees, and the offset at which to fetch next.
/// It checks only the CRCs of batches that it may drop or rewrite, so the result must pass [`verify`].
pub(super) fn committed(at: &At, data: &PartitionData, wanted: &Range<i64>, trims: bool) -> Result<(Vec<Batch>, i64)> {
    let mut next = wanted.start;
    let found = collect(data, wanted, trims, &mut next).map_err(|source| batch_error(at, next, source))?;
    Ok((found, next))
}

/// Returns the end of the last batch that starts below `next`, or `next` if that lies within the batch.
pub(super) fn end_below(data: &PartitionData, next: i64) -> Option<Position> {
    let headers = batches(data.records.as_ref()?).map_while(Result::ok).map(|(header, _)| header);
    let last = headers.take_while(|header| header.base_offset.0 < next).last()?;
    Some(Position { offset: last.next_offset().0.min(next), leader_epoch: last.leader_epoch.0 })
}

/// Checks the CRCs of batches.
pub(super) fn verify(at: &At, batches: &[Batch]) -> Result<()> {
    batches.iter().try_for_each(|batch| {
        validate_crc(&batch.bytes).map(drop).map_err(|source| batch_error(at, batch.header.base_offset.0, source))
    })
}

fn collect(data: &PartitionData, wanted: &Range<i64>, trims: bool, next: &mut i64) -> Result<Vec<Batch>, BatchError> {
    let Some(raw) = &data.records else { return Ok(Vec::new()) };
    let aborted = data.aborted_transactions.iter().flatten();
    let mut upcoming: BinaryHeap<_> = aborted.map(|txn| Reverse((txn.first_offset, txn.producer_id))).collect();
    let mut aborting = BTreeSet::new();
    let mut found = Vec::new();
    for batch in batches(raw) {
        let (header, bytes) = match batch {
            Err(BatchError::Truncated { .. }) => break,
            batch => batch?,
        };
        if header.base_offset.0 >= wanted.end {
            *next = wanted.end;
            break;
        }
        let is_plain = !header.is_control() && !header.is_transactional() && header.record_count > 0;
        if !is_plain || header.base_offset.0 < *next {
            validate_crc(bytes)?;
        }
        while let Some(&Reverse((first_offset, producer))) = upcoming.peek()
            && first_offset <= header.last_offset().0
        {
            aborting.insert(producer);
            upcoming.pop();
        }
        let batch = Batch { header, bytes: raw.slice_ref(bytes) };
        let producer = header.producer_id.0;
        if header.is_control() {
            if aborting.contains(&producer) && batch.is_abort_marker()? {
                aborting.remove(&producer);
            }
        } else if header.record_count > 0 && !(header.is_transactional() && aborting.contains(&producer)) {
            // The log start offset can lie inside a batch. The records below it are deleted and must stay so.
            found.extend(if trims { batch.starting_at(*next)? } else { Some(batch) });
        }
        *next = header.next_offset().0.max(*next);
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    use super::*;
    use logbus_model::{LeaderEpoch, Offset, ProducerEpoch, ProducerId, TimestampMs};
    use logbus_wire::batch::{EndTxnMarker, end_txn_batch};
    use logbus_wire::messages::fetch::AbortedTransaction;

    fn batch(base: i64, count: usize, producer: i64) -> Vec<u8> {
        let base_offset = Offset(base);
        let producer_id = ProducerId(producer);
        let options = BuilderOptions { base_offset, producer_id, transactional: producer >= 0, ..Default::default() };
        let mut builder = BatchBuilder::new(options);
        (0..count).for_each(|_| builder.append(&RecordToWrite::default()));
        builder.build().unwrap()
    }

    fn marker(offset: i64, producer: i64, committed: bool) -> Vec<u8> {
        let end = EndTxnMarker { committed, coordinator_epoch: 0 };
        end_txn_batch(ProducerId(producer), ProducerEpoch(0), end, TimestampMs(1), Offset(offset), LeaderEpoch(0))
    }

    fn visible(log: &[Vec<u8>], aborted: &[(i64, i64)], wanted: Range<i64>) -> Result<(Vec<i64>, i64)> {
        let aborted =
            aborted.iter().map(|&(producer_id, first_offset)| AbortedTransaction { producer_id, first_offset });
        let records = Some(log.concat().into());
        let aborted_transactions = Some(aborted.collect());
        let data = PartitionData { records, aborted_transactions, ..Default::default() };
        let (found, next) = committed(&("t".to_owned(), 0), &data, &wanted, true)?;
        verify(&("t".to_owned(), 0), &found)?;
        let offsets = |batch: &Batch| -> Vec<i64> {
            batch.records(&mut Vec::new()).unwrap().map(|record| record.unwrap().offset.0).collect()
        };
        Ok((found.iter().flat_map(offsets).collect(), next))
    }

    #[test]
    fn drops_aborted_batches_and_markers_but_not_the_producers_next_transaction() {
        let log = [batch(0, 2, 7), batch(2, 1, 8), marker(3, 7, false), batch(4, 1, 7), marker(5, 7, true)];
        assert_eq!(visible(&log, &[(7, 0)], 0..6).unwrap(), (vec![2, 4], 6));
    }

    #[test]
    fn drops_records_below_the_log_start_and_batches_past_the_end() {
        let log = [batch(0, 4, -1), batch(9, 2, -1)];
        assert_eq!(visible(&log, &[], 2..7).unwrap(), (vec![2, 3], 7));
    }

    #[test]
    fn a_corrupt_batch_is_an_error() {
        let mut log = [batch(0, 1, -1), batch(1, 1, -1)];
        *log[1].last_mut().unwrap() ^= 1;
        let error = visible(&log, &[], 0..2).unwrap_err().to_string();
        assert!(error.starts_with("t-0 at offset 1: the batch is corrupt"), "{error}");
    }
}
