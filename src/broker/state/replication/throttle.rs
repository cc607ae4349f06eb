//! Replication throttles for replicas outside the ISR (KIP-73), so that reassignments do not saturate the network.

use logbus_model::{BrokerId, PartitionId, TimestampMs};

/// Maximum burst, in milliseconds at the throttle rate. It is small so that short reassignments also keep to the rate.
const BURST_MS: i64 = 100;
/// Poll interval while the rate is zero.
const ZERO_RATE_POLL_MS: i64 = 1_000;
/// How long traffic that the throttle cannot delay counts against it: the default of `replication.quota.window.num`.
const WINDOW_MS: i64 = 11_000;
/// The rate that disables throttling.
const UNBOUNDED: i64 = i64::MAX;

/// A token bucket in bytes per second, with a capacity of 100 ms at that rate. A response may overdraw it, so it never
/// has to be split. Nothing more is allowed until the balance is positive again.
#[derive(Clone, Debug)]
pub struct Throttle {
    rate: i64,
    /// Balance in thousandths of a byte, to avoid rounding losses. Negative after an overdraft.
    left: i64,
    /// Time of the last refill.
    last_refill: TimestampMs,
}

impl Default for Throttle {
    fn default() -> Self {
        Throttle { rate: UNBOUNDED, left: 0, last_refill: TimestampMs(0) }
    }
}

impl Throttle {
    /// Sets the rate in bytes per second. `i64::MAX` means unlimited.
    pub fn set_rate(&mut self, rate: i64, now: TimestampMs) {
        if self.rate != rate {
            *self = Throttle { rate, left: rate.saturating_mul(BURST_MS), last_refill: now };
        }
    }

    /// Returns whether the throttle is exceeded.
    fn is_exceeded(&mut self, now: TimestampMs) -> bool {
        if self.rate == UNBOUNDED {
            return false;
        }
        self.refill(now);
        self.left <= 0
    }

    /// Returns the number of bytes available now, which is negative after an overdraft.
    pub fn left(&mut self, now: TimestampMs) -> i64 {
        if self.rate == UNBOUNDED {
            return UNBOUNDED;
        }
        self.refill(now);
        // Round up, so that a fraction of a byte allows progress.
        self.left.saturating_add(999).div_euclid(1_000)
    }

    /// Records transferred bytes.
    pub fn record(&mut self, bytes: u64, now: TimestampMs) {
        if self.rate != UNBOUNDED {
            self.refill(now);
            self.left = self.left.saturating_sub(i64::try_from(bytes).unwrap_or(i64::MAX).saturating_mul(1_000));
        }
    }

    /// Records bytes of an in-sync replica. They leave less for the other replicas, but nothing limits them, so their
    /// debt is bounded by Kafka's quota window.
    pub fn record_in_sync(&mut self, bytes: u64, now: TimestampMs) {
        if self.rate != UNBOUNDED {
            self.refill(now);
            let floor = self.left.min(self.rate.saturating_mul(-WINDOW_MS));
            self.record(bytes, now);
            self.left = self.left.max(floor);
        }
    }

    /// Returns the milliseconds until a transfer is allowed again.
    pub fn wait_ms(&mut self, now: TimestampMs) -> i64 {
        if !self.is_exceeded(now) {
            return 0;
        }
        // A rate of zero never refills, but it may be raised.
        if self.rate == 0 { ZERO_RATE_POLL_MS } else { self.left.saturating_neg() / self.rate + 1 }
    }

    /// Refills the bucket. If the clock went backwards, refilling continues from the new time.
    fn refill(&mut self, now: TimestampMs) {
        let passed = (now - self.last_refill).max(0);
        let filled = self.left.saturating_add(self.rate.saturating_mul(passed));
        (self.left, self.last_refill) = (filled.min(self.rate.saturating_mul(BURST_MS)), now);
    }
}

/// The throttled replicas of a topic (`leader.replication.throttled.replicas` or
/// `follower.replication.throttled.replicas`).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum ThrottledReplicas {
    /// No replica.
    #[default]
    None,
    /// All replicas (`*`).
    All,
    /// The listed (partition, broker) pairs.
    Some(Vec<(PartitionId, BrokerId)>),
}

impl ThrottledReplicas {
    /// Parses the config's list items. Invalid items are skipped, because validation rejects them when the config is
    /// set.
    pub fn read(items: &[String]) -> ThrottledReplicas {
        if items.iter().any(|item| item.trim() == "*") {
            return ThrottledReplicas::All;
        }
        let pair = |item: &String| {
            let (partition, broker) = item.split_once(':')?;
            Some((partition.trim().parse().ok()?, BrokerId(broker.trim().parse().ok()?)))
        };
        let pairs: Vec<_> = items.iter().filter_map(pair).collect();
        if pairs.is_empty() { ThrottledReplicas::None } else { ThrottledReplicas::Some(pairs) }
    }

    /// Returns whether a broker's replica is throttled.
    pub fn has(&self, partition: PartitionId, broker: BrokerId) -> bool {
        match self {
            ThrottledReplicas::None => false,
            ThrottledReplicas::All => true,
            ThrottledReplicas::Some(pairs) => pairs.contains(&(partition, broker)),
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const NOW: TimestampMs = TimestampMs(1_000_000);

    fn throttle(rate: i64) -> Throttle {
        let mut throttle = Throttle::default();
        throttle.set_rate(rate, NOW);
        throttle
    }

    #[test]
    fn waits_after_an_overdraft() {
        let mut throttle = throttle(1_000);
        assert!(!throttle.is_exceeded(NOW));
        throttle.record(3_000, NOW);
        let wait = throttle.wait_ms(NOW + 1_000);
        assert!((1_900..1_910).contains(&wait), "{wait}");
        assert!(throttle.is_exceeded(NOW + 2_899));
        assert!(!throttle.is_exceeded(NOW + 1_000 + wait));
    }

    #[test]
    fn in_sync_traffic_counts_for_one_window_and_cancels_no_debt() {
        let mut throttle = throttle(200_000);
        (0..30).for_each(|_| throttle.record_in_sync(1_000_000, NOW));
        assert_eq!(throttle.wait_ms(NOW), WINDOW_MS + 1);
        throttle.record(2_000_000, NOW);
        throttle.record_in_sync(1, NOW);
        assert_eq!(throttle.wait_ms(NOW), WINDOW_MS + 10_001);
    }

    #[test]
    fn burst_is_limited_to_100_ms() {
        let mut throttle = throttle(10_000);
        assert_eq!(throttle.left(NOW + 60_000), 1_000);
        throttle.record(1_500, NOW + 60_000);
        assert_eq!((throttle.left(NOW + 60_000), throttle.left(NOW + 60_050)), (-500, 0));
        assert_eq!(Throttle::default().left(NOW), i64::MAX);
    }

    #[test]
    fn default_is_unlimited_and_zero_blocks_everything() {
        let mut unbounded = Throttle::default();
        unbounded.record(u64::MAX, NOW);
        assert_eq!((unbounded.is_exceeded(NOW), unbounded.wait_ms(NOW)), (false, 0));
        let mut nothing = throttle(0);
        assert!(nothing.is_exceeded(NOW + 1_000_000) && nothing.wait_ms(NOW + 1_000_000) > 0);
    }

    #[test]
    fn setting_the_same_rate_keeps_the_balance() {
        let mut throttle = throttle(1_000);
        throttle.record(5_000, NOW);
        throttle.set_rate(1_000, NOW);
        assert!(throttle.is_exceeded(NOW));
        throttle.set_rate(2_000, NOW);
        assert!(!throttle.is_exceeded(NOW), "a new rate resets the balance");
    }

    #[test]
    fn parses_throttled_replicas() {
        let read = |items: &[&str]| ThrottledReplicas::read(&items.iter().map(|i| (*i).to_owned()).collect::<Vec<_>>());
        assert_eq!(read(&[]), ThrottledReplicas::None);
        assert_eq!(read(&["*"]), ThrottledReplicas::All);
        let some = read(&["0:101", "1:102"]);
        assert!(some.has(0, BrokerId(101)) && !some.has(0, BrokerId(102)) && some.has(1, BrokerId(102)));
        assert!(!ThrottledReplicas::None.has(0, BrokerId(1)));
    }

    proptest! {
        #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

        /// A sender that obeys the throttle transfers at most the rate, plus the burst and one response.
        #[test]
        fn the_rate_holds_over_time(rate in 1i64..1_000_000, steps in proptest::collection::vec((0i64..500, 1u64..5_000), 1..200)) {
            let mut throttle = throttle(rate);
            let mut now = NOW;
            let mut moved = 0;
            for (pause, bytes) in steps {
                now = now + pause;
                if !throttle.is_exceeded(now) {
                    throttle.record(bytes, now);
                    moved += bytes as i64;
                }
                let max = rate * (now - NOW) / 1_000 + rate / 10 + 5_000;
                prop_assert!(moved <= max, "{moved} of {max} bytes");
            }
        }

        /// Frequent polling loses no tokens, even at low rates.
        #[test]
        fn frequent_polling_loses_no_tokens(rate in 1i64..1_000) {
            let mut throttle = throttle(rate);
            throttle.record(rate as u64 + 10, NOW);
            let needed = 11_000 / rate + 1_000;
            let mut now = NOW;
            while now - NOW <= needed {
                now = now + 1;
                throttle.is_exceeded(now);
            }
            prop_assert!(!throttle.is_exceeded(now));
        }
    }
}
