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
pub(crate) struct LeaderCache {
    me: Addr,
    brokers: usize,
    /// Leader and leader epoch, by partition.
    known: Vec<(Option<usize>, LeaderEpoch)>,
    in_flight: Option<(u64, Micros)>,
    /// Time of the next Metadata request.
    refresh_at: Micros,
    requests: u64,
}

impl LeaderCache {
    /// Creates an empty cache.
    const fn new(me: Addr, brokers: usize) -> LeaderCache {
        LeaderCache { me, brokers, known: Vec::new(), in_flight: None, refresh_at: 0, requests: 0 }
    }

    /// Allocates a request id.
    const fn next_request_id(&mut self) -> u64 {
        self.requests += 1;
        self.requests
    }

    /// Returns the leader of a partition and its leader epoch.
    fn get(&self, part: usize) -> Option<(usize, LeaderEpoch)> {
        let (leader, epoch) = *self.known.get(part)?;
        Some((leader?, epoch))
    }

    /// Schedules an early refresh, after a response showed that the cache is stale.
    fn refresh(&mut self, now: Micros) {
        self.refresh_at = self.refresh_at.min(now + 50 * MS);
    }

    /// Sends a Metadata request to a random broker when one is due.
    fn tick(&mut self, ctx: &mut Ctx<'_>) {
        if self.in_flight.take_if(|(_, until)| *until <= ctx.now).is_some() {
            self.refresh(ctx.now);
        }
        if self.in_flight.is_none() && ctx.now >= self.refresh_at {
            let id = self.next_request_id();
            self.in_flight = Some((id, ctx.now + 500 * MS));
            self.refresh_at = ctx.now + 5 * SECOND;
            let to = Addr::Broker(ctx.rng.index(self.brokers));
            ctx.send(self.me, to, Message::Metadata { id });
        } else if self.in_flight.is_none() && self.known.is_empty() {
            self.refresh_at = ctx.now;
        }
    }

    /// Applies a Metadata response, ignoring entries with an older leader epoch.
    fn update(&mut self, id: u64, leaders: &[(Option<usize>, LeaderEpoch)], now: Micros) {
        if self.in_flight.take_if(|(request_id, _)| *request_id == id).is_none() {
            return;
        }
        self.known.resize(leaders.len().max(self.known.len()), (None, LeaderEpoch::NONE));
        for (known, reported) in self.known.iter_mut().zip(leaders) {
            if reported.1 >= known.1 {
                *known = *reported;
            }
        }
        if self.known.is_empty() || self.known.iter().any(|(leader, _)| leader.is_none()) {
            self.refresh(now);
        }
    }
}
