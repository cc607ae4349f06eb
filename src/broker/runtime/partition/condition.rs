//! Whether a partition is online, and if not, why.

use std::sync::atomic::{AtomicU8, Ordering};

/// The availability of a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub(super) enum Condition {
    /// The log is open.
    Serves,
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
    Broke,
    /// The disk failed.
    DiskFailed,
    /// The partition was deleted or reassigned.
    Went,
}

impl Condition {
    const ALL: [Condition; 5] =
        [Condition::Serves, Condition::Unopened, Condition::Broken, Condition::Failed, Condition::Gone];

    /// Returns the condition after `event`. `Gone` is final, and a log that was opened before a disk failure does not
    /// clear that failure. `Broken` takes precedence over a disk failure, because other replicas have the corrupt data.
    const fn after(self, event: Event) -> Condition {
        match (self, event) {
            (Condition::Gone, _) | (_, Event::Went) => Condition::Gone,
            (_, Event::Broke) | (Condition::Broken, Event::DiskFailed) => Condition::Broken,
            (_, Event::DiskFailed) | (Condition::Failed, Event::Opened) => Condition::Failed,
            (_, Event::Opened) => Condition::Serves,
        }
    }

    /// Returns whether the partition is offline for any reason.
    pub(super) const fn is_out(self) -> bool {
        matches!(self, Condition::Broken | Condition::Failed | Condition::Gone)
    }
}

/// A condition that can be read without a lock.
#[derive(Debug)]
pub(super) struct CurrentCondition(AtomicU8);

impl CurrentCondition {
    pub(super) const fn new(condition: Condition) -> CurrentCondition {
        CurrentCondition(AtomicU8::new(condition as u8))
    }

    pub(super) fn get(&self) -> Condition {
        Condition::ALL[usize::from(self.0.load(Ordering::Acquire))]
    }

    /// Applies an event and returns the previous condition.
    pub(super) fn take(&self, event: Event) -> Condition {
        let after = |now: u8| Some(Condition::ALL[usize::from(now)].after(event) as u8);
        let before = self.0.fetch_update(Ordering::AcqRel, Ordering::Acquire, after);
        Condition::ALL[usize::from(before.unwrap_or_else(|now| now))]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn conditions_round_trip() {
        for condition in Condition::ALL {
            assert_eq!(CurrentCondition::new(condition).get(), condition);
        }
    }

    #[test]
    fn reopening_clears_broken_but_not_failed() {
        let current = CurrentCondition::new(Condition::Unopened);
        assert_eq!(current.take(Event::Broke), Condition::Unopened);
        current.take(Event::DiskFailed);
        assert_eq!(current.get(), Condition::Broken);
        current.take(Event::Opened);
        assert_eq!(current.get(), Condition::Serves);
        current.take(Event::DiskFailed);
        current.take(Event::Opened);
        assert_eq!(current.get(), Condition::Failed);
    }

    #[test]
    fn gone_is_final() {
        let current = CurrentCondition::new(Condition::Serves);
        current.take(Event::Went);
        for event in [Event::Opened, Event::Broke, Event::DiskFailed, Event::Went] {
            assert_eq!(current.take(event), Condition::Gone);
        }
        assert_eq!(current.get(), Condition::Gone);
    }
}
