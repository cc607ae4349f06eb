//! Whether a partition is online, and if not, why.

use std::sync::atomic::{AtomicU8, Ordering};

/// The availability of a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub(super) enum Condition {
    /// The log is open.
    Online,
    /// The log has not been opened yet. Its placeholder must not be used.
    Unopened,
    /// The log could not be opened or is corrupt.
    Broken,
    /// The disk failed.
    Failed,
    /// The partition was deleted or reassigned. Its disk did not fail.
    Gone,
}

/// An event that changes a partition's condition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Event {
    /// The log was opened.
    Opened,
    /// The log became unusable.
    Corrupted,
    /// An operation on the log failed.
    LogFailed,
    /// The log directory went offline.
    DiskFailed,
    /// The partition was deleted or reassigned.
    Removed,
}

impl Condition {
    const ALL: [Condition; 5] =
        [Condition::Online, Condition::Unopened, Condition::Broken, Condition::Failed, Condition::Gone];

    /// Returns the condition after `event`. `Gone` is final, and only a removal follows `Failed`. A broken log rejects
    /// writes with errors that are not disk failures.
    const fn after(self, event: Event) -> Condition {
        match (self, event) {
            (Condition::Gone, _) | (_, Event::Removed) => Condition::Gone,
            (Condition::Failed, _) => Condition::Failed,
            (_, Event::Corrupted) | (Condition::Broken, Event::LogFailed) => Condition::Broken,
            (_, Event::LogFailed | Event::DiskFailed) => Condition::Failed,
            (_, Event::Opened) => Condition::Online,
        }
    }

    /// Returns whether the partition is offline for any reason.
    pub(super) const fn is_offline(self) -> bool {
        matches!(self, Condition::Broken | Condition::Failed | Condition::Gone)
    }
}

/// A condition that can be read without a lock.
#[derive(Debug)]
pub(super) struct AtomicCondition(AtomicU8);

impl AtomicCondition {
    pub(super) const fn new(condition: Condition) -> AtomicCondition {
        AtomicCondition(AtomicU8::new(condition as u8))
    }

    pub(super) fn get(&self) -> Condition {
        Condition::ALL[usize::from(self.0.load(Ordering::Acquire))]
    }

    /// Applies an event and returns the previous condition.
    pub(super) fn apply(&self, event: Event) -> Condition {
        let after = |now: u8| Some(Condition::ALL[usize::from(now)].after(event) as u8);
        let before = self.0.try_update(Ordering::AcqRel, Ordering::Acquire, after);
        Condition::ALL[usize::from(before.unwrap_or_else(|now| now))]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn conditions_round_trip() {
        for condition in Condition::ALL {
            assert_eq!(AtomicCondition::new(condition).get(), condition);
        }
    }

    #[test]
    fn reopening_clears_broken_but_not_failed() {
        let current = AtomicCondition::new(Condition::Unopened);
        assert_eq!(current.apply(Event::Corrupted), Condition::Unopened);
        current.apply(Event::LogFailed);
        assert_eq!(current.get(), Condition::Broken);
        current.apply(Event::Opened);
        assert_eq!(current.get(), Condition::Online);
        current.apply(Event::DiskFailed);
        current.apply(Event::Opened);
        assert_eq!(current.get(), Condition::Failed);
    }

    #[test]
    fn a_corrupt_log_in_a_failed_directory_is_never_reopened() {
        for events in [[Event::Corrupted, Event::DiskFailed], [Event::DiskFailed, Event::Corrupted]] {
            let condition = events.into_iter().fold(Condition::Online, Condition::after);
            assert_eq!(condition.after(Event::Opened), Condition::Failed);
        }
    }

    #[test]
    fn gone_is_final() {
        let current = AtomicCondition::new(Condition::Online);
        current.apply(Event::Removed);
        for event in [Event::Opened, Event::Corrupted, Event::DiskFailed, Event::Removed] {
            assert_eq!(current.apply(event), Condition::Gone);
        }
        assert_eq!(current.get(), Condition::Gone);
    }
}
