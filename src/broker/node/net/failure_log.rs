//! Rate limiting for connection failure logs, so that a retrying client cannot flood the log.

use std::collections::HashMap;
use std::hash::{BuildHasher as _, Hash};
use std::time::Duration;

use tokio::time::Instant;

/// Maximum number of lines per [`WINDOW`].
const MAX_LINES: u32 = 10;
const WINDOW: Duration = Duration::from_secs(60);
/// Minimum interval between two lines for the same cause.
const REPEAT_AFTER: Duration = Duration::from_secs(600);

/// Decides which failures are logged and counts the suppressed ones.
#[derive(Debug, Default)]
pub(super) struct FailureLogLimiter {
    window_start: Option<Instant>,
    lines: u32,
    suppressed: u64,
    /// When each recent cause was logged, by its hash. The line limit bounds the size.
    logged: HashMap<u64, Instant>,
}

impl FailureLogLimiter {
    /// Records a failure. If it should be logged, returns the number of failures suppressed since the last line.
    pub(super) fn record(&mut self, now: Instant) -> Option<u64> {
        if self.window_start.is_none_or(|since| now >= since + WINDOW) {
            (self.window_start, self.lines) = (Some(now), 0);
        }
        if self.lines == MAX_LINES {
            self.suppressed += 1;
            return None;
        }
        self.lines += 1;
        Some(std::mem::take(&mut self.suppressed))
    }

    /// Like [`FailureLogLimiter::record`], but logs each cause once per [`REPEAT_AFTER`]. A client that retries forever
    /// then neither fills the log nor uses up the lines of other clients.
    pub(super) fn record_once(&mut self, cause: impl Hash, now: Instant) -> Option<u64> {
        let cause = self.logged.hasher().hash_one(cause);
        self.logged.retain(|_, logged| now < *logged + REPEAT_AFTER);
        if self.logged.contains_key(&cause) {
            self.suppressed += 1;
            return None;
        }
        let suppressed = self.record(now)?;
        self.logged.insert(cause, now);
        Some(suppressed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_repeated_cause_is_logged_once_in_ten_minutes_and_does_not_hide_others() {
        let start = Instant::now();
        let mut limiter = FailureLogLimiter::default();
        assert_eq!((0..100).filter_map(|_| limiter.record_once("old client", start)).count(), 1);
        assert_eq!(limiter.record_once("other client", start), Some(99));
        assert_eq!(limiter.record_once("old client", start + WINDOW), None);
        assert_eq!(limiter.record_once("old client", start + REPEAT_AFTER), Some(1));
        assert_eq!((0..100).filter_map(|client| limiter.record_once(client, start + REPEAT_AFTER)).count(), 9);
    }

    #[test]
    fn logs_the_first_failures_and_counts_the_suppressed_ones() {
        let start = Instant::now();
        let mut limiter = FailureLogLimiter::default();
        let logged = (0..25).filter(|_| limiter.record(start).is_some()).count();
        assert_eq!(logged, 10);
        assert_eq!(limiter.record(start + WINDOW), Some(15));
        assert_eq!(limiter.record(start + WINDOW), Some(0));
    }
}
