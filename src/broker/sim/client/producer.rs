//! An idempotent producer with acks=all and up to five batches in flight per partition.
//!
//! Batches are retried in order, with the same sequence numbers, until they are acknowledged or time out. After a
//! timeout, the producer starts a new epoch, and the outcome of the in-flight batches is unknown.

use std::collections::VecDeque;

use super::super::context::Ctx;
use super::super::history::{Client, Event, Part};
use super::super::log::Batch;
use super::super::message::{Addr, Message, PartIndex};
use super::super::time::{DELIVERY_TIMEOUT, MS, Micros, REQUEST_TIMEOUT};
use super::LeaderCache;
use logbus_model::{ErrorCode, LeaderEpoch, Offset, ProducerEpoch, ProducerId, Sequence, TimestampMs};
use logbus_wire::batch::{Attributes, BatchHeader};

/// `max.in.flight.requests.per.connection` of an idempotent producer.
const IN_FLIGHT: usize = 5;
/// Maximum number of queued batches per partition.
const QUEUE: usize = 12;
/// `retry.backoff.ms`.
const BACKOFF: Micros = 100 * MS;
/// The low bits of a record's value count up, and the others identify its producer.
const COUNTER_BITS: u32 = 32;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum BatchState {
    Waiting(Micros),
    Sent { id: u64, to: usize, until: Micros },
    Acked,
}

#[derive(Debug)]
struct Outgoing {
    batch: Batch,
    /// The history's send number of the first record.
    seq: u64,
    created_at: Micros,
    /// Whether it was ever sent.
    tried: bool,
    state: BatchState,
}

/// The producer's state for one partition. Each partition has its own producer id, so that it can bump its epoch
/// independently.
#[derive(Debug)]
struct PartitionQueue {
    id: ProducerId,
    epoch: ProducerEpoch,
    next_sequence: Sequence,
    queue: VecDeque<Outgoing>,
    /// Creation time of the newest acknowledged batch.
    last_acked_created_at: Option<Micros>,
}

#[derive(Debug)]
pub struct Producer {
    me: Addr,
    client: Client,
    parts: Vec<Part>,
    leaders: LeaderCache,
    partitions: Vec<PartitionQueue>,
    /// For each partition, the time until which no batches are created.
    paused_until: Vec<Micros>,
    /// A partition for which no batches are created.
    quiet: Option<PartIndex>,
    next_seq: u64,
    /// The next record's value. Values are unique across producers.
    next_value: u64,
    /// Probability of creating a batch on each tick, in percent.
    busy: u32,
    producing: bool,
}

impl Producer {
    /// Creates a producer as client `n`.
    pub(crate) fn new(n: usize, client: Client, parts: Vec<Part>, brokers: usize, busy: u32) -> Producer {
        let partition = |part: usize| PartitionQueue {
            id: ProducerId((n * 1000 + part + 1) as i64),
            epoch: ProducerEpoch(0),
            next_sequence: Sequence(0),
            queue: VecDeque::new(),
            last_acked_created_at: None,
        };
        Producer {
            me: Addr::Client(n),
            client,
            partitions: (0..parts.len()).map(partition).collect(),
            paused_until: vec![0; parts.len()],
            parts,
            leaders: LeaderCache::new(Addr::Client(n), brokers),
            quiet: None,
            next_seq: 0,
            next_value: (n as u64 + 1) << COUNTER_BITS,
            busy,
            producing: true,
        }
    }

    /// Returns whether two record values come from the same producer.
    pub(crate) const fn is_same(value: u64, other: u64) -> bool {
        value >> COUNTER_BITS == other >> COUNTER_BITS
    }

    /// Stops creating batches for a partition until the given time.
    pub(crate) fn pause(&mut self, part: PartIndex, until: Micros) {
        self.paused_until[part] = until;
    }

    /// Sets the partition that gets no writes until the next call.
    pub(crate) const fn set_quiet(&mut self, part: Option<PartIndex>) {
        self.quiet = part;
    }

    /// Returns whether a partition has no queued or in-flight batches.
    pub(crate) fn is_idle(&self, part: PartIndex) -> bool {
        self.partitions[part].queue.is_empty()
    }

    /// Stops creating batches.
    pub(crate) const fn stop(&mut self) {
        self.producing = false;
    }

    /// Returns whether every batch has an outcome.
    pub(crate) fn is_drained(&self) -> bool {
        self.partitions.iter().all(|partition| partition.queue.is_empty())
    }

    /// Returns whether every partition has acknowledged a batch created at or after `since`.
    pub(crate) fn made_progress_since(&self, since: Micros) -> bool {
        (0..self.partitions.len()).all(|part| self.has_written_since(part, since))
    }

    /// Returns whether a partition has acknowledged a batch created at or after `since`.
    pub(crate) fn has_written_since(&self, part: PartIndex, since: Micros) -> bool {
        self.partitions[part].last_acked_created_at.is_some_and(|born| born >= since)
    }

    /// Runs periodic work.
    pub(crate) fn tick(&mut self, ctx: &mut Ctx<'_>) {
        self.leaders.tick(ctx);
        if self.producing && ctx.rng.chance(self.busy) {
            let part = ctx.rng.index(self.partitions.len());
            let count = 1 + ctx.rng.below(3) as i32;
            if self.paused_until[part] <= ctx.now && self.quiet != Some(part) {
                self.create_batch(part, count, ctx);
            }
        }
        self.fail_late_requests(ctx);
        for part in 0..self.partitions.len() {
            if self.partitions[part].queue.front().is_some_and(|first| first.created_at + DELIVERY_TIMEOUT <= ctx.now) {
                self.bump_epoch(part, ctx);
            }
            self.send(part, ctx);
        }
    }

    fn create_batch(&mut self, part: PartIndex, count: i32, ctx: &mut Ctx<'_>) {
        let partition = &mut self.partitions[part];
        if partition.queue.len() >= QUEUE {
            return;
        }
        let header = BatchHeader {
            base_offset: Offset::ZERO,
            length: 0,
            leader_epoch: LeaderEpoch::NONE,
            crc: 0,
            attributes: Attributes(0),
            last_offset_delta: count - 1,
            base_timestamp: ctx.wall,
            max_timestamp: TimestampMs(ctx.wall.get()),
            producer_id: partition.id,
            producer_epoch: partition.epoch,
            base_sequence: partition.next_sequence,
            record_count: count,
        };
        partition.next_sequence = partition.next_sequence.advance(count);
        let seq = self.next_seq;
        let value = self.next_value;
        self.next_seq += count as u64;
        self.next_value += count as u64;
        for at in 0..count as u64 {
            let client = self.client;
            let part = self.parts[part];
            let seq = seq + at;
            let value = value + at;
            ctx.history.push(ctx.now, Event::Send { client, seq, part, value, txn: None, copy_of: None });
        }
        let step = BatchState::Waiting(ctx.now);
        partition.queue.push_back(Outgoing {
            batch: Batch { header, value },
            seq,
            created_at: ctx.now,
            tried: false,
            state: step,
        });
    }

    /// Closes the connection of a timed-out request, which also fails the other requests on it.
    fn fail_late_requests(&mut self, ctx: &mut Ctx<'_>) {
        let sent = self.partitions.iter().flat_map(|partition| &partition.queue).filter_map(|out| match out.state {
            BatchState::Sent { to, until, .. } if until <= ctx.now => Some(to),
            _ => None,
        });
        let Some(late) = sent.min() else { return };
        for out in self.partitions.iter_mut().flat_map(|partition| &mut partition.queue) {
            if matches!(out.state, BatchState::Sent { to, .. } if to == late) {
                out.state = BatchState::Waiting(ctx.now + BACKOFF);
            }
        }
        ctx.reconnects.push((self.me, Addr::Broker(late)));
        self.leaders.refresh(ctx.now);
    }

    /// Sends the queued batches in order. A batch is never sent to a new leader while an earlier one is in flight to
    /// the old leader.
    fn send(&mut self, part: PartIndex, ctx: &mut Ctx<'_>) {
        let Some((leader, _)) = self.leaders.get(part) else { return };
        let mut in_flight = 0;
        for at in 0..self.partitions[part].queue.len() {
            let out = &mut self.partitions[part].queue[at];
            match out.state {
                BatchState::Acked => {}
                BatchState::Sent { to, .. } if to == leader => in_flight += 1,
                BatchState::Sent { .. } => return,
                BatchState::Waiting(until) if until > ctx.now || in_flight >= IN_FLIGHT => return,
                BatchState::Waiting(_) => {
                    let id = self.leaders.next_request_id();
                    let out = &mut self.partitions[part].queue[at];
                    out.state = BatchState::Sent { id, to: leader, until: ctx.now + REQUEST_TIMEOUT };
                    out.tried = true;
                    in_flight += 1;
                    let batch = out.batch;
                    ctx.send(self.me, Addr::Broker(leader), Message::Produce { id, part, batch });
                }
            }
        }
    }

    /// Handles a message.
    pub(crate) fn receive(&mut self, message: Message, ctx: &mut Ctx<'_>) {
        match message {
            Message::MetadataResponse { id, leaders } => self.leaders.update(id, &leaders, ctx.now),
            Message::Produced { id, part, result } => self.produced(id, part, result, ctx),
            _ => {}
        }
    }

    fn produced(&mut self, id: u64, part: PartIndex, result: Result<Offset, ErrorCode>, ctx: &mut Ctx<'_>) {
        let partition = &mut self.partitions[part];
        let is_answered = |out: &Outgoing| matches!(out.state, BatchState::Sent { id: sent, .. } if sent == id);
        let Some(at) = partition.queue.iter().position(is_answered) else { return };
        match result {
            Ok(offset) => {
                let out = &mut partition.queue[at];
                out.state = BatchState::Acked;
                partition.last_acked_created_at = partition.last_acked_created_at.max(Some(out.created_at));
                for n in 0..out.batch.count() {
                    let client = self.client;
                    let seq = out.seq + n as u64;
                    let value = out.batch.value + n as u64;
                    ctx.history.push(ctx.now, Event::Acked { client, seq, offset: Some(offset.get() + n) });
                    ctx.oracle.acknowledged(part, offset + n, value);
                }
                while partition.queue.front().is_some_and(|first| first.state == BatchState::Acked) {
                    partition.queue.pop_front();
                }
                self.send(part, ctx);
            }
            Err(ErrorCode::InvalidProducerEpoch) => self.bump_epoch(part, ctx),
            Err(ErrorCode::OutOfOrderSequenceNumber)
                if partition.queue.iter().position(|out| out.state != BatchState::Acked) == Some(at) =>
            {
                // The log is missing earlier sequence numbers, and there is no earlier batch left to retry.
                self.bump_epoch(part, ctx);
            }
            Err(code) => {
                partition.queue[at].state = BatchState::Waiting(ctx.now + BACKOFF);
                if matches!(
                    code,
                    ErrorCode::NotLeaderOrFollower | ErrorCode::FencedLeaderEpoch | ErrorCode::UnknownLeaderEpoch
                ) {
                    self.leaders.refresh(ctx.now);
                }
            }
        }
    }

    /// Starts a new epoch. Batches that were sent get an unknown outcome, and unsent ones move to the new epoch.
    fn bump_epoch(&mut self, part: PartIndex, ctx: &mut Ctx<'_>) {
        let partition = &mut self.partitions[part];
        partition.epoch = ProducerEpoch(partition.epoch.get() + 1);
        partition.next_sequence = Sequence(0);
        for mut out in std::mem::take(&mut partition.queue) {
            let late = out.created_at + DELIVERY_TIMEOUT <= ctx.now;
            if out.state == BatchState::Acked {
                continue;
            }
            if out.tried || late {
                for n in 0..out.batch.count() as u64 {
                    let client = self.client;
                    let seq = out.seq + n;
                    let outcome = match out.tried {
                        true => Event::Unknown { client, seq },
                        false => Event::Failed { client, seq },
                    };
                    ctx.history.push(ctx.now, outcome);
                }
                continue;
            }
            let header = &mut out.batch.header;
            (header.producer_epoch, header.base_sequence) = (partition.epoch, partition.next_sequence);
            partition.next_sequence = partition.next_sequence.advance(header.record_count);
            partition.queue.push_back(out);
        }
    }
}
