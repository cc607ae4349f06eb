//! Connection slots, with a limit that can change while slots are in use.

use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// A resizable set of connection slots.
#[derive(Debug)]
pub(super) struct ConnectionSlots {
    free: Arc<Semaphore>,
    limit: Mutex<SlotLimit>,
}

#[derive(Debug)]
struct SlotLimit {
    max: usize,
    /// Number of slots to remove as their holders release them, after the limit was lowered.
    excess: usize,
}

/// A held slot. Release it with [`ConnectionSlots::release`]. Dropping it also frees the slot.
pub(super) type ConnectionSlot = OwnedSemaphorePermit;

impl ConnectionSlots {
    pub(super) fn new(slots: usize) -> ConnectionSlots {
        let slots = slots.min(Semaphore::MAX_PERMITS);
        ConnectionSlots {
            free: Arc::new(Semaphore::new(slots)),
            limit: Mutex::new(SlotLimit { max: slots, excess: 0 }),
        }
    }

    /// Sets the number of slots. Current holders keep theirs.
    pub(super) fn resize(&self, slots: usize) {
        let slots = slots.min(Semaphore::MAX_PERMITS);
        let mut limit = self.limit.lock();
        if slots > limit.max {
            let more = slots - limit.max;
            let kept = limit.excess.min(more);
            limit.excess -= kept;
            self.free.add_permits(more - kept);
        } else {
            let less = limit.max - slots;
            limit.excess += less - self.free.forget_permits(less);
        }
        limit.max = slots;
    }

    /// Acquires a slot if one is free.
    pub(super) fn try_acquire(&self) -> Option<ConnectionSlot> {
        Arc::clone(&self.free).try_acquire_owned().ok()
    }

    /// Waits for a free slot and acquires it.
    pub(super) async fn acquire(&self) -> Option<ConnectionSlot> {
        Arc::clone(&self.free).acquire_owned().await.ok()
    }

    /// Releases a slot, or removes it if the limit was lowered.
    pub(super) fn release(&self, slot: ConnectionSlot) {
        let mut limit = self.limit.lock();
        if limit.excess > 0 {
            limit.excess -= 1;
            slot.forget();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn removes_excess_slots_as_connections_close() {
        let slots = ConnectionSlots::new(3);
        let taken: Vec<ConnectionSlot> = (0..3).filter_map(|_| slots.try_acquire()).collect();
        assert!(taken.len() == 3 && slots.try_acquire().is_none());
        slots.resize(1);
        for (left, slot) in taken.into_iter().enumerate() {
            assert!(slots.try_acquire().is_none(), "no slot is free after {left} of 3 connections closed");
            slots.release(slot);
        }
        assert!(slots.try_acquire().is_some());
        slots.resize(2);
        let both = [slots.try_acquire(), slots.try_acquire()];
        assert!(both.iter().all(Option::is_some) && slots.try_acquire().is_none());
    }
}
