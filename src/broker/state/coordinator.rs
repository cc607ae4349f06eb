//! The contract between a coordinator's machine and what runs it on the partitions of an internal topic.
//!
//! A [`Machine`] keeps the state of one partition. It takes commands and the time, and gives back records to write and
//! replies to hold until those records are committed. What the log can rebuild changes in [`Machine::apply`] only, so that
//! a machine that replays the log knows what the one before it knew.

mod outcome;
mod timers;

use std::sync::Arc;

use logbus_model::{ErrorCode, ProducerId};

pub use outcome::{Outcome, Replies, Reply, Token};
pub use timers::{Due, Lease, Millis, Now, Timers};

/// What the engine is given by a machine `M`.
pub type OutcomeOf<M> = Outcome<<M as Machine>::Record, <M as Machine>::Answer>;

/// The state of one partition of an internal topic, and the rules that move it.
///
/// Life: [`new`](Machine::new), [`apply`](Machine::apply) for every record of the log, [`loaded`](Machine::loaded); then
/// commands and ticks. Records of an [`Outcome`] come back through `apply` once they are committed, or through
/// [`write_failed`](Machine::write_failed). When the partition's leadership is lost, [`unload`](Machine::unload) ends it.
pub trait Machine: Sized + Send + 'static {
    /// The settings that it obeys.
    type Config: Send + Sync + 'static;
    /// What is asked of it.
    type Command: Send;
    /// What whoever asked is told.
    type Answer: Send + 'static;
    /// What it persists, free of its encoding.
    type Record: Send + 'static;

    /// An empty machine, ready to be loaded.
    fn new(config: Arc<Self::Config>) -> Self;

    /// Obeys new settings from the next command on.
    fn configure(&mut self, config: Arc<Self::Config>);

    /// Takes a committed record, from the log while loading or as the end of a write. Gives the replies that waited for just
    /// this record.
    fn apply(&mut self, record: Self::Record, now: Now) -> Replies<Self::Answer>;

    /// Takes a record that a producer wrote in a transaction: it counts once that is committed. A machine whose records are
    /// never part of one takes it as any other.
    fn apply_in_transaction(&mut self, _producer: ProducerId, record: Self::Record, now: Now) -> Replies<Self::Answer> {
        self.apply(record, now)
    }

    /// Takes the end of what a producer wrote in a transaction.
    fn end_transaction(&mut self, _producer: ProducerId, _is_committed: bool, _now: Now) -> Replies<Self::Answer> {
        Replies::new()
    }

    /// Ends the loading: time counts from now on.
    fn loaded(&mut self, now: Now) -> OutcomeOf<Self>;

    /// Whether a command may be turned away while too many writes wait, as its sender comes again.
    fn can_come_again(command: &Self::Command) -> bool;

    /// Handles a request.
    fn handle(&mut self, to: Token, command: Self::Command, now: Now) -> OutcomeOf<Self>;

    /// When [`tick`](Machine::tick) has something to do; perhaps a little early, never late.
    fn next_deadline(&self) -> Option<Millis>;

    /// Does what is due. Each deadline has an outcome of its own, so that a failed write is its alone.
    fn tick(&mut self, now: Now) -> Vec<OutcomeOf<Self>>;

    /// The records of an outcome could not be written: nothing of them happened, and whoever waited learns it.
    fn write_failed(
        &mut self,
        records: Vec<Self::Record>,
        replies: Replies<Self::Answer>,
        error: ErrorCode,
        now: Now,
    ) -> OutcomeOf<Self>;

    /// Handles records that are in the log but were not committed within the write timeout. Requests that are parked on
    /// them should fail now. The records still come back through `apply` or `write_failed`.
    fn write_timed_out(&mut self, _records: &[Self::Record], _now: Now) -> OutcomeOf<Self> {
        Outcome::default()
    }

    /// Ends the machine: every parked request is told to look for another coordinator.
    fn unload(self) -> Vec<Reply<Self::Answer>>;
}
