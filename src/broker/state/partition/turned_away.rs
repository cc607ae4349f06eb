//! Batches of idempotent producers that were turned away for now, as the partition had another leader, too few replicas or
//! no room. What their producers have sent behind them is out of order until they are back, and is turned away with them: a
//! client that is told of a gap may begin a new epoch, and writes a second time what it has no answer for.

use std::collections::HashMap;

use logbus_model::{ErrorCode, ProducerId, Sequence, TimestampMs};

/// Producers that are remembered at most: a partition that turns away more begins anew, and tells some of a gap.
const MOST: usize = 4_096;
/// A producer sends again within a second. One that has not by then has given its batch up, and the gap is one.
const LASTS_MS: i64 = 10_000;
/// Batches of one producer that are remembered at most: it has five under way.
const MOST_BATCHES: usize = 16;

/// The batches of each producer that were turned away, and why. Any of them may be the one that is missing: the first may stand in
/// the log already, from an earlier leader whose answer did not come.
#[derive(Debug, Default)]
pub struct TurnedAway(HashMap<ProducerId, Vec<Gone>>);

#[derive(Clone, Copy, Debug)]
struct Gone {
    first: Sequence,
    why: ErrorCode,
    /// When it was turned away for the last time.
    at: TimestampMs,
}

impl TurnedAway {
    /// A batch that begins with this sequence was turned away.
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

    /// Why the batch that begins with `got` is out of order, if the one that is missing before it was turned away. Then this one
    /// is turned away, too.
    pub fn explains(
        &mut self,
        producer: ProducerId,
        missing: Option<Sequence>,
        got: Sequence,
        now: TimestampMs,
    ) -> Option<ErrorCode> {
        let mut awaited = self.0.get(&producer)?.iter().filter(|gone| now - gone.at <= LASTS_MS);
        let why = awaited.find(|gone| missing.is_none_or(|missing| missing == gone.first))?.why;
        // Where any batch explains it, it would go on to explain itself for good.
        if missing.is_some() {
            self.note(producer, got, why, now);
        }
        Some(why)
    }

    /// The producer's batch that begins with this sequence was taken: only those behind it are still awaited, and none after a
    /// marker, which has no sequence.
    #[inline]
    pub fn back(&mut self, producer: ProducerId, taken: Sequence) {
        // Asked for every batch: without a hash where nobody was turned away.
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

/// Whether `one` comes after `other`; sequences begin anew after `i32::MAX`.
fn is_behind(one: Sequence, other: Sequence) -> bool {
    (1..i32::MAX / 2).contains(&(one.get().wrapping_sub(other.get()) & i32::MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn batches_stay_awaited_where_sequences_begin_anew() {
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
    fn what_is_out_of_order_is_told_why_the_batch_before_it_was_turned_away() {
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
            "it was given up"
        );
        gone.back(producer, Sequence(4));
        assert_eq!(gone.explains(producer, Some(Sequence(4)), Sequence(6), now), None);
    }
}
