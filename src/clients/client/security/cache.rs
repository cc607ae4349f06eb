//! A cache for credentials that expire. It refreshes them in the background while they are still valid.

use std::sync::Arc;
use std::time::{Duration, Instant};

use logbus_credentials::oauth::Renewal;
use logbus_model::TimestampMs;

use crate::BoxFuture;

/// Time for which a failure is cached, and the minimum time between refresh attempts.
const COOLDOWN: Duration = Duration::from_secs(10);

/// Maximum time before their expiry from which credentials are no longer used, so that they are valid on arrival.
const MAX_MARGIN_MS: i64 = 10_000;

/// Maximum number of entries of a [`Shared`], for a process that authenticates with many identities.
const MAX_SHARED: usize = 32;

/// Credentials with their schedule.
pub(crate) struct Lease<T> {
    value: T,
    renew: TimestampMs,
    usable_until: TimestampMs,
}

impl<T> Lease<T> {
    /// Schedules credentials that have just arrived.
    pub fn new(value: T, issued: Option<TimestampMs>, expires: TimestampMs, renewal: &Renewal) -> Lease<T> {
        let now = TimestampMs::now();
        let margin = (expires.0.saturating_sub(now.0) / 10).clamp(0, MAX_MARGIN_MS);
        Lease {
            value,
            renew: renewal.between(issued, expires, now, random_fraction()),
            usable_until: expires + -margin,
        }
    }
}

/// A source of credentials.
pub(crate) trait Source<T>: Send + Sync {
    /// Gets new credentials. A source that retries puts its first error in `first`, for a caller that stops waiting.
    fn fetch<'a>(&'a self, first: &'a mut Option<String>) -> BoxFuture<'a, Result<Lease<T>, String>>;

    /// Returns the words that precede the cause of a failure.
    fn failure_prefix(&self) -> String;
}

struct Failure {
    message: String,
    until: Instant,
}

/// A source and its current credentials.
pub(crate) struct Cache<T> {
    source: Box<dyn Source<T>>,
    current: tokio::sync::Mutex<Option<Result<Lease<T>, Failure>>>,
    /// Held during a background refresh.
    refreshing: tokio::sync::Mutex<()>,
}

impl<T: Clone + Send + 'static> Cache<T> {
    /// Creates an empty cache.
    pub fn new(source: impl Source<T> + 'static) -> Arc<Cache<T>> {
        Arc::new(Cache { source: Box::new(source), current: Default::default(), refreshing: Default::default() })
    }

    /// Returns valid credentials. Callers wait only if there are none. `timeout` bounds the wait, including retries.
    ///
    /// # Errors
    /// A message if no credentials are available.
    pub async fn get(self: &Arc<Self>, timeout: Duration) -> Result<T, String> {
        let started = Instant::now();
        let failed = |why: String| format!("{}: {why}", self.source.failure_prefix());
        let current = tokio::time::timeout(timeout, self.current.lock()).await;
        let mut current = current.map_err(|_| failed(timed_out(None, timeout)))?;
        let now = TimestampMs::now();
        match &mut *current {
            Some(Ok(lease)) if now < lease.usable_until => {
                if now >= lease.renew {
                    lease.renew = now + COOLDOWN.as_millis() as i64;
                    logbus_tasks::spawn(Arc::clone(self).refresh());
                }
                return Ok(lease.value.clone());
            }
            Some(Err(failure)) if Instant::now() < failure.until => return Err(failure.message.clone()),
            _ => {}
        }
        let mut first_error = None;
        let fetched =
            tokio::time::timeout(timeout.saturating_sub(started.elapsed()), self.source.fetch(&mut first_error)).await;
        let fetched = fetched.unwrap_or_else(|_| Err(timed_out(first_error, timeout)));
        // Cache timeouts too. Otherwise each further connection of a command would wait just as long.
        let fetched = fetched.map_err(|why| Failure { message: failed(why), until: Instant::now() + COOLDOWN });
        let result = fetched.as_ref().map(|lease| lease.value.clone()).map_err(|failure| failure.message.clone());
        *current = Some(fetched);
        result
    }

    /// Replaces the credentials if the source has new ones. A lasting failure is reported when they expire.
    async fn refresh(self: Arc<Self>) {
        let Ok(_only_one) = self.refreshing.try_lock() else { return };
        if let Ok(next) = self.source.fetch(&mut None).await {
            *self.current.lock().await = Some(Ok(next));
        }
    }
}

/// The caches of a process, so that clients with the same config share their credentials.
pub(crate) struct Shared<K, T>(parking_lot::Mutex<Vec<(K, Arc<Cache<T>>)>>);

impl<K: PartialEq + Clone, T> Shared<K, T> {
    /// Creates an empty set.
    pub const fn new() -> Self {
        Shared(parking_lot::Mutex::new(Vec::new()))
    }

    /// Returns the cache for this config, or creates one.
    pub fn get_or_create<E>(
        &self,
        config: &K,
        create: impl FnOnce() -> Result<Arc<Cache<T>>, E>,
    ) -> Result<Arc<Cache<T>>, E> {
        let mut entries = self.0.lock();
        if let Some((_, known)) = entries.iter().find(|(known, _)| known == config) {
            return Ok(Arc::clone(known));
        }
        let cache = create()?;
        if entries.len() == MAX_SHARED {
            entries.remove(0);
        }
        entries.push((config.clone(), Arc::clone(&cache)));
        Ok(cache)
    }
}

fn timed_out(first_error: Option<String>, timeout: Duration) -> String {
    // A timeout that was derived from a deadline has more digits than are useful.
    let timeout =
        humantime::format_duration(timeout - Duration::from_nanos((timeout.subsec_nanos() % 1_000_000).into()));
    match first_error {
        Some(error) => format!("{error} (retried for {timeout})"),
        None => format!("no response within {timeout}"),
    }
}

/// Returns a random number between 0 and 1, so that clients that start together do not refresh together.
fn random_fraction() -> f64 {
    let mut byte = [0; 1];
    let random = ring::rand::SecureRandom::fill(&ring::rand::SystemRandom::new(), &mut byte);
    if random.is_ok() { f64::from(byte[0]) / 255.0 } else { 0.0 }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn credentials_are_refreshed_and_then_retired_before_they_expire() {
        for (lifetime, min_lead) in [(3_600_000, 300_000), (900_000, 300_000), (60_000, 8_000)] {
            let expires = TimestampMs::now() + lifetime;
            let lease = Lease::new((), None, expires, &Renewal::default());
            assert!(lease.renew < lease.usable_until && lease.usable_until < expires, "{lifetime}");
            assert!(expires - lease.renew >= min_lead, "{lifetime}");
        }
        // Times that a source makes up must not overflow.
        for expires in [i64::MIN, -1, i64::MAX] {
            let lease = Lease::new((), None, TimestampMs(expires), &Renewal::default());
            assert_eq!(lease.usable_until > TimestampMs::now(), expires > 0);
        }
    }
}
