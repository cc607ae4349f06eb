//! Chooses a connection for each request to one broker, so that a request that is stuck there does not delay unrelated ones.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use tokio::sync::OnceCell;

/// Beyond this many busy connections, a request shares the one with the fewest requests. It exceeds the default
/// partition count of the internal topics, so that each of their partitions can have its own.
const MAX_CONNECTIONS: usize = 64;

/// Connections of type `C`, each with the subject of its current requests.
#[derive(Debug)]
pub(super) struct Pool<C> {
    slots: Vec<(u64, Arc<Slot<C>>)>,
}

/// A connection, which its first user opens. Each lease holds one reference.
#[derive(Debug)]
struct Slot<C> {
    connection: OnceCell<C>,
    is_retired: AtomicBool,
}

/// The use of a connection for one request. Dropping it without [`Lease::release`] retires the connection, because a
/// response may be outstanding on it.
pub(super) struct Lease<C> {
    slot: Arc<Slot<C>>,
    is_released: bool,
}

impl<C> Default for Pool<C> {
    fn default() -> Pool<C> {
        Pool { slots: Vec::new() }
    }
}

impl<C> Pool<C> {
    /// Returns the connection that is busy with the same subject, or else an idle one, or else a new one.
    pub(super) fn lease(&mut self, subject: u64, is_usable: impl Fn(&C) -> bool) -> Lease<C> {
        self.slots.retain(|(_, slot)| {
            !slot.is_retired.load(Ordering::Acquire) && slot.connection.get().is_none_or(&is_usable)
        });
        let requests = |slot: &Arc<Slot<C>>| Arc::strong_count(slot) - 1;
        let same = self.slots.iter().position(|(other, slot)| *other == subject && requests(slot) > 0);
        let least_busy = (0..self.slots.len()).min_by_key(|index| requests(&self.slots[*index].1));
        let index = match (same, least_busy) {
            (Some(index), _) => index,
            (None, Some(index)) if requests(&self.slots[index].1) == 0 => {
                self.slots[index].0 = subject;
                index
            }
            (None, Some(index)) if self.slots.len() >= MAX_CONNECTIONS => index,
            (None, _) => {
                let slot = Slot { connection: OnceCell::new(), is_retired: AtomicBool::new(false) };
                self.slots.push((subject, Arc::new(slot)));
                self.slots.len() - 1
            }
        };
        Lease { slot: Arc::clone(&self.slots[index].1), is_released: false }
    }
}

impl<C> Lease<C> {
    /// Returns the connection, which may not be open yet.
    pub(super) fn connection(&self) -> &OnceCell<C> {
        &self.slot.connection
    }

    /// Ends the lease after the response has arrived.
    pub(super) fn release(mut self) {
        self.is_released = true;
    }
}

impl<C> Drop for Lease<C> {
    fn drop(&mut self) {
        if !self.is_released {
            self.slot.is_retired.store(true, Ordering::Release);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Leases a connection. A new one is named after the subject that opened it.
    fn lease(pool: &mut Pool<u64>, subject: u64) -> (u64, Lease<u64>) {
        let lease = pool.lease(subject, |_| true);
        let _ = lease.connection().set(subject);
        (*lease.connection().get().unwrap(), lease)
    }

    #[test]
    fn a_stuck_request_shares_its_connection_only_with_requests_for_the_same_subject() {
        let mut pool = Pool::default();
        let stuck: Vec<_> = (0..100).map(|_| lease(&mut pool, 1)).collect();
        assert!(stuck.iter().all(|(connection, _)| *connection == 1));
        for subject in 2..100 {
            let (connection, lease) = lease(&mut pool, subject);
            assert_eq!(connection, 2, "an idle connection is reused");
            lease.release();
        }
    }

    #[test]
    fn the_last_healthy_partition_of_an_internal_topic_gets_its_own_connection() {
        let mut pool = Pool::default();
        let _stuck: Vec<_> = (0..49).map(|partition| lease(&mut pool, partition)).collect();
        assert_eq!(lease(&mut pool, 49).0, 49);
    }

    #[test]
    fn the_number_of_connections_is_bounded() {
        let mut pool = Pool::default();
        let leases: Vec<_> = (0..1_000).map(|subject| lease(&mut pool, subject)).collect();
        assert_eq!((leases.len(), pool.slots.len()), (1_000, MAX_CONNECTIONS));
    }

    #[test]
    fn a_connection_is_replaced_when_it_is_closed_or_its_request_was_cancelled() {
        let mut pool = Pool::default();
        drop(lease(&mut pool, 1));
        let (connection, second) = lease(&mut pool, 2);
        assert_eq!(connection, 2);
        second.release();
        assert_eq!(pool.lease(3, |_| false).connection().get(), None);
    }
}
