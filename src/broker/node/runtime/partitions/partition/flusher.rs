//! Threads that sync appends to disk before they are acknowledged (`flush.messages`). Each log directory has its own
//! threads, so a hung disk does not block the others. `state::group_commit` decides which appends a sync covers.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use tokio::sync::oneshot;

use super::Partition;
use crate::runtime::storage::appender::Appender;
use crate::runtime::storage::pending_maintenance::PartitionKey;
use crate::runtime::storage::writeback::Writeback;
use crate::runtime::support::workers::Workers;
use logbus_log::Log;
use logbus_model::TimestampMs;

/// Maximum number of concurrent syncs per directory, for its leaders and for its followers. The file system merges
/// their journal commits.
pub(crate) const SYNCS_AT_ONCE: usize = 8;

/// A follower that has appended fetched records, and its fetcher, which is notified only if the sync succeeds.
type FollowerSync = (Arc<Partition>, oneshot::Sender<()>);

/// The flusher of one log directory.
#[derive(Debug)]
pub(crate) struct Flusher {
    leaders: Workers<Arc<Partition>>,
    /// The followers have their own threads, because those of the leaders may be lingering for more appends.
    followers: Workers<FollowerSync>,
    /// Number of submitted leaders whose sync has not started.
    pending: Arc<AtomicUsize>,
    writeback: Option<Writeback>,
    appender: Appender,
}

impl Flusher {
    /// Creates a flusher with at most `threads` threads for leaders, and as many for followers. `on_error` is called for
    /// each partition whose sync failed, after its waiters have been completed.
    pub fn new(threads: usize, on_error: impl Fn(&Partition) + Send + Sync + 'static) -> Flusher {
        let on_leader_error = Arc::new(on_error);
        let on_follower_error = Arc::clone(&on_leader_error);
        let pending = Arc::new(AtomicUsize::new(0));
        let queued = Arc::clone(&pending);

        let sync_leader = move |partition: Arc<Partition>| {
            // Wait for more appends only if no other partition needs this thread.
            if queued.load(Ordering::Relaxed) <= threads {
                partition.gather();
            }
            queued.fetch_sub(1, Ordering::Relaxed);
            sync(&partition, &*on_leader_error);
        };

        let sync_follower = move |(partition, fetcher): FollowerSync| {
            if sync(&partition, &*on_follower_error) {
                // The fetcher is gone if the broker is shutting down.
                let _ = fetcher.send(());
            }
        };

        Flusher {
            leaders: Workers::new(threads, sync_leader),
            followers: Workers::new(threads, sync_follower),
            pending,
            writeback: None,
            appender: Appender::new(None),
        }
    }

    /// Adds writeback for the appends that need no sync.
    pub(in crate::runtime) fn with_writeback(self, writeback: Writeback) -> Flusher {
        Flusher { writeback: Some(writeback), ..self }
    }

    /// Sets the appender, in place of one that lets every caller append directly.
    pub(in crate::runtime) fn with_appender(self, appender: Appender) -> Flusher {
        Flusher { appender, ..self }
    }

    /// Returns the directory's appender.
    pub(in crate::runtime) const fn appender(&self) -> &Appender {
        &self.appender
    }

    /// Queues a log's latest appends for writeback, once there are enough.
    pub(super) fn write_back(&self, partition: PartitionKey, log: &mut Log) {
        if let Some(writeback) = &self.writeback {
            writeback.appended(partition, log);
        }
    }

    /// Queues a partition whose appends are waiting for a sync.
    pub fn submit(&self, partition: Arc<Partition>) {
        self.pending.fetch_add(1, Ordering::Relaxed);
        self.leaders.submit("flusher", partition);
    }

    /// Queues a follower that has appended fetched records. The receiver gets an error unless they become durable.
    pub(super) fn submit_follower(&self, partition: Arc<Partition>) -> oneshot::Receiver<()> {
        let (fetcher, synced) = oneshot::channel();
        self.followers.submit("flusher", (partition, fetcher));
        synced
    }

    /// Returns the number of partitions that are waiting for a thread.
    #[cfg(test)]
    pub fn waiting(&self) -> usize {
        self.leaders.waiting() + self.followers.waiting()
    }
}

/// Syncs a partition, and returns whether that succeeded.
fn sync(partition: &Arc<Partition>, on_error: &dyn Fn(&Partition)) -> bool {
    let Err(error) = partition.sync(TimestampMs::now(), |_| Ok(())) else { return true };

    // A partition that was deleted in the meantime may be missing its files. That is not a disk failure.
    if !partition.is_offline() {
        partition.on_storage_error(&error);
        on_error(partition);
    }
    false
}
