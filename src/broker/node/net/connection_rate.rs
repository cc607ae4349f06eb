//! Limits the connection creation rate (`max.connection.creation.rate`).

use std::time::Duration;

use logbus_model::TimestampMs;
use logbus_state::quotas::{Span, Window};

/// Computes the delay for each new connection, using the same window as the other quotas.
#[derive(Debug)]
pub(super) struct ConnectionRateLimiter {
    span: Span,
    /// Connections per second. `None` means unlimited.
    rate: Option<u32>,
    window: Window,
}

impl ConnectionRateLimiter {
    pub(super) fn new(span: Span, rate: Option<u32>) -> ConnectionRateLimiter {
        ConnectionRateLimiter { span, rate, window: Window::default() }
    }

    pub(super) fn set_rate(&mut self, rate: Option<u32>) {
        self.rate = rate;
    }

    /// Records a connection and returns its delay, which is at most one sample long.
    pub(super) fn record(&mut self, now: TimestampMs) -> Duration {
        let Some(rate) = self.rate else { return Duration::ZERO };
        self.window.add(self.span, 1.0, now);
        let wait = self.window.delay_ms(self.span, f64::from(rate), now).min(self.span.sample_ms());
        Duration::from_millis(wait.unsigned_abs())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn waits(limiter: &mut ConnectionRateLimiter, connections: usize, at: i64) -> Vec<u128> {
        (0..connections).map(|_| limiter.record(TimestampMs(at)).as_millis()).collect()
    }

    #[test]
    fn allows_a_ten_second_burst_and_then_throttles() {
        let mut limiter = ConnectionRateLimiter::new(Span::new(11, 1), Some(10));
        assert_eq!(waits(&mut limiter, 102, 0), [[0; 100].as_slice(), &[100, 200]].concat());
        assert_eq!(waits(&mut limiter, 1, 12_000), [0], "no delay after the window has passed");
    }

    #[test]
    fn does_not_throttle_without_a_rate() {
        let mut limiter = ConnectionRateLimiter::new(Span::new(2, 1), None);
        assert_eq!(waits(&mut limiter, 1000, 0), [0; 1000]);
        limiter.set_rate(Some(1));
        assert_eq!(waits(&mut limiter, 3, 0), [0, 1_000, 1_000], "the delay is at most one second");
    }
}
