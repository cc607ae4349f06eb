//! Chooses a connection for each request to one broker, so that a request that is stuck there does not delay unrelated ones.

use std::sync::Arc;

/// Beyond this many busy connections, a request shares the one with the fewest requests. It exceeds the default
/// partition count of the internal topics, so that each of their partitions can have its own.
const MAX_CONNECTIONS: usize = 64;

/// Connections of type `C`, each with the subject of its current requests. Each request holds one reference.
#[derive(Debug)]
pub(super) struct Pool<C> {
    slots: Vec<(u64, Arc<C>)>,
}

impl<C> Default for Pool<C> {
    fn default() -> Pool<C> {
        Pool { slots: Vec::new() }
    }
}

impl<C> Pool<C> {
    /// Returns the connection that is busy with the same subject, or else an idle one, or else a new one.
    pub(super) fn lease(&mut self, subject: u64, is_usable: impl Fn(&C) -> bool, create: impl FnOnce() -> C) -> Arc<C> {
        self.slots.retain(|(_, slot)| is_usable(slot));
        let requests = |slot: &Arc<C>| Arc::strong_count(slot) - 1;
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
                self.slots.push((subject, Arc::new(create())));
                self.slots.len() - 1
            }
        };
        Arc::clone(&self.slots[index].1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Leases a connection. A new one is named after the subject that opened it.
    fn lease(pool: &mut Pool<u64>, subject: u64) -> Arc<u64> {
        pool.lease(subject, |_| true, || subject)
    }

    #[test]
    fn a_stuck_request_shares_its_connection_only_with_requests_for_the_same_subject() {
        let mut pool = Pool::default();
        let stuck: Vec<_> = (0..100).map(|_| lease(&mut pool, 1)).collect();
        assert!(stuck.iter().all(|connection| **connection == 1));
        for subject in 2..100 {
            assert_eq!(*lease(&mut pool, subject), 2, "an idle connection is reused");
        }
    }

    #[test]
    fn the_last_healthy_partition_of_an_internal_topic_gets_its_own_connection() {
        let mut pool = Pool::default();
        let _stuck: Vec<_> = (0..49).map(|partition| lease(&mut pool, partition)).collect();
        assert_eq!(*lease(&mut pool, 49), 49);
    }

    #[test]
    fn the_number_of_connections_is_bounded() {
        let mut pool = Pool::default();
        let leases: Vec<_> = (0..1_000).map(|subject| lease(&mut pool, subject)).collect();
        assert_eq!((leases.len(), pool.slots.len()), (1_000, MAX_CONNECTIONS));
    }

    #[test]
    fn a_connection_is_replaced_when_it_is_no_longer_usable() {
        let mut pool = Pool::default();
        drop(lease(&mut pool, 1));
        assert_eq!(*pool.lease(2, |_| false, || 2), 2);
        assert_eq!(pool.slots.len(), 1);
    }
}
