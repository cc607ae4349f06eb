//! Gives open transactions the time to end, and finds the committed records that they still hide from a backup.

use std::ops::Range;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use crate::bounded::{Extents, Leaders, TRANSACTION_WAIT, hides_committed_records, hiding_since_ms};
use logbus_client::{At, Cluster};

/// Time between two checks of what the transactions hide, and of the stop flag.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Offsets that have committed records behind an open transaction.
pub(super) struct Hidden {
    pub(super) at: At,
    pub(super) offsets: Range<i64>,
    /// The time of the first of these records, if it is known.
    pub(super) since_ms: Option<i64>,
}

/// Waits while a transaction hides committed records, up to the client's timeout, and returns those that remain. A
/// transaction that hides only its own records leaves nothing out.
pub(super) async fn wait(cluster: &Cluster, extents: &mut Extents, stop: &AtomicBool) -> Vec<Hidden> {
    let deadline = Instant::now() + cluster.config().api_timeout.saturating_sub(TRANSACTION_WAIT);
    loop {
        let mut hidden = Vec::new();
        for (at, offsets) in extents.held_back() {
            if hides_committed_records(cluster, at, &offsets).await {
                hidden.push(Hidden { at: at.clone(), offsets, since_ms: None });
            }
        }

        let left = deadline.saturating_duration_since(Instant::now());
        if hidden.is_empty() || left.is_zero() || stop.load(Ordering::Acquire) {
            for each in &mut hidden {
                each.since_ms = hiding_since_ms(cluster, &each.at, &each.offsets).await;
            }
            return hidden;
        }
        extents.wait_for_transactions(Leaders::All(cluster), left.min(CHECK_INTERVAL)).await;
    }
}
