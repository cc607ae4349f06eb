//! Exponential backoff with a deadline, for requests to an identity provider.

/// The equivalent of Kafka's `Retry`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Retries {
    next: i64,
    end: i64,
}

impl Retries {
    /// Starts at `now`, with the initial backoff and the total time for all attempts, in milliseconds.
    pub fn new(backoff: i64, total: i64, now: i64) -> Retries {
        Retries { next: backoff, end: now.saturating_add(total) }
    }

    /// Returns the delay after a failed attempt, or `None` if that was the last attempt.
    pub fn pause(&mut self, now: i64) -> Option<i64> {
        let wait = self.next.min(self.end.saturating_sub(now));
        self.next = self.next.saturating_mul(2);
        (wait > 0).then_some(wait)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delays_double_until_the_deadline() {
        let mut retries = Retries::new(100, 1000, 0);
        let mut now = 0;
        let mut pauses = Vec::new();
        while let Some(pause) = retries.pause(now) {
            pauses.push(pause);
            now += pause;
        }
        assert_eq!(pauses, [100, 200, 400, 300]);
        assert_eq!(Retries::new(0, 1000, 0).pause(0), None);
    }
}
