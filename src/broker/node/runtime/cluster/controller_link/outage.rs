//! Handling of periods without an active controller: log messages, and errors for the requests that need one.

use std::time::Duration;

use super::{ControllerLink, SendMode, unavailable};
use logbus_model::{ErrorCode, TimestampMs};
use logbus_state::controller::{Moment, Notice, Refusal, Span};

/// How long a request waits for a controller failover. An election takes up to three seconds.
const FAILOVER_TIMEOUT: Duration = Duration::from_secs(5);

fn now() -> Moment {
    Moment { wall: TimestampMs::now(), steady: TimestampMs::steady() }
}

/// Formats a duration as `42s`, `3m12s` or `5h03m`.
fn format_duration(ms: i64) -> String {
    let seconds = ms / 1_000;
    match (seconds / 3_600, seconds / 60 % 60, seconds % 60) {
        (0, 0, s) => format!("{s}s"),
        (0, m, s) => format!("{m}m{s:02}s"),
        (h, m, _) => format!("{h}h{m:02}m"),
    }
}

/// Formats an outage as `since 2026-11-22 02:14:07Z (for 42s)`.
fn format_outage(span: Span) -> String {
    let since = jiff::Timestamp::from_millisecond(span.since.get()).unwrap_or_default();
    format!("since {} (for {})", since.strftime("%Y-%m-%d %H:%M:%SZ"), format_duration(span.lasted_ms))
}

/// `had_controller` is whether this node has been in contact with a controller since it started.
fn log(notice: Notice, had_controller: bool) {
    match notice {
        Notice::Begun(span) if !had_controller => tracing::warn!(
            "no active controller {}: this node cannot join the cluster until a majority of the controllers is \
             available. If they are running, test the connections with `logbus doctor --node FILE`",
            format_outage(span)
        ),
        Notice::Begun(span) => tracing::warn!(
            "no active controller {}: running brokers keep serving the partitions they lead, but topics, configs and \
             leaders cannot change until a majority of the controllers is available",
            format_outage(span)
        ),
        Notice::GoesOn(span) => {
            tracing::warn!(requests = span.turned_away, "still no active controller {}", format_outage(span));
        }
        Notice::Over(span) => {
            tracing::info!(
                requests = span.turned_away,
                "a controller is active again; there was no active controller {}",
                format_outage(span)
            );
        }
    }
}

impl ControllerLink {
    /// Logs the periods without an active controller. Runs for the life of the node.
    pub(crate) async fn monitor_outages(self) {
        let mut leadership = self.leadership();
        let mut had_controller = false;
        loop {
            let has_controller = leadership.borrow_and_update().leader.is_some();
            had_controller |= has_controller;
            let wait = {
                let (mut absence, now) = (self.inner.absence.lock(), now());
                if let Some(notice) = absence.poll(has_controller, now) {
                    log(notice, had_controller);
                }
                absence.next_notice_ms(now)
            };
            let wait = wait.map_or(Duration::from_hours(1), |ms| Duration::from_millis(u64::try_from(ms).unwrap_or(0)));
            tokio::select! {
                changed = leadership.changed() => if changed.is_err() { return },
                () = tokio::time::sleep(wait.max(Duration::from_millis(1))) => {}
            }
        }
    }

    /// Returns the current outage, if there is no active controller.
    fn current_outage(&self) -> Option<Span> {
        let has_controller = self.leadership().borrow().leader.is_some();
        let (mut absence, now) = (self.inner.absence.lock(), now());
        if absence.span(now).is_none() && !has_controller {
            // The monitoring task has not seen the outage yet.
            absence.poll(false, now);
        }
        absence.span(now).filter(|_| !has_controller)
    }

    /// Returns the error for a request that needs an active controller when there is none.
    pub(super) fn no_active_controller(&self) -> Refusal {
        match self.current_outage() {
            Some(span) => unavailable(format!("no active controller {}", format_outage(span))),
            None => unavailable("The active controller is not ready yet."),
        }
    }

    /// Returns how long a request may wait for an active controller: long enough for a failover, but no longer than the
    /// client's timeout. If the outage has already lasted longer than a failover, the request fails immediately.
    pub(super) fn retry_timeout(&self, timeout_ms: Option<i32>) -> Duration {
        let outage_ms = self.current_outage().map_or(0, |span| span.lasted_ms);
        let remaining = FAILOVER_TIMEOUT.saturating_sub(Duration::from_millis(u64::try_from(outage_ms).unwrap_or(0)));
        let client_timeout =
            timeout_ms.map_or(FAILOVER_TIMEOUT, |ms| Duration::from_millis(u64::try_from(ms).unwrap_or(0)));
        remaining.min(client_timeout)
    }

    /// Returns the error for a request that no controller handled in time. Clients get a timeout, which they can retry
    /// and whose message they show. A broker retries its own requests.
    pub(super) fn timed_out(&self, mode: SendMode<'_>, refusal: Refusal) -> Refusal {
        if refusal.code == ErrorCode::NotController {
            self.inner.absence.lock().turn_away();
        }
        match mode {
            SendMode::Forwarded(..) => Refusal { code: ErrorCode::RequestTimedOut, ..refusal },
            SendMode::Direct => refusal,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn formats_an_outage_with_its_start_and_duration() {
        let span = |lasted_ms| Span { since: TimestampMs(1_795_313_647_000), lasted_ms, turned_away: 0 };
        assert_eq!(format_outage(span(42_900)), "since 2026-11-22 02:14:07Z (for 42s)");
        assert_eq!([192_000, 18_180_000].map(format_duration), ["3m12s", "5h03m"]);
    }
}
