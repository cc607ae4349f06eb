//! The client's retry policy.

use std::time::{Duration, Instant};

use super::ClientConfig;

/// Exponential backoff with 20% jitter, a maximum delay and a deadline.
#[derive(Debug)]
pub struct Backoff {
    next: Duration,
    max: Duration,
    deadline: Instant,
    rng_state: u64,
}

impl Backoff {
    /// Creates a backoff whose deadline is the client's API timeout.
    pub fn new(config: &ClientConfig) -> Backoff {
        Backoff::within(config, config.api_timeout)
    }

    /// Creates a backoff whose deadline is `time` from now.
    pub fn within(config: &ClientConfig, time: Duration) -> Backoff {
        Backoff {
            next: config.retry_backoff,
            max: config.retry_backoff_max,
            deadline: Instant::now() + time,
            rng_state: seed(),
        }
    }

    /// Returns the time left until the deadline.
    pub(crate) fn left(&self) -> Duration {
        self.deadline.saturating_duration_since(Instant::now())
    }

    /// Sleeps until the next attempt. Returns `false` without sleeping if the deadline would pass first.
    pub async fn pause(&mut self) -> bool {
        let wait = self.next_delay();
        if wait >= self.left() {
            return false;
        }
        tokio::time::sleep(wait).await;
        true
    }

    fn next_delay(&mut self) -> Duration {
        let percent = 80 + (next_random(&mut self.rng_state) % 41) as u32;
        let wait = self.next * percent / 100;
        self.next = (self.next * 2).min(self.max);
        wait
    }
}

/// Returns a random seed. It is only for spreading load, not for security.
pub(super) fn seed() -> u64 {
    use std::hash::BuildHasher as _;
    std::hash::RandomState::new().hash_one(0u8) | 1
}

/// Returns the next number of a xorshift sequence.
pub(super) fn next_random(state: &mut u64) -> u64 {
    *state ^= *state << 13;
    *state ^= *state >> 7;
    *state ^= *state << 17;
    *state
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delays_double_up_to_the_maximum_with_jitter() {
        let mut backoff = Backoff::new(&ClientConfig::new(vec![]));
        for expected in [100u128, 200, 400, 800, 1000, 1000] {
            let step = backoff.next_delay().as_millis();
            assert!(step * 10 >= expected * 8 && step * 10 <= expected * 12, "{step} for {expected}");
        }
    }
}
