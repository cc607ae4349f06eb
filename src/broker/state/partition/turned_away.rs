//! Batches of idempotent producers that were rejected with a retriable error: not the leader, not enough replicas or no
//! free space.
//!
//! Until such a batch is retried, the producer's later batches are out of order, so they get the same error. A client
//! that gets a sequence error instead may bump its epoch and write duplicates of its unacknowledged batches.

use std::collections::HashMap;

use logbus_model::{ErrorCode, ProducerId, Sequence, TimestampMs};

/// Maximum number of producers tracked. Beyond it the state is cleared, and some producers get a sequence error.
const MOST: usize = 4_096;
/// A producer retries within a second. After this time it has abandoned the batch, and the sequence gap is real.
const LASTS_MS: i64 = 10_000;
/// Maximum number of batches tracked per producer, which has up to five in flight.
const MOST_BATCHES: usize = 16;

/// Each producer's rejected batches and their errors. Any of them may be the missing one, because an earlier leader may
/// have written the first without the response arriving.
#[derive(Debug, Default)]
pub struct TurnedAway(HashMap<ProducerId, Vec<Gone>>);

#[derive(Clone, Copy, Debug)]
struct Gone {
    first: Sequence,
    why: ErrorCode,
    /// Time of the last rejection.
    at: TimestampMs,
}

impl TurnedAway {
    /// Records that the batch with this first sequence was rejected.
    pub fn note(&mut self, producer: ProducerId, sequence: Sequence, why: ErrorCode, now: TimestampMs) {
        if self.0.len() >= MOST {
            self.0.clear();
        }
        let known = self.0.entry(producer).or_default();
        known.retain(|gone| gone.first != sequence && now - gone.at <= LASTS_MS);
        if known.len() < MOST_BATCHES {
            known.push(Gone { first: sequence, why, at: now });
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
        let mut awaited = self.0.get(&producer)?.iter().filter(|gone| now - gone.at <= LASTS_MS);
        let why = awaited.find(|gone| missing.is_none_or(|missing| missing == gone.first))?.why;
        // If any rejected batch matches, recording this one would make it match itself forever.
        if missing.is_some() {
            self.note(producer, got, why, now);
        }
        Some(why)
    }

    /// Records that the batch with this first sequence was appended. Only later batches stay tracked, and none after a
    /// marker, which has no sequence.
    #[inline]
    pub fn back(&mut self, producer: ProducerId, taken: Sequence) {
        // This runs for every batch, so skip hashing if nothing was rejected.
        if !self.0.is_empty()
            && let Some(known) = self.0.get_mut(&producer)
        {
            known.retain(|gone| taken != Sequence::NONE && is_behind(gone.first, taken));
            if known.is_empty() {
                self.0.remove(&producer);
            }
        }
    }
}

/// Returns whether `one` comes after `other`. Sequences wrap around after `i32::MAX`.
fn is_behind(one: Sequence, other: Sequence) -> bool {
    (1..i32::MAX / 2).contains(&(one.get().wrapping_sub(other.get()) & i32::MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn handles_sequence_wraparound() {
        let mut gone = TurnedAway::default();
        let (producer, why, now) = (ProducerId(7), ErrorCode::NotLeaderOrFollower, TimestampMs(0));
        gone.note(producer, Sequence(i32::MAX), why, now);
        gone.note(producer, Sequence(0), why, now);
        gone.back(producer, Sequence(i32::MAX));
        assert_eq!(gone.explains(producer, Some(Sequence(0)), Sequence(1), now), Some(why));
        gone.back(producer, Sequence(1));
        assert!(gone.0.is_empty());
    }

    #[test]
    fn out_of_order_batch_gets_the_missing_batchs_error() {
        let mut gone = TurnedAway::default();
        let (producer, now) = (ProducerId(7), TimestampMs(0));
        gone.note(producer, Sequence(4), ErrorCode::NotEnoughReplicas, now);
        gone.note(producer, Sequence(5), ErrorCode::NotLeaderOrFollower, now);
        assert_eq!(gone.explains(producer, Some(Sequence(4)), Sequence(6), now), Some(ErrorCode::NotEnoughReplicas));
        assert_eq!(
            gone.explains(producer, Some(Sequence(3)), Sequence(6), now),
            None,
            "another batch is missing as well"
        );
        assert_eq!(gone.explains(ProducerId(8), Some(Sequence(4)), Sequence(6), now), None);
        assert_eq!(
            gone.explains(producer, Some(Sequence(4)), Sequence(6), now + LASTS_MS + 1),
            None,
            "the rejected batch has expired"
        );
        gone.back(producer, Sequence(4));
        assert_eq!(gone.explains(producer, Some(Sequence(4)), Sequence(6), now), None);
    }
}
