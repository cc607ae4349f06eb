//! A lock-free latency histogram and its snapshots.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// Buckets per doubling. This bounds the error of a quantile to 25%.
const STEPS: usize = 4;
/// Number of doublings above the first four microseconds. Durations over a minute go into the last bucket.
const DOUBLINGS: usize = 24;
const BUCKETS: usize = STEPS + STEPS * DOUBLINGS;

/// A histogram of durations with microsecond resolution.
#[derive(Debug)]
pub struct Durations {
    counts: [AtomicU64; BUCKETS],
    micros: AtomicU64,
}

impl Default for Durations {
    fn default() -> Durations {
        Durations { counts: [const { AtomicU64::new(0) }; BUCKETS], micros: AtomicU64::new(0) }
    }
}

impl Durations {
    /// Records a duration.
    #[inline]
    pub fn add(&self, duration: Duration) {
        let micros = u64::try_from(duration.as_micros()).unwrap_or(u64::MAX >> 16);
        self.counts[bucket_of(micros)].fetch_add(1, Ordering::Relaxed);
        self.micros.fetch_add(micros, Ordering::Relaxed);
    }
}

#[inline]
fn bucket_of(micros: u64) -> usize {
    if micros < STEPS as u64 {
        return micros as usize;
    }
    let doubling = micros.ilog2() as usize - 2;
    let step = (micros >> doubling) as usize % STEPS;
    (STEPS + doubling * STEPS + step).min(BUCKETS - 1)
}

/// Returns the exclusive upper bound of a bucket, in microseconds.
const fn upper_bound(bucket: usize) -> u64 {
    match bucket.checked_sub(STEPS) {
        None => bucket as u64 + 1,
        Some(above) => ((STEPS + above % STEPS + 1) as u64) << (above / STEPS),
    }
}

/// A snapshot of one or more histograms.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DurationsSnapshot {
    counts: [u64; BUCKETS],
    micros: u64,
}

impl Default for DurationsSnapshot {
    fn default() -> DurationsSnapshot {
        DurationsSnapshot { counts: [0; BUCKETS], micros: 0 }
    }
}

impl DurationsSnapshot {
    /// Adds the current counts of a histogram.
    pub fn read(&mut self, durations: &Durations) {
        for (sum, count) in self.counts.iter_mut().zip(&durations.counts) {
            *sum += count.load(Ordering::Relaxed);
        }
        self.micros += durations.micros.load(Ordering::Relaxed);
    }

    /// Pads the snapshot with zero durations until it has `count` samples.
    pub fn pad_with_zeros(&mut self, count: u64) {
        self.counts[0] += count.saturating_sub(self.count());
    }

    /// Returns the number of samples.
    pub fn count(&self) -> u64 {
        self.counts.iter().sum()
    }

    /// Returns the sum of the samples.
    pub const fn sum(&self) -> Duration {
        Duration::from_micros(self.micros)
    }

    /// Returns the samples recorded since an earlier snapshot.
    #[must_use]
    pub fn since(&self, earlier: &DurationsSnapshot) -> DurationsSnapshot {
        let mut rest = self.clone();
        for (count, before) in rest.counts.iter_mut().zip(&earlier.counts) {
            *count = count.saturating_sub(*before);
        }
        rest.micros = rest.micros.saturating_sub(earlier.micros);
        rest
    }

    /// Returns an upper bound for the given quantile, or `None` if there are no samples.
    pub fn quantile(&self, quantile: f64) -> Option<Duration> {
        let rank = ((self.count() as f64 * quantile).ceil() as u64).max(1);
        let mut seen = 0;
        let found = self.counts.iter().position(|count| {
            seen += count;
            seen >= rank
        });
        found.map(|bucket| Duration::from_micros(upper_bound(bucket) - 1))
    }

    /// Returns cumulative counts for each power of two of microseconds from 64 µs to 33 s, as `(limit, count)`.
    pub fn by_limit(&self) -> impl Iterator<Item = (Duration, u64)> {
        (6..=25).map(|doublings| {
            let limit = 1 << doublings;
            let below = self.counts.iter().enumerate().filter(|(bucket, _)| upper_bound(*bucket) <= limit);
            (Duration::from_micros(limit), below.map(|(_, count)| count).sum())
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn snapshot_of(micros: impl IntoIterator<Item = u64>) -> DurationsSnapshot {
        let durations = Durations::default();
        let mut spread = DurationsSnapshot::default();
        micros.into_iter().for_each(|micros| durations.add(Duration::from_micros(micros)));
        spread.read(&durations);
        spread
    }

    #[test]
    fn bucket_bound_is_within_a_quarter_of_the_duration() {
        for micros in (0..100_000).chain([1 << 20, (1 << 24) - 1]) {
            let end = upper_bound(bucket_of(micros));
            assert!(micros < end && end <= micros + 1 + micros / 4, "{micros} {end}");
        }
        assert_eq!(bucket_of(u64::MAX), BUCKETS - 1);
    }

    #[test]
    fn computes_quantiles_since_an_earlier_snapshot() {
        let (earlier, now) =
            (snapshot_of(vec![5_000_000; 1000]), snapshot_of([vec![5_000_000; 1000], (1..=1000).collect()].concat()));
        let new = now.since(&earlier);
        assert_eq!((new.count(), new.sum()), (1000, Duration::from_micros(500_500)));
        for (quantile, expected) in [(0.5, 500.0), (0.99, 990.0), (0.999, 999.0)] {
            let found = new.quantile(quantile).unwrap().as_micros() as f64;
            assert!((expected..expected * 1.25).contains(&found), "{quantile}: {found}");
        }
        assert_eq!(DurationsSnapshot::default().quantile(0.5), None);
    }

    #[test]
    fn counts_by_limit_are_cumulative() {
        let found: Vec<_> = snapshot_of([10, 63, 64, 200, 90_000_000]).by_limit().collect();
        assert_eq!(
            found[..3].iter().map(|(limit, n)| (limit.as_micros(), *n)).collect::<Vec<_>>(),
            [(64, 2), (128, 3), (256, 4)]
        );
        assert_eq!(found.last().unwrap().1, 4);
    }
}
