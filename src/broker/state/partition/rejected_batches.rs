//! Batches of idempotent producers that were rejected with a retriable error: not the leader, not enough replicas or no
//! free space.
//!
//! Until such a batch is retried, the producer's later batches are out of order, so they get the same error. A client
//! that gets a sequence error instead may bump its epoch and write duplicates of its unacknowledged batches.

use std::collections::HashMap;

use logbus_model::{ErrorCode, ProducerId, Sequence, TimestampMs};

/// Maximum number of producers tracked. Beyond it the state is cleared, and some producers get a sequence error.
const MAX_PRODUCERS: usize = 4_096;
/// A producer retries within a second. After this time it has abandoned the batch, and the sequence gap is real.
const RETENTION_MS: i64 = 10_000;
/// Maximum number of batches tracked per producer, which has up to five in flight.
const MAX_BATCHES: usize = 16;

/// Each producer's rejected batches and their errors. Any of them may be the missing one, because an earlier leader may
/// have written the first without the response arriving.
#[derive(Debug, Default)]
pub struct RejectedBatches(HashMap<ProducerId, Vec<RejectedBatch>>);

#[derive(Clone, Copy, Debug)]
struct RejectedBatch {
    first: Sequence,
    error: ErrorCode,
    /// Time of the last rejection.
    at: TimestampMs,
}

impl RejectedBatches {
    /// Records that the batch with this first sequence was rejected.
    pub fn note(&mut self, producer: ProducerId, sequence: Sequence, error: ErrorCode, now: TimestampMs) {
        if self.0.len() >= MAX_PRODUCERS {
            self.0.clear();
        }
        let batches = self.0.entry(producer).or_default();
        batches.retain(|rejected| rejected.first != sequence && now - rejected.at <= RETENTION_MS);
        if batches.len() < MAX_BATCHES {
            batches.push(RejectedBatch { first: sequence, error, at: now });
        }
    }

    /// Returns the error for an out-of-order batch that starts at `got`, if the missing batch before it was rejected.
    /// This batch is then recorded as rejected too.
    pub fn explains(
        &mut self,
        producer: ProducerId,
        missing: Option<Sequence>,
        got: Sequence,
        now: TimestampMs,
    ) -> Option<ErrorCode> {
        let mut awaited = self.0.get(&producer)?.iter().filter(|rejected| now - rejected.at <= RETENTION_MS);
        let error = awaited.find(|rejected| missing.is_none_or(|missing| missing == rejected.first))?.error;
        // If any rejected batch matches, recording this one would make it match itself forever.
        if missing.is_some() {
            self.note(producer, got, error, now);
        }
        Some(error)
    }

    /// Records that the batch with this first sequence was appended. Only later batches stay tracked, and none after a
    /// marker, which has no sequence.
    #[inline]
    pub fn back(&mut self, producer: ProducerId, appended: Sequence) {
        // This runs for every batch, so skip hashing if nothing was rejected.
        if !self.0.is_empty()
            && let Some(batches) = self.0.get_mut(&producer)
        {
            batches.retain(|rejected| appended != Sequence::NONE && is_after(rejected.first, appended));
            if batches.is_empty() {
                self.0.remove(&producer);
            }
        }
    }
}

/// Returns whether `one` comes after `other`. Sequences wrap around after `i32::MAX`.
fn is_after(one: Sequence, other: Sequence) -> bool {
    (1..i32::MAX / 2).contains(&(one.get().wrapping_sub(other.get()) & i32::MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn handles_sequence_wraparound() {
        let mut rejected = RejectedBatches::default();
        let producer = ProducerId(7);
        let error = ErrorCode::NotLeaderOrFollower;
        let now = TimestampMs(0);
        rejected.note(producer, Sequence(i32::MAX), error, now);
        rejected.note(producer, Sequence(0), error, now);
        rejected.back(producer, Sequence(i32::MAX));
        assert_eq!(rejected.explains(producer, Some(Sequence(0)), Sequence(1), now), Some(error));
        rejected.back(producer, Sequence(1));
        assert!(rejected.0.is_empty());
    }

    #[test]
    fn out_of_order_batch_gets_the_missing_batchs_error() {
        let mut rejected = RejectedBatches::default();
        let producer = ProducerId(7);
        let now = TimestampMs(0);
        rejected.note(producer, Sequence(4), ErrorCode::NotEnoughReplicas, now);
        rejected.note(producer, Sequence(5), ErrorCode::NotLeaderOrFollower, now);
        assert_eq!(
            rejected.explains(producer, Some(Sequence(4)), Sequence(6), now),
            Some(ErrorCode::NotEnoughReplicas)
        );
        assert_eq!(
            rejected.explains(producer, Some(Sequence(3)), Sequence(6), now),
            None,
            "another batch is missing as well"
        );
        assert_eq!(rejected.explains(ProducerId(8), Some(Sequence(4)), Sequence(6), now), None);
        assert_eq!(
            rejected.explains(producer, Some(Sequence(4)), Sequence(6), now + RETENTION_MS + 1),
            None,
            "the rejected batch has expired"
        );
        rejected.back(producer, Sequence(4));
        assert_eq!(rejected.explains(producer, Some(Sequence(4)), Sequence(6), now), None);
    }
}
