//! Logs why this node cannot connect to another one, without a line for every attempt.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use logbus_client::ClientError;
use logbus_model::format;

/// Failures are logged once they have lasted this long. Nodes that start together refuse each other for a moment.
const GRACE_PERIOD: Duration = Duration::from_secs(1);
/// The minimum time between two lines about the same step at the same address.
const REPEAT_INTERVAL: Duration = Duration::from_secs(60);

/// A failed attempt to connect.
#[derive(Debug)]
pub(super) struct Failure {
    /// The name of the step that failed.
    pub(super) step: String,
    /// The time that this step took.
    pub(super) time: Duration,
    pub(super) error: ClientError,
}

/// The addresses at which connecting has failed recently.
#[derive(Debug, Default)]
pub(super) struct FailureLog(Mutex<HashMap<String, Outage>>);

#[derive(Debug)]
struct Outage {
    started: Instant,
    last_failure: Instant,
    /// The time of the last line about each step.
    logged: HashMap<String, Instant>,
}

impl FailureLog {
    pub(super) fn failed(&self, address: &str, failure: &Failure) {
        if self.record(address, failure, Instant::now()) {
            tracing::warn!(
                "cannot connect to {address}: {} failed after {}: {}. Retrying; if that node is running, test the \
                 connection with `logbus doctor --node FILE`",
                failure.step,
                format::duration(failure.time),
                failure.error.reason(),
            );
        }
    }

    pub(super) fn connected(&self, address: &str) {
        let Some(outage) = self.0.lock().remove(address) else { return };
        if !outage.logged.is_empty() {
            tracing::info!("connected to {address} after trying for {}", format::duration(outage.started.elapsed()));
        }
    }

    /// Records a failure, and returns whether to log it.
    fn record(&self, address: &str, failure: &Failure, now: Instant) -> bool {
        let mut outages = self.0.lock();
        outages.retain(|_, outage| now - outage.last_failure < REPEAT_INTERVAL);

        let outage = outages.entry(address.to_owned()).or_insert_with(|| Outage {
            started: now - failure.time,
            last_failure: now,
            logged: HashMap::new(),
        });
        outage.last_failure = now;

        let is_repeated = outage.logged.get(&failure.step).is_some_and(|at| now - *at < REPEAT_INTERVAL);
        if is_repeated || now - outage.started < GRACE_PERIOD {
            return false;
        }
        outage.logged.insert(failure.step.clone(), now);
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn failure(step: &str, time: Duration) -> Failure {
        Failure { step: step.to_owned(), time, error: ClientError::Unreachable { tried: Vec::new() } }
    }

    #[test]
    fn each_failing_step_is_logged_once_a_minute() {
        let log = FailureLog::default();
        let start = Instant::now();
        let is_logged = |second: &u64| {
            let step = if second.is_multiple_of(2) { "DNS" } else { "TCP" };
            log.record("a:1", &failure(step, Duration::ZERO), start + Duration::from_secs(*second))
        };
        assert_eq!(Vec::from_iter((0..130).filter(is_logged)), [1, 2, 61, 62, 121, 122]);
    }

    #[test]
    fn a_timeout_is_logged_at_once_and_again_in_the_next_outage() {
        let log = FailureLog::default();
        let timeout = failure("TLS", Duration::from_secs(10));
        assert!(log.record("a:1", &timeout, Instant::now()));
        log.connected("a:1");
        assert!(log.record("a:1", &timeout, Instant::now()));
    }

    #[test]
    fn an_address_that_is_no_longer_tried_is_forgotten() {
        let log = FailureLog::default();
        let start = Instant::now();
        log.record("old:1", &failure("TCP", Duration::ZERO), start);
        log.record("new:1", &failure("TCP", Duration::ZERO), start + REPEAT_INTERVAL);
        assert_eq!(Vec::from_iter(log.0.lock().keys()), ["new:1"]);
    }
}
