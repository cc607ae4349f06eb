//! A partition's log is opened when it is first wanted.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use tracing::{error, warn};

use super::condition::Event;
use super::{Inner, Partition, Unopened};
use logbus_log::files::{read_partition_metadata, stray_dir_name};
use logbus_log::{CatchUp, Log, LogConfig, LogError, RecoverySpec};
use logbus_model::{ErrorCode, Offset, TimestampMs};
use logbus_state::group_commit::GroupCommit;

impl Partition {
    /// Opens the log, and finds out what a stop in disorder left half done. What cannot be opened is out of service.
    /// That may take long, and the controller's word must not wait for it: the partition is not locked meanwhile.
    pub(super) fn open(&self) {
        let _one_at_a_time = self.opening.lock();
        let (unopened, path, config) = {
            let mut inner = self.inner.lock();
            let Some(unopened) = inner.unopened.as_deref().copied() else { return };
            if self.is_gone() {
                // Its directory went, or is another topic's of the same name by now.
                inner.unopened = None;
                return;
            }
            (unopened, inner.log.path(), Arc::clone(&inner.config.log))
        };
        let now = TimestampMs::now();
        let mut opened = self.try_open(&path, config, &unopened, now);
        if let Ok(log) = &mut opened {
            self.background.maintenance.opened(self, log);
        }
        let inner = &mut *self.inner.lock();
        match opened {
            Ok(log) => {
                inner.state.recall(unopened.high_watermark);
                self.take_opened(inner, log);
                self.condition.take(Event::Opened);
            }
            Err(fault) => {
                error!(partition = %self.name, error = %fault, "cannot open the log");
                inner.log.put(Log::broken(&path, Arc::clone(&inner.config.log), &fault, now));
                let is_damaged = matches!(fault, LogError::Corrupt { .. });
                self.condition.take(if is_damaged { Event::Broke } else { Event::DiskFailed });
                inner.waiters.fail(ErrorCode::KafkaStorageError);
            }
        }
        inner.unopened = None;
    }

    /// Takes a log that was opened while the controller's word came in.
    pub(super) fn take_opened(&self, inner: &mut Inner, mut log: Log) {
        log.set_config(Arc::clone(&inner.config.log));
        let lost_end = log.lost_end();
        inner.log.put(log);
        if inner.state.is_leader()
            && let Err(fault) = self.go_on_behind(inner, lost_end)
        {
            self.fault_under(inner, &fault);
        }
        inner.settle(TimestampMs::steady());
        let epoch = inner.state.assignment().leader_epoch;
        if inner.state.is_leader() && inner.log.latest_epoch() != Some(epoch) {
            // A log that was just opened is not fenced.
            let _ = inner.log.begin_epoch(epoch);
        }
        self.stir(inner);
    }

    /// Has a new log begin where an earlier one of the partition ended, if this broker leads it.
    pub fn begin_behind(&self, lost_end: Offset) -> Result<(), LogError> {
        let mut inner = self.inner.lock();
        if inner.state.is_leader() {
            self.go_on_behind(&mut inner, lost_end)?;
            inner.settle(TimestampMs::steady());
        }
        Ok(())
    }

    /// Offsets do not go back, also where all records are lost: groups stand at them. A follower begins where its leader says.
    pub(super) fn go_on_behind(&self, inner: &mut Inner, lost_end: Offset) -> Result<(), LogError> {
        let end = inner.log.end_offset();
        if inner.log.start_offset() == end && end < lost_end {
            warn!(partition = %self.name, from = %end, to = %lost_end, "no record is left of the log; it goes on where it is known to have ended");
            self.ensure_identity(inner)?;
            inner.log.start_over(lost_end, TimestampMs::now())?;
        }
        Ok(())
    }

    /// Opens a log that could not be opened, without belief in any checkpoint: all of it is looked at, and what comes
    /// after the first damage goes. Only where others have it: this broker must follow, and not be in sync. Whether the
    /// log is open by that.
    pub fn reopen(&self) -> bool {
        let _one_at_a_time = self.opening.lock();
        let (path, config, log_start_offset) = {
            let inner = self.inner.lock();
            if self.is_gone() || !self.is_broken() || inner.state.is_leader() || inner.state.is_in_sync() {
                return false;
            }
            (inner.log.path(), Arc::clone(&inner.config.log), inner.log.start_offset())
        };
        let spec = RecoverySpec { log_start_offset, ..RecoverySpec::default() };
        let unopened = Unopened { spec, high_watermark: Offset::ZERO };
        let now = TimestampMs::now();
        // As long as the log is large: neither the controller's word nor the leader's other work may wait for it.
        let open = || {
            let mut log = self.try_open(&path, config, &unopened, now)?;
            if self.config().compaction.is_some() && log.has_dir() {
                log.set_catch_up(Some(CatchUp::Unverified))?;
            }
            Ok::<_, LogError>(log)
        };
        match off_the_worker(open) {
            Ok(log) => {
                warn!(partition = %self.name, end = %log.end_offset(), "the log was opened up to where it is sound; the rest is fetched from the leader");
                // No sync of the former log may end after this; nor does one that failed count any more.
                let _no_syncs = self.syncing.lock();
                let inner = &mut *self.inner.lock();
                inner.commits = GroupCommit::default();
                self.take_opened(inner, log);
                self.condition.take(Event::Opened);
                !self.is_offline()
            }
            Err(fault) => {
                error!(partition = %self.name, error = %fault, "cannot open the log");
                false
            }
        }
    }

    pub(super) fn try_open(
        &self,
        path: &Path,
        config: Arc<LogConfig>,
        unopened: &Unopened,
        now: TimestampMs,
    ) -> Result<Log, LogError> {
        let found = read_partition_metadata(path)?;
        self.identified.store(found == Some(self.topic_id), Ordering::Release);
        if found.is_some_and(|found| found != self.topic_id) {
            // The directory belongs to an earlier topic of the same name: keep its data aside, never serve it.
            let stray = self.log_dir().join(stray_dir_name(&self.name));
            warn!(partition = %self.name, dir = %stray.display(), "directory of a topic that is gone was put aside");
            std::fs::rename(path, &stray).map_err(|source| LogError::Io {
                action: "rename",
                path: path.to_owned(),
                source,
            })?;
            return Ok(Log::unborn(path, config, Offset::ZERO, now));
        }
        let (log, report) = Log::open(path, config, unopened.spec, now)?;
        for note in &report.notes {
            warn!(partition = %self.name, "recovery: {note}");
        }
        Ok(log)
    }

    /// Writes `partition.metadata` before the first append; partitions that stay empty do without.
    pub(super) fn ensure_identity(&self, inner: &mut Inner) -> Result<(), LogError> {
        if !self.identified.load(Ordering::Acquire) {
            inner.log.ensure_dir()?;
            if read_partition_metadata(inner.log.dir())?.is_none() {
                self.home.load().topic_ids.give(inner.log.dir(), self.topic_id)?;
            }
            self.identified.store(true, Ordering::Release);
        }
        Ok(())
    }
}

/// Runs work that waits for the disk; other tasks of the worker are moved elsewhere first, where there are workers.
pub(crate) fn off_the_worker<R>(work: impl FnOnce() -> R) -> R {
    use tokio::runtime::{Handle, RuntimeFlavor};
    match Handle::try_current().map(|handle| handle.runtime_flavor()) {
        Ok(RuntimeFlavor::MultiThread) => tokio::task::block_in_place(work),
        _ => work(),
    }
}
