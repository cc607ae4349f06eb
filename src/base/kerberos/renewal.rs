//! Decides when a ticket is renewed, and renews the tickets in a user's cache.

use std::hash::{BuildHasher, RandomState};
use std::process::{Command, Stdio};
use std::sync::{Arc, Mutex, mpsc};
use std::thread::JoinHandle;
use std::time::Duration;

use crate::error::{Error, Problem};

/// The latest point in a ticket's lifetime at which it is renewed, whatever the configs say.
const MAX_FRACTION: f64 = 0.95;
/// Minimum time between two runs of `kinit`.
const MIN_KINIT_INTERVAL: Duration = Duration::from_secs(1);

/// The `sasl.kerberos.*` configs that control renewal.
#[derive(Clone, Debug)]
pub struct RenewalPolicy {
    /// `sasl.kerberos.ticket.renew.window.factor`, from 0 to 1.
    pub window_factor: f64,
    /// `sasl.kerberos.ticket.renew.jitter`, from 0 to 1.
    pub jitter: f64,
    /// `sasl.kerberos.min.time.before.relogin`.
    pub min_interval: Duration,
    /// `sasl.kerberos.kinit.cmd`: the path of a program, not a shell command.
    pub kinit: String,
}

impl RenewalPolicy {
    /// Returns the time until the next attempt to renew a ticket that expires in `lifetime`.
    pub(crate) fn delay(&self, lifetime: Duration) -> Duration {
        let random = f64::from(RandomState::new().hash_one(()) as u32) / f64::from(u32::MAX);
        self.delay_with(lifetime, random)
    }

    fn delay_with(&self, lifetime: Duration, random: f64) -> Duration {
        let fraction = (self.window_factor + self.jitter * random).clamp(0.0, MAX_FRACTION);
        let planned = Duration::try_from_secs_f64(lifetime.as_secs_f64() * fraction).unwrap_or_default();
        // The minimum interval never lets a ticket expire.
        if self.min_interval < lifetime.mul_f64(MAX_FRACTION) { planned.max(self.min_interval) } else { planned }
    }
}

/// A thread that runs `kinit -R` before a cached ticket expires, as Kafka's clients do. An expired ticket cannot be
/// renewed, so this cannot wait for the next connection. The thread ends with the ticket or with this value.
pub(crate) struct CacheRenewer {
    thread: JoinHandle<()>,
    failure: Arc<Mutex<Option<String>>>,
    _stop: mpsc::Sender<()>,
}

impl CacheRenewer {
    /// Starts the thread. `lifetime` returns the remaining lifetime of the ticket that is in the cache.
    pub(crate) fn start(
        policy: RenewalPolicy,
        cache: Option<String>,
        lifetime: impl Fn() -> Option<Duration> + Send + 'static,
    ) -> Result<CacheRenewer, Error> {
        let (stop, stopped) = mpsc::channel::<()>();
        let failure = Arc::new(Mutex::new(None));
        let last_failure = Arc::clone(&failure);
        let run = move || {
            while let Some(before) = lifetime() {
                let delay = policy.delay(before).max(MIN_KINIT_INTERVAL);
                if stopped.recv_timeout(delay) != Err(mpsc::RecvTimeoutError::Timeout) {
                    return;
                }
                // Another process may have renewed the ticket in the meantime.
                if lifetime().is_some_and(|now| now <= before.saturating_sub(delay) + MIN_KINIT_INTERVAL) {
                    let result = renew(&policy.kinit, cache.as_deref());
                    if let Ok(mut failure) = last_failure.lock() {
                        *failure = result.err();
                    }
                }
            }
        };
        let thread = std::thread::Builder::new().name("kerberos-renew".to_owned()).spawn(run);
        let thread = thread.map_err(|error| Error::new(Problem::Other, format!("cannot start a thread: {error}")))?;
        Ok(CacheRenewer { thread, failure, _stop: stop })
    }

    pub(crate) fn is_running(&self) -> bool {
        !self.thread.is_finished()
    }

    /// Returns the reason why the last renewal failed, if it did.
    pub(crate) fn failure(&self) -> Option<String> {
        self.failure.lock().ok()?.clone()
    }
}

fn renew(kinit: &str, cache: Option<&str>) -> Result<(), String> {
    let mut command = Command::new(kinit);
    command.arg("-R").args(cache.into_iter().flat_map(|name| ["-c", name])).stdin(Stdio::null());
    match command.output() {
        Ok(output) if output.status.success() => Ok(()),
        Ok(output) => Err(format!("`{kinit} -R` failed: {}", String::from_utf8_lossy(&output.stderr).trim())),
        Err(error) => Err(format!("cannot run sasl.kerberos.kinit.cmd={kinit} to renew it: {error}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn delay(window_factor: f64, random: f64, lifetime_seconds: u64) -> u64 {
        let policy =
            RenewalPolicy { window_factor, jitter: 0.05, min_interval: Duration::from_secs(60), kinit: "".into() };
        policy.delay_with(Duration::from_secs(lifetime_seconds), random).as_secs_f64().round() as u64
    }

    #[test]
    fn a_ticket_is_renewed_within_the_window_and_before_it_expires() {
        assert_eq!([delay(0.8, 0.0, 1000), delay(0.8, 1.0, 1000)], [800, 850]);
        assert_eq!(delay(1.0, 1.0, 1000), 950);
    }

    #[test]
    fn the_minimum_interval_applies_unless_the_ticket_would_expire() {
        assert_eq!([delay(0.01, 0.0, 1000), delay(0.8, 0.0, 70), delay(0.8, 0.0, 30)], [60, 60, 24]);
    }

    #[test]
    fn kinit_is_not_a_shell_command() {
        let error = renew("true; true", None).unwrap_err();
        assert!(error.starts_with("cannot run sasl.kerberos.kinit.cmd=true; true"), "{error}");
    }
}
