//! Changes that a state machine applies before they are committed.
//!
//! A heartbeat must see the epochs and assignments of the heartbeats before it, without waiting for each to be
//! replicated. So the state machine changes its state at once, and writes the matching records to its [`Journal`]. The
//! runtime holds the response until those records, and all earlier ones, are committed.
//!
//! Journal records are never rolled back. A failed append is retried, in order, until it succeeds or the broker loses
//! the partition. Requests fail in the meantime, so no client acts on state that is not in the log.

use std::fmt;

use bytes::Bytes;

use super::{Machine, Now, Replies};
use logbus_wire::batch::HEADER_LEN;
use logbus_wire::schema::Message;

/// A record of an internal topic: the int16 type and fields of the key, and the int16 version and fields of the value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EncodedRecord {
    /// The key.
    pub key: Bytes,
    /// The value, or `None` for a tombstone.
    pub value: Option<Bytes>,
}

impl EncodedRecord {
    /// Encodes a record with a value of version 0.
    pub(crate) fn new(key_type: i16, key: &impl Message, value: &impl Message) -> EncodedRecord {
        EncodedRecord::versioned(key_type, key, value, 0)
    }

    /// Encodes a record with a value of the given version.
    pub(crate) fn versioned(key_type: i16, key: &impl Message, value: &impl Message, version: i16) -> EncodedRecord {
        EncodedRecord { key: prefixed(key_type, key, 0), value: Some(prefixed(version, value, version)) }
    }

    /// Encodes a tombstone.
    pub(crate) fn tombstone(key_type: i16, key: &impl Message) -> EncodedRecord {
        EncodedRecord { key: prefixed(key_type, key, 0), value: None }
    }

    /// Returns an upper bound of the record's size in a batch.
    pub fn size_bound(&self) -> usize {
        const MAX_OVERHEAD: usize = 32;
        self.key.len() + self.value.as_ref().map_or(0, Bytes::len) + MAX_OVERHEAD
    }
}

fn prefixed(prefix: i16, message: &impl Message, version: i16) -> Bytes {
    let mut out = Vec::with_capacity(64);
    out.extend_from_slice(&prefix.to_be_bytes());
    message.write(&mut out, version);
    out.into()
}

/// Work that takes too long to run under the lock of state machine `M`, such as a large assignment.
pub type Job<M> = Box<dyn FnOnce() -> JobResult<M> + Send>;

/// Applies the result of a [`Job`]. The state may have changed since the job started.
pub type JobResult<M> = Box<dyn FnOnce(&mut M, Now) + Send>;

/// The effects of one call into state machine `M`, apart from its [`Outcome`](super::Outcome).
pub struct Journal<M: Machine> {
    /// Records that are already applied. They are appended as one batch if they fit, before those of the outcome.
    pub records: Vec<EncodedRecord>,
    /// Indexes of the records that start a batch of their own.
    batch_starts: Vec<usize>,
    /// Errors for requests that were parked on state that is gone. They are sent at once.
    pub replies: Replies<M::Answer>,
    /// Whether the replies of the outcome depend on journal records, of this call or of earlier ones.
    pub holds_replies: bool,
    /// Jobs to run in the background.
    pub jobs: Vec<Job<M>>,
}

impl<M: Machine> Journal<M> {
    /// Starts a new batch, so that the next records are appended atomically if they fit into one. Returns the index of
    /// the next record.
    pub(crate) fn start_batch(&mut self) -> usize {
        self.batch_starts.push(self.records.len());
        self.records.len()
    }

    /// Removes the records, as runs that each fit into a batch of `max_bytes`.
    pub fn take_batches(&mut self, max_bytes: usize) -> Vec<Vec<EncodedRecord>> {
        let mut batches: Vec<Vec<EncodedRecord>> = Vec::new();
        let mut size = 0;
        for (index, record) in self.records.drain(..).enumerate() {
            size += record.size_bound();
            match batches.last_mut() {
                Some(batch) if size <= max_bytes && !self.batch_starts.contains(&index) => batch.push(record),
                _ => {
                    size = HEADER_LEN + record.size_bound();
                    batches.push(vec![record]);
                }
            }
        }
        batches
    }
}

impl<M: Machine> Default for Journal<M> {
    fn default() -> Journal<M> {
        Journal {
            records: Vec::new(),
            batch_starts: Vec::new(),
            replies: Replies::new(),
            holds_replies: false,
            jobs: Vec::new(),
        }
    }
}

impl<M: Machine> fmt::Debug for Journal<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Journal").field("records", &self.records).field("jobs", &self.jobs.len()).finish()
    }
}
