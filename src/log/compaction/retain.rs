//! Decides which records of a batch compaction retains (`Cleaner.cleanInto`, `MemoryRecords.filterTo`).

use std::collections::HashMap;
use std::ops::Range;

use super::keys::KeyOffsets;
use super::transactions::Transactions;
use logbus_model::{Offset, ProducerEpoch, ProducerId, TimestampMs};
use logbus_wire::batch::{
    BatchError, BatchHeader, BatchRewriter, ControlRecordType, Record, RecordsIter, decompressed,
};
use logbus_wire::compression::DEFAULT_DECOMPRESSED_LIMIT;

/// The last record of an active producer, whose batch must be retained to preserve the producer state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LastOf {
    /// The last offset of its last data batch.
    Data(Offset),
    /// A marker with this epoch, because the producer's last transaction wrote no data batch.
    Marker(ProducerEpoch),
}

/// The inputs that are the same for every batch of one compaction.
#[derive(Debug)]
pub(super) struct Retention<'a> {
    pub(super) keys: &'a KeyOffsets,
    pub(super) producers: &'a HashMap<ProducerId, LastOf>,
    pub(super) now: TimestampMs,
    /// The latest delete horizon that has expired.
    pub(super) expired_up_to: TimestampMs,
    /// `delete.retention.ms`.
    pub(super) delete_retention_ms: i64,
}

/// The result of filtering a batch.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Left {
    /// The batch is kept unchanged.
    All,
    /// The batch is replaced with these bytes.
    Some(Vec<u8>),
    /// The batch is deleted.
    Nothing,
}

/// Buffers that are reused between batches.
#[derive(Debug, Default)]
pub(super) struct Scratch {
    body: Vec<u8>,
    kept: Vec<(Range<usize>, TimestampMs)>,
}

impl Retention<'_> {
    /// Filters the next batch of the log.
    ///
    /// # Errors
    /// [`BatchError`] if its records cannot be read.
    pub(super) fn judge(
        &self,
        header: &BatchHeader,
        batch: &[u8],
        transactions: &mut Transactions,
        scratch: &mut Scratch,
    ) -> Result<Left, BatchError> {
        let Scratch { body, kept } = scratch;
        let body = decompressed(header, batch, body, DEFAULT_DECOMPRESSED_LIMIT)?;
        let ends_nothing = match header.is_control() {
            true => match RecordsIter::new(header, body).next() {
                Some(record) => transactions.ends_nothing(header, ControlRecordType::from_key(record?.key)?),
                // An earlier compaction removed its record.
                None => true,
            },
            false => false,
        };
        let is_over = header.delete_horizon().is_some_and(|horizon| horizon <= self.expired_up_to);
        let are_discarded = if header.is_control() { ends_nothing && is_over } else { transactions.is_aborted(header) };

        kept.clear();
        let (mut at, mut count, mut has_tombstone) = (0, 0, false);
        if !are_discarded {
            for record in RecordsIter::new(header, body) {
                let record = record?;
                let raw = at..at + record.size_in_bytes;
                (at, count) = (raw.end, count + 1);
                if header.is_control() || self.stays(&record, is_over) {
                    has_tombstone |= record.value.is_none();
                    kept.push((raw, record.timestamp));
                }
            }
        }
        if kept.is_empty() {
            return match self.is_needed(header) {
                false => Ok(Left::Nothing),
                true if header.record_count == 0 => Ok(Left::All),
                true => BatchRewriter::new(header, None).finish().map(Left::Some),
            };
        }
        // A tombstone's retention starts with the pass that removes the key's older records. If the offset map filled
        // up before this batch, that is a later pass.
        let is_compacted = header.next_offset() <= self.keys.end();
        let begins_to_go = (has_tombstone || ends_nothing) && is_compacted && header.delete_horizon().is_none();
        if kept.len() == count && !begins_to_go {
            return Ok(Left::All);
        }
        let mut left = BatchRewriter::new(header, begins_to_go.then(|| self.now + self.delete_retention_ms));
        for (raw, timestamp) in kept.drain(..) {
            left.keep(&body[raw], timestamp)?;
        }
        left.finish().map(Left::Some)
    }

    /// Returns whether a record is retained: it is the latest for its key and not an expired tombstone.
    fn stays(&self, record: &Record<'_>, is_over: bool) -> bool {
        if record.offset >= self.keys.end() {
            return true;
        }
        // A topic that was not always compacted may have records without a key.
        let Some(key) = record.key else { return false };
        (record.value.is_some() || !is_over) && self.keys.is_last(key, record.offset)
    }

    /// Returns whether the header of an empty batch must be kept, to preserve its producer's state or the log end
    /// offset.
    fn is_needed(&self, header: &BatchHeader) -> bool {
        let is_last = match self.producers.get(&header.producer_id).filter(|_| header.has_producer_id()) {
            Some(LastOf::Data(offset)) => header.last_offset() == *offset,
            Some(LastOf::Marker(epoch)) => header.is_control() && header.producer_epoch == *epoch,
            None => false,
        };
        is_last || header.next_offset() == self.keys.last_batch_end()
    }
}
