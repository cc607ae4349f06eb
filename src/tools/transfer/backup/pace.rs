//! Limits the byte rate of a backup or restore.

use std::time::{Duration, Instant};

/// The longest single sleep, so that the caller notices an interrupt soon.
const MAX_SLEEP: Duration = Duration::from_millis(100);

/// A rate limit.
pub(super) struct Pace {
    bytes_per_second: Option<u64>,
    due: Instant,
}

impl Pace {
    pub(super) fn new(bytes_per_second: Option<u64>) -> Pace {
        Pace { bytes_per_second, due: Instant::now() }
    }

    /// Accounts for transferred bytes.
    pub(super) fn add(&mut self, bytes: usize) {
        let Some(rate) = self.bytes_per_second else { return };
        // Make up for oversleeping, but do not build up credit during a stall.
        let due = Instant::now().checked_sub(MAX_SLEEP).map_or(self.due, |late| self.due.max(late));
        self.due = due + Duration::from_secs_f64(bytes as f64 / rate.max(1) as f64);
    }

    /// Sleeps briefly if the transfer is ahead of the limit. Returns whether it slept.
    pub(super) async fn pause(&self) -> bool {
        let left = self.due.saturating_duration_since(Instant::now());
        if !left.is_zero() {
            tokio::time::sleep(left.min(MAX_SLEEP)).await;
        }
        !left.is_zero()
    }
}
