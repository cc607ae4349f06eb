//! The delays of the writes to each directory. Nothing here waits for a disk or a partition's lock, except
//! [`Replicas::wait_for_appends`].

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use parking_lot::Mutex;

use super::Replicas;
use crate::runtime::storage::log_dirs::LogDir;
use crate::runtime::storage::write_times::{SlowPeriod, SlowWrites, WriteTimes};
use logbus_state::node_health::WaitingWrites;
use logbus_wire::messages::describe_load::{SlowDir, StalledDir};

/// The time for which the test write of each directory has been blocked.
pub(super) type TestWrites = Mutex<BTreeMap<PathBuf, Duration>>;

impl Replicas {
    fn write_times(&self, dir: &Path) -> Option<&WriteTimes> {
        Some(self.dir_contexts.get(dir)?.flusher.appender().times())
    }

    /// Returns the time of the longest append or sync that has ended since the previous call, or is still in progress.
    /// A fast one that has ended counts as zero.
    pub(crate) fn take_write_delay(&self, dir: &Path) -> Duration {
        self.write_times(dir).map_or(Duration::ZERO, WriteTimes::take_delay)
    }

    /// Records how long the test write to a log directory or the metadata directory has been blocked.
    pub(crate) fn set_test_write_age(&self, dir: &Path, age: Duration) {
        self.test_writes.lock().insert(dir.to_owned(), age);
    }

    /// Returns the unfinished writes of the metadata directory and of each log directory that has not failed.
    pub(crate) fn waiting_writes(&self) -> BTreeMap<PathBuf, WaitingWrites> {
        let mut waiting = BTreeMap::new();
        for (dir, context) in &self.dir_contexts {
            waiting.insert(dir.clone(), context.flusher.appender().times().waiting());
        }
        for (dir, age) in self.test_writes.lock().iter() {
            waiting.entry(dir.clone()).or_default().test_write = *age;
        }

        waiting.retain(|dir, _| !self.dirs().at(dir).is_some_and(LogDir::is_offline));
        waiting
    }

    /// Returns the directories in which writes wait and none completes.
    pub fn stalled_dirs(&self) -> Vec<StalledDir> {
        let stalled = self.waiting_writes().into_iter().filter(|(_, waiting)| waiting.is_stalled());
        let describe = |(dir, waiting): (PathBuf, WaitingWrites)| StalledDir {
            path: dir.display().to_string(),
            wait_ms: waiting.oldest().as_millis() as i64,
        };
        stalled.map(describe).collect()
    }

    /// Returns the slow appends and syncs of a directory since startup.
    pub(crate) fn slow_writes(&self, dir: &LogDir) -> SlowWrites {
        self.write_times(dir.path()).map(WriteTimes::slow_writes).unwrap_or_default()
    }

    /// Returns the directories whose appends or syncs have not been fast again since their last slow one.
    pub(crate) fn slow_dirs(&self) -> Vec<SlowDir> {
        let mut slow = Vec::new();
        for dir in self.dirs().iter() {
            let Some(times) = self.write_times(dir.path()) else { continue };
            let describe = |period: SlowPeriod, writes: u64, are_syncs: bool| SlowDir {
                path: dir.path().display().to_string(),
                writes: writes as i64,
                slow_writes: period.slow.count as i64,
                slow_write_ms: period.slow.time.as_millis() as i64,
                age_ms: period.first_slow_at.elapsed().as_millis() as i64,
                idle_ms: period.last_slow_at.elapsed().as_millis() as i64,
                are_syncs,
            };

            if let Some(appends) = times.slow_appends() {
                slow.push(describe(appends, appends.writes.max(appends.slow.count), false));
            }
            if let Some(syncs) = times.slow_syncs() {
                slow.push(describe(syncs, syncs.writes + syncs.slow.count, true));
            }
        }
        slow
    }

    /// Blocks until the directories' threads have made the appends that were handed to them.
    pub(crate) fn wait_for_appends(&self) {
        for context in self.dir_contexts.values() {
            context.flusher.appender().wait_until_idle();
        }
    }
}
