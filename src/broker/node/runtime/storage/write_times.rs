//! Times the appends and syncs of a log directory: those that were slow, and those that have not ended.
//!
//! Only the system calls are timed, and not the wait in a queue, so a busy disk does not look like a sick one.

mod in_progress;

use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tracing::{info, warn};

use self::in_progress::InProgress;
use logbus_state::node_health::WaitingWrites;

/// A write that takes this long is slow.
const SLOW_WRITE: Duration = Duration::from_millis(100);
/// A directory is fast again when a write is, and none has been slow for this long.
const RECOVERY_TIME: Duration = Duration::from_secs(5);
/// Slow writes are logged once they add up to this. A busy machine delays a single write now and then.
const MIN_LOGGED_TIME: Duration = Duration::from_secs(1);
/// The minimum time between two log lines about one directory.
const LOG_INTERVAL: Duration = Duration::from_secs(30);

/// A kind of write to a log directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WriteKind {
    Append,
    /// A sync that acknowledgements wait for.
    Sync,
    /// Any other sync. It may cover a whole segment, and so take seconds on a healthy disk.
    BackgroundSync,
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

/// The appends to a directory, or its syncs, since they became slow.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SlowPeriod {
    pub(crate) first_slow_at: Instant,
    pub(crate) last_slow_at: Instant,
    pub(crate) slow: SlowWrites,
    /// The number of fast syncs, or of all appends. The directory's threads make those, and record each as fast.
    pub(crate) writes: u64,
}

/// The slow writes of one kind to a directory.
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
            self.period.as_mut()?.writes += 1;
            self.period.take_if(|period| now - period.last_slow_at >= RECOVERY_TIME)?;
            self.unlogged = SlowWrites::default();
            return self.logged_at.take().map(|_| Notice::FastAgain);
        }

        self.total.add(time);
        self.unlogged.add(time);

        let new = SlowPeriod { first_slow_at: now, last_slow_at: now, slow: SlowWrites::default(), writes: 0 };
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

/// The write times of one log directory. No method waits for its disk.
#[derive(Debug, Default)]
pub(crate) struct WriteTimes {
    appends: InProgress,
    syncs: InProgress,
    background_syncs: InProgress,
    slow_appends: Mutex<History>,
    slow_syncs: Mutex<History>,
    /// A copy of [`History::is_slow`] for the appends, which each of them reads without the lock.
    are_appends_slow: AtomicBool,
    /// The longest slow write since [`WriteTimes::take_delay`].
    longest_ms: AtomicU64,
    /// The last result of [`WriteTimes::take_delay`].
    recent_delay_ms: AtomicU64,
}

impl WriteTimes {
    /// Runs an append to `dir`. A fast one takes no lock.
    #[inline]
    pub(crate) fn append<T>(&self, dir: &Path, append: impl FnOnce() -> T) -> T {
        let (appended, time) = self.appends.run(append);
        if time >= SLOW_WRITE {
            self.record(WriteKind::Append, dir, time);
        }
        appended
    }

    /// Runs a sync in `dir`, and also returns its time.
    pub(crate) fn sync<T>(&self, kind: WriteKind, dir: &Path, sync: impl FnOnce() -> T) -> (T, Duration) {
        let in_progress = if kind == WriteKind::Sync { &self.syncs } else { &self.background_syncs };
        let (synced, time) = in_progress.run(sync);
        self.record(kind, dir, time);
        (synced, time)
    }

    /// Records a write that has ended. A fast append matters only while [`WriteTimes::are_appends_slow`].
    #[cold]
    pub(crate) fn record(&self, kind: WriteKind, dir: &Path, time: Duration) {
        if time >= SLOW_WRITE && kind != WriteKind::BackgroundSync {
            self.longest_ms.fetch_max(time.as_millis() as u64, Ordering::Relaxed);
        }

        let (mut history, operation) = match kind {
            WriteKind::Append => (self.slow_appends.lock(), "append"),
            WriteKind::Sync => (self.slow_syncs.lock(), "sync"),
            WriteKind::BackgroundSync => return,
        };
        let notice = history.record(time, Instant::now());
        // Syncs have threads of their own, so slow ones are no reason to keep the workers from appending.
        if kind == WriteKind::Append {
            self.are_appends_slow.store(history.is_slow(), Ordering::Relaxed);
        }
        drop(history);

        let dir = dir.display();
        match notice {
            Some(Notice::Slow(SlowWrites { count, time })) => warn!(
                %dir,
                %operation,
                slow_writes = count,
                mean_ms = time.as_millis() / u128::from(count),
                "writes to the log directory are slow, which delays its partitions; check the load and health of its disk"
            ),
            Some(Notice::FastAgain) => info!(%dir, %operation, "writes to the log directory are fast again"),
            None => {}
        }
    }

    /// Returns whether the appends have not been fast again since their last slow one.
    #[inline]
    pub(crate) fn are_appends_slow(&self) -> bool {
        self.are_appends_slow.load(Ordering::Relaxed)
    }

    /// Returns the slow appends and syncs since startup.
    pub(crate) fn slow_writes(&self) -> SlowWrites {
        let appends = self.slow_appends.lock().total;
        let syncs = self.slow_syncs.lock().total;
        SlowWrites { count: appends.count + syncs.count, time: appends.time + syncs.time }
    }

    /// Returns the appends since they became slow, unless they are fast.
    pub(crate) fn slow_appends(&self) -> Option<SlowPeriod> {
        self.slow_appends.lock().period
    }

    /// Returns the syncs since they became slow, unless they are fast.
    pub(crate) fn slow_syncs(&self) -> Option<SlowPeriod> {
        self.slow_syncs.lock().period
    }

    /// Returns the appends and syncs that have not ended.
    pub(crate) fn waiting(&self) -> WaitingWrites {
        WaitingWrites {
            appends: self.appends.progress(),
            syncs: self.syncs.progress(),
            background_sync: self.background_syncs.progress().oldest,
            test_write: Duration::ZERO,
        }
    }

    /// Returns the time of the longest write that has ended since the previous call, or is still in progress.
    /// Background syncs do not count, because no client waits for them.
    pub(crate) fn take_delay(&self) -> Duration {
        let waiting = self.appends.progress().oldest.max(self.syncs.progress().oldest);
        let delay = Duration::from_millis(self.longest_ms.swap(0, Ordering::Relaxed)).max(waiting);

        self.recent_delay_ms.store(delay.as_millis() as u64, Ordering::Relaxed);
        delay
    }

    /// Returns the delay of the last second.
    #[inline]
    pub(crate) fn recent_delay(&self) -> Duration {
        Duration::from_millis(self.recent_delay_ms.load(Ordering::Relaxed))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FAST: Duration = Duration::from_micros(20);
    const SLOW: Duration = Duration::from_millis(500);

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
    fn only_the_syncs_that_acknowledgements_wait_for_count_as_slow() {
        let times = WriteTimes::default();
        for kind in [WriteKind::Append, WriteKind::Sync, WriteKind::BackgroundSync] {
            times.record(kind, Path::new("data"), SLOW);
        }

        assert_eq!(times.slow_writes(), SlowWrites { count: 2, time: SLOW * 2 });
    }

    #[test]
    fn the_longest_delay_is_reported_once() {
        let times = WriteTimes::default();
        times.record(WriteKind::Sync, Path::new("data"), SLOW * 4);
        times.record(WriteKind::Append, Path::new("data"), SLOW);

        assert_eq!([times.take_delay(), times.take_delay()], [SLOW * 4, Duration::ZERO]);
    }
}
