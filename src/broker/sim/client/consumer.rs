//! A consumer of all partitions. It occasionally seeks back to an earlier offset, and it queries end offsets.

use super::super::context::Ctx;
use super::super::history::{Client, Event, Part, Seen};
use super::super::message::{Addr, Message, PartIndex};
use super::super::time::{Micros, REQUEST_TIMEOUT};
use super::LeaderCache;
use logbus_model::{ErrorCode, LeaderEpoch, Offset};

use super::super::log::Batch;

/// Maximum number of batches in one poll.
const POLL: usize = 20;

#[derive(Debug)]
pub struct Consumer {
    me: Addr,
    client: Client,
    parts: Vec<Part>,
    leaders: LeaderCache,
    positions: Vec<Offset>,
    in_flight: Vec<Option<(u64, Micros)>>,
    /// The offset and leader epoch of the latest fetch.
    last_fetches: Vec<(Offset, LeaderEpoch)>,
    /// The offset and leader epoch of the latest fetch that was out of range.
    rejected_fetches: Vec<(Offset, LeaderEpoch)>,
    /// In-flight requests for start offsets, sent when retention has deleted the next record to read.
    start_requests: Vec<Option<(u64, Micros)>>,
    /// In-flight requests for end offsets. There is at most one per partition, so that responses are in time order.
    end_requests: Vec<Option<(u64, Micros)>>,
    seen: Vec<Seen>,
}

impl Consumer {
    /// Creates a consumer as client `n`.
    pub(crate) fn new(n: usize, client: Client, parts: Vec<Part>, brokers: usize) -> Consumer {
        Consumer {
            me: Addr::Client(n),
            client,
            leaders: LeaderCache::new(Addr::Client(n), brokers),
            positions: vec![Offset::ZERO; parts.len()],
            in_flight: vec![None; parts.len()],
            last_fetches: vec![(Offset::NONE, LeaderEpoch::NONE); parts.len()],
            rejected_fetches: vec![(Offset::NONE, LeaderEpoch::NONE); parts.len()],
            start_requests: vec![None; parts.len()],
            end_requests: vec![None; parts.len()],
            parts,
            seen: Vec::new(),
        }
    }

    /// Returns the next offset that the consumer reads in a partition.
    pub(crate) fn position(&self, part: PartIndex) -> i64 {
        self.positions[part].get()
    }

    /// Returns whether the consumer has reached these end offsets.
    pub(crate) fn has_read(&self, end: impl Fn(PartIndex) -> usize) -> bool {
        self.positions.iter().enumerate().all(|(part, position)| position.get() >= end(part) as i64)
    }

    /// Runs periodic work.
    pub(crate) fn tick(&mut self, ctx: &mut Ctx<'_>) {
        self.leaders.tick(ctx);
        if ctx.rng.below(400) == 0 {
            let part = ctx.rng.index(self.parts.len());
            let back = ctx.rng.below(60) as i64;
            self.in_flight[part] = None;
            self.positions[part] = Offset((self.positions[part].get() - back).max(0));
            ctx.history.push(ctx.now, Event::Assigned { consumer: self.client, part: self.parts[part] });
        }
        self.request_end_offset(ctx);
        for part in 0..self.parts.len() {
            if self.in_flight[part].is_some_and(|(_, until)| until > ctx.now) {
                continue;
            }
            if self.in_flight[part].take().is_some() {
                self.leaders.refresh(ctx.now);
            }
            // Skip some ticks, so that records accumulate and a poll returns several batches.
            if let Some((leader, epoch)) = self.leaders.get(part)
                && ctx.rng.chance(40)
            {
                let id = self.leaders.next_request_id();
                self.in_flight[part] = Some((id, ctx.now + REQUEST_TIMEOUT));
                let offset = self.positions[part];
                self.last_fetches[part] = (offset, epoch);
                ctx.send(self.me, Addr::Broker(leader), Message::Fetch { id, part, offset, epoch, max: POLL });
            }
        }
    }

    fn request_end_offset(&mut self, ctx: &mut Ctx<'_>) {
        let part = ctx.rng.index(self.parts.len());
        self.end_requests[part].take_if(|(_, until)| *until <= ctx.now);
        if let (None, Some((leader, epoch))) = (self.end_requests[part], self.leaders.get(part)) {
            let id = self.leaders.next_request_id();
            self.end_requests[part] = Some((id, ctx.now + REQUEST_TIMEOUT));
            ctx.send(self.me, Addr::Broker(leader), Message::ListOffsets { id, part, epoch, end: true });
        }
    }

    /// Handles a message.
    pub(crate) fn receive(&mut self, message: Message, ctx: &mut Ctx<'_>) {
        match message {
            Message::MetadataResponse { id, leaders } => self.leaders.update(id, &leaders, ctx.now),
            Message::Fetched { id, part, result } => self.fetched(id, part, result, ctx),
            Message::ListOffsetsResponse { id, part, epoch, result } => {
                let is_awaited = self.end_requests[part].take_if(|(request_id, _)| *request_id == id).is_some();
                if let (true, Ok(end)) = (is_awaited, &result) {
                    ctx.oracle.watermarks.check_end_offset(part, self.client, *end);
                }
                if self.start_requests[part].take_if(|(request_id, _)| *request_id == id).is_some() {
                    self.reset_to_start(part, epoch, result, ctx);
                }
            }
            _ => {}
        }
    }

    fn reset_to_start(
        &mut self,
        part: PartIndex,
        epoch: LeaderEpoch,
        start: Result<Offset, ErrorCode>,
        ctx: &mut Ctx<'_>,
    ) {
        self.in_flight[part] = None;
        let Ok(start) = start else { return self.leaders.refresh(ctx.now) };
        let (offset, rejected_in) = self.rejected_fetches[part];
        // Each replica applies retention on its own, so the next leader may have records that the last one deleted.
        if epoch == rejected_in {
            ctx.oracle.check_out_of_range(part, offset, start);
        }
        self.positions[part] = start;
        ctx.history.push(ctx.now, Event::Assigned { consumer: self.client, part: self.parts[part] });
    }

    fn fetched(
        &mut self,
        id: u64,
        part: PartIndex,
        result: Result<(Offset, LeaderEpoch, Vec<Batch>), ErrorCode>,
        ctx: &mut Ctx<'_>,
    ) {
        if self.in_flight[part].take_if(|(request_id, _)| *request_id == id).is_none() {
            return;
        }
        match result {
            Ok((_, _, batches)) => {
                let position = self.positions[part].get();
                self.seen.clear();
                for (offset, value) in batches.iter().flat_map(Batch::records).filter(|(at, _)| *at >= position) {
                    self.seen.push(Seen { offset, value });
                    ctx.oracle.consumed(part, offset, value);
                }
                if let Some(last) = self.seen.last() {
                    self.positions[part] = Offset(last.offset + 1);
                    ctx.history.poll(ctx.now, self.client, self.parts[part], &self.seen, None);
                }
            }
            Err(ErrorCode::OffsetOutOfRange) => {
                // The position is out of range. The next fetch waits until the start offset is known.
                let Some((leader, epoch)) = self.leaders.get(part) else { return };
                let id = self.leaders.next_request_id();
                self.rejected_fetches[part] = self.last_fetches[part];
                let until = ctx.now + REQUEST_TIMEOUT;
                (self.in_flight[part], self.start_requests[part]) = (Some((id, until)), Some((id, until)));
                ctx.send(self.me, Addr::Broker(leader), Message::ListOffsets { id, part, epoch, end: false });
            }
            Err(_) => self.leaders.refresh(ctx.now),
        }
    }
}
