//! Connection slots, with a limit that can change while slots are in use.

use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// A resizable set of connection slots.
#[derive(Debug)]
pub(super) struct Places {
    free: Arc<Semaphore>,
    bound: Mutex<Bound>,
}

#[derive(Debug)]
struct Bound {
    places: usize,
    /// Number of slots to remove as their holders release them, after the limit was lowered.
    owed: usize,
}

/// A held slot. Release it with [`ConnectionSlots::release`]. Dropping it also frees the slot.
pub(super) type Place = OwnedSemaphorePermit;

impl Places {
    pub(super) fn new(places: usize) -> Places {
        let places = places.min(Semaphore::MAX_PERMITS);
        Places { free: Arc::new(Semaphore::new(places)), bound: Mutex::new(Bound { places, owed: 0 }) }
    }

    /// Sets the number of slots. Current holders keep theirs.
    pub(super) fn set(&self, places: usize) {
        let places = places.min(Semaphore::MAX_PERMITS);
        let mut bound = self.bound.lock();
        if places > bound.places {
            let more = places - bound.places;
            let kept = bound.owed.min(more);
            bound.owed -= kept;
            self.free.add_permits(more - kept);
        } else {
            let less = bound.places - places;
            bound.owed += less - self.free.forget_permits(less);
        }
        bound.places = places;
    }

    /// Acquires a slot if one is free.
    pub(super) fn look(&self) -> Option<Place> {
        Arc::clone(&self.free).try_acquire_owned().ok()
    }

    /// Waits for a free slot and acquires it.
    pub(super) async fn wait(&self) -> Option<Place> {
        Arc::clone(&self.free).acquire_owned().await.ok()
    }

    /// Releases a slot, or removes it if the limit was lowered.
    pub(super) fn leave(&self, place: Place) {
        let mut bound = self.bound.lock();
        if bound.owed > 0 {
            bound.owed -= 1;
            place.forget();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn removes_excess_slots_as_connections_close() {
        let places = Places::new(3);
        let taken: Vec<Place> = (0..3).filter_map(|_| places.look()).collect();
        assert!(taken.len() == 3 && places.look().is_none());
        places.set(1);
        for (left, place) in taken.into_iter().enumerate() {
            assert!(places.look().is_none(), "no slot is free after {left} of 3 connections closed");
            places.leave(place);
        }
        assert!(places.look().is_some());
        places.set(2);
        let both = [places.look(), places.look()];
        assert!(both.iter().all(Option::is_some) && places.look().is_none());
    }
}
