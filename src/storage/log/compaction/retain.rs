//! Decides which records of a batch compaction retains (`Cleaner.cleanInto`, `MemoryRecords.filterTo`).

use std::collections::HashMap;
use std::ops::Range;

use super::offset_map::KeyOffsets;
use super::transactions::Transactions;
use logbus_model::{Offset, ProducerEpoch, ProducerId, TimestampMs};
use logbus_wire::batch::{
    BatchError, BatchHeader, BatchRewriter, ControlRecordType, Record, RecordsIter, decompressed,
};
use logbus_wire::compression::DEFAULT_DECOMPRESSED_LIMIT;

/// The last record of an active producer, whose batch must be retained to preserve the producer state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LastRecord {
    /// The last offset of its last data batch.
    Data(Offset),
    /// A marker with this epoch, because the producer's last transaction wrote no data batch.
    Marker(ProducerEpoch),
}

/// The inputs that are the same for every batch of one compaction.
#[derive(Debug)]
pub(super) struct BatchFilter<'a> {
    pub(super) keys: &'a KeyOffsets,
    pub(super) producers: &'a HashMap<ProducerId, LastRecord>,
    pub(super) now: TimestampMs,
    /// The latest delete horizon that has expired.
    pub(super) expired_up_to: TimestampMs,
    /// `delete.retention.ms`.
    pub(super) delete_retention_ms: i64,
}

/// The result of filtering a batch.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum FilterResult {
    /// The batch is kept unchanged.
    Keep,
    /// The batch is replaced with these bytes.
    Replace(Vec<u8>),
    /// The batch is deleted.
    Delete,
}

/// Buffers that are reused between batches.
#[derive(Debug, Default)]
pub(super) struct Scratch {
    body: Vec<u8>,
    kept: Vec<(Range<usize>, TimestampMs)>,
}

impl BatchFilter<'_> {
    /// Filters the next batch of the log.
    ///
    /// # Errors
    /// [`BatchError`] if its records cannot be read.
    pub(super) fn filter_batch(
        &self,
        header: &BatchHeader,
        batch: &[u8],
        transactions: &mut Transactions,
        scratch: &mut Scratch,
    ) -> Result<FilterResult, BatchError> {
        let Scratch { body, kept } = scratch;
        let body = decompressed(header, batch, body, DEFAULT_DECOMPRESSED_LIMIT)?;
        let is_orphan_marker = match header.is_control() {
            true => match RecordsIter::new(header, body).next() {
                Some(record) => transactions.on_control_batch(header, ControlRecordType::from_key(record?.key)?),
                // An earlier compaction removed its record.
                None => true,
            },
            false => false,
        };
        let horizon_expired = header.delete_horizon().is_some_and(|horizon| horizon <= self.expired_up_to);
        let discard_records =
            if header.is_control() { is_orphan_marker && horizon_expired } else { transactions.is_aborted(header) };

        kept.clear();
        let mut position = 0;
        let mut count = 0;
        let mut has_tombstone = false;
        if !discard_records {
            for record in RecordsIter::new(header, body) {
                let record = record?;
                let raw = position..position + record.size_in_bytes;
                (position, count) = (raw.end, count + 1);
                if header.is_control() || self.should_retain_record(&record, horizon_expired) {
                    has_tombstone |= record.value.is_none();
                    kept.push((raw, record.timestamp));
                }
            }
        }
        if kept.is_empty() {
            return match self.should_retain_empty_batch(header) {
                false => Ok(FilterResult::Delete),
                true if header.record_count == 0 => Ok(FilterResult::Keep),
                true => BatchRewriter::new(header, None).finish().map(FilterResult::Replace),
            };
        }
        // A tombstone's retention starts with the pass that removes the key's older records. If the offset map filled
        // up before this batch, that is a later pass.
        let is_compacted = header.next_offset() <= self.keys.end();
        let needs_delete_horizon =
            (has_tombstone || is_orphan_marker) && is_compacted && header.delete_horizon().is_none();
        if kept.len() == count && !needs_delete_horizon {
            return Ok(FilterResult::Keep);
        }
        let mut rewriter =
            BatchRewriter::new(header, needs_delete_horizon.then(|| self.now + self.delete_retention_ms));
        for (raw, timestamp) in kept.drain(..) {
            rewriter.keep(&body[raw], timestamp)?;
        }
        rewriter.finish().map(FilterResult::Replace)
    }

    /// Returns whether a record is retained: it is the latest for its key and not an expired tombstone.
    fn should_retain_record(&self, record: &Record<'_>, horizon_expired: bool) -> bool {
        if record.offset >= self.keys.end() {
            return true;
        }
        // A topic that was not always compacted may have records without a key.
        let Some(key) = record.key else { return false };
        (record.value.is_some() || !horizon_expired) && self.keys.is_latest(key, record.offset)
    }

    /// Returns whether the header of an empty batch must be kept, to preserve its producer's state or the log end
    /// offset.
    fn should_retain_empty_batch(&self, header: &BatchHeader) -> bool {
        let is_last = match self.producers.get(&header.producer_id).filter(|_| header.has_producer_id()) {
            Some(LastRecord::Data(offset)) => header.last_offset() == *offset,
            Some(LastRecord::Marker(epoch)) => header.is_control() && header.producer_epoch == *epoch,
            None => false,
        };
        is_last || header.next_offset() == self.keys.last_batch_end()
    }
}
