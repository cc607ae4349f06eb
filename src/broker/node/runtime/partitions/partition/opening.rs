//! Opens a partition's log on first use.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use tracing::{error, warn};

use super::condition::Event;
use super::inner::is_sync_due;
use super::{Inner, Partition, Unopened, set_replica_aside};
use logbus_log::files::{LogOwner, PARTITION_METADATA_FILE, read_log_owner, write_partition_metadata};
use logbus_log::tiered::RemotePart;
use logbus_log::{CatchUp, Log, LogConfig, LogError, RecoverySpec, TopicTraits};
use logbus_model::{ErrorCode, Offset, TimestampMs};
use logbus_removal::SetAsideCause;
use logbus_removal::set_aside::Manifest;
use logbus_state::group_commit::GroupCommit;
use logbus_state::partition::Assignment;

impl Partition {
    /// Opens the log, and recovers it after an unclean shutdown. If that fails, the partition goes offline. Recovery
    /// can take long, so the partition lock is not held, and metadata updates can proceed.
    pub(super) fn open(&self) {
        let _guard = self.opening.lock();
        let (unopened, path, config) = {
            let mut inner = self.inner.lock();
            let Some(unopened) = inner.unopened.as_deref().copied() else { return };
            if self.is_gone() {
                // The directory was removed, or now belongs to a new topic with the same name.
                inner.unopened = None;
                return;
            }
            (unopened, inner.log.path(), Arc::clone(&inner.config.log))
        };
        let now = TimestampMs::now();
        let mut opened = self.try_open(&path, config, &unopened, now).map_err(|error| offline_if_full(&path, error));
        if let (Ok(log), Some(owner)) = (&mut opened, self.background.maintenance.owner()) {
            owner.log_opened(&self.log_dir(), self.name(), log);
        }
        let valid_prefix = opened.as_ref().err().and_then(|failure| self.scan_valid_prefix(&path, failure));

        let inner = &mut *self.inner.lock();
        inner.valid_prefix = valid_prefix.map(Box::new);
        match opened {
            Ok(log) => {
                if log.has_dir() {
                    inner.state.recall(unopened.high_watermark);
                }
                self.install_log(inner, log);
                if !self.is_broken() {
                    self.condition.apply(Event::Opened);
                }
            }
            Err(failure) => {
                error!(partition = %self.name, error = %failure, "cannot open the log");
                inner.log.install(Log::broken(&path, Arc::clone(&inner.config.log), &failure, now));
                if let Some(segment) = Log::segment_damaged_by(&failure) {
                    inner.log.found_damaged(segment, &failure);
                }
                match failure {
                    LogError::Corrupt { .. } => drop(self.condition.apply(Event::Corrupted)),
                    _ => self.fail_log_dir(&failure),
                }
                inner.waiters.fail(ErrorCode::KafkaStorageError);
            }
        }
        inner.unopened = None;
    }

    /// Installs an opened log and applies the metadata updates that arrived while it was being opened.
    pub(super) fn install_log(&self, inner: &mut Inner, mut log: Log) {
        log.set_config(Arc::clone(&inner.config.log));
        let lost_end = log.lost_end();
        inner.log.install(log);
        inner.valid_prefix = None;
        let is_tiered = inner.log.is_tiered();
        if let Err(error) = inner.log.set_tiered(is_tiered) {
            self.on_storage_error_locked(inner, &error);
        }
        let assignment = inner.state.assignment().clone();
        if inner.state.is_leader()
            && let Err(error) = self.lead_with_what_remains(inner, lost_end, &assignment)
        {
            self.on_storage_error_locked(inner, &error);
        }
        inner.init_state(TimestampMs::steady());
        self.mark_active(inner);
    }

    /// Starts a new log at the end offset of the partition's lost log, if this broker is the leader.
    pub(crate) fn begin_behind(&self, lost_end: Offset) -> Result<(), LogError> {
        let mut inner = self.inner.lock();
        if inner.state.is_leader() {
            let assignment = inner.state.assignment().clone();
            self.lead_with_what_remains(&mut inner, lost_end, &assignment)?;
            inner.init_state(TimestampMs::steady());
        }
        Ok(())
    }

    /// Prepares a log for leading, and reports the committed records that it lacks. `lost_end` is its former end if it has
    /// lost all segments.
    pub(super) fn lead_with_what_remains(
        &self,
        inner: &mut Inner,
        lost_end: Offset,
        assignment: &Assignment,
    ) -> Result<(), LogError> {
        (inner.has_stale_high_watermark, inner.may_be_older_copy) = (false, false);
        // Otherwise this replica hands over its leadership, and fetches the holes again.
        if assignment.isr.len() <= 1 {
            self.settle_holes(inner)?;
        }
        // With a higher log start offset, followers would delete the records that they still have.
        if lost_end <= inner.log.end_offset() || (assignment.replicas.len() > 1 && !inner.log.is_tiered()) {
            // The bucket may have the records.
            if inner.state.may_lack_remote_records() {
                return Ok(());
            }
            return self.settle_missing_records(inner, SetAsideCause::Missing);
        }
        let resumed = self.ensure_topic_id(inner).and_then(|()| {
            inner.log.expect_records_to(lost_end)?;
            self.settle_missing_records(inner, SetAsideCause::Emptied)?;
            self.resume_after_lost_end(inner, lost_end)
        });
        resumed.map_err(|failure| offline_if_full(inner.log.dir(), failure))
    }

    /// Restarts an empty log at `lost_end`. Offsets must not go backwards even if all records are lost, because groups
    /// have committed them. A follower starts at its leader's offset instead.
    pub(super) fn resume_after_lost_end(&self, inner: &mut Inner, lost_end: Offset) -> Result<(), LogError> {
        let end = inner.log.end_offset();
        if inner.log.local_start_offset() == end && end < lost_end {
            warn!(partition = %self.name, from = %end, to = %lost_end, "all records of the log were lost; restarting it at its last known log end offset {lost_end}");
            self.ensure_topic_id(inner)?;
            if inner.log.is_tiered() {
                self.note_resumption(lost_end)?;
                // A higher log start offset would delete the remote segments too.
                let part = RemotePart { start: inner.log.start_offset(), ..RemotePart::none(lost_end) };
                inner.log.restart_after_remote(&part, TimestampMs::now())?;
            } else {
                inner.log.start_over(lost_end, TimestampMs::now())?;
            }
        }
        Ok(())
    }

    /// Reopens a broken log without trusting any checkpoint: scans all of it and truncates at the first corruption.
    /// This is safe only if other replicas have the records, so this broker must be a follower outside the ISR. Returns
    /// whether the log is now open.
    pub(crate) fn reopen(&self) -> bool {
        self.reopen_if(|inner| !inner.state.is_leader() && !inner.state.is_in_sync())
    }

    /// Does the same for a replica that was elected although it was offline, which accepts the loss.
    pub(crate) fn reopen_as_given_up(&self) -> Result<(), LogError> {
        // A leader reports the missing offsets by itself if it knows that they were committed.
        if !self.reopen_if(|_| true) || self.inner.lock().log.made().and_then(Log::committed_to).is_some() {
            return Ok(());
        }
        self.report_unknown_loss("an unclean election has given up the records from the first corrupt batch on")
    }

    fn reopen_if(&self, is_safe: fn(&Inner) -> bool) -> bool {
        let _guard = self.opening.lock();
        let (path, config, log_start_offset) = {
            let inner = self.inner.lock();
            if self.is_gone() || !self.is_broken() || !is_safe(&inner) {
                return false;
            }
            (inner.log.path(), Arc::clone(&inner.config.log), inner.log.start_offset())
        };
        let owner = self.background.maintenance.owner();
        let checkpointed =
            owner.map_or_else(RecoverySpec::default, |owner| owner.checkpointed(&self.log_dir(), &self.name));
        let log_start_offset = log_start_offset.max(checkpointed.log_start_offset);
        let spec =
            RecoverySpec { log_start_offset, high_watermark: checkpointed.high_watermark, ..RecoverySpec::default() };
        let unopened = Unopened { spec, high_watermark: Offset::ZERO };
        let now = TimestampMs::now();
        // This can take long for a large log, and must not block metadata updates or other work for the same leader.
        let open = || {
            let mut log = self.try_open(&path, config, &unopened, now)?;
            if self.config().compaction.is_some() && log.has_dir() {
                log.set_catch_up(Some(CatchUp::Unverified))?;
            }
            Ok::<_, LogError>(log)
        };
        match run_blocking(open) {
            Ok(log) => {
                warn!(partition = %self.name, end = %log.end_offset(), "reopened the log and set aside what follows its last valid batch");
                // No sync of the old log may complete after this point, and its failed syncs no longer count.
                let _no_syncs = self.syncing.lock();
                let inner = &mut *self.inner.lock();
                inner.commits = GroupCommit::default();
                self.install_log(inner, log);
                self.condition.apply(Event::Opened);
                !self.is_offline()
            }
            Err(failure) => {
                error!(partition = %self.name, error = %failure, "cannot open the log");
                if let (LogError::Io { .. }, Some(owner)) = (&failure, self.background.maintenance.owner())
                    && !failure.is_full()
                {
                    owner.disk_failed(&self.log_dir(), &failure);
                }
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
        if path.is_symlink() && !path.exists() {
            let reason = "it is a symbolic link whose target is missing. The replica is offline until the target is back \
                          or the link is removed, and the broker is restarted";
            return Err(LogError::Corrupt { path: path.to_owned(), reason: reason.to_owned() });
        }
        let owner = read_log_owner(path)?;
        self.has_topic_id.store(owner == LogOwner::Topic(self.topic_id), Ordering::Release);
        let is_foreign = match owner {
            LogOwner::Topic(id) => id != self.topic_id,
            LogOwner::Unused => false,
            // An empty log in its place could become the leader, and the other replicas would truncate theirs.
            LogOwner::Unknown if unopened.spec.only_torn => return Err(self.missing_topic_id(path)),
            LogOwner::Unknown => true,
        };
        let replicas = self.background.maintenance.owner();
        if is_foreign {
            let stray = set_replica_aside(
                &self.name,
                path,
                Manifest::new(SetAsideCause::UnknownTopic, unopened.spec.log_start_offset, now),
            )?;
            replicas.zip(stray).inspect(|(replicas, stray)| replicas.records_set_aside(stray));
            return Ok(Log::new_lazy(path, config, Offset::ZERO, now));
        }
        let is_tiered = self.inner.lock().log.is_tiered();
        // A topic that is not compacted now may have been before.
        let cleaned = replicas.map(|replicas| replicas.cleaner_checkpoint(&self.log_dir(), &self.name));
        let topic = TopicTraits {
            is_replica: true,
            is_tiered,
            compacted_to: cleaned.filter(|_| self.config().compaction.is_none()),
        };
        let (mut log, report) = Log::open_of_topic(path, config, unopened.spec, topic, now)?;
        if owner == LogOwner::Unused
            && log.has_dir()
            && (log.end_offset() > Offset::ZERO || log.committed_to().is_some())
        {
            // Recovery has created the directory of a log that was missing.
            write_partition_metadata(path, self.topic_id)?;
        }
        self.note_set_aside(&log);
        for note in &report.notes {
            warn!(partition = %self.name, "recovery: {note}");
        }

        // The process may have been killed between an append and its sync.
        if is_sync_due(&log) {
            log.flush(log.end_offset(), now)?;
        }
        Ok(log)
    }

    fn missing_topic_id(&self, dir: &Path) -> LogError {
        let reason = format!(
            "it is missing or has no topic ID, so the records may belong to a deleted topic. The replica is offline \
             until another one can replace it. If the records are this topic's, write the lines `version: 0` and \
             `topic_id: {}` to that file and restart the broker",
            self.topic_id
        );
        LogError::Corrupt { path: dir.join(PARTITION_METADATA_FILE), reason }
    }

    /// Creates the directory of a log that has none yet, unless its records may be in tiered storage.
    pub(crate) fn create_directory(&self) -> Result<(), LogError> {
        if self.has_log() || self.inner.lock().state.may_lack_remote_records() {
            return Ok(());
        }
        self.ensure_topic_id(&mut self.inner.lock())
    }

    /// Writes `partition.metadata` before the first append. Empty partitions do not need it.
    pub(super) fn ensure_topic_id(&self, inner: &mut Inner) -> Result<(), LogError> {
        if !self.has_topic_id.load(Ordering::Acquire) {
            inner.log.ensure_dir()?;
            if !matches!(read_log_owner(inner.log.dir())?, LogOwner::Topic(_)) {
                self.home.load().topic_ids.assign(inner.log.dir(), self.topic_id)?;
            }
            self.has_topic_id.store(true, Ordering::Release);
        }
        Ok(())
    }
}

/// Makes a full disk take only this log offline, and not its whole log directory.
fn offline_if_full(dir: &Path, failure: LogError) -> LogError {
    if !failure.is_full() {
        return failure;
    }
    let reason = format!("its repair needs free space ({failure}); free some and restart the broker");
    LogError::Corrupt { path: dir.to_owned(), reason }
}

/// Runs blocking disk work. On a multi-threaded runtime, the worker's other tasks are first handed to another thread.
pub(crate) fn run_blocking<R>(work: impl FnOnce() -> R) -> R {
    use tokio::runtime::{Handle, RuntimeFlavor};
    logbus_task_group::before_blocking();
    match Handle::try_current().map(|handle| handle.runtime_flavor()) {
        Ok(RuntimeFlavor::MultiThread) => tokio::task::block_in_place(work),
        _ => work(),
    }
}
