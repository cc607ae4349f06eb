//! The refresh schedule for an identity provider's keys. This is Kafka's `RefreshingHttpsJwks` as a state machine that
//! takes the time as an argument.

use std::collections::VecDeque;

use super::keys::KeySet;
use super::retries::Retries;

/// Maximum number of missing key ids that are remembered.
const MAX_MISSING_KEYS: usize = 16;
/// Time for which a missing key id triggers no further refresh, in milliseconds.
const MISSING_KEY_COOLDOWN_MS: i64 = 60_000;
/// Maximum length of a key id that triggers a refresh.
const MAX_KEY_ID_LEN: usize = 1000;
/// Minimum time between two fetches, so that a client cannot flood the provider by inventing key ids.
const MIN_FETCH_INTERVAL_MS: i64 = 1000;

/// The schedule for fetching keys. All times are in milliseconds.
#[derive(Clone, Debug)]
pub struct KeyRefreshSchedule {
    refresh: i64,
    backoff: i64,
    backoff_max: i64,
    /// The time at which the next fetch is due.
    next: i64,
    last: i64,
    retries: Option<Retries>,
    missing_keys: VecDeque<(String, i64)>,
}

impl KeyRefreshSchedule {
    /// Reads the `sasl.oauthbearer.jwks.endpoint.*` configs through `get`. The first fetch is due immediately.
    ///
    /// # Errors
    /// A message that names the invalid config.
    pub fn from_settings(get: impl Fn(&str) -> Option<String>) -> Result<KeyRefreshSchedule, String> {
        let number = |name: &str, default: i64| match get(name)
            .map(|text| text.trim().to_owned())
            .filter(|text| !text.is_empty())
        {
            None => Ok(default),
            Some(text) => text.parse::<i64>().map_err(|_| format!("{name}={text} is not a number or is out of range")),
        };
        let refresh = number("sasl.oauthbearer.jwks.endpoint.refresh.ms", 3_600_000)?;
        if refresh <= 0 {
            return Err(format!("sasl.oauthbearer.jwks.endpoint.refresh.ms={refresh} must be positive"));
        }
        let backoff = number("sasl.oauthbearer.jwks.endpoint.retry.backoff.ms", 100)?;
        let backoff_max = number("sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms", 10_000)?;
        if backoff < 0 || backoff_max < backoff {
            return Err(format!(
                "sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms={backoff_max} is less than \
                 sasl.oauthbearer.jwks.endpoint.retry.backoff.ms={backoff}, or one of them is negative"
            ));
        }
        let missing_keys = VecDeque::with_capacity(MAX_MISSING_KEYS);
        Ok(KeyRefreshSchedule {
            refresh,
            backoff,
            backoff_max,
            next: i64::MIN,
            last: i64::MIN,
            retries: None,
            missing_keys,
        })
    }

    /// Returns the time until the next fetch.
    pub(crate) fn wait(&self, now: i64) -> i64 {
        self.next.saturating_sub(now).max(0)
    }

    /// Records that a token was signed with an unknown key. Returns `true` if this moves the next fetch forward.
    pub(crate) fn missing(&mut self, id: &str, now: i64) -> bool {
        if id.len() > MAX_KEY_ID_LEN {
            return false;
        }
        if let Some(at) = self.missing_keys.iter().position(|(known, _)| known == id) {
            if self.missing_keys[at].1 > now {
                return false;
            }
            self.missing_keys.remove(at);
        }
        if self.missing_keys.len() == MAX_MISSING_KEYS {
            self.missing_keys.pop_front();
        }
        self.missing_keys.push_back((id.to_owned(), now.saturating_add(MISSING_KEY_COOLDOWN_MS)));
        let soon = now.max(self.last.saturating_add(MIN_FETCH_INTERVAL_MS));
        if soon >= self.next {
            return false;
        }
        self.next = soon;
        true
    }

    /// Records a successful fetch.
    pub(crate) fn fetched(&mut self, keys: &KeySet, now: i64) {
        self.missing_keys.retain(|(id, _)| keys.ids().all(|own| own != id));
        (self.retries, self.last, self.next) = (None, now, now.saturating_add(self.refresh));
    }

    /// Records a failed fetch. It is retried with exponential backoff, and after the last retry at the regular
    /// interval.
    pub(crate) fn failed(&mut self, now: i64) {
        let retries = self.retries.get_or_insert_with(|| Retries::new(self.backoff, self.backoff_max, now));
        self.last = now;
        match retries.pause(now) {
            Some(pause) => self.next = now.saturating_add(pause),
            None => (self.retries, self.next) = (None, now.saturating_add(self.refresh)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn keeper() -> KeyRefreshSchedule {
        KeyRefreshSchedule::from_settings(|_| None).unwrap()
    }

    fn keys(ids: &str) -> KeySet {
        let keys: Vec<_> =
            ids.split_whitespace().map(|id| format!(r#"{{"kty":"oct","k":"AQ","kid":"{id}"}}"#)).collect();
        KeySet::parse(format!("{{\"keys\":[{}]}}", keys.join(",")).as_bytes()).unwrap()
    }

    #[test]
    fn keys_are_fetched_at_once_and_each_hour() {
        let mut keeper = keeper();
        assert_eq!(keeper.wait(5), 0);
        keeper.fetched(&keys("a"), 5);
        assert_eq!((keeper.wait(5), keeper.wait(3_600_005)), (3_600_000, 0));
    }

    #[test]
    fn a_missing_key_triggers_one_refresh_per_minute() {
        let mut keeper = keeper();
        keeper.fetched(&keys("a"), 0);
        assert!(keeper.missing("b", 5000));
        assert_eq!(keeper.wait(5000), 0);
        keeper.fetched(&keys("a"), 5001);
        assert!(!keeper.missing("b", 64_999));
        assert_eq!(keeper.wait(64_999), 3_600_000 - 59_998);
        assert!(keeper.missing("b", 65_000));
        // A key that was found can go missing again.
        keeper.fetched(&keys("a b"), 65_001);
        assert!(keeper.missing("b", 70_000));
    }

    #[test]
    fn invented_key_ids_cause_one_fetch_per_second_and_use_bounded_memory() {
        let mut keeper = keeper();
        keeper.fetched(&keys("a"), 0);
        let mut fetches = 0;
        for now in 1..=10_000 {
            keeper.missing(&format!("made up {now}"), now);
            if keeper.wait(now) == 0 {
                fetches += 1;
                keeper.fetched(&keys("a"), now);
            }
        }
        assert_eq!((fetches, keeper.missing_keys.len()), (10, MAX_MISSING_KEYS));
        assert!(!keeper.missing(&"x".repeat(MAX_KEY_ID_LEN + 1), 20_000));
    }

    #[test]
    fn retries_a_failed_fetch_for_ten_seconds_then_at_the_refresh_interval() {
        let mut keeper = keeper();
        let mut now = 0;
        let mut tries = 0;
        while now < 10_000 {
            tries += 1;
            keeper.failed(now);
            now += keeper.wait(now);
        }
        assert_eq!((tries, now), (7, 10_000));
        keeper.failed(now);
        assert_eq!(keeper.wait(now), 3_600_000);
        assert!(keeper.missing("b", now + 5000));
    }

    #[test]
    fn reports_invalid_configs() {
        let with = |name: &'static str, value: &'static str| {
            KeyRefreshSchedule::from_settings(|requested| (requested == name).then(|| value.to_owned())).unwrap_err()
        };
        assert!(with("sasl.oauthbearer.jwks.endpoint.refresh.ms", "0").contains("must be positive"));
        assert!(with("sasl.oauthbearer.jwks.endpoint.refresh.ms", "1h").contains("=1h is not a number"));
        assert!(with("sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms", "1").contains("is less than"));
    }
}
