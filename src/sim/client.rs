//! Simulated clients: consumers, and idempotent producers modeled on librdkafka's.

mod auditor;
mod consumer;
mod producer;

pub use auditor::Auditor;
pub use consumer::Consumer;
pub use producer::Producer;

use super::context::Ctx;
use super::message::{Addr, Message};
use super::time::{MS, Micros, SECOND};
use logbus_model::LeaderEpoch;

/// A client's cache of partition leaders.
#[derive(Debug)]
pub struct Leaders {
    me: Addr,
    brokers: usize,
    /// Leader and leader epoch, by partition.
    known: Vec<(Option<usize>, LeaderEpoch)>,
    asked: Option<(u64, Micros)>,
    /// Time of the next Metadata request.
    ask_at: Micros,
    requests: u64,
}

impl Leaders {
    /// Creates an empty cache.
    pub const fn new(me: Addr, brokers: usize) -> Leaders {
        Leaders { me, brokers, known: Vec::new(), asked: None, ask_at: 0, requests: 0 }
    }

    /// Allocates a request id.
    pub const fn request(&mut self) -> u64 {
        self.requests += 1;
        self.requests
    }

    /// Returns the leader of a partition and its leader epoch.
    pub fn of(&self, part: usize) -> Option<(usize, LeaderEpoch)> {
        let (leader, epoch) = *self.known.get(part)?;
        Some((leader?, epoch))
    }

    /// Schedules an early refresh, after a response showed that the cache is stale.
    pub fn refresh(&mut self, now: Micros) {
        self.ask_at = self.ask_at.min(now + 50 * MS);
    }

    /// Sends a Metadata request to a random broker when one is due.
    pub fn tick(&mut self, ctx: &mut Ctx<'_>) {
        self.asked.take_if(|(_, until)| *until <= ctx.now);
        if self.asked.is_none() && ctx.now >= self.ask_at {
            let id = self.request();
            self.asked = Some((id, ctx.now + 500 * MS));
            self.ask_at = ctx.now + 5 * SECOND;
            let to = Addr::Broker(ctx.rng.index(self.brokers));
            ctx.send(self.me, to, Message::Metadata { id });
        } else if self.asked.is_none() && self.known.is_empty() {
            self.ask_at = ctx.now;
        }
    }

    /// Applies a Metadata response, ignoring entries with an older leader epoch.
    pub fn answered(&mut self, id: u64, leaders: &[(Option<usize>, LeaderEpoch)], now: Micros) {
        if self.asked.take_if(|(asked, _)| *asked == id).is_none() {
            return;
        }
        self.known.resize(leaders.len().max(self.known.len()), (None, LeaderEpoch::NONE));
        for (known, told) in self.known.iter_mut().zip(leaders) {
            if told.1 >= known.1 {
                *known = *told;
            }
        }
        if self.known.is_empty() || self.known.iter().any(|(leader, _)| leader.is_none()) {
            self.refresh(now);
        }
    }
}
