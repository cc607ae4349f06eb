//! The unacknowledged batches of one partition, and the rules that keep them in order. It does no I/O.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use bytes::Bytes;

use super::packer::split;
use crate::fetch::{Batch, batch_error};
use logbus_client::{At, ClientError};
use logbus_model::{ErrorCode, LeaderEpoch, Offset, ProducerEpoch, ProducerId, Sequence};
use logbus_ops::{OpsError, Result};
use logbus_wire::batch::{Attributes, BatchHeader, HEADER_LEN, TimestampType, compute_crc};

/// Time after an acknowledgement for which the leader is trusted to remember the producer. A leader that does not
/// accepts any sequence number, so a batch could overtake one that it refused.
const PRODUCER_STATE_LIFETIME: Duration = Duration::from_secs(5);

/// An idempotent producer, and its next sequence number in one partition.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ProducerState {
    pub(super) id: ProducerId,
    pub(super) epoch: ProducerEpoch,
    pub(super) next_sequence: Sequence,
}

impl ProducerState {
    pub(super) const NONE: ProducerState =
        ProducerState { id: ProducerId::NONE, epoch: ProducerEpoch::NONE, next_sequence: Sequence::NONE };

    /// Returns the state of the producer that wrote a batch.
    pub(crate) fn after(header: &BatchHeader) -> Option<ProducerState> {
        header.has_producer_id().then(|| ProducerState {
            id: header.producer_id,
            epoch: header.producer_epoch,
            next_sequence: header.last_sequence().advance(1),
        })
    }

    fn advanced(self, records: i32) -> ProducerState {
        if self.id == ProducerId::NONE {
            return self;
        }
        ProducerState { next_sequence: self.next_sequence.advance(records), ..self }
    }

    /// Returns a batch as this producer's next one.
    fn stamp(self, batch: &Batch) -> Bytes {
        let codec = batch.header.codec().unwrap_or_default();
        let mut header = BatchHeader {
            base_offset: Offset(0),
            leader_epoch: LeaderEpoch::NONE,
            attributes: Attributes::new(codec, TimestampType::CreateTime, false, false),
            producer_id: self.id,
            producer_epoch: self.epoch,
            base_sequence: self.next_sequence,
            ..batch.header
        };
        let mut bytes = batch.bytes.to_vec();
        bytes[..HEADER_LEN].copy_from_slice(&header.encode());
        header.crc = compute_crc(&bytes);
        bytes[..HEADER_LEN].copy_from_slice(&header.encode());
        bytes.into()
    }
}

pub(super) struct Queue {
    pub(super) at: At,
    /// The producer of the oldest batch.
    pub(super) producer: Option<ProducerState>,
    /// The offset after the last acknowledged record.
    end: i64,
    batches: VecDeque<Batch>,
    /// The outcomes of the oldest batches, which have been sent: a base offset, an error, or none yet.
    outcomes: VecDeque<Option<Result<i64, ClientError>>>,
    /// The number of batches that have left the queue, which gives each sent batch a stable index.
    removed: usize,
    /// The broker that has the batches in flight.
    leader: i32,
    acknowledged_at: Option<Instant>,
    /// The size of `batches`.
    pub(super) bytes: usize,
}

impl Queue {
    pub(super) fn new(at: At, end: i64, producer: Option<ProducerState>) -> Queue {
        let batches = VecDeque::new();
        let outcomes = VecDeque::new();
        Queue { at, producer, end, batches, outcomes, removed: 0, leader: -1, acknowledged_at: None, bytes: 0 }
    }

    pub(super) fn push(&mut self, batch: Batch) {
        self.bytes += batch.bytes.len();
        self.batches.push_back(batch);
    }

    pub(super) fn is_empty(&self) -> bool {
        self.batches.is_empty()
    }

    /// Returns the next batch and its index, if it may be sent to this leader now.
    pub(super) fn take(&mut self, leader: i32, max_in_flight: usize, now: Instant) -> Option<(usize, Bytes)> {
        let sent = self.outcomes.len();
        let may_follow = leader == self.leader
            && sent < max_in_flight
            && self.outcomes.iter().all(Option::is_none)
            && self.acknowledged_at.is_some_and(|at| now < at + PRODUCER_STATE_LIFETIME);
        let batch = self.batches.get(sent).filter(|_| sent == 0 || may_follow)?;
        let before = self.batches.iter().take(sent).map(|batch| batch.header.record_count).sum();
        let bytes = self.producer?.advanced(before).stamp(batch);
        self.leader = leader;
        self.outcomes.push_back(None);
        Some((self.removed + sent, bytes))
    }

    /// Takes the outcome of a batch. Passes the base offset and the record count of each finished batch to `on_ack`,
    /// in order. Returns an error after which the batches are sent again, and fails if that cannot help.
    pub(super) fn complete(
        &mut self,
        index: usize,
        outcome: Result<i64, ClientError>,
        now: Instant,
        on_ack: &mut dyn FnMut(i64, i64),
    ) -> Result<Option<ClientError>> {
        if let Some(slot) = self.outcomes.get_mut(index.wrapping_sub(self.removed)) {
            *slot = Some(outcome);
        }
        while let Some(&Some(Ok(base))) = self.outcomes.front() {
            // A broker may not know the offset of a duplicate.
            let base = if base < 0 { self.end } else { base };
            if base < self.end {
                return Err(self.lost_records());
            }
            let Some(batch) = self.batches.pop_front() else { break };
            self.outcomes.pop_front();
            self.producer = self.producer.map(|producer| producer.advanced(batch.header.record_count));
            (self.end, self.acknowledged_at) = (base + batch.record_count(), Some(now));
            (self.removed, self.bytes) = (self.removed + 1, self.bytes - batch.bytes.len());
            on_ack(base, batch.record_count());
        }
        match self.outcomes.front().cloned() {
            Some(Some(Err(error))) if self.outcomes.iter().all(Option::is_some) => self.recover(error),
            _ => Ok(None),
        }
    }

    /// Handles the failure of the oldest batch, once no other is in flight.
    fn recover(&mut self, error: ClientError) -> Result<Option<ClientError>> {
        let count = self.outcomes.len();
        let was_overtaken = self.outcomes.drain(..).any(|o| matches!(o, Some(Ok(_))));
        self.acknowledged_at = None;
        match (error.code(), self.batches.front()) {
            (Some(ErrorCode::MessageTooLarge | ErrorCode::RecordListTooLarge), Some(batch))
                if batch.record_count() > 1 && !was_overtaken =>
            {
                let halves = split(batch).map_err(|source| batch_error(&self.at, self.end, source))?;
                self.bytes += halves.iter().map(|half| half.bytes.len()).sum::<usize>();
                self.bytes -= batch.bytes.len();
                self.batches.pop_front();
                halves.into_iter().rev().for_each(|half| self.batches.push_front(half));
                Ok(None)
            }
            // Its request may have been reordered, so it gets another attempt on its own.
            (Some(ErrorCode::OutOfOrderSequenceNumber), _) if count > 1 => Ok(None),
            (Some(ErrorCode::OutOfOrderSequenceNumber | ErrorCode::UnknownProducerId), _) => Err(self.lost_records()),
            // This code is retriable for a damaged transmission, but older brokers also use it for a missing key.
            (Some(code), _) if code == ErrorCode::CorruptMessage || !code.is_retriable() => Err(self.refused(error)),
            (None, _) if !error.is_unreachable() => Err(error.into()),
            _ => Ok(Some(error)),
        }
    }

    fn lost_records(&self) -> OpsError {
        let (topic, partition) = &self.at;
        OpsError::blocked(
            format!("{topic}-{partition} has lost records that it acknowledged: it was truncated or recreated"),
            "for an exact copy, delete the topic in the destination, and run the command again",
        )
    }

    fn refused(&self, error: ClientError) -> OpsError {
        let config = match error.code() {
            Some(ErrorCode::InvalidTimestamp) => "message.timestamp.before.max.ms and message.timestamp.after.max.ms",
            Some(ErrorCode::InvalidRecord | ErrorCode::CorruptMessage) => "cleanup.policy (compaction needs keys)",
            _ => return error.into(),
        };
        OpsError::blocked(error.to_string(), format!("check {config} of {}, then run the command again", self.at.0))
    }
}

#[cfg(test)]
mod tests {
    use super::super::packer::tests::batch;
    use super::*;
    use logbus_wire::batch::validate_crc;
    use logbus_wire::compression::Codec;

    struct Test {
        queue: Queue,
        now: Instant,
        acks: Vec<(i64, i64)>,
    }

    impl Test {
        /// Queues batches of two records for a partition that ends at offset 10.
        fn new(batches: usize) -> Test {
            let producer = ProducerState { id: ProducerId(7), epoch: ProducerEpoch(0), next_sequence: Sequence(0) };
            let mut queue = Queue::new(("t".into(), 0), 10, Some(producer));
            (0..batches).for_each(|_| queue.push(batch(&[0, 1], 1, Codec::None)));
            Test { queue, now: Instant::now(), acks: Vec::new() }
        }

        /// Returns the index and the sequence number of each batch that can be sent.
        fn send(&mut self) -> Vec<(usize, i32)> {
            let sent = std::iter::from_fn(|| self.queue.take(1, 3, self.now));
            sent.map(|(index, bytes)| (index, validate_crc(&bytes).unwrap().base_sequence.0)).collect()
        }

        fn answer(&mut self, index: usize, outcome: Result<i64, ErrorCode>) -> Result<bool> {
            let outcome = outcome.map_err(|code| ClientError::refused("t-0", code, None));
            let retry = self.queue.complete(index, outcome, self.now, &mut |base, n| self.acks.push((base, n)))?;
            Ok(retry.is_some())
        }
    }

    #[test]
    fn a_batch_travels_alone_unless_the_leader_knows_the_producer() {
        let mut test = Test::new(6);
        assert_eq!(test.send(), [(0, 0)]);
        test.answer(0, Ok(10)).unwrap();
        assert_eq!(test.send(), [(1, 2), (2, 4), (3, 6)]);
        for index in [3, 1, 2] {
            test.answer(index, Ok(10 + 2 * index as i64)).unwrap();
        }
        assert_eq!(test.acks, [(10, 2), (12, 2), (14, 2), (16, 2)]);
        test.now += PRODUCER_STATE_LIFETIME;
        assert_eq!(test.send(), [(4, 8)]);
    }

    #[test]
    fn batches_are_sent_again_in_order_once_all_have_failed() {
        let mut test = Test::new(3);
        test.send();
        test.answer(0, Ok(10)).unwrap();
        test.send();
        assert!(!test.answer(1, Err(ErrorCode::NotEnoughReplicas)).unwrap());
        assert_eq!(test.send(), []);
        assert!(test.answer(2, Err(ErrorCode::OutOfOrderSequenceNumber)).unwrap());
        assert_eq!(test.send(), [(1, 2)]);
    }

    #[test]
    fn a_batch_that_is_too_large_is_split_down_to_one_record() {
        let mut test = Test::new(2);
        test.send();
        test.answer(0, Err(ErrorCode::MessageTooLarge)).unwrap();
        assert_eq!(test.send(), [(0, 0)]);
        test.answer(0, Ok(10)).unwrap();
        assert_eq!(test.send(), [(1, 1), (2, 2)]);
        test.answer(2, Err(ErrorCode::OutOfOrderSequenceNumber)).unwrap();
        assert!(test.answer(1, Err(ErrorCode::MessageTooLarge)).is_err());
    }

    #[test]
    fn an_offset_below_the_last_acknowledged_one_is_a_loss() {
        let mut test = Test::new(1);
        test.send();
        assert!(test.answer(0, Ok(0)).unwrap_err().to_string().contains("truncated or recreated"));
    }
}
