//! A listener's token validator, which never waits for the identity provider.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::SystemTime;

use parking_lot::{Mutex, RwLock};

use logbus_model::TimestampMs;

use super::bearer::Bearer;
use super::keys::KeySet;
use super::refresh::KeyRefreshSchedule;
use super::rules::{Refusal, TokenRules};

/// A listener's validation rules, its provider's keys, and their refresh schedule. The task that fetches the keys calls
/// [`TokenChecker::wait`] and reports to [`TokenChecker::fetched`].
pub struct TokenChecker {
    rules: TokenRules,
    keys: RwLock<Arc<KeySet>>,
    source: Source,
}

enum Source {
    /// A file, which is reloaded when it changes.
    File { path: PathBuf, seen: Mutex<Option<SystemTime>> },
    /// An endpoint. `wake` notifies the fetch task of an early refresh.
    Endpoint { keeper: Mutex<KeyRefreshSchedule>, wake: Box<dyn Fn() + Send + Sync> },
}

impl std::fmt::Debug for TokenChecker {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("TokenChecker").field("keys", &self.keys.read()).finish_non_exhaustive()
    }
}

impl TokenChecker {
    /// Creates a validator with the keys in a file.
    ///
    /// # Errors
    /// If the file does not contain a key set.
    pub fn of_file(rules: TokenRules, path: impl Into<PathBuf>) -> Result<TokenChecker, String> {
        let source = Source::File { path: path.into(), seen: Mutex::new(None) };
        let checker = TokenChecker { rules, keys: RwLock::default(), source };
        checker.reload_file()?;
        Ok(checker)
    }

    /// Creates a validator whose keys another task fetches. It rejects all tokens until the first keys arrive.
    pub fn of_endpoint(
        rules: TokenRules,
        schedule: KeyRefreshSchedule,
        wake: impl Fn() + Send + Sync + 'static,
    ) -> TokenChecker {
        let source = Source::Endpoint { keeper: Mutex::new(schedule), wake: Box::new(wake) };
        TokenChecker { rules, keys: RwLock::default(), source }
    }

    /// Validates a token.
    ///
    /// # Errors
    /// The reason for the rejection, which is for the log. The client only receives `{"status":"invalid_token"}`.
    pub fn check(&self, token: &str, now: TimestampMs) -> Result<Bearer, Refusal> {
        self.reload_file()?;
        let keys = Arc::clone(&self.keys.read());
        let result = self.rules.check(token, &keys, now);
        if let (Err(Refusal { missing_key: Some(id), .. }), Source::Endpoint { keeper: schedule, wake }) =
            (&result, &self.source)
            && schedule.lock().missing(id, TimestampMs::steady().0)
        {
            wake();
        }
        result
    }

    /// Returns the milliseconds until the next fetch, or zero if it is due. Returns `None` if the keys come from a
    /// file.
    pub fn wait(&self) -> Option<i64> {
        match &self.source {
            Source::File { .. } => None,
            Source::Endpoint { keeper: schedule, .. } => Some(schedule.lock().wait(TimestampMs::steady().0)),
        }
    }

    /// Records the result of a fetch. The current keys stay in use until new ones arrive.
    ///
    /// # Errors
    /// The reason why there are no new keys.
    pub fn fetched(&self, response: Result<Vec<u8>, String>) -> Result<(), String> {
        let keys = response.and_then(|json| KeySet::parse(&json));
        if let Source::Endpoint { keeper: schedule, .. } = &self.source {
            let now = TimestampMs::steady().0;
            match &keys {
                Ok(keys) => schedule.lock().fetched(keys, now),
                Err(_) => schedule.lock().failed(now),
            }
        }
        *self.keys.write() = Arc::new(keys?);
        Ok(())
    }

    fn reload_file(&self) -> Result<(), String> {
        let Source::File { path, seen } = &self.source else { return Ok(()) };
        let read_error = |error: &dyn std::fmt::Display| format!("cannot read the keys in {}: {error}", path.display());
        let changed = std::fs::metadata(path).and_then(|about| about.modified()).map_err(|error| read_error(&error))?;
        let mut seen = seen.lock();
        if *seen != Some(changed) {
            let json = std::fs::read(path).map_err(|error| read_error(&error))?;
            *self.keys.write() = Arc::new(KeySet::parse(&json).map_err(|error| read_error(&error))?);
            *seen = Some(changed);
        }
        Ok(())
    }
}
