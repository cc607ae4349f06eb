//! Rate limiting for log lines, so that a retrying client cannot flood a log.

use std::collections::HashMap;
use std::hash::{BuildHasher as _, Hash};
use std::time::Duration;

use tokio::time::Instant;

/// Allows a fixed number of log lines per period, and counts the suppressed events.
#[derive(Debug)]
pub(crate) struct LogRateLimiter {
    max_lines: u32,
    period: Duration,
    period_start: Option<Instant>,
    lines: u32,
    suppressed: u64,
}

impl LogRateLimiter {
    /// Creates a limiter that allows `max_lines` lines per period.
    pub const fn new(max_lines: u32, period: Duration) -> LogRateLimiter {
        LogRateLimiter { max_lines, period, period_start: None, lines: 0, suppressed: 0 }
    }

    /// Records an event. If it may be logged, returns the number of events suppressed since the last line.
    pub fn try_log(&mut self, now: Instant) -> Option<u64> {
        if self.is_period_over(now) {
            (self.period_start, self.lines) = (Some(now), 0);
        }
        if self.lines >= self.max_lines {
            self.suppressed += 1;
            return None;
        }
        self.lines += 1;
        Some(std::mem::take(&mut self.suppressed))
    }

    /// Counts events that were suppressed for another reason.
    pub fn add_suppressed(&mut self, count: u64) {
        self.suppressed += count;
    }

    /// Takes the suppressed count if the period has ended, for callers that report it without waiting for the next
    /// line.
    pub fn take_expired_suppressed(&mut self, now: Instant) -> u64 {
        if self.is_period_over(now) { std::mem::take(&mut self.suppressed) } else { 0 }
    }

    /// Takes the suppressed count, even if the period has not ended.
    pub fn take_suppressed(&mut self) -> u64 {
        std::mem::take(&mut self.suppressed)
    }

    fn is_period_over(&self, now: Instant) -> bool {
        self.period_start.is_none_or(|since| now.duration_since(since) >= self.period)
    }
}

/// A limiter for refused clients, which usually retry. It logs each distinct event once a minute, so that a repeated one
/// neither fills the log nor hides the others. Distinct events have a limit too, which also bounds the memory.
#[derive(Debug)]
pub(crate) struct RefusalLogLimiter {
    distinct: LogRateLimiter,
    /// The time of each recent line, by the hash of its event.
    logged: HashMap<u64, Instant>,
}

impl Default for RefusalLogLimiter {
    fn default() -> RefusalLogLimiter {
        RefusalLogLimiter { distinct: LogRateLimiter::new(20, Duration::from_secs(10)), logged: HashMap::new() }
    }
}

impl RefusalLogLimiter {
    const REPEAT_INTERVAL: Duration = Duration::from_secs(60);

    /// Records an event. If it may be logged, returns the number of events suppressed since the last line.
    pub(crate) fn try_log(&mut self, event: impl Hash, now: Instant) -> Option<u64> {
        let key = self.logged.hasher().hash_one(event);
        let is_recent = |at: Instant| now.duration_since(at) < Self::REPEAT_INTERVAL;
        if self.logged.get(&key).copied().is_some_and(is_recent) {
            self.distinct.add_suppressed(1);
            return None;
        }

        let suppressed = self.distinct.try_log(now)?;
        self.logged.retain(|_, at| is_recent(*at));
        self.logged.insert(key, now);
        Some(suppressed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PERIOD: Duration = Duration::from_secs(10);

    #[test]
    fn logs_the_first_events_and_counts_the_suppressed_ones() {
        let mut limiter = LogRateLimiter::new(20, PERIOD);
        let start = Instant::now();
        let written = (0..1000).filter(|_| limiter.try_log(start).is_some()).count();
        assert_eq!(written, 20);
        assert_eq!(limiter.try_log(start + PERIOD), Some(980));
        assert_eq!(limiter.try_log(start + PERIOD), Some(0));
    }

    #[test]
    fn a_repeated_refusal_is_logged_once_a_minute_and_hides_no_other() {
        let mut limiter = RefusalLogLimiter::default();
        let start = Instant::now();
        let at = |second| start + Duration::from_secs(second);

        let lines = (0..130).filter_map(|second| Some((second, limiter.try_log("repeated", at(second))?)));
        assert_eq!(Vec::from_iter(lines), [(0, 0), (60, 59), (120, 59)]);

        assert!((0..100).all(|_| limiter.try_log("repeated", at(130)).is_none()));
        assert_eq!(limiter.try_log("other", at(130)), Some(109));
    }

    #[test]
    fn distinct_refusals_are_limited_and_forgotten() {
        let mut limiter = RefusalLogLimiter::default();
        let start = Instant::now();

        assert_eq!((0..1000).filter_map(|event| limiter.try_log(event, start)).count(), 20);
        assert_eq!(limiter.try_log(0, start + RefusalLogLimiter::REPEAT_INTERVAL), Some(980));
        assert_eq!(limiter.logged.len(), 1);
    }

    #[test]
    fn reports_the_suppressed_count_after_the_period() {
        let mut limiter = LogRateLimiter::new(1, PERIOD);
        let start = Instant::now();
        assert_eq!([(); 3].map(|()| limiter.try_log(start)), [Some(0), None, None]);
        assert_eq!(
            (
                limiter.take_expired_suppressed(start),
                limiter.take_expired_suppressed(start + PERIOD),
                limiter.take_expired_suppressed(start + PERIOD)
            ),
            (0, 2, 0)
        );
        limiter.add_suppressed(1);
        assert_eq!((limiter.take_suppressed(), limiter.take_suppressed()), (1, 0));
    }
}
