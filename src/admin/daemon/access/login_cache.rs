//! Passwords that another system has verified, so that it need not verify them for every request.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, timeout};

use super::credentials::SecretKey;
use super::unavailable;
use crate::ApiResult;

/// How long an accepted password is used before it is verified again.
pub(super) const RECHECK_INTERVAL: Duration = Duration::from_secs(30);

const MAX_LOGINS: usize = 1_000;
/// Idle time after which credentials are forgotten.
const IDLE_TIMEOUT: Duration = Duration::from_secs(12 * 3600);
/// Maximum number of unknown credentials that are tried at a time.
const MAX_CONCURRENT_SIGN_INS: usize = 8;
/// How long unknown credentials may wait for their turn.
const QUEUE_TIMEOUT: Duration = Duration::from_secs(10);

/// The state of each pair of a user name and a password.
pub(super) struct LoginCache<T> {
    /// The logins by the digest of their credentials, with the time of their last use.
    logins: Mutex<HashMap<String, (Arc<T>, Instant)>>,
    sign_ins: Arc<Semaphore>,
    key: SecretKey,
    idle_timeout: Duration,
}

impl<T> LoginCache<T> {
    pub(super) fn new() -> Result<LoginCache<T>, String> {
        Ok(LoginCache {
            logins: Mutex::default(),
            sign_ins: Arc::new(Semaphore::new(MAX_CONCURRENT_SIGN_INS)),
            key: SecretKey::generate()?,
            idle_timeout: IDLE_TIMEOUT,
        })
    }

    /// Creates a cache that forgets credentials only when it is full.
    pub(super) fn without_idle_timeout() -> Result<LoginCache<T>, String> {
        Ok(LoginCache { idle_timeout: Duration::MAX, ..LoginCache::new()? })
    }

    /// Returns the key of these credentials in the cache.
    pub(super) fn digest(&self, user: &str, password: &str) -> String {
        self.key.digest(&[user, password])
    }

    pub(super) fn get(&self, digest: &str) -> Option<Arc<T>> {
        self.logins.lock().get(digest).map(|(login, _)| Arc::clone(login))
    }

    /// Waits for a turn to try credentials that are not in the cache.
    pub(super) async fn sign_in_permit(&self) -> ApiResult<OwnedSemaphorePermit> {
        match timeout(QUEUE_TIMEOUT, Arc::clone(&self.sign_ins).acquire_owned()).await {
            Ok(Ok(permit)) => Ok(permit),
            _ => Err(unavailable("too many users are signing in; try again")),
        }
    }

    /// Returns the state of these credentials, which concurrent callers share, and records that it was used.
    pub(super) fn get_or_default(&self, digest: &str) -> Arc<T>
    where
        T: Default,
    {
        let mut logins = self.logins.lock();
        let login = logins.get(digest).map(|(login, _)| Arc::clone(login)).unwrap_or_default();
        insert(&mut logins, digest, &login, self.idle_timeout);
        login
    }

    /// Adds a login, or records that it was used.
    pub(super) fn remember(&self, digest: &str, login: &Arc<T>) {
        insert(&mut self.logins.lock(), digest, login, self.idle_timeout);
    }

    pub(super) fn forget(&self, digest: &str) {
        self.logins.lock().remove(digest);
    }
}

fn insert<T>(logins: &mut HashMap<String, (Arc<T>, Instant)>, digest: &str, login: &Arc<T>, idle_timeout: Duration) {
    let now = Instant::now();
    if logins.insert(digest.to_owned(), (Arc::clone(login), now)).is_some() {
        return;
    }

    logins.retain(|_, (_, last_used)| now - *last_used < idle_timeout);
    let oldest = logins.iter().min_by_key(|(_, (_, last_used))| *last_used).map(|(digest, _)| digest.clone());
    if let Some(oldest) = oldest
        && logins.len() > MAX_LOGINS
    {
        logins.remove(&oldest);
    }
}
