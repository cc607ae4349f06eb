//! The context that a simulated process gets while it handles an event.

use super::bug::Bug;
use super::history::History;
use super::invariants::Oracle;
use super::message::{Addr, Message};
use super::remote::Remote;
use super::rng::Rng;
use super::time::Micros;
use logbus_model::TimestampMs;

/// Time, randomness and outputs for an event handler.
pub struct Ctx<'a> {
    /// Simulated time.
    pub now: Micros,
    /// This machine's wall clock time.
    pub wall: TimestampMs,
    /// The random number generator.
    pub rng: &'a mut Rng,
    /// The bucket and the metadata topic of tiered storage.
    pub remote: &'a mut Remote,
    /// The invariant checker.
    pub oracle: &'a mut Oracle,
    /// The history of client operations.
    pub history: &'a mut History,
    /// The injected bug.
    pub bug: Bug,
    /// Messages to send, as (sender, receiver, message).
    pub sent: &'a mut Vec<(Addr, Addr, Message)>,
    /// Connections to reopen, as (from, to).
    pub reconnects: &'a mut Vec<(Addr, Addr)>,
}

impl Ctx<'_> {
    /// Sends a message.
    pub(crate) fn send(&mut self, from: Addr, to: Addr, message: Message) {
        self.sent.push((from, to, message));
    }
}
