//! Token bucket for bursty usage (Kafka's `TokenBucket`). It refills at a constant rate, and holds one full quota
//! window.

use super::window::Span;
use logbus_model::TimestampMs;

/// Token balance and the time of the last refill.
#[derive(Clone, Copy, Debug)]
pub(super) struct TokenBucket {
    tokens: f64,
    last_refill: TimestampMs,
}

impl TokenBucket {
    /// Creates a full bucket.
    pub(super) fn full(span: Span, rate: f64, now: TimestampMs) -> TokenBucket {
        TokenBucket { tokens: capacity(span, rate), last_refill: now }
    }

    /// Adds the tokens accrued since the last refill.
    fn refill(&mut self, span: Span, rate: f64, now: TimestampMs) {
        let passed = (now - self.last_refill).max(0) as f64 / 1e3;
        (self.tokens, self.last_refill) = ((self.tokens + rate * passed).min(capacity(span, rate)), now);
    }

    /// Takes tokens. The balance may become negative.
    pub(super) fn take(&mut self, span: Span, rate: f64, count: f64, now: TimestampMs) {
        self.refill(span, rate, now);
        self.tokens -= count;
    }

    /// Returns the milliseconds until the balance is back at zero.
    pub(super) fn delay_ms(&mut self, span: Span, rate: f64, now: TimestampMs) -> i64 {
        self.refill(span, rate, now);
        if self.tokens < 0.0 { (-self.tokens / rate * 1e3).round() as i64 } else { 0 }
    }

    /// Returns whether the bucket is equivalent to a new one.
    pub(super) fn is_full(&self, span: Span, now: TimestampMs) -> bool {
        self.tokens >= 0.0 && now - self.last_refill >= span.ms()
    }
}

fn capacity(span: Span, rate: f64) -> f64 {
    span.ms() as f64 / 1e3 * rate
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn overdraft_delays_until_the_bucket_refills() {
        let span = Span::new(11, 1);
        let start = TimestampMs(5_000);
        let mut bucket = TokenBucket::full(span, 5.0, start);
        bucket.take(span, 5.0, 55.0, start);
        assert_eq!(bucket.delay_ms(span, 5.0, start), 0);
        bucket.take(span, 5.0, 10.0, start);
        assert_eq!(bucket.delay_ms(span, 5.0, start), 2_000);
        assert_eq!(bucket.delay_ms(span, 5.0, start + 1_500), 500);
        assert_eq!(bucket.delay_ms(span, 5.0, start + 2_000), 0);
        assert!(!bucket.is_full(span, start + 2_000) && bucket.is_full(span, start + 13_000));
    }
}
