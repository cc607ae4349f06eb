//! Paced writeback of appended records.
//!
//! Left to itself, Linux collects gigabytes of dirty pages and then queues them on the disk all at once. Every other
//! request waits behind them, including the syncs of the metadata log. One thread per log directory instead writes the
//! records steadily, with a single short request in the disk's queue.

use std::time::{Duration, Instant};

use super::workers::Workers;
use logbus_log::{DirtyRange, LogError};

/// Number of bytes that a log appends before they are queued. Shorter writes would cost more CPU time and fragment the
/// files, so the kernel and the periodic sync write the rest.
pub(in crate::runtime) const MIN_BYTES: u64 = 2 << 20;
/// Maximum size of one write. It takes a few milliseconds on an SSD.
const MAX_BYTES: u64 = 4 << 20;
/// Time for which a range stays in memory only, so that the disk work of a short burst does not slow that burst down.
const DELAY: Duration = Duration::from_secs(2);

/// The writeback thread of one log directory.
#[derive(Debug)]
pub(in crate::runtime) struct Writeback {
    worker: Workers<(Instant, DirtyRange)>,
}

impl Writeback {
    /// Creates the queue. `on_error` is called when the disk fails a write.
    pub(in crate::runtime) fn new(on_error: impl Fn(&LogError) + Send + Sync + 'static) -> Writeback {
        let write = move |(due, range): (Instant, DirtyRange)| {
            std::thread::sleep(due.saturating_duration_since(Instant::now()));
            if let Err(error) = range.write_back(MAX_BYTES) {
                on_error(&error);
            }
        };
        Writeback { worker: Workers::new(1, write) }
    }

    /// Queues a range that was just appended.
    pub(in crate::runtime) fn submit(&self, range: DirtyRange) {
        self.worker.submit("writeback", (Instant::now() + DELAY, range));
    }
}
