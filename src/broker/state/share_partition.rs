//! The delivery state of one partition for one share group, on the partition's leader (KIP-932).
//!
//! The records from the start offset up to the last one that was delivered are in flight (`window`). A member acquires
//! records (`acquire`), which locks them, and then acknowledges them (`acknowledge`) or lets the lock expire.
//!
//! The share coordinator stores everything except the locks. One write is in flight at a time, and carries all changes
//! since the last one (`persist`). An acknowledgement takes effect only when its write succeeds. Other changes take
//! effect at once, because losing them only causes another delivery of a record that nobody acknowledged.

mod acknowledge;
mod acquire;
mod dead_letter;
mod lease;
mod persist;
mod session;
mod window;

#[cfg(test)]
mod model;
#[cfg(test)]
mod tests;

use std::sync::Arc;

pub use self::acknowledge::{AcknowledgeType, Acknowledgements};
pub use self::acquire::{AcquireMode, AcquireRequest, LogBatch};
pub use self::dead_letter::{DeadLetterCause, DeadLetterConfig, DeadLetters};
pub use self::lease::LeaderLease;
pub use self::session::{FINAL_EPOCH, INITIAL_EPOCH, SessionFetch, SessionId, SharePartitionKey, ShareSessions};
use self::window::{Delivery, RecordState, Window};
use logbus_model::{ErrorCode, Offset, TimestampMs};

/// An error code with the message for the client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ShareError {
    /// The error code.
    pub code: ErrorCode,
    /// The error message.
    pub message: &'static str,
}

impl ShareError {
    /// Creates an error with its own message.
    pub const fn new(code: ErrorCode, message: &'static str) -> ShareError {
        ShareError { code, message }
    }
}

impl From<ErrorCode> for ShareError {
    fn from(code: ErrorCode) -> ShareError {
        ShareError::new(code, code.message())
    }
}

/// The group configs that govern delivery.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DeliveryRules {
    /// `share.record.lock.duration.ms`.
    pub lock_duration_ms: i32,
    /// `share.delivery.count.limit`.
    pub delivery_count_limit: i16,
    /// `share.partition.max.record.locks`: the maximum number of in-flight records.
    pub max_record_locks: i32,
    /// `share.renew.acknowledge.enable`.
    pub allows_renewal: bool,
    /// Whether the group has a dead-letter topic (KIP-1191).
    pub has_dead_letter_topic: bool,
}

impl Default for DeliveryRules {
    fn default() -> DeliveryRules {
        DeliveryRules {
            lock_duration_ms: 30_000,
            delivery_count_limit: 5,
            max_record_locks: 2_000,
            allows_renewal: true,
            has_dead_letter_topic: false,
        }
    }
}

impl DeliveryRules {
    /// Returns the state of a record that will not be delivered again although it was not accepted.
    const fn discarded(&self, cause: DeadLetterCause) -> RecordState {
        if self.has_dead_letter_topic { RecordState::Archiving(cause) } else { RecordState::Archived }
    }

    /// Returns the state of a record whose lock was released after `delivery_count` deliveries.
    const fn released(&self, delivery_count: i16) -> RecordState {
        if delivery_count < self.delivery_count_limit {
            RecordState::Available
        } else {
            self.discarded(DeadLetterCause::DeliveryCountExceeded)
        }
    }

    fn lock_deadline(&self, now: TimestampMs) -> TimestampMs {
        now + i64::from(self.lock_duration_ms)
    }
}

/// A share partition.
#[derive(Clone, Debug)]
pub struct SharePartition {
    window: Window,
    state_epoch: i32,
    /// The start offset that the share coordinator is known to have.
    stored_start: i64,
    /// The start offset in the write that is in flight, if there is one.
    writing_start: Option<i64>,
}

impl SharePartition {
    /// Returns the share-partition start offset. No record below it is delivered again.
    pub const fn start_offset(&self) -> Offset {
        Offset(self.window.start())
    }

    /// Returns the number of offsets from the start offset up to the last one that was delivered.
    pub fn in_flight_count(&self) -> i64 {
        self.window.end() - self.window.start()
    }

    /// Returns the number of records that members have locked.
    pub fn acquired_count(&self) -> i64 {
        let acquired = self.window.spans().filter(|(_, delivery)| delivery.lock().is_some());
        acquired.map(|(offsets, _)| offsets.end - offsets.start).sum()
    }

    /// Returns whether the share coordinator has the whole state, so that it can be dropped and loaded again.
    pub fn is_idle(&self) -> bool {
        let is_settled = |delivery: &Delivery| delivery.state == RecordState::Available || delivery.state.is_complete();
        self.writing_start.is_none()
            && !self.needs_write()
            && self.window.spans().all(|(_, delivery)| is_settled(delivery))
    }

    /// Returns when the next lock expires. A lock does not expire while its acknowledgement is being written.
    pub fn next_lock_deadline(&self) -> Option<TimestampMs> {
        self.window.spans().filter_map(|(_, delivery)| delivery.lock()).map(|(_, deadline)| deadline).min()
    }

    /// Releases the records whose locks have expired, and returns their number.
    pub fn expire_locks(&mut self, rules: &DeliveryRules, now: TimestampMs) -> i64 {
        self.release(rules, |_, deadline| deadline <= now)
    }

    /// Releases the records of a member whose share session has ended, and returns their number.
    pub fn release_member(&mut self, member: &str, rules: &DeliveryRules) -> i64 {
        self.release(rules, |owner, _| **owner == *member)
    }

    fn release(&mut self, rules: &DeliveryRules, is_released: impl Fn(&Arc<str>, TimestampMs) -> bool) -> i64 {
        let mut released = 0;
        self.window.update_all(|len, delivery| {
            if delivery.lock().is_some_and(|(owner, deadline)| is_released(owner, deadline)) {
                delivery.change_to(rules.released(delivery.count));
                released += len;
            }
        });
        self.window.compact();
        released
    }

    /// Drops the records that retention or DeleteRecords removed from the log. Acknowledging them still succeeds.
    pub fn advance_to_log_start(&mut self, log_start: Offset) {
        self.window.drop_below(log_start.get());
        self.window.compact();
    }
}
