//! One quantity over time: the last hour in steps of 15 seconds, and the last day in steps of 5 minutes.

use std::collections::VecDeque;

use serde::Serialize;

/// The step of the recent values, which is also the sampling interval.
pub(crate) const FINE_STEP_MS: i64 = 15_000;
const COARSE_STEP_MS: i64 = 300_000;
const FINE_LEN: usize = 240;
const COARSE_LEN: usize = 288;

/// Values at equal steps, for a chart.
#[derive(Debug, PartialEq, Serialize)]
pub(crate) struct Points {
    /// The time of the first value, in milliseconds since the epoch.
    start: i64,
    step_ms: i64,
    /// The values, with `None` where there was no data.
    values: Vec<Option<f32>>,
}

/// A series in both resolutions.
#[derive(Debug, Default, PartialEq)]
pub(super) struct Series {
    pub(super) fine: Track<FINE_STEP_MS, FINE_LEN>,
    pub(super) coarse: Track<COARSE_STEP_MS, COARSE_LEN>,
    /// Number of samples in the last coarse step.
    pub(super) samples: u8,
}

impl Series {
    /// Adds a sample. A coarse step holds the mean of its samples if `is_rate`, and otherwise their peak.
    pub(super) fn push(&mut self, at: i64, value: f64, is_rate: bool) {
        let value = value as f32;
        self.fine.set(at, value);
        let before = self.coarse.get(at.div_euclid(COARSE_STEP_MS));
        self.samples = if before.is_some() { self.samples.saturating_add(1) } else { 1 };
        let combined = match before {
            None => value,
            Some(mean) if is_rate => mean + (value - mean) / f32::from(self.samples),
            Some(peak) => peak.max(value),
        };
        self.coarse.set(at, combined);
    }

    /// Returns the time of the last sample, rounded down.
    pub(super) const fn last_time(&self) -> i64 {
        self.fine.last_step.saturating_mul(FINE_STEP_MS)
    }

    /// Returns whether samples have stopped for longer than a short outage explains.
    pub(super) const fn has_ended(&self, now: i64) -> bool {
        now - self.last_time() > COARSE_STEP_MS
    }

    /// Returns the values of the `span_ms` before `now`, in the finest resolution that covers them.
    pub(super) fn points(&self, span_ms: i64, now: i64) -> Points {
        let is_recent = span_ms <= FINE_STEP_MS * FINE_LEN as i64;
        if is_recent { self.fine.points(span_ms, now) } else { self.coarse.points(span_ms, now) }
    }
}

/// At most `LEN` values that are `STEP_MS` apart. NaN marks a gap.
#[derive(Debug, Default)]
pub(super) struct Track<const STEP_MS: i64, const LEN: usize> {
    /// The number of the last value's step, counted from the epoch.
    pub(super) last_step: i64,
    pub(super) values: VecDeque<f32>,
}

impl<const STEP_MS: i64, const LEN: usize> Track<STEP_MS, LEN> {
    /// Restores a track, unless it is longer than any that could have been saved.
    pub(super) fn restore(last_step: i64, values: VecDeque<f32>) -> Option<Self> {
        (values.len() <= LEN && (0..i64::MAX / STEP_MS).contains(&last_step)).then_some(Track { last_step, values })
    }

    fn get(&self, step: i64) -> Option<f32> {
        let age = usize::try_from(self.last_step - step).ok()?;
        let index = self.values.len().checked_sub(age + 1)?;
        self.values.get(index).copied().filter(|value| !value.is_nan())
    }

    fn set(&mut self, at: i64, value: f32) {
        let step = at.div_euclid(STEP_MS);
        let distance = usize::try_from(step.abs_diff(self.last_step)).unwrap_or(usize::MAX);
        if step <= self.last_step {
            // Replace the value. If the clock was set back, also drop those that now lie in the future.
            self.values.truncate(self.values.len().saturating_sub(distance.saturating_add(1)));
        } else if distance >= LEN || self.values.is_empty() {
            self.values.clear();
        } else {
            (1..distance).for_each(|_| self.append(f32::NAN));
        }
        self.append(value);
        self.last_step = step;
    }

    fn append(&mut self, value: f32) {
        if self.values.len() == LEN {
            self.values.pop_front();
        } else if self.values.len() == self.values.capacity() {
            // Doubling beyond `LEN` would nearly double the memory of the whole history.
            self.values.reserve_exact(self.values.len().max(8).min(LEN - self.values.len()));
        }
        self.values.push_back(value);
    }

    fn points(&self, span_ms: i64, now: i64) -> Points {
        let last = now.div_euclid(STEP_MS);
        let first = last - (span_ms / STEP_MS).clamp(1, LEN as i64);
        Points { start: first * STEP_MS, step_ms: STEP_MS, values: (first..=last).map(|step| self.get(step)).collect() }
    }
}

impl<const STEP_MS: i64, const LEN: usize> PartialEq for Track<STEP_MS, LEN> {
    /// Compares bits, so that gaps are equal.
    fn eq(&self, other: &Self) -> bool {
        let bits = |track: &Self| track.values.iter().map(|value| value.to_bits()).collect::<Vec<_>>();
        self.last_step == other.last_step && bits(self) == bits(other)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn series(samples: &[(i64, f64)], is_rate: bool) -> Series {
        let mut series = Series::default();
        samples.iter().for_each(|(seconds, value)| series.push(seconds * 1000, *value, is_rate));
        series
    }

    #[test]
    fn a_time_without_samples_is_a_gap_and_not_a_zero() {
        let points = series(&[(15, 1.0), (60, 4.0)], true).points(60_000, 75_000);
        assert_eq!((points.start, points.values), (15_000, vec![Some(1.0), None, None, Some(4.0), None]));
    }

    #[test]
    fn long_steps_keep_the_mean_of_a_rate_and_the_peak_of_a_lag() {
        let samples = [(300, 1.0), (315, 8.0), (330, 3.0), (600, 2.0)];
        let last_two = |is_rate| series(&samples, is_rate).points(86_400_000, 600_000).values.split_off(287);
        assert_eq!((last_two(true), last_two(false)), (vec![Some(4.0), Some(2.0)], vec![Some(8.0), Some(2.0)]));
    }

    #[test]
    fn memory_stops_growing_after_a_day() {
        let series = series(&(0..20_000).map(|n| (n * 15, 1.0)).collect::<Vec<_>>(), true);
        assert_eq!((series.fine.values.capacity(), series.coarse.values.capacity()), (FINE_LEN, COARSE_LEN));
    }

    #[test]
    fn a_clock_that_is_set_back_keeps_the_past() {
        let points = series(&[(15, 1.0), (30, 2.0), (45, 3.0), (30, 9.0)], true).points(30_000, 45_000);
        assert_eq!(points.values, [Some(1.0), Some(9.0), None]);
    }
}
