//! Decides which thread appends to the logs of a directory.
//!
//! A write to the page cache takes microseconds, so the worker that received the records normally makes it. But the kernel
//! blocks a write if the disk cannot keep up, and nothing announces that. So some workers are always kept free of direct
//! appends, and a directory that has had a slow write gets its appends from threads of its own.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex};
use tokio::runtime::{Handle, RuntimeFlavor};

use super::write_times::WriteTimes;
use crate::runtime::support::workers::Workers;

/// How long a worker waits for another one's append to end. That is far cheaper than a handover to another thread.
const MAX_TURN_WAIT: Duration = Duration::from_millis(10);
/// The pause between two checks during that wait.
const TURN_POLL_INTERVAL: Duration = Duration::from_micros(100);
/// The maximum number of threads per directory. Each waits for the write of one partition.
const THREADS: usize = 16;

/// The number of workers that are appending, in all directories.
static DIRECT_APPENDS: AtomicUsize = AtomicUsize::new(0);
/// Whether those workers seem to be blocked, so that no other one waits for them.
static ARE_BLOCKED: AtomicBool = AtomicBool::new(false);

/// Permits a worker to append until it is dropped.
#[derive(Debug)]
pub(crate) struct DirectAppend {
    is_counted: bool,
}

impl DirectAppend {
    /// Returns a permit if fewer than `max` workers are appending.
    #[inline]
    fn try_begin(max: usize) -> Option<DirectAppend> {
        let add_one = |appends| if appends < max { Some(appends + 1) } else { None };
        DIRECT_APPENDS.try_update(Ordering::Relaxed, Ordering::Relaxed, add_one).ok()?;

        if ARE_BLOCKED.load(Ordering::Relaxed) {
            ARE_BLOCKED.store(false, Ordering::Relaxed);
        }
        Some(DirectAppend { is_counted: true })
    }

    /// Waits briefly for a permit, unless an earlier wait was in vain.
    #[cold]
    fn wait_for_turn(max: usize) -> Option<DirectAppend> {
        let deadline = Instant::now() + MAX_TURN_WAIT;
        while !ARE_BLOCKED.load(Ordering::Relaxed) {
            std::thread::sleep(TURN_POLL_INTERVAL);
            if let Some(direct) = DirectAppend::try_begin(max) {
                return Some(direct);
            }
            if Instant::now() >= deadline {
                ARE_BLOCKED.store(true, Ordering::Relaxed);
            }
        }
        None
    }
}

impl Drop for DirectAppend {
    fn drop(&mut self) {
        if self.is_counted {
            DIRECT_APPENDS.fetch_sub(1, Ordering::Relaxed);
        }
    }
}

/// Counts the jobs that are queued or running.
#[derive(Debug, Default)]
struct Unfinished {
    jobs: Mutex<usize>,
    all_finished: Condvar,
}

/// Counts a job as finished when it is dropped, even if it panics.
struct JobGuard(Arc<Unfinished>);

impl Drop for JobGuard {
    fn drop(&mut self) {
        let mut jobs = self.0.jobs.lock();
        *jobs -= 1;
        if *jobs == 0 {
            self.0.all_finished.notify_all();
        }
    }
}

type Job = Box<dyn FnOnce() + Send>;

/// The appender of one log directory.
#[derive(Debug)]
pub(crate) struct Appender {
    /// The number of workers that may append at once. `None` if the callers are no workers, and so always may.
    max_direct: Option<usize>,
    times: WriteTimes,
    threads: Workers<Job>,
    unfinished: Arc<Unfinished>,
}

impl Appender {
    /// Creates an appender that lets `max_direct` workers append at once, or any number if that is `None`.
    pub(crate) fn new(max_direct: Option<usize>) -> Appender {
        Appender {
            max_direct,
            times: WriteTimes::default(),
            threads: Workers::new(THREADS, |job: Job| job()),
            unfinished: Arc::default(),
        }
    }

    /// Creates an appender for the workers of the current runtime.
    pub(crate) fn for_current_runtime() -> Appender {
        let runtime = Handle::try_current().ok().filter(|handle| handle.runtime_flavor() == RuntimeFlavor::MultiThread);
        Appender::new(runtime.map(|runtime| max_direct_appends(runtime.metrics().num_workers())))
    }

    /// Returns the times of the directory's appends and syncs.
    pub(crate) const fn times(&self) -> &WriteTimes {
        &self.times
    }

    /// Returns the permission to append on the calling worker, unless the disk is slow or too many workers are blocked.
    #[inline]
    pub(crate) fn begin_direct(&self) -> Option<DirectAppend> {
        let Some(max_direct) = self.max_direct else { return Some(DirectAppend { is_counted: false }) };
        if self.times.are_appends_slow() {
            return None;
        }

        DirectAppend::try_begin(max_direct).or_else(|| DirectAppend::wait_for_turn(max_direct))
    }

    /// Runs an append on one of the directory's threads.
    pub(crate) fn submit(&self, append: impl FnOnce() + Send + 'static) {
        *self.unfinished.jobs.lock() += 1;
        let guard = JobGuard(Arc::clone(&self.unfinished));

        let job = move || {
            append();
            drop(guard);
        };
        self.threads.submit("appender", Box::new(job));
    }

    /// Blocks until all submitted appends have finished.
    pub(crate) fn wait_until_idle(&self) {
        self.unfinished.all_finished.wait_while(&mut self.unfinished.jobs.lock(), |jobs| *jobs > 0);
    }
}

/// Returns how many of a runtime's workers may wait for a disk at once. A single worker cannot be spared.
fn max_direct_appends(workers: usize) -> usize {
    let kept_free = (workers / 4).max(1);
    workers.saturating_sub(kept_free).max(1)
}

#[cfg(test)]
mod tests {
    use std::path::Path;
    use std::sync::mpsc;

    use super::*;
    use crate::runtime::storage::write_times::WriteKind;

    #[test]
    fn some_workers_never_append() {
        assert_eq!([2, 3, 5, 9, 33].map(max_direct_appends), [1, 2, 4, 7, 25]);
    }

    #[test]
    fn slow_appends_keep_the_workers_away_and_slow_syncs_do_not() {
        let appender = Appender::new(Some(usize::MAX));
        let record_slow = |kind| appender.times().record(kind, Path::new("data"), Duration::from_millis(500));

        record_slow(WriteKind::Sync);
        assert!(appender.begin_direct().is_some());

        record_slow(WriteKind::Append);
        assert!(appender.begin_direct().is_none());
    }

    #[test]
    fn waits_for_the_appends_that_were_submitted() {
        let appender = Appender::new(None);
        let (done, finished) = mpsc::channel();
        for _ in 0..100 {
            let done = done.clone();
            appender.submit(move || done.send(()).unwrap());
        }

        appender.wait_until_idle();
        assert_eq!(finished.try_iter().count(), 100);
    }
}
