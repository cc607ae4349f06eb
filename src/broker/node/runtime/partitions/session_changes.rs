//! Tracks which partitions of a fetch session have changed. Partitions add their slots and the waiting fetch
//! takes them, so it does not have to scan thousands of partitions for the one that changed.

use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::{Mutex, MutexGuard};
use tokio::sync::Notify;

use super::fetch_sessions::OpenSession;

/// A fetch session and its changed slots.
#[derive(Debug, Default)]
pub struct SessionChanges {
    /// It has its own lock, so that an append never waits for a fetch that scans the session.
    session: Mutex<Option<OpenSession>>,
    changed: Mutex<Changed>,
    woken: Notify,
    defers_high_watermarks: AtomicBool,
    is_wait_ended: AtomicBool,
}

#[derive(Debug, Default)]
struct Changed {
    slots: Vec<usize>,
    /// Whether each slot is in `slots`.
    listed: Vec<bool>,
    /// Whether the fetch has been woken for them.
    has_woken: bool,
}

impl SessionChanges {
    /// Locks the session, which is `None` once it is closed or evicted.
    pub(crate) fn lock_session(&self) -> MutexGuard<'_, Option<OpenSession>> {
        self.session.lock()
    }

    /// Marks a slot as changed and wakes the waiting fetch.
    pub(crate) fn put(&self, slot: usize) {
        self.record(slot, true);
    }

    /// Marks a slot whose high watermark has advanced.
    pub(crate) fn put_high_watermark(&self, slot: usize) {
        self.record(slot, !self.defers_high_watermarks.load(Ordering::Relaxed));
    }

    /// Stops waking the fetch for a new high watermark. It finds it when it wakes up for another reason.
    pub(crate) fn defer_high_watermarks(&self) {
        self.defers_high_watermarks.store(true, Ordering::Relaxed);
    }

    /// Wakes the waiting fetch, because its client has something else to fetch.
    pub(crate) fn end_wait(&self) {
        self.is_wait_ended.store(true, Ordering::Relaxed);
        self.woken.notify_one();
    }

    /// Returns whether [`SessionChanges::end_wait`] was called since the last call.
    pub(crate) fn take_ended_wait(&self) -> bool {
        self.is_wait_ended.swap(false, Ordering::Relaxed)
    }

    fn record(&self, slot: usize, wakes: bool) {
        let mut changed = self.changed.lock();
        if changed.listed.len() <= slot {
            changed.listed.resize(slot + 1, false);
        }
        if !std::mem::replace(&mut changed.listed[slot], true) {
            changed.slots.push(slot);
        }

        if wakes && !std::mem::replace(&mut changed.has_woken, true) {
            drop(changed);
            self.woken.notify_one();
        }
    }

    /// Takes the changed slots, without duplicates.
    pub(crate) fn take(&self) -> Vec<usize> {
        let mut changed = self.changed.lock();
        let slots = std::mem::take(&mut changed.slots);
        changed.has_woken = false;
        for &slot in &slots {
            changed.listed[slot] = false;
        }
        slots
    }

    /// Resolves after a change. It may also resolve for a change that was already taken.
    pub(crate) async fn wait(&self) {
        self.woken.notified().await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn returns_each_slot_once_and_wakes_the_waiter() {
        let session_changes = SessionChanges::default();
        for slot in [4, 2, 4] {
            session_changes.put(slot);
        }
        session_changes.wait().await;
        assert_eq!(session_changes.take(), [4, 2]);
        assert!(session_changes.take().is_empty());
        session_changes.put(4);
        session_changes.wait().await;
        assert_eq!(session_changes.take(), [4]);
    }
}
