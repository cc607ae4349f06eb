//! Paced writeback of appended records, and the syncs of closed segments.
//!
//! Left to itself, Linux collects gigabytes of dirty pages and then queues them on the disk all at once. Every other
//! request waits behind them, including the syncs of the metadata log. One thread per log directory instead writes the
//! records steadily, with a single short request in the disk's queue.

use std::time::{Duration, Instant};

use super::pending_maintenance::PartitionKey;
use crate::runtime::support::workers::Workers;
use logbus_log::{DirtyRange, Log, LogError};

/// Number of bytes that a log appends before they are queued. Shorter writes would cost more CPU time and fragment the
/// files, so the kernel and the periodic sync write the rest.
const MIN_BYTES: u64 = 2 << 20;
/// Maximum size of one write. It takes a few milliseconds on an SSD.
const MAX_BYTES: u64 = 4 << 20;
/// Time for which a range stays in memory only, so that the disk work of a short burst does not slow that burst down.
const DELAY: Duration = Duration::from_secs(2);

#[derive(Debug)]
enum Job {
    /// Writes a range, but not before this time.
    Write(DirtyRange, Instant),
    /// Syncs a partition's closed segments. The jobs before it have written most of their records.
    SyncClosedSegments(PartitionKey),
}

/// The writeback thread of one log directory.
#[derive(Debug)]
pub(in crate::runtime) struct Writeback {
    worker: Workers<Job>,
    /// `logbus.log.writeback.enable`.
    is_paced: bool,
}

impl Writeback {
    /// Creates the queue. `on_error` is called when the disk fails a write.
    pub(in crate::runtime) fn new(
        is_paced: bool,
        sync_closed_segments: impl Fn(PartitionKey) + Send + Sync + 'static,
        on_error: impl Fn(&LogError) + Send + Sync + 'static,
    ) -> Writeback {
        let run = move |job: Job| match job {
            Job::Write(range, due) => {
                std::thread::sleep(due.saturating_duration_since(Instant::now()));
                if let Err(error) = range.write_back(MAX_BYTES) {
                    on_error(&error);
                }
            }
            Job::SyncClosedSegments(partition) => sync_closed_segments(partition),
        };
        Writeback { worker: Workers::new(1, run), is_paced }
    }

    /// Queues the work that a log's latest appends have caused.
    pub(in crate::runtime) fn appended(&self, partition: PartitionKey, log: &mut Log) {
        if log.take_has_rolled() {
            self.worker.submit("writeback", Job::SyncClosedSegments(partition));
        }
        if self.is_paced
            && log.config().flush_messages != Some(1)
            && let Some(range) = log.take_dirty(MIN_BYTES)
        {
            self.worker.submit("writeback", Job::Write(range, Instant::now() + DELAY));
        }
    }
}
