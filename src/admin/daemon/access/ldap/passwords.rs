//! Decides when a password is sent to the directory.
//!
//! Each sign-in with the form is one bind. HTTP Basic has no session, so its bind is reused for a few minutes. A
//! password that was rejected is not sent again for a client that retries, because that would lock the account.

use std::sync::{Arc, Weak};
use std::time::Duration;

use tokio::sync::Mutex;
use tokio::time::Instant;

use super::bind::LdapBind;
use super::directory::{Directory, Verdict};
use super::entry::UserEntry;
use super::failure::{Failure, Refusal, Step};
use crate::access::login::Via;
use crate::access::login_cache::LoginCache;

/// How long HTTP Basic reuses a bind. A one-time password is valid here for that long.
pub(super) const BASIC_LIFETIME: Duration = Duration::from_secs(5 * 60);
/// How long the form must not present a rejected password before it is sent again. The rejection may have been the
/// directory's error. HTTP Basic has no such time, because a directory may count a script's failures for days.
pub(super) const FORM_QUIET_TIME: Duration = Duration::from_secs(5 * 60);
/// The pause after a bind that did not show whether the password is right.
pub(super) const RETRY_BACKOFF: Duration = Duration::from_secs(30);

/// The history of each pair of a user name and a password.
pub(super) struct Passwords {
    directory: Arc<Directory>,
    /// Concurrent requests with the same credentials wait for the lock, and share one bind.
    histories: LoginCache<Mutex<History>>,
    /// The binds that failed, by DN and password, because many spellings of a name find the same entry.
    failures: LoginCache<Mutex<Option<FailedBind>>>,
}

#[derive(Default)]
struct History {
    /// The result of the last attempt, and when it ended.
    last: Option<(Result<Arc<LdapBind>, Refusal>, Instant)>,
    /// The bind that HTTP Basic reuses.
    basic: Option<BasicBind>,
    /// The binds that are still in use.
    binds: Vec<Weak<LdapBind>>,
}

struct BasicBind {
    bind: Arc<LdapBind>,
    expires_at: Instant,
    is_grace_login: bool,
}

/// A bind that must not be repeated yet.
struct FailedBind {
    refusal: Refusal,
    /// The entry just before the bind.
    entry: UserEntry,
    hold: Hold,
}

enum Hold {
    /// The directory rejected the password. Each retry with the form starts the quiet time again.
    Rejected { form_until: Instant },
    /// It did so while the entry showed a lock. OpenLDAP then rejects the right password too, and it still shows a lock
    /// that has ended.
    RejectedWhileLocked { form_until: Instant },
    /// The password may be right.
    Until(Instant),
}

impl Hold {
    /// Records a retry, and returns whether it must be refused without a bind.
    fn refuses_retry(&mut self, via: Via, now: Instant) -> bool {
        match (self, via) {
            (Hold::Until(until), _) => now < *until,
            (_, Via::Header) => true,
            (Hold::Rejected { form_until }, Via::Form) => now < std::mem::replace(form_until, now + FORM_QUIET_TIME),
            (Hold::RejectedWhileLocked { form_until }, Via::Form) => now < *form_until,
        }
    }
}

/// One request's credentials.
struct Attempt {
    user: String,
    password: String,
    via: Via,
    now: Instant,
}

impl Passwords {
    pub(super) fn new(directory: Arc<Directory>) -> Result<Passwords, String> {
        Ok(Passwords { directory, histories: LoginCache::new()?, failures: LoginCache::without_idle_timeout()? })
    }

    /// Returns a bind with these credentials.
    pub(super) async fn verify(
        self: &Arc<Self>,
        user: &str,
        password: &str,
        via: Via,
        now: Instant,
    ) -> Result<Arc<LdapBind>, Refusal> {
        let arrived = Instant::now();
        let mut history = self.histories.get_or_default(&self.histories.digest(user, password)).lock_owned().await;
        if let Some((result, ended_at)) = &history.last
            && arrived < *ended_at
        {
            return result.clone();
        }

        let passwords = Arc::clone(self);
        let attempt = Attempt { user: user.to_owned(), password: password.to_owned(), via, now };
        // A task owns the lock, because the result of a bind must be recorded even if the client disconnects.
        let task = logbus_tasks::spawn(async move {
            let result = passwords.attempt(&mut history, &attempt).await;
            history.last = Some((result.clone(), Instant::now()));
            result
        });
        task.await.map_err(|_| Refusal::Unavailable)?
    }

    async fn attempt(&self, history: &mut History, attempt: &Attempt) -> Result<Arc<LdapBind>, Refusal> {
        if attempt.via == Via::Header
            && let Some(basic) = &history.basic
            && let Some(bind) = self.reuse(basic, attempt.now).await?
        {
            return Ok(bind);
        }

        let _permit = self.histories.sign_in_permit().await.map_err(|_| {
            Failure::unavailable(Step::Connect, "too many sign-ins are waiting for the directory").report()
        })?;
        let result = self.bind(history, attempt).await.map_err(Failure::report);
        if result.as_ref().is_err_and(|refusal| *refusal != Refusal::Unavailable) {
            history.end_binds();
        }
        result
    }

    /// Returns the last bind of HTTP Basic, or `None` if a new one is needed.
    async fn reuse(&self, basic: &BasicBind, now: Instant) -> Result<Option<Arc<LdapBind>>, Refusal> {
        let has_expired = now >= basic.expires_at;
        if has_expired && !basic.is_grace_login {
            return Ok(None);
        }

        match basic.bind.account(&self.directory, now).await {
            // The user needs the remaining grace logins to change the password.
            Ok(_) if has_expired => Err(Refusal::PasswordMustChange),
            Ok(_) => Ok(Some(Arc::clone(&basic.bind))),
            Err(Refusal::Ended) => Ok(None),
            Err(refusal) => Err(refusal),
        }
    }

    async fn bind(&self, history: &mut History, attempt: &Attempt) -> Result<Arc<LdapBind>, Failure> {
        let Attempt { user, password, via, now } = attempt;
        let (connection, entry) = self.directory.find_user(user).await?;

        let digest = self.failures.digest(&entry.dn, password);
        let mut last_failure = self.failures.get_or_default(&digest).lock_owned().await;
        if let Some(failed) = &mut *last_failure
            && !entry.may_accept_since(&failed.entry)
            && failed.hold.refuses_retry(*via, *now)
        {
            connection.close().await;
            let cause = format!("this password has already failed for {}, so it was not sent again", entry.dn);
            return Err(Failure::new(Step::UserBind, cause, failed.refusal));
        }

        let started = Instant::now();
        let (failure, hold) = match connection.bind_user(&entry.dn, password).await {
            Verdict::Accepted { is_grace_login } => {
                let bind = Arc::new(LdapBind::new(user, entry));
                history.add_bind(&bind);
                *last_failure = None;
                self.failures.forget(&digest);
                // A password from the form is not reused, because it may be a one-time password.
                if *via == Via::Header {
                    let expires_at = *now + BASIC_LIFETIME;
                    history.basic = Some(BasicBind { bind: Arc::clone(&bind), expires_at, is_grace_login });
                }
                return Ok(bind);
            }
            Verdict::Rejected(failure) if entry.blocks.is_empty() => {
                (failure, Hold::Rejected { form_until: *now + FORM_QUIET_TIME })
            }
            Verdict::Rejected(failure) => (failure, Hold::RejectedWhileLocked { form_until: *now + RETRY_BACKOFF }),
            Verdict::Undecided(failure) => (failure, Hold::Until(*now + started.elapsed() + RETRY_BACKOFF)),
        };
        *last_failure = Some(FailedBind { refusal: failure.refusal(), entry, hold });
        Err(failure)
    }
}

impl History {
    fn add_bind(&mut self, bind: &Arc<LdapBind>) {
        self.binds.retain(|bind| bind.strong_count() > 0);
        self.binds.push(Arc::downgrade(bind));
    }

    fn end_binds(&mut self) {
        self.basic = None;
        self.binds.drain(..).filter_map(|bind| bind.upgrade()).for_each(|bind| bind.end());
    }
}
