//! Interface between a coordinator's state machine and the runtime that runs it on the partitions of an internal topic.
//!
//! A [`Machine`] holds the state of one partition. It takes commands and the current time, and returns records to
//! append and replies to send once those records are committed. Replaying the log rebuilds the previous coordinator's
//! state.
//!
//! There are two ways to change persistent state. The records of an [`Outcome`] take effect in [`Machine::apply`], once
//! they are committed; offsets, classic groups and transactions work this way. The records of a [`Journal`] describe
//! changes that are already made, so the next request sees them; consumer, share and streams groups work this way.

mod journal;
mod outcome;
mod timers;

use std::sync::Arc;

use logbus_model::{ErrorCode, ProducerId};
use logbus_wire::codec::DecodeError;

pub use journal::{EncodedRecord, Job, JobResult, Journal};
pub use outcome::{Outcome, Replies, Reply, Token, write_error};
pub(crate) use timers::{Due, Lease, Timers};
pub use timers::{Millis, Now};

/// The longest string that Kafka reads from a record, even where the encoding allows more. One longer string keeps it
/// from loading the whole partition.
pub(crate) const MAX_STORED_STRING_BYTES: usize = i16::MAX as usize;

/// The [`Outcome`] type of state machine `M`.
pub type OutcomeOf<M> = Outcome<<M as Machine>::Record, <M as Machine>::Answer>;

/// State machine for one partition of an internal topic.
///
/// Lifecycle: [`new`](Machine::new), [`apply`](Machine::apply) for every record in the log,
/// [`loaded`](Machine::loaded), then commands and ticks. The records of an [`Outcome`] come back through `apply` once
/// committed, or through [`write_failed`](Machine::write_failed). [`unload`](Machine::unload) is called when the broker
/// loses leadership of the partition.
pub trait Machine: Sized + Send + 'static {
    /// Coordinator config.
    type Config: Send + Sync + 'static;
    /// Request type.
    type Command: Send;
    /// Response type.
    type Answer: Send + 'static;
    /// Persisted record type, in decoded form.
    type Record: Send + 'static;

    /// Creates an empty state machine, ready for loading.
    fn new(config: Arc<Self::Config>) -> Self;

    /// Replaces the config, effective from the next command.
    fn configure(&mut self, config: Arc<Self::Config>);

    /// Applies a committed record, during loading or after a write. Returns the replies that were waiting for this
    /// record.
    fn apply(&mut self, record: Self::Record, now: Now) -> Replies<Self::Answer>;

    /// Applies a transactional record, which takes effect when its transaction commits. The default treats it as an
    /// ordinary record, for state machines that never get transactional records.
    fn apply_in_transaction(&mut self, _producer: ProducerId, record: Self::Record, now: Now) -> Replies<Self::Answer> {
        self.apply(record, now)
    }

    /// Applies a producer's commit or abort marker.
    fn end_transaction(&mut self, _producer: ProducerId, _is_committed: bool, _now: Now) -> Replies<Self::Answer> {
        Replies::new()
    }

    /// Applies a [`Journal`] record during loading. Returns `false` if its type is unknown.
    ///
    /// # Errors
    /// [`DecodeError`] if the record is malformed.
    fn replay(&mut self, _key: &[u8], _value: Option<&[u8]>) -> Result<bool, DecodeError> {
        Ok(false)
    }

    /// Returns the journal of the last call, and starts a new one.
    fn take_journal(&mut self) -> Journal<Self> {
        Journal::default()
    }

    /// Completes loading and starts the timers.
    fn loaded(&mut self, now: Now) -> OutcomeOf<Self>;

    /// Returns whether the client retries this command, so that it may be rejected while too many writes are pending.
    fn can_come_again(command: &Self::Command) -> bool;

    /// Handles a request.
    fn handle(&mut self, to: Token, command: Self::Command, now: Now) -> OutcomeOf<Self>;

    /// Returns when [`tick`](Machine::tick) should run next. The time may be slightly early, but never late.
    fn next_deadline(&self) -> Option<Millis>;

    /// Handles expired deadlines. Each gets its own outcome, so that a failed write affects only that one.
    fn tick(&mut self, now: Now) -> Vec<OutcomeOf<Self>>;

    /// Handles records that could not be written. They have no effect, and the waiting requests fail.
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

    /// Unloads the state machine and fails every parked request, so that clients find the new coordinator.
    fn unload(self) -> Vec<Reply<Self::Answer>>;
}
