//! Caps the connections of the admin daemon, so that they cannot take the file descriptors of the Kafka listeners and logs.
//!
//! At the cap, a new connection replaces an old one instead of waiting or being refused. A client that fills the daemon with
//! idle connections or endless responses therefore cannot lock out health probes.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};

/// The open connections.
pub(crate) struct Connections {
    max: usize,
    permits: Arc<Semaphore>,
    queues: Mutex<Queues>,
}

/// The connections by state, each in the order in which they entered it. Notifying one closes it.
#[derive(Default)]
struct Queues {
    next_position: u64,
    /// In the TLS handshake, idle, or sending a request head.
    waiting: BTreeMap<u64, Arc<Notify>>,
    /// Between a request head and the end of its response.
    active: BTreeMap<u64, Arc<Notify>>,
}

impl Queues {
    fn push(&mut self, close: Arc<Notify>, is_active: bool) -> u64 {
        self.next_position += 1;
        if is_active { &mut self.active } else { &mut self.waiting }.insert(self.next_position, close);
        self.next_position
    }

    fn remove(&mut self, position: u64) -> Option<Arc<Notify>> {
        self.waiting.remove(&position).or_else(|| self.active.remove(&position))
    }

    /// Removes the connection to close. A quarter of the cap is reserved for waiting connections: otherwise, with nearly all
    /// active, new connections would replace each other before they could send a request.
    fn pop_oldest(&mut self, max: usize) -> Option<Arc<Notify>> {
        let from_waiting = self.waiting.len() > max / 4 || self.active.is_empty();
        if from_waiting { &mut self.waiting } else { &mut self.active }.pop_first().map(|(_, close)| close)
    }
}

impl Connections {
    pub(crate) fn new(max: usize) -> Arc<Connections> {
        Arc::new(Connections { max, permits: Arc::new(Semaphore::new(max)), queues: Mutex::default() })
    }

    /// Returns a slot for a new connection. At the cap, first closes another connection and waits until it is gone.
    pub(crate) async fn admit(self: &Arc<Self>) -> Option<Arc<Slot>> {
        if self.permits.available_permits() == 0
            && let Some(close) = self.queues.lock().pop_oldest(self.max)
        {
            close.notify_one();
        }
        let permit = Arc::clone(&self.permits).acquire_owned().await.ok()?;
        let close = Arc::new(Notify::new());
        let position = Mutex::new(self.queues.lock().push(Arc::clone(&close), false));
        Some(Arc::new(Slot { connections: Arc::clone(self), position, close, _permit: permit }))
    }
}

/// One connection's share of the cap, released on drop.
pub(crate) struct Slot {
    connections: Arc<Connections>,
    position: Mutex<u64>,
    close: Arc<Notify>,
    _permit: OwnedSemaphorePermit,
}

impl Slot {
    /// Resolves when the connection must make way for a new one.
    pub(crate) async fn evicted(&self) {
        self.close.notified().await;
    }

    /// Marks the connection as active until the returned guard is dropped.
    pub(crate) fn begin_request(self: &Arc<Self>) -> ActiveRequest {
        self.requeue(true);
        ActiveRequest(Arc::clone(self))
    }

    fn requeue(&self, is_active: bool) {
        let (mut position, mut queues) = (self.position.lock(), self.connections.queues.lock());
        if let Some(close) = queues.remove(*position) {
            *position = queues.push(close, is_active);
        }
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        self.connections.queues.lock().remove(*self.position.get_mut());
    }
}

/// A request whose response is not complete.
pub(crate) struct ActiveRequest(Arc<Slot>);

impl Drop for ActiveRequest {
    fn drop(&mut self) {
        self.0.requeue(false);
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    /// Fills a cap of 8, makes the first connections active, and returns the index of the one that a ninth replaces.
    fn evicted_with(active: usize) -> usize {
        let connections = Connections::new(8);
        let mut slots: Vec<_> = (0..8).map(|_| connections.admit().now_or_never().flatten().unwrap()).collect();
        let requests: Vec<_> = slots[..active].iter().map(Slot::begin_request).collect();
        let mut ninth = Box::pin(connections.admit());
        assert!((&mut ninth).now_or_never().is_none(), "the cap is never exceeded");
        let evicted: Vec<_> = (0..8).filter(|at| slots[*at].evicted().now_or_never().is_some()).collect();
        assert_eq!(evicted.len(), 1);
        drop((requests, slots.remove(evicted[0])));
        assert!(ninth.now_or_never().flatten().is_some());
        evicted[0]
    }

    #[test]
    fn the_oldest_waiting_connection_is_replaced_unless_nearly_all_are_active() {
        assert_eq!([0, 3, 5, 6, 8].map(evicted_with), [0, 3, 5, 0, 0]);
    }
}
