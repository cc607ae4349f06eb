//! The queue of ISR changes between the partitions, which propose them, and the task that sends them to the
//! controller.

use std::cmp::Ordering;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use parking_lot::Mutex;
use tokio::sync::Notify;

use logbus_state::partition::IsrProposal;
use logbus_state::replication::{AlterQueue, ReplicaKey};

/// The pending ISR changes of the partitions that this broker leads.
#[derive(Debug, Default)]
pub struct IsrProposals {
    pub(in crate::runtime) queue: Mutex<AlterQueue>,
    pub(in crate::runtime) wake: Notify,
    shrunk: AtomicU64,
    expanded: AtomicU64,
}

impl IsrProposals {
    /// Adds a proposal. Callers may hold a partition's lock.
    pub(crate) fn submit(&self, key: ReplicaKey, proposal: IsrProposal) {
        self.queue.lock().submit(key, proposal);
        self.wake.notify_one();
    }

    /// Counts an ISR shrink or expansion.
    pub(crate) fn changed(&self, before: usize, after: usize) {
        let counter = match after.cmp(&before) {
            Ordering::Less => &self.shrunk,
            Ordering::Greater => &self.expanded,
            Ordering::Equal => return,
        };
        counter.fetch_add(1, Relaxed);
    }

    /// Returns the number of ISR shrinks and expansions on this broker's leaders.
    pub fn changes(&self) -> (u64, u64) {
        (self.shrunk.load(Relaxed), self.expanded.load(Relaxed))
    }

    /// Takes the pending proposals, as if they were sent and lost.
    #[cfg(test)]
    pub(in crate::runtime) fn take(&self) -> std::collections::BTreeMap<ReplicaKey, IsrProposal> {
        let mut queue = std::mem::take(&mut *self.queue.lock());
        queue.next(logbus_model::TimestampMs(0)).cloned().unwrap_or_default()
    }
}
