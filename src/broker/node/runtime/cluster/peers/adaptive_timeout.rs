//! The timeout of requests that wait for the peer's disk, and are safe to repeat.
//!
//! Behind a proxy, a dead connection looks like a slow disk. A short timeout replaces the connection quickly, and one that
//! grows lets the slow disk finish.

use std::time::Duration;

/// A timeout of twice the time that the last request took, within limits.
#[derive(Debug)]
pub(crate) struct AdaptiveTimeout {
    min: Duration,
    max: Duration,
    last_request: Duration,
}

impl AdaptiveTimeout {
    /// If the limits conflict, `max` applies.
    pub(crate) const fn new(min: Duration, max: Duration) -> AdaptiveTimeout {
        AdaptiveTimeout { min, max, last_request: Duration::ZERO }
    }

    /// Returns the timeout of the next request.
    pub(crate) fn get(&self) -> Duration {
        (self.last_request * 2).max(self.min).min(self.max)
    }

    /// Records the time until a request got its response, or failed.
    pub(crate) const fn record(&mut self, time: Duration) {
        self.last_request = time;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_doubles_while_requests_time_out_and_is_short_again_after_a_quick_response() {
        let mut timeout = AdaptiveTimeout::new(Duration::from_secs(5), Duration::from_secs(30));
        for seconds in [5, 10, 20, 30, 30] {
            assert_eq!(timeout.get(), Duration::from_secs(seconds));
            timeout.record(timeout.get());
        }

        timeout.record(Duration::from_millis(500));
        assert_eq!(timeout.get(), Duration::from_secs(5));
    }
}
