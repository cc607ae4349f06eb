//! Computes produce rates from offsets and timestamps alone.

use std::time::Duration;

use logbus_client::FoundOffset;
use logbus_model::TimestampMs;

/// The offsets of a partition that determine its rate.
#[derive(Clone, Copy, Debug)]
pub struct Written {
    /// The log start offset.
    pub start: i64,
    /// The log end offset.
    pub end: i64,
    /// The first record in the window. Its offset is -1 if there is none.
    pub first: FoundOffset,
}

impl Written {
    /// Returns the age of the partition's oldest record, or `None` if that is older than the window.
    fn since_first(&self, now: TimestampMs) -> Option<Duration> {
        let is_whole = self.first.offset >= 0 && self.first.offset <= self.start && self.first.timestamp >= 0;
        is_whole.then(|| Duration::from_millis(u64::try_from(now.0 - self.first.timestamp).unwrap_or(0)))
    }

    const fn is_empty(&self) -> bool {
        self.end <= self.start
    }
}

/// Returns each partition's records per second over the last `window`, and the time that was actually measured. That
/// time is shorter if the topic is newer than the window, or if retention has deleted part of it.
pub fn rates(logs: &[Written], now: TimestampMs, window: Duration) -> (Vec<f64>, Duration) {
    // A partition that got its first record late is as old as the rest of the topic.
    let ages = logs.iter().filter(|log| !log.is_empty()).map(|log| log.since_first(now).unwrap_or(window));
    let topic_age = ages.max().unwrap_or(window).min(window).max(Duration::from_secs(1));
    let rate = |log: &Written| {
        if log.first.offset < 0 {
            return 0.0;
        }
        // If retention has shortened this partition, divide by its own shorter time.
        let own = log.since_first(now).filter(|_| log.start > 0);
        let time = own.unwrap_or(topic_age).clamp(Duration::from_secs(1), window.max(Duration::from_secs(1)));
        (log.end - log.first.offset).max(0) as f64 / time.as_secs_f64()
    };
    (logs.iter().map(rate).collect(), topic_age)
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: TimestampMs = TimestampMs(36_000_000);
    const HOUR: Duration = Duration::from_secs(3_600);

    fn log(start: i64, end: i64, first: i64, seconds_ago: i64) -> Written {
        let first = FoundOffset { offset: first, timestamp: NOW.0 - seconds_ago * 1_000, leader_epoch: 0 };
        Written { start, end, first }
    }

    fn measure(logs: &[Written]) -> (Vec<f64>, u64) {
        let (rates, over) = rates(logs, NOW, HOUR);
        (rates, over.as_secs())
    }

    #[test]
    fn a_topic_newer_than_the_window_uses_its_age() {
        assert_eq!(measure(&[log(0, 5_400, 0, 540)]), (vec![10.0], 540));
        assert_eq!(measure(&[log(0, 7_200, 3_600, 3_599)]), (vec![1.0], 3_600), "older records exist");
        // One of its partitions got its first record ten seconds ago.
        assert_eq!(measure(&[log(0, 5_400, 0, 540), log(0, 54, 0, 10)]), (vec![10.0, 0.1], 540));
        assert_eq!(measure(&[log(0, 36, 0, 5), log(0, 9, -1, 0)]), (vec![0.01, 0.0], 3_600), "the other is older");
    }

    #[test]
    fn a_log_shortened_by_retention_uses_its_remaining_time() {
        assert_eq!(measure(&[log(1_000, 13_000, 1_000, 120)]).0, [100.0], "two minutes are left");
        assert_eq!(measure(&[log(1_000, 13_000, 1_000, 120), log(0, 7_200, 3_600, 3_599)]).0, [100.0, 1.0]);
        assert_eq!(measure(&[log(5, 5, -1, 0)]), (vec![0.0], 3_600));
    }
}
