//! A few lines for many failures: whoever tries again and again must not fill the log.

use std::collections::HashMap;
use std::hash::{BuildHasher as _, Hash};
use std::time::Duration;

use tokio::time::Instant;

/// Lines in one [`WINDOW`].
const LINES: u32 = 10;
const WINDOW: Duration = Duration::from_secs(60);
/// How long a failure that was logged is not logged again.
const REPEAT_AFTER: Duration = Duration::from_secs(600);

/// Says which failures are told, and how many were not.
#[derive(Debug, Default)]
pub(super) struct Refusals {
    since: Option<Instant>,
    told: u32,
    untold: u64,
    /// When each recent cause was logged, by its hash. The line limit bounds the size.
    logged: HashMap<u64, Instant>,
}

impl Refusals {
    /// Takes note of one. `Some` if it gets a line, with the number of those before it that got none.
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

    /// As [`Refusals::note`], but logs the same cause once in [`REPEAT_AFTER`]. A client that retries forever then neither
    /// fills the log nor uses up the lines of other clients.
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
    fn the_first_ones_are_told_and_the_others_counted_in_a_later_line() {
        let (start, mut refusals) = (Instant::now(), Refusals::default());
        let told = (0..25).filter(|_| refusals.note(start).is_some()).count();
        assert_eq!(told, 10);
        assert_eq!(refusals.note(start + WINDOW), Some(15));
        assert_eq!(refusals.note(start + WINDOW), Some(0));
    }
}
