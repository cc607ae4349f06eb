//! Decides which thread appends to the logs of a directory.
//!
//! A write to the page cache takes microseconds, so the worker that received the records normally makes it. But the kernel
//! blocks a write if the disk cannot keep up, and nothing announces that. So some workers are always kept free of direct
//! appends, and a directory that has had a slow write gets its appends from threads of its own.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use nix::sys::time::TimeValLike as _;
use nix::time::ClockId;
use parking_lot::{Condvar, Mutex};
use tokio::runtime::{Handle, RuntimeFlavor};
use tracing::{info, warn};

use crate::runtime::support::workers::Workers;

/// A write that takes this long is slow.
const SLOW_WRITE: Duration = Duration::from_millis(100);
/// A directory is fast again when a write is, and none has been slow for this long.
const RECOVERY_TIME: Duration = Duration::from_secs(5);
/// Slow writes are logged once they add up to this. A busy machine delays a single write now and then.
const MIN_LOGGED_TIME: Duration = Duration::from_secs(1);
/// The minimum time between two log lines about one directory.
const LOG_INTERVAL: Duration = Duration::from_secs(30);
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

/// Measures one write. It takes a fraction of the instructions of an `Instant`, which add up for small batches.
pub(crate) struct WriteTimer {
    started_nanos: i64,
}

impl WriteTimer {
    #[inline]
    pub(crate) fn start() -> WriteTimer {
        WriteTimer { started_nanos: monotonic_nanos() }
    }

    /// Returns the time since the start, if that makes the write slow.
    #[inline]
    pub(crate) fn slow_time(&self) -> Option<Duration> {
        let nanos = u64::try_from(monotonic_nanos() - self.started_nanos).ok()?;
        if u128::from(nanos) >= SLOW_WRITE.as_nanos() { Some(Duration::from_nanos(nanos)) } else { None }
    }
}

/// Reads the clock through libc, because rustix's own call crashes under valgrind. The call cannot fail.
#[inline]
fn monotonic_nanos() -> i64 {
    ClockId::CLOCK_MONOTONIC.now().map_or(0, |now| now.num_nanoseconds())
}

/// A number of slow writes, and the time that they took.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct SlowWrites {
    pub(crate) count: u64,
    pub(crate) time: Duration,
}

impl SlowWrites {
    fn add(&mut self, time: Duration) {
        self.count += 1;
        self.time += time;
    }
}

/// The appends to a directory since it became slow.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SlowPeriod {
    pub(crate) first_slow_at: Instant,
    pub(crate) last_slow_at: Instant,
    pub(crate) slow: SlowWrites,
    /// The number of appends, slow or not. The directory's threads make all of them, and record each as a fast write.
    pub(crate) appends: u64,
}

/// The slow writes of a directory.
#[derive(Debug, Default)]
struct History {
    total: SlowWrites,
    /// Those since the last log line, or since the directory became slow.
    unlogged: SlowWrites,
    period: Option<SlowPeriod>,
    /// The time of the last log line since the directory became slow.
    logged_at: Option<Instant>,
}

/// A change that is worth a log line.
#[derive(Debug, PartialEq, Eq)]
enum Notice {
    Slow(SlowWrites),
    FastAgain,
}

impl History {
    const fn is_slow(&self) -> bool {
        self.period.is_some()
    }

    /// Records a write that has just ended.
    fn record(&mut self, time: Duration, now: Instant) -> Option<Notice> {
        if time < SLOW_WRITE {
            self.period.as_mut()?.appends += 1;
            self.period.take_if(|period| now - period.last_slow_at >= RECOVERY_TIME)?;
            self.unlogged = SlowWrites::default();
            return self.logged_at.take().map(|_| Notice::FastAgain);
        }

        self.total.add(time);
        self.unlogged.add(time);

        let new = SlowPeriod { first_slow_at: now, last_slow_at: now, slow: SlowWrites::default(), appends: 0 };
        let period = self.period.get_or_insert(new);
        period.last_slow_at = now;
        period.slow.add(time);

        let was_just_logged = self.logged_at.is_some_and(|at| now - at < LOG_INTERVAL);
        if was_just_logged || self.unlogged.time < MIN_LOGGED_TIME {
            return None;
        }
        self.logged_at = Some(now);
        Some(Notice::Slow(std::mem::take(&mut self.unlogged)))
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
    /// A copy of [`History::is_slow`], which each append reads without the lock.
    is_slow: AtomicBool,
    history: Mutex<History>,
    threads: Workers<Job>,
    unfinished: Arc<Unfinished>,
}

impl Appender {
    /// Creates an appender that lets `max_direct` workers append at once, or any number if that is `None`.
    pub(crate) fn new(max_direct: Option<usize>) -> Appender {
        Appender {
            max_direct,
            is_slow: AtomicBool::new(false),
            history: Mutex::default(),
            threads: Workers::new(THREADS, |job: Job| job()),
            unfinished: Arc::default(),
        }
    }

    /// Creates an appender for the workers of the current runtime.
    pub(crate) fn for_current_runtime() -> Appender {
        let runtime = Handle::try_current().ok().filter(|handle| handle.runtime_flavor() == RuntimeFlavor::MultiThread);
        Appender::new(runtime.map(|runtime| max_direct_appends(runtime.metrics().num_workers())))
    }

    /// Returns the permission to append on the calling worker, unless the disk is slow or too many workers are blocked.
    #[inline]
    pub(crate) fn begin_direct(&self) -> Option<DirectAppend> {
        let Some(max_direct) = self.max_direct else { return Some(DirectAppend { is_counted: false }) };
        if self.is_slow.load(Ordering::Relaxed) {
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

    /// Records a write to `dir` that was slow, or that another thread has made. The others change nothing.
    #[cold]
    pub(crate) fn record(&self, dir: &Path, time: Duration) {
        let mut history = self.history.lock();
        let notice = history.record(time, Instant::now());
        self.is_slow.store(history.is_slow(), Ordering::Relaxed);
        drop(history);

        match notice {
            Some(Notice::Slow(SlowWrites { count, time })) => warn!(
                dir = %dir.display(),
                slow_writes = count,
                mean_ms = time.as_millis() / u128::from(count),
                "writes to the log directory are slow, which delays its partitions; check the load and health of its disk"
            ),
            Some(Notice::FastAgain) => info!(dir = %dir.display(), "writes to the log directory are fast again"),
            None => {}
        }
    }

    /// Returns the slow writes since startup.
    pub(crate) fn slow_writes(&self) -> SlowWrites {
        self.history.lock().total
    }

    /// Returns the appends since the directory became slow, unless it is fast.
    pub(crate) fn slow_period(&self) -> Option<SlowPeriod> {
        self.history.lock().period
    }
}

/// Returns how many of a runtime's workers may wait for a disk at once. A single worker cannot be spared.
fn max_direct_appends(workers: usize) -> usize {
    let kept_free = (workers / 4).max(1);
    workers.saturating_sub(kept_free).max(1)
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use super::*;

    const FAST: Duration = Duration::from_micros(20);
    const SLOW: Duration = Duration::from_millis(500);

    #[test]
    fn some_workers_never_append() {
        assert_eq!([2, 3, 5, 9, 33].map(max_direct_appends), [1, 2, 4, 7, 25]);
    }

    #[test]
    fn a_directory_is_slow_until_its_writes_have_been_fast_for_a_while() {
        let start = Instant::now();
        let mut history = History::default();

        history.record(SLOW, start);
        history.record(FAST, start + RECOVERY_TIME / 2);
        assert!(history.is_slow());

        history.record(FAST, start + RECOVERY_TIME);
        assert!(!history.is_slow());
        assert_eq!(history.total, SlowWrites { count: 1, time: SLOW });
    }

    #[test]
    fn a_slow_disk_is_logged_now_and_then_and_a_single_delay_is_not() {
        let start = Instant::now();
        let mut history = History::default();
        let mut record = |time, second| history.record(time, start + Duration::from_secs(second));
        let slow = |count: u32| Some(Notice::Slow(SlowWrites { count: count.into(), time: SLOW * count }));

        assert_eq!([record(SLOW, 0), record(FAST, 10)], [None, None]);
        assert_eq!([record(SLOW, 20), record(SLOW, 21)], [None, slow(2)]);
        assert_eq!([record(SLOW, 22), record(SLOW, 23), record(SLOW, 51)], [None, None, slow(3)]);
        assert_eq!([record(FAST, 60), record(FAST, 61)], [Some(Notice::FastAgain), None]);
    }

    #[test]
    fn no_worker_appends_to_a_slow_directory() {
        let appender = Appender::new(Some(usize::MAX));
        assert!(appender.begin_direct().is_some());

        appender.record(Path::new("data"), SLOW);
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
