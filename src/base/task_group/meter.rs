//! Measures how long the members' polls take. Unlike CPU time, that includes waiting for a disk or for a core.

use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

#[derive(Debug, Default)]
pub(crate) struct Meter {
    running: AtomicUsize,
    finished_nanos: AtomicU64,
}

impl Meter {
    /// Runs a poll, which must not panic.
    pub(crate) fn measure<T>(&self, poll: impl FnOnce() -> T) -> T {
        self.running.fetch_add(1, Ordering::Relaxed);
        let started = Instant::now();
        let outcome = poll();
        self.finished_nanos.fetch_add(started.elapsed().as_nanos() as u64, Ordering::Relaxed);
        self.running.fetch_sub(1, Ordering::Relaxed);
        outcome
    }

    /// Returns the total time of the polls that have finished.
    pub(crate) fn finished(&self) -> Duration {
        Duration::from_nanos(self.finished_nanos.load(Ordering::Relaxed))
    }

    pub(crate) fn is_running(&self) -> bool {
        self.running.load(Ordering::Relaxed) > 0
    }
}
