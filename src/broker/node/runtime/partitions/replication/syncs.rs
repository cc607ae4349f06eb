//! The records that a follower has appended and not yet synced, which it must not acknowledge.
//!
//! For Apache Kafka, a fetch acknowledges all records before its offset, so the fetcher waits for their syncs. A logbus
//! leader accepts a separate synced offset. The fetcher then fetches ahead, and reports each sync when it ends.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::mpsc;
use tokio::time::Instant;

use crate::runtime::partitions::partition::Partition;
use crate::runtime::partitions::waiters::SyncListener;
use logbus_model::Offset;
use logbus_state::replication::ReplicaKey;

/// How long a fetch waits for the sync of a fast disk. It can then acknowledge the records itself, which saves the report.
const FAST_SYNC_WAIT: Duration = Duration::from_millis(5);

/// The partitions of one fetcher that wait for a sync.
pub(super) struct PendingSyncs {
    listener: SyncListener,
    ended: mpsc::UnboundedReceiver<ReplicaKey>,
    /// The time from which a fetch no longer waits for each partition.
    fetch_ahead_at: BTreeMap<ReplicaKey, Instant>,
}

impl PendingSyncs {
    pub(super) fn new() -> PendingSyncs {
        let (listener, ended) = mpsc::unbounded_channel();
        PendingSyncs { listener, ended, fetch_ahead_at: BTreeMap::new() }
    }

    /// Starts the sync that a partition needs. Returns its synced offset, or `None` if it may acknowledge its whole log.
    pub(super) fn track(&mut self, partition: &Arc<Partition>) -> Option<Offset> {
        let key = partition.replica_key();
        let Some(synced_offset) = partition.sync_as_follower(&self.listener) else {
            self.forget(&key);
            return None;
        };

        let wait = if partition.has_slow_syncs() { Duration::ZERO } else { FAST_SYNC_WAIT };
        self.fetch_ahead_at.entry(key).or_insert_with(|| Instant::now() + wait);
        Some(synced_offset)
    }

    /// Stops waiting for a partition.
    pub(super) fn forget(&mut self, key: &ReplicaKey) {
        self.fetch_ahead_at.remove(key);
    }

    /// Returns the time from which the fetcher may fetch ahead, or `None` if no partition waits for a sync.
    pub(super) fn fetch_ahead_at(&self) -> Option<Instant> {
        self.fetch_ahead_at.values().copied().max()
    }

    /// Waits until a sync has ended or failed, and returns all partitions for which that is so.
    pub(super) async fn ended(&mut self) -> Vec<ReplicaKey> {
        let mut keys = Vec::new();
        self.ended.recv_many(&mut keys, usize::MAX).await;
        keys
    }

    /// Like [`PendingSyncs::ended`], without waiting.
    pub(super) fn take_ended(&mut self) -> impl Iterator<Item = ReplicaKey> {
        std::iter::from_fn(|| self.ended.try_recv().ok())
    }
}
