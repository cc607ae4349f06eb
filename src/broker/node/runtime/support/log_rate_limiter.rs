//! Rate limiting for log lines, so that a retrying client cannot flood a log.

use std::time::Duration;

use tokio::time::Instant;

/// Allows a fixed number of log lines per period, and counts the suppressed events.
#[derive(Debug)]
pub struct LogRateLimiter {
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
