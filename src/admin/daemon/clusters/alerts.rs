//! Feeds the daemon's snapshot to a cluster's alerts.

use std::sync::Arc;
use std::time::Duration;

use super::monitor::Monitor;
use logbus_alerts::Alerter;

const MIN_INTERVAL: Duration = Duration::from_secs(1);

/// Evaluates the snapshot once per poll interval, until the monitor stops.
pub(super) async fn feed(monitor: Arc<Monitor>, alerter: Arc<Alerter>) {
    monitor.restore_findings(alerter.open_findings());

    loop {
        let interval = monitor.read(|snapshot| {
            alerter.observe(snapshot);
            snapshot.interval
        });
        tokio::select! {
            () = tokio::time::sleep(interval.max(MIN_INTERVAL)) => {}
            () = monitor.stopped() => return,
        }
    }
}
