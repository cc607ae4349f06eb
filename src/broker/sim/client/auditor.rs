//! The final read: reads every partition from start to end after the faults have ended.

use super::super::context::Ctx;
use super::super::history::{Part, Seen};
use super::super::log::Batch;
use super::super::message::{Addr, Message};
use super::super::time::{Micros, REQUEST_TIMEOUT};
use super::LeaderCache;
use logbus_model::Offset;

/// Maximum number of batches in one fetch.
const FETCH: usize = 500;

/// The client that performs the final read.
#[derive(Debug)]
pub struct Auditor {
    me: Addr,
    parts: Vec<Part>,
    leaders: LeaderCache,
    /// The position in each partition; `None` until its start offset is known.
    positions: Vec<Option<i64>>,
    starts: Vec<i64>,
    in_flight: Vec<Option<(u64, Micros)>>,
    reads: bool,
}

impl Auditor {
    /// Creates the auditor as client `n`.
    pub(crate) fn new(n: usize, parts: Vec<Part>, brokers: usize) -> Auditor {
        Auditor {
            me: Addr::Client(n),
            leaders: LeaderCache::new(Addr::Client(n), brokers),
            positions: vec![None; parts.len()],
            starts: vec![0; parts.len()],
            in_flight: vec![None; parts.len()],
            parts,
            reads: false,
        }
    }

    /// Starts reading.
    pub(crate) const fn begin(&mut self) {
        self.reads = true;
    }

    /// Returns the position in a partition.
    pub(crate) fn position(&self, part: usize) -> i64 {
        self.positions[part].unwrap_or(-1)
    }

    /// Runs periodic work.
    pub(crate) fn tick(&mut self, ctx: &mut Ctx<'_>) {
        self.leaders.tick(ctx);
        for part in 0..self.parts.len() {
            if self.reads && self.in_flight[part].is_none_or(|(_, until)| until <= ctx.now) {
                self.send_request(part, ctx);
            }
        }
    }

    fn send_request(&mut self, part: usize, ctx: &mut Ctx<'_>) {
        let Some((leader, epoch)) = self.leaders.get(part) else { return };
        let id = self.leaders.next_request_id();
        self.in_flight[part] = Some((id, ctx.now + REQUEST_TIMEOUT));
        let request = match self.positions[part] {
            None => Message::ListOffsets { id, part, epoch, end: false },
            Some(offset) => Message::Fetch { id, part, offset: Offset(offset), epoch, max: FETCH },
        };
        ctx.send(self.me, Addr::Broker(leader), request);
    }

    /// Handles a message.
    pub(crate) fn receive(&mut self, message: Message, ctx: &mut Ctx<'_>) {
        match message {
            Message::MetadataResponse { id, leaders } => self.leaders.update(id, &leaders, ctx.now),
            Message::ListOffsetsResponse { id, part, result, .. } => {
                if self.in_flight[part].take_if(|(request_id, _)| *request_id == id).is_none() {
                    return;
                }
                let Ok(Offset(start)) = result else { return self.leaders.refresh(ctx.now) };
                (self.positions[part], self.starts[part]) = (Some(start), start);
                // Record the read even if the partition is empty.
                ctx.history.read_at_end(ctx.now, self.parts[part], start, &[]);
                self.send_request(part, ctx);
            }
            Message::Fetched { id, part, result } => {
                if self.in_flight[part].take_if(|(request_id, _)| *request_id == id).is_none() {
                    return;
                }
                let Ok((_, _, batches)) = result else { return self.leaders.refresh(ctx.now) };
                let from = self.positions[part].unwrap_or(0);
                let seen: Vec<Seen> = batches
                    .iter()
                    .flat_map(Batch::records)
                    .filter(|(offset, _)| *offset >= from)
                    .map(|(offset, value)| Seen { offset, value })
                    .collect();
                if let Some(last) = seen.last() {
                    self.positions[part] = Some(last.offset + 1);
                    ctx.history.read_at_end(ctx.now, self.parts[part], self.starts[part], &seen);
                    self.send_request(part, ctx);
                }
            }
            _ => {}
        }
    }
}
