//! The batches of one partition: open, ready, in flight, or waiting to be retried in their original order.

use std::collections::{BTreeSet, VecDeque};
use std::time::{Duration, Instant};

use bytes::Bytes;

use crate::{ClientError, Result};
use logbus_model::{ErrorCode, ProducerEpoch, Sequence, SortRows};
use logbus_wire::batch::{BatchBuilder, BatchHeader, BuilderOptions, HEADER_LEN, RecordToWrite, compute_crc};

/// An encoded batch, kept until it needs no more retries.
#[derive(Debug)]
pub(super) struct Batch {
    /// Increases with each batch.
    pub(super) id: u64,
    pub(super) bytes: Bytes,
    pub(super) count: i32,
    pub(super) closed_at: Instant,
}

#[derive(Debug, Default)]
pub(super) struct PartitionQueue {
    open: Option<(BatchBuilder, Instant)>,
    ready: VecDeque<Batch>,
    outstanding: BTreeSet<u64>,
    failed: Vec<Batch>,
    next_sequence: Sequence,
    /// Whether a batch has completed. A broker accepts any sequence from a producer that it does not know yet, so a
    /// second batch could overtake the first.
    has_completed: bool,
    /// Number of epoch bumps for this partition: now, and when the open batch was started.
    epoch_bumps: i16,
    epoch_bumps_at_open: i16,
    /// Whether to bump the epoch once all in-flight batches have completed.
    needs_epoch_bump: bool,
    /// Uncompressed size of the last batch, used as the initial capacity of the next.
    last_size: usize,
}

impl PartitionQueue {
    /// Returns whether a record of `size` bytes would take the open batch past `batch_size`.
    pub(super) fn would_overflow(&self, size: usize, batch_size: usize) -> bool {
        self.open.as_ref().is_some_and(|(b, _)| !b.is_empty() && b.uncompressed_size() + size > batch_size)
    }

    /// Appends a record and returns whether the batch is now full.
    pub(super) fn append(&mut self, record: &RecordToWrite<'_>, options: BuilderOptions, batch_size: usize) -> bool {
        let idempotent = options.producer_id.0 >= 0;
        let base_sequence = if idempotent { self.next_sequence } else { Sequence::NONE };
        let capacity = self.last_size;
        let epoch_bumps = self.epoch_bumps;
        let epoch_bumps_at_open = &mut self.epoch_bumps_at_open;
        let (builder, _) = self.open.get_or_insert_with(|| {
            *epoch_bumps_at_open = epoch_bumps;
            let producer_epoch = ProducerEpoch(options.producer_epoch.0 + epoch_bumps);
            let options = BuilderOptions { base_sequence, producer_epoch, ..options };
            (BatchBuilder::with_capacity(options, capacity), Instant::now())
        });
        builder.append(record);
        builder.uncompressed_size() >= batch_size
    }

    /// Returns when the open batch got its first record.
    pub(super) fn opened_at(&self) -> Option<Instant> {
        self.open.as_ref().map(|(_, at)| *at)
    }

    /// Closes the open batch and returns its size in bytes.
    pub(super) fn close(&mut self, next_batch: &mut u64) -> Result<usize> {
        let Some((builder, _)) = self.open.take() else { return Ok(0) };
        let count = builder.len() as i32;
        self.last_size = builder.uncompressed_size();
        let first = self.next_sequence;
        self.next_sequence = first.advance(count);
        let mut bytes: Bytes = builder
            .build()
            .map_err(|e| ClientError::refused("cannot build a batch", ErrorCode::InvalidRecord, Some(e.to_string())))?
            .into();
        if self.epoch_bumps_at_open != self.epoch_bumps {
            bytes = renumbered(&bytes, self.epoch_bumps - self.epoch_bumps_at_open, first);
        }
        let size = bytes.len();
        self.ready.push_back(Batch { id: *next_batch, bytes, count, closed_at: Instant::now() });
        *next_batch += 1;
        Ok(size)
    }

    /// Returns the size of the next batch, if one can be sent now. Nothing new is sent while batches await a retry,
    /// because the broker accepts sequence numbers only in order.
    pub(super) fn sendable(&self, max_in_flight: usize) -> Option<usize> {
        let max_in_flight = if self.has_completed { max_in_flight } else { 1 };
        let free = self.failed.is_empty() && self.outstanding.len() < max_in_flight;
        self.ready.front().filter(|_| free).map(|batch| batch.bytes.len())
    }

    /// Takes the batch to send next.
    pub(super) fn take(&mut self) -> Option<Batch> {
        let batch = self.ready.pop_front()?;
        self.outstanding.insert(batch.id);
        Some(batch)
    }

    /// Returns whether no older batch is in flight or awaiting a retry.
    pub(super) fn is_oldest(&self, batch: &Batch) -> bool {
        self.outstanding.first().is_none_or(|&id| id >= batch.id) && self.failed.iter().all(|b| b.id > batch.id)
    }

    /// Marks a batch as completed, successfully or not.
    pub(super) fn done(&mut self, batch: &Batch) {
        self.outstanding.remove(&batch.id);
        self.has_completed = true;
        self.requeue();
    }

    /// Schedules a batch for retry once all other in-flight batches have completed.
    pub(super) fn retry(&mut self, batch: Batch) {
        self.outstanding.remove(&batch.id);
        self.failed.push(batch);
        self.requeue();
    }

    /// Schedules an epoch bump, after which all remaining batches restart at sequence 0 (KIP-360). Returns `false` if
    /// the epochs are exhausted.
    ///
    /// This is needed when the oldest batch is out of sequence and nothing older is in flight, which means that the
    /// topic was recreated or lost records.
    pub(super) fn request_epoch_bump(&mut self, epoch: ProducerEpoch) -> bool {
        self.needs_epoch_bump = epoch.0.checked_add(self.epoch_bumps).is_some_and(|epoch| epoch < i16::MAX);
        self.needs_epoch_bump
    }

    fn requeue(&mut self) {
        if !self.outstanding.is_empty() {
            return;
        }
        self.failed.sort_rows_by_key(|batch| std::cmp::Reverse(batch.id));
        for batch in self.failed.drain(..) {
            self.ready.push_front(batch);
        }
        if std::mem::take(&mut self.needs_epoch_bump) {
            (self.epoch_bumps, self.next_sequence) = (self.epoch_bumps + 1, Sequence::default());
            for batch in &mut self.ready {
                batch.bytes = renumbered(&batch.bytes, 1, self.next_sequence);
                self.next_sequence = self.next_sequence.advance(batch.count);
            }
        }
    }

    /// Removes and returns all ready batches if the oldest is older than `timeout`.
    pub(super) fn take_expired(&mut self, timeout: Duration) -> Vec<Batch> {
        if self.ready.front().is_some_and(|batch| batch.closed_at.elapsed() > timeout) {
            self.ready.drain(..).collect()
        } else {
            Vec::new()
        }
    }

    /// Drops all unsent batches, restarts at sequence 0, and returns the number of bytes dropped. No batch may be in
    /// flight.
    pub(super) fn reset(&mut self) -> usize {
        let dropped = self.ready.drain(..).chain(self.failed.drain(..)).map(|batch| batch.bytes.len()).sum();
        self.open = None;
        self.outstanding.clear();
        self.next_sequence = Sequence::default();
        dropped
    }
}

/// Returns the batch rewritten for a later producer epoch.
fn renumbered(bytes: &Bytes, epoch_bumps: i16, base_sequence: Sequence) -> Bytes {
    let Ok(header) = BatchHeader::parse(bytes) else { return bytes.clone() };
    let producer_epoch = ProducerEpoch(header.producer_epoch.0 + epoch_bumps);
    let mut header = BatchHeader { producer_epoch, base_sequence, ..header };
    let mut batch = bytes.to_vec();
    batch[..HEADER_LEN].copy_from_slice(&header.encode());
    header.crc = compute_crc(&batch);
    batch[..HEADER_LEN].copy_from_slice(&header.encode());
    batch.into()
}

#[cfg(test)]
mod tests {
    use super::*;
    use logbus_model::ProducerId;
    use logbus_wire::batch::validate_crc;

    fn options() -> BuilderOptions {
        BuilderOptions { producer_id: ProducerId(1), producer_epoch: ProducerEpoch(0), ..Default::default() }
    }

    fn queue_with(batches: usize) -> PartitionQueue {
        let mut queue = PartitionQueue::default();
        let mut next = 0;
        for _ in 0..batches {
            for _ in 0..2 {
                queue.append(&RecordToWrite { value: Some(b"v"), ..Default::default() }, options(), 1 << 20);
            }
            queue.close(&mut next).unwrap();
        }
        queue
    }

    #[test]
    fn sequences_continue_across_batches() {
        let mut queue = queue_with(3);
        let sequences: Vec<i32> =
            std::iter::from_fn(|| queue.take()).map(|b| validate_crc(&b.bytes).unwrap().base_sequence.0).collect();
        assert_eq!(sequences, [0, 2, 4]);
    }

    #[test]
    fn retries_failed_batches_first_and_in_order() {
        let mut queue = queue_with(4);
        let a = queue.take().unwrap();
        let b = queue.take().unwrap();
        let c = queue.take().unwrap();
        queue.retry(b);
        assert_eq!(queue.sendable(5), None);
        assert!(!queue.is_oldest(&c));
        queue.retry(c);
        queue.done(&a);
        let ids: Vec<u64> = std::iter::from_fn(|| queue.take()).map(|b| b.id).collect();
        assert_eq!(ids, [1, 2, 3]);
    }

    #[test]
    fn an_epoch_bump_renumbers_all_remaining_batches() {
        let mut queue = queue_with(4);
        let first = queue.take().unwrap();
        queue.done(&first);
        let second = queue.take().unwrap();
        let third = queue.take().unwrap();
        queue.append(&RecordToWrite { value: Some(b"v"), ..Default::default() }, options(), 1 << 20);
        assert!(queue.request_epoch_bump(ProducerEpoch(0)));
        queue.retry(second);
        queue.retry(third);
        queue.close(&mut 4).unwrap();
        let header = |batch: Batch| validate_crc(&batch.bytes).unwrap();
        let left: Vec<_> = std::iter::from_fn(|| queue.take()).map(header).collect();
        assert_eq!(
            left.iter().map(|h| (h.producer_epoch.0, h.base_sequence.0)).collect::<Vec<_>>(),
            [(1, 0), (1, 2), (1, 4), (1, 6)]
        );
        assert!(!queue.request_epoch_bump(ProducerEpoch(i16::MAX - 1)), "the epochs are exhausted");
    }

    #[test]
    fn sends_the_first_batch_alone_and_then_respects_the_in_flight_limit() {
        let mut queue = queue_with(4);
        let first = queue.take().unwrap();
        assert_eq!(queue.sendable(5), None);
        queue.done(&first);
        queue.take();
        queue.take();
        assert!(queue.sendable(2).is_none() && queue.sendable(3).is_some());
    }
}
