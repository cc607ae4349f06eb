//! Previewed plans that wait to be run, each under a random token.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use axum::http::StatusCode;
use parking_lot::Mutex;

use crate::access::ClientChange;
use crate::actions::runner::Run;
use crate::{ApiResult, Problem};
use logbus_model::Uuid;

/// Time after which a token expires.
const LIFETIME: Duration = Duration::from_secs(600);
/// Limits of one owner. They keep one caller from evicting the plans of all others.
const OWNER_LIMITS: Limits = Limits { plans: 64, bytes: 16 << 20 };
/// Limits of the whole daemon.
const TOTAL_LIMITS: Limits = Limits { plans: 1_024, bytes: 48 << 20 };

#[derive(Clone, Copy)]
struct Limits {
    plans: usize,
    bytes: usize,
}

/// The caller and the cluster that a token is bound to.
#[derive(PartialEq, Eq)]
pub(super) struct Owner {
    pub(super) cluster: String,
    pub(super) user: Option<String>,
    /// Distinguishes callers with the same name, such as anonymous ones from different hosts.
    pub(super) kafka_user: Option<String>,
}

/// A plan, and the conditions for running it.
pub(super) struct Pending {
    pub(super) title: String,
    pub(super) plan: Run,
    pub(super) confirm_with: Option<String>,
    /// The title and the command, for the audit log.
    pub(super) description: String,
    pub(super) client_change: Option<ClientChange>,
    /// The estimated memory of the plan.
    pub(super) bytes: usize,
}

struct Entry {
    token: String,
    owner: Owner,
    issued_at: Instant,
    pending: Pending,
}

/// The pending plans, oldest first.
#[derive(Default)]
pub(super) struct Tokens(Mutex<VecDeque<Entry>>);

impl Tokens {
    /// Stores a plan and returns its token. Evicts the oldest plans to stay within the limits.
    pub(super) fn issue(&self, owner: Owner, pending: Pending, now: Instant) -> ApiResult<String> {
        if pending.bytes > OWNER_LIMITS.bytes {
            let message = "the plan is too large for the console: use the command line";
            return Err(Problem::new(StatusCode::PAYLOAD_TOO_LARGE, 413, message));
        }
        let mut entries = self.0.lock();
        expire(&mut entries, now);
        evict(&mut entries, OWNER_LIMITS, pending.bytes, |entry| entry.owner == owner);
        evict(&mut entries, TOTAL_LIMITS, pending.bytes, |_| true);
        let token = Uuid::random().to_string();
        entries.push_back(Entry { token: token.clone(), owner, issued_at: now, pending });
        Ok(token)
    }

    /// Removes and returns the plan of a token. If `check` fails, the token stays valid, so that the user can correct
    /// a mistyped confirmation.
    pub(super) fn redeem(
        &self,
        token: &str,
        owner: &Owner,
        now: Instant,
        check: impl FnOnce(&Pending) -> ApiResult<()>,
    ) -> ApiResult<Pending> {
        let unknown = || {
            let message = "the preview has expired or was already run: preview the action again";
            Problem::new(StatusCode::CONFLICT, 409, message).with_hint(crate::access::OTHER_PROCESS)
        };
        let mut entries = self.0.lock();
        expire(&mut entries, now);
        let index = entries.iter().position(|entry| entry.owner == *owner && entry.token == token);
        let index = index.ok_or_else(unknown)?;
        check(&entries[index].pending)?;
        entries.remove(index).map(|entry| entry.pending).ok_or_else(unknown)
    }
}

fn expire(entries: &mut VecDeque<Entry>, now: Instant) {
    entries.retain(|entry| now.saturating_duration_since(entry.issued_at) < LIFETIME);
}

/// Removes the oldest of the selected entries until one more of `new_bytes` fits.
fn evict(entries: &mut VecDeque<Entry>, limits: Limits, new_bytes: usize, is_selected: impl Fn(&Entry) -> bool) {
    let sizes = || entries.iter().filter(|entry| is_selected(entry)).map(|entry| entry.pending.bytes);
    let mut plans = sizes().count() + 1;
    let mut bytes = sizes().sum::<usize>() + new_bytes;
    entries.retain(|entry| {
        let is_evicted = is_selected(entry) && (plans > limits.plans || bytes > limits.bytes);
        if is_evicted {
            plans -= 1;
            bytes -= entry.pending.bytes;
        }
        !is_evicted
    });
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::actions::runner::RunResponse;

    fn owner(cluster: &str, user: &str) -> Owner {
        Owner { cluster: cluster.to_owned(), user: Some(user.to_owned()), kafka_user: None }
    }

    fn pending(bytes: usize) -> Pending {
        Pending {
            title: String::new(),
            plan: Box::new(|_| Box::pin(async { Ok(RunResponse::default()) })),
            confirm_with: None,
            description: String::new(),
            client_change: None,
            bytes,
        }
    }

    #[test]
    fn a_token_works_once_and_only_for_its_user_and_cluster() {
        let tokens = Tokens::default();
        let now = Instant::now();
        let token = tokens.issue(owner("prod", "ann"), pending(1), now).unwrap();
        let redeem = |cluster, user| tokens.redeem(&token, &owner(cluster, user), now, |_| Ok(())).is_ok();
        assert!(!redeem("prod", "bob") && !redeem("staging", "ann"));
        assert!(tokens.redeem(&token, &owner("prod", "ann"), now, |_| Err(Problem::bad_request("typo"))).is_err());
        assert!(redeem("prod", "ann"));
        assert!(!redeem("prod", "ann"));
    }

    #[test]
    fn a_token_expires_after_ten_minutes() {
        let tokens = Tokens::default();
        let now = Instant::now();
        let is_valid_after = |seconds| {
            let token = tokens.issue(owner("prod", "ann"), pending(1), now).unwrap();
            tokens.redeem(&token, &owner("prod", "ann"), now + Duration::from_secs(seconds), |_| Ok(())).is_ok()
        };
        assert!(is_valid_after(599));
        assert!(!is_valid_after(600));
    }

    #[test]
    fn plans_are_bounded_and_one_user_cannot_evict_another() {
        let tokens = Tokens::default();
        let now = Instant::now();
        let issue = |user: &str, bytes| tokens.issue(owner("prod", user), pending(bytes), now);
        let bytes = || tokens.0.lock().iter().map(|entry| entry.pending.bytes).sum::<usize>();
        let token = issue("ann", 1).unwrap();
        (0..2_000).for_each(|_| drop(issue("bob", 1)));
        assert_eq!(tokens.0.lock().len(), OWNER_LIMITS.plans + 1);
        (0..100).for_each(|_| drop(issue("bob", 1 << 20)));
        assert_eq!(bytes(), OWNER_LIMITS.bytes + 1);
        assert!(tokens.redeem(&token, &owner("prod", "ann"), now, |_| Ok(())).is_ok());

        (0..2_000).for_each(|n| drop(issue(&n.to_string(), 1)));
        assert_eq!(tokens.0.lock().len(), TOTAL_LIMITS.plans);
        (0..100).for_each(|n| drop(issue(&n.to_string(), 1 << 20)));
        assert_eq!(bytes(), TOTAL_LIMITS.bytes);
        assert!(issue("ann", OWNER_LIMITS.bytes + 1).is_err());
    }
}
