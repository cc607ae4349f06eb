//! Rate limiting for log lines, so that a retrying client cannot flood a log.

use std::time::Duration;

use tokio::time::Instant;

/// Allows a fixed number of log lines per period, and counts the suppressed events.
#[derive(Debug)]
pub struct Ration {
    most: u32,
    period: Duration,
    since: Option<Instant>,
    taken: u32,
    left_out: u64,
}

impl Ration {
    /// Creates a limiter that allows `max_lines` lines per period.
    pub const fn new(most: u32, period: Duration) -> Ration {
        Ration { most, period, since: None, taken: 0, left_out: 0 }
    }

    /// Records an event. If it may be logged, returns the number of events suppressed since the last line.
    pub fn take(&mut self, now: Instant) -> Option<u64> {
        if self.is_over(now) {
            (self.since, self.taken) = (Some(now), 0);
        }
        if self.taken >= self.most {
            self.left_out += 1;
            return None;
        }
        self.taken += 1;
        Some(std::mem::take(&mut self.left_out))
    }

    /// Counts events that were suppressed for another reason.
    pub fn leave_out(&mut self, count: u64) {
        self.left_out += count;
    }

    /// Takes the suppressed count if the period has ended, for callers that report it without waiting for the next
    /// line.
    pub fn owed(&mut self, now: Instant) -> u64 {
        if self.is_over(now) { std::mem::take(&mut self.left_out) } else { 0 }
    }

    /// Takes the suppressed count, even if the period has not ended.
    pub fn settle(&mut self) -> u64 {
        std::mem::take(&mut self.left_out)
    }

    fn is_over(&self, now: Instant) -> bool {
        self.since.is_none_or(|since| now.duration_since(since) >= self.period)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PERIOD: Duration = Duration::from_secs(10);

    #[test]
    fn logs_the_first_events_and_counts_the_suppressed_ones() {
        let (mut ration, start) = (Ration::new(20, PERIOD), Instant::now());
        let written = (0..1000).filter(|_| ration.take(start).is_some()).count();
        assert_eq!(written, 20);
        assert_eq!(ration.take(start + PERIOD), Some(980));
        assert_eq!(ration.take(start + PERIOD), Some(0));
    }

    #[test]
    fn reports_the_suppressed_count_after_the_period() {
        let (mut ration, start) = (Ration::new(1, PERIOD), Instant::now());
        assert_eq!([(); 3].map(|()| ration.take(start)), [Some(0), None, None]);
        assert_eq!((ration.owed(start), ration.owed(start + PERIOD), ration.owed(start + PERIOD)), (0, 2, 0));
        ration.leave_out(1);
        assert_eq!((ration.settle(), ration.settle()), (1, 0));
    }
}
