//! Quota usage per user and client ID. Memory stays bounded even if a client changes its ID on every request: idle
//! accounts expire, and those with the lowest usage are evicted first.

use std::collections::HashMap;

use super::limits::QuotaKey;
use super::window::{Span, Window};
use logbus_model::TimestampMs;

/// Time that an account is kept for metrics after its last request. It is longer than a typical scrape interval.
const RETENTION_MS: i64 = 5 * 60_000;
/// Samples and seconds per sample for the average throttle time, as in Kafka's default metric config.
const THROTTLE_AVERAGE_WINDOW: (i32, i32) = (2, 30);

/// Usage of one quota key.
#[derive(Debug)]
struct Account {
    user: Box<str>,
    client_id: Box<str>,
    limit: f64,
    used: Window,
    /// Throttling applied: total milliseconds and count.
    throttle_times: [Window; 2],
    last_used: TimestampMs,
}

/// Metrics of one account.
#[derive(Clone, Debug, PartialEq)]
pub struct Reading {
    /// User, or empty if all users share the quota.
    pub user: Box<str>,
    /// Client ID, or empty if all of the user's clients share the quota.
    pub client_id: Box<str>,
    /// Quota per second.
    pub limit: f64,
    /// Usage per second.
    pub rate: f64,
    /// Average recent throttle time, in milliseconds.
    pub pause_ms: f64,
}

/// Accounts, keyed by a hash of the quota key that the caller computes. Keys with the same hash share an account.
#[derive(Debug)]
pub struct Accounts {
    span: Span,
    capacity: usize,
    accounts: HashMap<u64, Account>,
}

impl Accounts {
    /// Creates an empty set that holds up to `capacity` accounts.
    pub fn new(span: Span, capacity: usize) -> Accounts {
        Accounts { span, capacity, accounts: HashMap::new() }
    }

    fn get_or_create(&mut self, hash: u64, key: QuotaKey<'_>, limit: f64, now: TimestampMs) -> &mut Account {
        if self.accounts.len() >= self.capacity && !self.accounts.contains_key(&hash) {
            self.evict(now);
        }
        let account = self.accounts.entry(hash).or_insert_with(|| Account {
            user: key.user.into(),
            client_id: key.client_id.into(),
            limit,
            used: Window::default(),
            throttle_times: Default::default(),
            last_used: now,
        });
        (account.limit, account.last_used) = (limit, now);
        account
    }

    /// Records usage and returns the throttle time in milliseconds.
    pub fn charge(&mut self, hash: u64, key: QuotaKey<'_>, limit: f64, used: f64, now: TimestampMs) -> i64 {
        let span = self.span;
        let account = self.get_or_create(hash, key, limit, now);
        account.used.add(span, used, now);
        account.used.delay_ms(span, limit, now)
    }

    /// Returns whether an account has no usage in the current window.
    pub fn is_idle(&self, hash: u64, now: TimestampMs) -> bool {
        self.accounts.get(&hash).is_none_or(|account| account.used.is_idle(self.span, now))
    }

    /// Returns the throttle time in milliseconds for the usage recorded so far.
    pub fn owed(&mut self, hash: u64, limit: f64, now: TimestampMs) -> i64 {
        self.accounts.get_mut(&hash).map_or(0, |account| account.used.delay_ms(self.span, limit, now))
    }

    /// Reverts usage that was recorded but did not happen.
    pub fn take_back(&mut self, hash: u64, used: f64, now: TimestampMs) {
        if let Some(account) = self.accounts.get_mut(&hash) {
            account.used.add(self.span, -used, now);
        }
    }

    /// Records a throttle time for metrics.
    pub fn paused(&mut self, hash: u64, key: QuotaKey<'_>, limit: f64, ms: i64, now: TimestampMs) {
        let [total, count] = &mut self.get_or_create(hash, key, limit, now).throttle_times;
        let span = Span::new(THROTTLE_AVERAGE_WINDOW.0, THROTTLE_AVERAGE_WINDOW.1);
        total.add(span, ms as f64, now);
        count.add(span, 1.0, now);
    }

    /// Drops expired accounts and returns the metrics of the rest.
    pub fn read(&mut self, now: TimestampMs) -> Vec<Reading> {
        self.accounts.retain(|_, account| now - account.last_used < RETENTION_MS);
        let span = self.span;
        let read = |account: &mut Account| {
            let [total, count] = &mut account.throttle_times;
            let average = Span::new(THROTTLE_AVERAGE_WINDOW.0, THROTTLE_AVERAGE_WINDOW.1);
            let throttle_rate = count.rate(average, now);
            Reading {
                user: account.user.clone(),
                client_id: account.client_id.clone(),
                limit: account.limit,
                rate: account.used.rate(span, now),
                pause_ms: if throttle_rate > 0.0 { total.rate(average, now) / throttle_rate } else { 0.0 },
            }
        };
        self.accounts.values_mut().map(read).collect()
    }

    /// Evicts idle accounts. If that is not enough, evicts the half with the lowest usage relative to their quotas.
    fn evict(&mut self, now: TimestampMs) {
        let span = self.span;
        self.accounts.retain(|_, account| now - account.last_used < span.ms());
        if self.accounts.len() < self.capacity / 4 * 3 {
            return;
        }
        let mut shares: Vec<(f64, u64)> =
            self.accounts.iter_mut().map(|(hash, a)| (a.used.rate(span, now) / a.limit, *hash)).collect();
        let half = shares.len() / 2;
        if half > 0 {
            shares.select_nth_unstable_by(half, |a, b| a.0.total_cmp(&b.0));
            shares[..half].iter().for_each(|(_, hash)| drop(self.accounts.remove(hash)));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ALICE: QuotaKey<'_> = QuotaKey { user: "alice", client_id: "" };

    fn accounts(capacity: usize) -> Accounts {
        Accounts::new(Span::new(11, 1), capacity)
    }

    #[test]
    fn reports_rate_limit_and_average_throttle_time() {
        let mut accounts = accounts(10);
        let start = TimestampMs(0);
        assert_eq!(accounts.charge(1, ALICE, 100.0, 1_000.0, start), 0);
        assert_eq!(accounts.charge(1, ALICE, 100.0, 500.0, start), 5_000);
        accounts.paused(1, ALICE, 100.0, 5_000, start);
        accounts.paused(1, ALICE, 100.0, 1_000, start);
        let read = accounts.read(start);
        let user = "alice".into();
        let client_id = "".into();
        assert_eq!(read, [Reading { user, client_id, limit: 100.0, rate: 150.0, pause_ms: 3_000.0 }]);
        accounts.take_back(1, 500.0, start);
        assert_eq!(accounts.owed(1, 100.0, start), 0);
        assert_eq!(accounts.owed(1, 50.0, start), 10_000, "a lower quota applies immediately");
        assert!(accounts.read(start + RETENTION_MS).is_empty(), "idle accounts expire");
    }

    #[test]
    fn changing_client_ids_neither_fill_memory_nor_reset_other_accounts() {
        let mut accounts = accounts(100);
        let now = TimestampMs(0);
        accounts.charge(0, ALICE, 100.0, 5_000.0, now);
        for hash in 1..100_000 {
            let client_id = hash.to_string();
            accounts.charge(hash, QuotaKey { user: "", client_id: &client_id }, 100.0, 1.0, now);
        }
        assert!(accounts.read(now).len() <= 100);
        assert_eq!(accounts.owed(0, 100.0, now), 40_000);
    }
}
