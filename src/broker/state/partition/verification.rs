//! Transaction verification (KIP-890). The coordinator is consulted before a transaction's first batch is appended,
//! because a batch that arrives after the marker would open a hanging transaction.

use std::collections::HashMap;

use logbus_model::{ProducerId, TimestampMs};

/// Number of entries at which expired ones are swept.
const SWEEP_THRESHOLD: usize = 1024;
/// Time after which the coordinator has either responded or never will.
const EXPIRY_MS: i64 = 600_000;

/// A token held from the start of verification until the append. A marker for the producer, or a batch that opens the
/// transaction, invalidates it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct VerificationGuard(u64);

/// The verification guards of a partition.
#[derive(Debug, Default)]
pub struct Verifications {
    open: HashMap<ProducerId, (VerificationGuard, TimestampMs)>,
    last_id: u64,
    sweep_at: usize,
}

impl Verifications {
    /// Starts verification for a producer and returns its guard.
    pub fn begin(&mut self, producer: ProducerId, now: TimestampMs) -> VerificationGuard {
        if self.open.len() >= self.sweep_at.max(SWEEP_THRESHOLD) {
            self.open.retain(|_, (_, since)| now - *since < EXPIRY_MS);
            self.sweep_at = 2 * self.open.len();
        }
        let next = VerificationGuard(self.last_id + 1);
        let (guard, _) = *self.open.entry(producer).or_insert((next, now));
        self.last_id += u64::from(guard == next);
        guard
    }

    /// Returns whether the guard allows appending the transaction's first batch.
    pub fn admits(&self, producer: ProducerId, guard: Option<VerificationGuard>) -> bool {
        guard.is_some() && self.open.get(&producer).map(|(open, _)| *open) == guard
    }

    /// Invalidates the producer's guard, because its transaction was opened or ended.
    pub fn end(&mut self, producer: ProducerId) {
        // This runs for every batch, so skip hashing if no verification is in progress.
        if !self.open.is_empty() {
            self.open.remove(&producer);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: TimestampMs = TimestampMs(1_000);

    #[test]
    fn guard_is_invalid_after_the_transaction_ends() {
        let mut partition = Verifications::default();
        let one = ProducerId(1);
        let other = ProducerId(2);
        let guard = partition.begin(one, NOW);
        assert_eq!(partition.begin(one, NOW), guard, "concurrent verifications share a guard");
        assert!(partition.admits(one, Some(guard)) && !partition.admits(one, None));
        assert!(!partition.admits(other, Some(guard)));
        partition.end(one);
        assert!(!partition.admits(one, Some(guard)));
        let next = partition.begin(one, NOW);
        assert!(partition.admits(one, Some(next)) && !partition.admits(one, Some(guard)));
    }

    #[test]
    fn unused_guards_expire() {
        let mut partition = Verifications::default();
        for id in 0..5_000 {
            partition.begin(ProducerId(id), NOW + id * EXPIRY_MS);
        }
        assert!(partition.open.len() <= SWEEP_THRESHOLD, "{}", partition.open.len());
    }
}
