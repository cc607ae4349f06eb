//! The sessions of the console's users. They are kept in memory, so a restart signs everyone out.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use axum::http::HeaderMap;
use axum::response::Response;
use parking_lot::Mutex;
use ring::digest::{SHA256, digest};

use super::cookies::Cookie;
use super::credentials::random_token;
use super::{Credentials, Identity, Login};
use crate::ApiResult;
use crate::http::public_url::Site;
use logbus_model::TimestampMs;

const DEFAULT_LIFETIME: Duration = Duration::from_secs(12 * 3600);
const MAX_SESSIONS: usize = 5_000;
/// Keeps a user who signs in again and again from ending the sessions of others.
const MAX_SESSIONS_PER_USER: usize = 50;

/// The evidence of who owns a session.
pub(super) enum Proof {
    /// Credentials that are checked on every request, so that a changed password ends the session.
    Credentials(Credentials),
    /// An accepted password, whose account is checked on every request.
    Login(Login),
    /// The user that an identity provider confirmed at sign-in.
    Verified(Identity),
}

pub(super) struct Session {
    pub(super) user: Option<String>,
    pub(super) proof: Proof,
    pub(super) expires_at: TimestampMs,
}

/// All sessions.
pub(crate) struct Sessions {
    cookie: Cookie,
    lifetime: Duration,
    table: Mutex<Table>,
}

impl Sessions {
    pub(crate) fn new(lifetime: Option<Duration>) -> Sessions {
        let lifetime = lifetime.unwrap_or(DEFAULT_LIFETIME);
        Sessions { cookie: Cookie::strict("session"), lifetime, table: Mutex::default() }
    }

    /// Starts a session, and adds its cookie to the response.
    pub(super) fn start(
        &self,
        user: Option<String>,
        proof: Proof,
        site: &Site,
        response: &mut Response,
    ) -> ApiResult<()> {
        let token = random_token()?;
        let now = TimestampMs::now();
        let expires_at = TimestampMs(now.0.saturating_add(self.lifetime.as_millis().try_into().unwrap_or(i64::MAX)));
        self.table.lock().insert(&token, Session { user, proof, expires_at }, now);
        self.cookie.set(response, site, &token, self.lifetime);
        Ok(())
    }

    /// Returns the session of a request.
    pub(super) fn find(&self, request: &HeaderMap) -> Option<Arc<Session>> {
        self.cookie.values(request).find_map(|token| self.table.lock().get(token, TimestampMs::now()))
    }

    /// Returns whether a request has the session cookie of another process, and none of this one.
    pub(super) fn has_only_foreign_cookie(&self, request: &HeaderMap) -> bool {
        self.cookie.has_only_foreign(request)
    }

    /// Ends the session of a request.
    pub(super) fn end(&self, request: &HeaderMap) {
        for token in self.cookie.values(request) {
            self.table.lock().0.remove(&key(token));
        }
    }

    pub(super) fn clear_cookie(&self, site: &Site, response: &mut Response) {
        self.cookie.clear(response, site);
    }
}

/// Hashes a token, so that the time of a lookup reveals nothing about the tokens in use.
fn key(token: &str) -> Vec<u8> {
    digest(&SHA256, token.as_bytes()).as_ref().to_vec()
}

#[derive(Default)]
struct Table(HashMap<Vec<u8>, Arc<Session>>);

impl Table {
    fn get(&mut self, token: &str, now: TimestampMs) -> Option<Arc<Session>> {
        let session = Arc::clone(self.0.get(&key(token))?);
        if session.expires_at <= now {
            self.0.remove(&key(token));
            return None;
        }
        Some(session)
    }

    fn insert(&mut self, token: &str, session: Session, now: TimestampMs) {
        self.0.retain(|_, other| other.expires_at > now);
        self.limit(MAX_SESSIONS_PER_USER, |other| other.user == session.user);
        self.limit(MAX_SESSIONS, |_| true);
        self.0.insert(key(token), Arc::new(session));
    }

    /// Ends the oldest of the selected sessions if there are `max` of them.
    fn limit(&mut self, max: usize, is_selected: impl Fn(&Session) -> bool) {
        let selected = || self.0.iter().filter(|(_, session)| is_selected(session));
        if selected().count() >= max
            && let Some(oldest) = selected().min_by_key(|(_, session)| session.expires_at).map(|(key, _)| key.clone())
        {
            self.0.remove(&oldest);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const START: TimestampMs = TimestampMs(0);

    fn session(user: &str, expires_at: usize) -> Session {
        let proof = Proof::Verified(Identity::unrestricted());
        Session { user: Some(user.to_owned()), proof, expires_at: TimestampMs(expires_at.try_into().unwrap()) }
    }

    #[test]
    fn a_session_expires() {
        let mut table = Table::default();
        table.insert("a", session("ann", 10), START);
        assert!(table.get("a", TimestampMs(9)).is_some() && table.get("b", START).is_none());
        assert!(table.get("a", TimestampMs(10)).is_none() && table.0.is_empty());
    }

    #[test]
    fn a_user_with_too_many_sessions_loses_only_their_own() {
        let mut table = Table::default();
        table.insert("bob", session("bob", 1), START);
        (0..=MAX_SESSIONS_PER_USER).for_each(|n| table.insert(&n.to_string(), session("ann", 10 + n), START));
        assert_eq!(["bob", "0", "1"].map(|token| table.get(token, START).is_some()), [true, false, true]);
    }

    #[test]
    fn the_oldest_session_ends_when_the_table_is_full() {
        let all = (0..MAX_SESSIONS).map(|n| (key(&n.to_string()), Arc::new(session(&n.to_string(), 10 + n))));
        let mut table = Table(all.collect());
        table.insert("new", session("ann", 5), START);
        assert_eq!(["0", "1", "new"].map(|token| table.get(token, START).is_some()), [false, true, true]);
    }
}
