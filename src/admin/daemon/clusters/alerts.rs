//! Feeds the daemon's findings to a cluster's alerts.

use std::sync::Arc;
use std::time::Duration;

use super::monitor::Monitor;
use logbus_alerts::Alerter;
use logbus_watch::{findings, rows};

const MIN_INTERVAL: Duration = Duration::from_secs(1);

/// Evaluates the findings once per poll interval, until the monitor stops.
pub(super) async fn feed(monitor: Arc<Monitor>, alerter: Arc<Alerter>) {
    loop {
        let report = monitor.health.latest();
        let checks = report.as_ref().and_then(|report| report.checks.as_deref().ok()).unwrap_or_default();
        let interval = monitor.read(|snapshot| {
            alerter.observe(snapshot, findings::all(snapshot, &rows::groups(snapshot)), checks);
            snapshot.interval
        });
        tokio::select! {
            () = tokio::time::sleep(interval.max(MIN_INTERVAL)) => {}
            () = monitor.stopped() => return,
        }
    }
}
