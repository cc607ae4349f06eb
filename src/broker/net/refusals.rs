//! Rate limiting for connection failure logs, so that a retrying client cannot flood the log.

use std::collections::HashMap;
use std::hash::{BuildHasher as _, Hash};
use std::time::Duration;

use tokio::time::Instant;

/// Maximum number of lines per [`WINDOW`].
const LINES: u32 = 10;
const WINDOW: Duration = Duration::from_secs(60);
/// Minimum interval between two lines for the same cause.
const REPEAT_AFTER: Duration = Duration::from_secs(600);

/// Decides which failures are logged and counts the suppressed ones.
#[derive(Debug, Default)]
pub(super) struct Refusals {
    since: Option<Instant>,
    told: u32,
    untold: u64,
    /// When each recent cause was logged, by its hash. The line limit bounds the size.
    logged: HashMap<u64, Instant>,
}

impl Refusals {
    /// Records a failure. If it should be logged, returns the number of failures suppressed since the last line.
    pub(super) fn note(&mut self, now: Instant) -> Option<u64> {
        if self.since.is_none_or(|since| now >= since + WINDOW) {
            (self.since, self.told) = (Some(now), 0);
        }
        if self.told == LINES {
            self.untold += 1;
            return None;
        }
        self.told += 1;
        Some(std::mem::take(&mut self.untold))
    }

    /// Like [`FailureLogLimiter::record`], but logs each cause once per [`REPEAT_AFTER`]. A client that retries forever
    /// then neither fills the log nor uses up the lines of other clients.
    pub(super) fn note_once(&mut self, cause: impl Hash, now: Instant) -> Option<u64> {
        let cause = self.logged.hasher().hash_one(cause);
        self.logged.retain(|_, logged| now < *logged + REPEAT_AFTER);
        if self.logged.contains_key(&cause) {
            self.untold += 1;
            return None;
        }
        let suppressed = self.note(now)?;
        self.logged.insert(cause, now);
        Some(suppressed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_repeated_cause_is_logged_once_in_ten_minutes_and_does_not_hide_others() {
        let (start, mut refusals) = (Instant::now(), Refusals::default());
        assert_eq!((0..100).filter_map(|_| refusals.note_once("old client", start)).count(), 1);
        assert_eq!(refusals.note_once("other client", start), Some(99));
        assert_eq!(refusals.note_once("old client", start + WINDOW), None);
        assert_eq!(refusals.note_once("old client", start + REPEAT_AFTER), Some(1));
        assert_eq!((0..100).filter_map(|client| refusals.note_once(client, start + REPEAT_AFTER)).count(), 9);
    }

    #[test]
    fn logs_the_first_failures_and_counts_the_suppressed_ones() {
        let (start, mut refusals) = (Instant::now(), Refusals::default());
        let told = (0..25).filter(|_| refusals.note(start).is_some()).count();
        assert_eq!(told, 10);
        assert_eq!(refusals.note(start + WINDOW), Some(15));
        assert_eq!(refusals.note(start + WINDOW), Some(0));
    }
}
