//! Sums over the last few ticks.

use std::ops::AddAssign;

/// Number of complete ticks that a rate covers.
pub(super) const WINDOW_TICKS: usize = 10;
/// The complete ticks and the current one.
const BUCKETS: usize = WINDOW_TICKS + 1;

/// A ring with one sum per tick.
#[derive(Clone, Debug, Default)]
pub(super) struct Window<T> {
    buckets: [T; BUCKETS],
    /// The latest tick that was added to. Later ticks have no bucket yet.
    latest: u64,
}

impl<T: Copy + Default + AddAssign> Window<T> {
    /// Adds to the current tick, which must not be earlier than in the last call.
    pub(super) fn add(&mut self, now: u64, value: T) {
        for tick in (self.latest + 1..=now).take(BUCKETS) {
            self.buckets[tick as usize % BUCKETS] = T::default();
        }
        self.latest = now;
        self.buckets[now as usize % BUCKETS] += value;
    }

    /// Adds every tick of another window.
    pub(super) fn merge(&mut self, now: u64, other: &Window<T>) {
        self.add(now, T::default());
        for tick in now.saturating_sub(WINDOW_TICKS as u64)..=other.latest {
            self.buckets[tick as usize % BUCKETS] += other.buckets[tick as usize % BUCKETS];
        }
    }

    /// Returns the sum of the complete ticks.
    pub(super) fn complete(&self, now: u64) -> T {
        self.sum(now, now)
    }

    /// Returns the sum of the complete ticks and the current one.
    pub(super) fn so_far(&self, now: u64) -> T {
        self.sum(now, now + 1)
    }

    fn sum(&self, now: u64, until: u64) -> T {
        let mut sum = T::default();
        for tick in now.saturating_sub(WINDOW_TICKS as u64)..until.min(self.latest + 1) {
            sum += self.buckets[tick as usize % BUCKETS];
        }
        sum
    }

    /// Returns the latest tick that was added to.
    pub(super) const fn latest(&self) -> u64 {
        self.latest
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_counts_for_ten_complete_ticks() {
        let mut window = Window::<u64>::default();
        window.add(100, 7);
        assert_eq!([100, 101, 110, 111, 5_000].map(|now| window.complete(now)), [0, 7, 7, 0, 0]);
        assert_eq!(window.so_far(100), 7);
        // This tick reuses the bucket.
        window.add(111, 1);
        assert_eq!(window.complete(112), 1);
    }

    #[test]
    fn merging_keeps_the_age_of_each_value() {
        let mut sum = Window::<u64>::default();
        let mut other = Window::<u64>::default();
        sum.add(3, 1_000);
        [(12, 100), (15, 10), (20, 1)].into_iter().for_each(|(tick, value)| other.add(tick, value));
        sum.merge(23, &other);
        assert_eq!([23, 26, 31].map(|now| sum.complete(now)), [11, 1, 0]);
    }
}
