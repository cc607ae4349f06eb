//! Sliding-window rate measurement and throttle time calculation (Kafka's `Rate`, `SampledStat` and `QuotaUtils`).

use std::collections::VecDeque;

use logbus_model::TimestampMs;

/// The quota window: `quota.window.num` samples of `quota.window.size.seconds` each.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Span {
    samples: usize,
    sample_ms: i64,
}

impl Span {
    /// Creates a window of at least one sample of at least one second.
    pub fn new(samples: i32, seconds: i32) -> Span {
        Span { samples: usize::try_from(samples).unwrap_or(1).max(1), sample_ms: i64::from(seconds.max(1)) * 1_000 }
    }

    /// Returns the sample length in milliseconds, which is the maximum throttle time for request and connection quotas.
    pub const fn sample_ms(self) -> i64 {
        self.sample_ms
    }

    /// Returns the window length in milliseconds.
    pub(crate) const fn ms(self) -> i64 {
        self.samples as i64 * self.sample_ms
    }

    /// Returns the seconds of quota that can be used in one burst without throttling: all samples except the current
    /// one.
    pub fn burst_seconds(self) -> f64 {
        (self.samples - 1) as f64 * self.sample_ms as f64 / 1e3
    }
}

#[derive(Clone, Copy, Debug)]
struct Sample {
    start: TimestampMs,
    last: TimestampMs,
    used: f64,
}

/// Usage samples over the quota window.
#[derive(Clone, Debug, Default)]
pub struct Window {
    /// Oldest first.
    samples: VecDeque<Sample>,
}

impl Window {
    /// Records usage. A negative value reverts earlier usage.
    pub fn add(&mut self, span: Span, used: f64, now: TimestampMs) {
        match self.samples.back_mut().filter(|sample| now - sample.start < span.sample_ms) {
            Some(sample) => {
                sample.used += used;
                sample.last = now;
            }
            None => {
                // Keep one extra sample, because the oldest may overlap the window.
                if self.samples.len() > span.samples {
                    self.samples.pop_front();
                }
                self.samples.push_back(Sample { start: now, last: now, used });
            }
        }
    }

    /// Drops expired samples and returns the milliseconds that the rest cover. The result is at least the length of all
    /// complete samples, so that a new client's rate is not overestimated.
    fn window_ms(&mut self, span: Span, now: TimestampMs) -> i64 {
        self.samples.retain(|sample| now - sample.last < span.ms());
        let passed = self.samples.front().map_or(0, |oldest| now - oldest.start);
        let missing = (span.samples as i64 - 1 - passed / span.sample_ms).max(0);
        (passed + missing * span.sample_ms).max(1)
    }

    /// Returns whether there was no usage in the window.
    pub fn is_idle(&self, span: Span, now: TimestampMs) -> bool {
        self.samples.back().is_none_or(|newest| now - newest.last >= span.ms())
    }

    /// Returns the usage per second.
    pub(crate) fn rate(&mut self, span: Span, now: TimestampMs) -> f64 {
        let ms = self.window_ms(span, now);
        self.samples.iter().map(|sample| sample.used).sum::<f64>() * 1e3 / ms as f64
    }

    /// Returns the idle time in milliseconds that brings the rate down to `bound`, or zero if it is not above it.
    pub fn delay_ms(&mut self, span: Span, bound: f64, now: TimestampMs) -> i64 {
        let rate = self.rate(span, now);
        if rate <= bound {
            return 0;
        }
        ((rate - bound) / bound * self.window_ms(span, now) as f64).round() as i64
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Kafka's default window.
    const SPAN: Span = Span { samples: 11, sample_ms: 1_000 };

    fn at(ms: i64) -> TimestampMs {
        TimestampMs(1_700_000_000_000 + ms)
    }

    #[test]
    fn allows_a_ten_second_burst_then_throttles() {
        let mut window = Window::default();
        window.add(SPAN, 10_000.0, at(0));
        assert_eq!(window.delay_ms(SPAN, 1_000.0, at(0)), 0, "{window:?}");
        window.add(SPAN, 5_000.0, at(0));
        assert_eq!(window.delay_ms(SPAN, 1_000.0, at(0)), 5_000);
        assert_eq!(window.delay_ms(SPAN, 1_000.0, at(5_000)), 5_000, "a burst counts while it is in the window");
        assert_eq!(window.delay_ms(SPAN, 1_000.0, at(11_000)), 0);
    }

    #[test]
    fn honoring_throttle_times_keeps_the_rate_at_the_bound() {
        let mut window = Window::default();
        let mut now = 0;
        let mut used = 0.0;
        while now < 1_000_000 {
            window.add(SPAN, 700.0, at(now));
            used += 700.0;
            now += window.delay_ms(SPAN, 1_000.0, at(now)).max(1);
        }
        let rate = used / (now as f64 / 1e3);
        assert!((980.0..=1_020.0).contains(&rate), "{rate} per second");
    }

    #[test]
    fn drops_reverted_and_expired_usage() {
        let mut window = Window::default();
        window.add(SPAN, 50_000.0, at(0));
        window.add(SPAN, 1_000.0, at(10));
        window.add(SPAN, -1_000.0, at(10));
        assert_eq!(window.delay_ms(SPAN, 5_000.0, at(10)), 0);
        assert!(window.rate(SPAN, at(10_500)) > 4_000.0);
        assert_eq!(window.rate(SPAN, at(11_010)), 0.0);
        assert!(window.samples.is_empty());
    }

    #[test]
    fn sample_count_is_bounded() {
        let mut window = Window::default();
        (0..1_000).for_each(|i| window.add(SPAN, 1.0, at(i * 700)));
        assert!(window.samples.len() <= 12, "{}", window.samples.len());
    }
}
