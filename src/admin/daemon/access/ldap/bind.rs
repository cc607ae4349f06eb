//! A bind that the directory has accepted, and the checks with the service account that keep it valid.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use tokio::sync::Mutex;
use tokio::time::Instant;

use super::directory::Directory;
use super::dn::Dn;
use super::entry::UserEntry;
use super::failure::{Failure, Refusal, Step};
use crate::access::login_cache::RECHECK_INTERVAL;

/// A user whose password the directory has accepted.
pub(super) struct Account {
    /// The name as the directory spells it.
    pub(super) name: String,
    /// The DNs of the direct and nested groups, each with the directory's spelling.
    pub(super) groups: BTreeMap<Dn, String>,
}

/// One successful bind as a user.
pub(in crate::access) struct LdapBind {
    /// The name as it was typed, so that each check applies `user_filter` as the sign-in did.
    user: String,
    /// The entry just before the bind.
    entry: UserEntry,
    has_ended: AtomicBool,
    /// Concurrent requests wait for this lock, and share one check.
    checks: Mutex<Checks>,
}

#[derive(Default)]
struct Checks {
    /// The entry at the first check. The bind itself may have modified it.
    first_entry: Option<UserEntry>,
    /// The last account that was read, and when.
    account: Option<(Arc<Account>, Instant)>,
    /// The end of the last check that failed.
    failed_at: Option<Instant>,
}

impl LdapBind {
    pub(super) fn new(user: &str, entry: UserEntry) -> LdapBind {
        LdapBind { user: user.to_owned(), entry, has_ended: AtomicBool::new(false), checks: Mutex::default() }
    }

    /// Ends the sessions and streams that rely on this bind.
    pub(super) fn end(&self) {
        self.has_ended.store(true, Ordering::Relaxed);
    }

    /// Returns the account, which is read again if the last check is too old.
    pub(super) async fn account(&self, directory: &Directory, now: Instant) -> Result<Arc<Account>, Refusal> {
        let arrived = Instant::now();
        let mut checks = self.checks.lock().await;
        if self.has_ended.load(Ordering::Relaxed) {
            return Err(Refusal::Ended);
        }
        if let Some((account, read_at)) = &checks.account
            && now < *read_at + RECHECK_INTERVAL
        {
            return Ok(Arc::clone(account));
        }
        if checks.failed_at.is_some_and(|failed_at| arrived < failed_at) {
            return Err(Refusal::Unavailable);
        }

        match self.check(directory, &mut checks).await.map_err(Failure::report) {
            Ok(account) => {
                checks.account = Some((Arc::clone(&account), now + arrived.elapsed()));
                Ok(account)
            }
            Err(Refusal::Unavailable) => {
                checks.failed_at = Some(Instant::now());
                Err(Refusal::Unavailable)
            }
            Err(_) => {
                self.end();
                Err(Refusal::Ended)
            }
        }
    }

    async fn check(&self, directory: &Directory, checks: &mut Checks) -> Result<Arc<Account>, Failure> {
        let (entry, groups) = directory.read_account(&self.user).await?;

        let first_entry = checks.first_entry.get_or_insert_with(|| entry.clone());
        if let Some(change) = self.change(first_entry, &entry) {
            return Err(Failure::rejected(Step::AccountCheck, format!("{} {change}", self.entry.dn)));
        }
        Ok(Arc::new(Account { name: entry.name, groups }))
    }

    /// Describes a change of the entry that ends the bind's validity.
    fn change(&self, first: &UserEntry, current: &UserEntry) -> Option<String> {
        // The directory accepted the bind in spite of the earlier blocks, so those were not in force.
        if let Some(block) = current.blocks.difference(&self.entry.blocks).next() {
            Some(format!("is locked, disabled or expired ({block})"))
        } else if current.dn != self.entry.dn {
            Some(format!("no longer has this name, which now belongs to {}", current.dn))
        } else if current.password_times != self.entry.password_times {
            Some("has a new password".to_owned())
        } else if current.password_times.is_empty() && current.modify_time != first.modify_time {
            Some("was modified, and does not show whether its password changed".to_owned())
        } else {
            None
        }
    }
}
