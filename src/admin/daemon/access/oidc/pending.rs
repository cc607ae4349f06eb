//! A login that waits for the provider's response. The browser keeps it in a signed cookie, so callers who have not
//! authenticated take up no memory in the daemon, and cannot crowd out the logins of others.

use std::time::Duration;

use crate::ApiResult;
use crate::access::credentials::{SecretKey, random_token};
use logbus_credentials::oauth::{base64_url, from_base64_url};
use logbus_model::TimestampMs;

/// The time that a user has to sign in at the provider.
pub(super) const LIFETIME: Duration = Duration::from_secs(600);
/// Maximum length of the route, which must fit into a cookie.
const MAX_ROUTE_LEN: usize = 2000;

#[derive(Debug, PartialEq, Eq)]
pub(super) struct PendingLogin {
    /// The random `state` parameter, which ties the provider's response to this browser.
    pub(super) state: String,
    /// The console's route to open afterwards. It starts with `#`, so it cannot lead to another site.
    pub(super) next: String,
    started: TimestampMs,
}

impl PendingLogin {
    pub(super) fn new(next: &str, now: TimestampMs) -> ApiResult<PendingLogin> {
        let is_route =
            next.starts_with("#/") && next.len() <= MAX_ROUTE_LEN && next.bytes().all(|byte| byte.is_ascii_graphic());
        Ok(PendingLogin { state: random_token()?, next: if is_route { next } else { "#/" }.to_owned(), started: now })
    }

    pub(super) fn nonce(&self, key: &SecretKey) -> String {
        key.digest(&["nonce", &self.state])
    }

    /// Returns the PKCE secret, which never reaches the browser.
    pub(super) fn code_verifier(&self, key: &SecretKey) -> String {
        key.digest(&["code verifier", &self.state])
    }

    /// Returns the value of the cookie.
    pub(super) fn seal(&self, key: &SecretKey) -> String {
        let content = format!("{}.{}.{}", self.state, self.started.0, base64_url(self.next.as_bytes()));
        format!("{content}.{}", key.digest(&["cookie", &content]))
    }

    /// Reads a cookie, unless it was altered or has expired.
    pub(super) fn open(sealed: &str, key: &SecretKey, now: TimestampMs) -> Option<PendingLogin> {
        let (content, signature) = sealed.rsplit_once('.')?;
        if !key.are_equal(signature, &key.digest(&["cookie", content])) {
            return None;
        }
        let mut fields = content.split('.');
        let state = fields.next()?.to_owned();
        let started = TimestampMs(fields.next()?.parse().ok()?);
        let next = String::from_utf8(from_base64_url(fields.next()?)?).ok()?;
        (Duration::from_millis((now - started).unsigned_abs()) < LIFETIME).then_some(PendingLogin {
            state,
            next,
            started,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cookie_is_accepted_only_unaltered_and_in_time() {
        let key = SecretKey::generate().unwrap();
        let start = TimestampMs(1_000);
        let login = PendingLogin::new("#/topics/a.b?x=1", start).unwrap();
        let sealed = login.seal(&key);
        assert_eq!(PendingLogin::open(&sealed, &key, TimestampMs(600_999)), Some(login));
        assert_eq!(PendingLogin::open(&sealed, &key, TimestampMs(601_000)), None);
        assert_eq!(PendingLogin::open(&sealed.replace(".1000.", ".2000."), &key, start), None);
        assert_eq!(PendingLogin::open(&sealed, &SecretKey::generate().unwrap(), start), None);
    }

    #[test]
    fn only_a_route_of_the_console_is_kept() {
        for next in ["", "//other.example", "https://other.example/#/", "#/a\r\nb", &"#/".repeat(MAX_ROUTE_LEN)] {
            assert_eq!(PendingLogin::new(next, TimestampMs(0)).unwrap().next, "#/");
        }
    }
}
