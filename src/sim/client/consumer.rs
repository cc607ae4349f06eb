//! A consumer of all partitions. It occasionally seeks back to an earlier offset, and it queries end offsets.

use super::super::context::Ctx;
use super::super::history::{Client, Event, Part, Seen};
use super::super::message::{Addr, Message, PartIndex};
use super::super::time::{Micros, REQUEST_TIMEOUT};
use super::Leaders;
use logbus_model::{ErrorCode, LeaderEpoch, Offset};

use super::super::log::Batch;

/// Maximum number of batches in one poll.
const POLL: usize = 20;

#[derive(Debug)]
pub struct Consumer {
    me: Addr,
    client: Client,
    parts: Vec<Part>,
    leaders: Leaders,
    positions: Vec<Offset>,
    asked: Vec<Option<(u64, Micros)>>,
    /// In-flight requests for start offsets, sent when retention has deleted the next record to read.
    asked_for_start: Vec<Option<(u64, Micros)>>,
    /// In-flight requests for end offsets. There is at most one per partition, so that responses are in time order.
    asked_for_end: Vec<Option<(u64, Micros)>>,
    seen: Vec<Seen>,
}

impl Consumer {
    /// Creates a consumer as client `n`.
    pub fn new(n: usize, client: Client, parts: Vec<Part>, brokers: usize) -> Consumer {
        Consumer {
            me: Addr::Client(n),
            client,
            leaders: Leaders::new(Addr::Client(n), brokers),
            positions: vec![Offset::ZERO; parts.len()],
            asked: vec![None; parts.len()],
            asked_for_start: vec![None; parts.len()],
            asked_for_end: vec![None; parts.len()],
            parts,
            seen: Vec::new(),
        }
    }

    /// Returns whether the consumer has reached these end offsets.
    pub fn has_read(&self, end: impl Fn(PartIndex) -> usize) -> bool {
        self.positions.iter().enumerate().all(|(part, position)| position.get() >= end(part) as i64)
    }

    /// Runs periodic work.
    pub fn tick(&mut self, ctx: &mut Ctx<'_>) {
        self.leaders.tick(ctx);
        if ctx.rng.below(400) == 0 {
            let part = ctx.rng.index(self.parts.len());
            let back = ctx.rng.below(60) as i64;
            self.asked[part] = None;
            self.positions[part] = Offset((self.positions[part].get() - back).max(0));
            ctx.history.push(ctx.now, Event::Assigned { consumer: self.client, part: self.parts[part] });
        }
        self.ask_for_an_end(ctx);
        for part in 0..self.parts.len() {
            if self.asked[part].is_some_and(|(_, until)| until > ctx.now) {
                continue;
            }
            if self.asked[part].take().is_some() {
                self.leaders.refresh(ctx.now);
            }
            // Skip some ticks, so that records accumulate and a poll returns several batches.
            if let Some((leader, epoch)) = self.leaders.of(part)
                && ctx.rng.chance(40)
            {
                let id = self.leaders.request();
                self.asked[part] = Some((id, ctx.now + REQUEST_TIMEOUT));
                let offset = self.positions[part];
                ctx.send(self.me, Addr::Broker(leader), Message::Fetch { id, part, offset, epoch, max: POLL });
            }
        }
    }

    fn ask_for_an_end(&mut self, ctx: &mut Ctx<'_>) {
        let part = ctx.rng.index(self.parts.len());
        self.asked_for_end[part].take_if(|(_, until)| *until <= ctx.now);
        if let (None, Some((leader, epoch))) = (self.asked_for_end[part], self.leaders.of(part)) {
            let id = self.leaders.request();
            self.asked_for_end[part] = Some((id, ctx.now + REQUEST_TIMEOUT));
            ctx.send(self.me, Addr::Broker(leader), Message::Locate { id, part, epoch, end: true });
        }
    }

    /// Handles a message.
    pub fn receive(&mut self, message: Message, ctx: &mut Ctx<'_>) {
        match message {
            Message::MetadataAnswered { id, leaders } => self.leaders.answered(id, &leaders, ctx.now),
            Message::Fetched { id, part, result } => self.fetched(id, part, result, ctx),
            Message::Located { id, part, result, .. } => {
                let is_awaited = self.asked_for_end[part].take_if(|(asked, _)| *asked == id).is_some();
                if let (true, Ok(end)) = (is_awaited, &result) {
                    ctx.oracle.watermarks.told(part, self.client, *end);
                }
                if self.asked_for_start[part].take_if(|(asked, _)| *asked == id).is_some() {
                    self.go_on_from_start(part, result, ctx);
                }
            }
            _ => {}
        }
    }

    fn go_on_from_start(&mut self, part: PartIndex, start: Result<Offset, ErrorCode>, ctx: &mut Ctx<'_>) {
        self.asked[part] = None;
        let (at, Ok(start)) = (self.positions[part], start) else { return self.leaders.refresh(ctx.now) };
        // After an unclean election, the consumer resets its position as `auto.offset.reset=earliest` does.
        if at > start && ctx.oracle.elections.unclean == 0 {
            // Retention only deletes from the start, so an out-of-range offset after the start must be beyond the end.
            let what = format!("consumer position {at} is out of range in partition {part}, which starts at {start}");
            return ctx.oracle.broken("what consumers read stays there", what);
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
        if self.asked[part].take_if(|(asked, _)| *asked == id).is_none() {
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
                let Some((leader, epoch)) = self.leaders.of(part) else { return };
                let id = self.leaders.request();
                let until = ctx.now + REQUEST_TIMEOUT;
                (self.asked[part], self.asked_for_start[part]) = (Some((id, until)), Some((id, until)));
                ctx.send(self.me, Addr::Broker(leader), Message::Locate { id, part, epoch, end: false });
            }
            Err(_) => self.leaders.refresh(ctx.now),
        }
    }
}
