//! The threads that move replicas between log directories (`num.replica.alter.log.dirs.threads`).

use std::sync::Arc;
use std::time::Duration;

use tracing::{error, info, warn};

use super::{FutureReplica, MoveState};
use crate::runtime::cluster::metadata::MetadataCache;
use crate::runtime::partitions::partition::{CopyError, MARK_EVERY, Swapped};
use crate::runtime::partitions::replicas::Replicas;
use crate::runtime::storage::directory_reports::DirectoryReports;
use crate::runtime::storage::log_dirs::LogDir;
use crate::runtime::storage::page_cache::REPORT_BYTES;
use logbus_log::files::{read_partition_metadata, sync_dir, write_partition_metadata};
use logbus_log::{Log, LogError, RecoverySpec, TopicTraits};
use logbus_model::{BrokerId, Offset, TimestampMs};
use logbus_removal::DeleteCause;
use logbus_state::moves::{DirAssignmentState, MoveStatus, Span, Step};

/// Backoff after records could not be copied.
const BACKOFF: Duration = Duration::from_secs(30);

/// Executes moves between log directories.
#[derive(Clone, Debug)]
pub struct Mover {
    /// The id of this broker.
    pub me: BrokerId,
    /// The local replicas and their future replicas.
    pub replicas: Arc<Replicas>,
    /// The metadata, which has the controller's directory assignments.
    pub metadata: Arc<MetadataCache>,
    /// Directory assignments to send to the controller.
    pub news: Arc<DirectoryReports>,
}

/// The outcome of a step.
pub(in crate::runtime) enum StepOutcome {
    /// Run the next step after this delay.
    Continue(Duration),
    /// The move has ended.
    Finished,
}

impl Mover {
    /// Runs moves until shutdown.
    pub(crate) fn run(&self) {
        let futures = self.replicas.futures();
        while let Some(future) = futures.next() {
            let outcome = self.step(&future);
            if let (StepOutcome::Continue(pause), false) = (outcome, future.is_over()) {
                futures.schedule(future, pause);
            }
        }
    }

    /// Runs the next step of a move.
    pub(in crate::runtime) fn step(&self, future: &FutureReplica) -> StepOutcome {
        let mut work = future.work.lock();
        if future.is_over() || work.done {
            return StepOutcome::Finished;
        }
        if self.replicas.dirs().at(future.log_dir()).is_none_or(LogDir::is_offline) {
            warn!(partition = %future.partition().name(), to = %future.log_dir().display(), "aborting the move to another log directory: the destination is offline");
            self.abort(future, &work);
            return StepOutcome::Finished;
        }
        let outcome = self.advance(future, &mut work, TimestampMs::now());
        let partition = future.partition();
        match outcome {
            Ok(after) => after,
            // The log will be reopened.
            Err(CopyError::Gone) if partition.is_broken() => StepOutcome::Continue(BACKOFF),
            Err(CopyError::Gone) => {
                // If the source disk failed, keep the future log so that the move can resume after a restart
                // (`ReplicaManager.handleLogDirFailure`).
                if !partition.is_gone() {
                    self.replicas.leave_copy(future);
                }
                StepOutcome::Finished
            }
            Err(CopyError::Copy(failure)) if failure.is_full() && !work.done => {
                error!(partition = %partition.name(), to = %future.log_dir().display(), error = %failure, "cancelling the move to another log directory: the destination is full");
                drop(work);
                self.cancel(future);
                // The deletion of the copy does not wait while the disk is full.
                self.replicas.dirs().at(future.log_dir()).inspect(|dir| self.replicas.handle_dir_error(dir, &failure));
                StepOutcome::Finished
            }
            Err(CopyError::Copy(failure)) => {
                error!(partition = %partition.name(), to = %future.log_dir().display(), error = %failure, "aborting the move to another log directory: I/O error in the future log");
                self.abort(future, &work);
                if let Some(dir) = self.replicas.dirs().at(future.log_dir()) {
                    self.replicas.handle_dir_error(dir, &failure);
                }
                StepOutcome::Finished
            }
            Err(error @ CopyError::Records { .. }) => {
                warn!(partition = %partition.name(), to = %future.log_dir().display(), "{error}; will retry");
                StepOutcome::Continue(BACKOFF)
            }
        }
    }

    fn advance(
        &self,
        future: &FutureReplica,
        work: &mut MoveState,
        now: TimestampMs,
    ) -> Result<StepOutcome, CopyError> {
        let partition = future.partition();
        let MoveState { moving, log: slot, truncations, done } = work;
        let log = match slot {
            Some(log) => log,
            None => slot.insert(Box::new(self.open(future, now).map_err(CopyError::Copy)?)),
        };
        log.set_config(Arc::clone(&partition.config().log));
        log.set_compacted(partition.config().compaction.is_some());
        self.restart_if_stale(future, log, truncations, now).map_err(CopyError::Copy)?;
        let progress = partition.move_progress(log)?;
        let seen = MoveStatus {
            current: progress.current,
            copy: Span { start: log.local_start_offset(), end: log.end_offset() },
            parted: progress.parted,
            near: progress.near,
            told: self.controller_view(future),
            throttled_ms: self.replicas.futures().throttle().lock().wait_ms(now),
        };
        let step = moving.next(&seen, now);
        match step {
            Step::Cut(at) => log.delete_from(at, DeleteCause::Abandoned, now).map(drop).map_err(CopyError::Copy)?,
            Step::StartOver(at) => partition.restart_copy(log, at, now)?,
            Step::RaiseStart(at) => advance_start_offset(log, at, now).map_err(CopyError::Copy)?,
            Step::Copy => {
                let bytes = partition.copy_to(log, now)?;
                self.replicas.futures().throttle().lock().record(bytes, now);
                self.after_copy(future, log, now).map_err(CopyError::Copy)?;
            }
            Step::Tell => {
                log.checkpoint(now).map_err(CopyError::Copy)?;
                self.replicas.note_copy(future, log);
                self.news.submit(partition.replica_key(), future.to());
            }
            Step::Swap => {
                let swapped = self.swap(future, slot, now);
                // Also if the renames could not be synced, which takes the directory offline.
                *done = slot.is_none();
                if swapped? {
                    return Ok(StepOutcome::Finished);
                }
            }
            Step::Wait(ms) => return Ok(StepOutcome::Continue(Duration::from_millis(u64::try_from(ms).unwrap_or(0)))),
        }
        if let Some(log) = slot {
            if matches!(step, Step::Cut(_) | Step::StartOver(_)) {
                self.replicas.lower_checkpoints(future.log_dir(), partition.name(), log);
            }
            future.publish_progress(log);
        }
        Ok(StepOutcome::Continue(Duration::ZERO))
    }

    /// Clears a copy that may have records whose tombstones or markers the current log no longer has. The cleaner only
    /// pauses while a move is active, so it may have passed a copy from an earlier run; and a follower may have fetched a
    /// more compacted log after a truncation.
    fn restart_if_stale(
        &self,
        future: &FutureReplica,
        copy: &mut Log,
        truncations: &mut Option<u64>,
        now: TimestampMs,
    ) -> Result<(), LogError> {
        let partition = future.partition();
        let current = partition.lock().log.cuts();
        let is_stale = match truncations.replace(current) {
            Some(before) => before != current && partition.config().compaction.is_some(),
            None => {
                let source = self.replicas.dirs().at(&partition.log_dir());
                source.is_some_and(|dir| dir.checkpoints().lock().compacted.get(partition.name()) > copy.end_offset())
            }
        };
        if is_stale && copy.size() > 0 {
            info!(partition = %partition.name(), "restarting the move to another log directory, because the log may have been compacted since it was copied");
            copy.start_over(Offset::ZERO, DeleteCause::Abandoned, now)?;
            self.replicas.lower_checkpoints(future.log_dir(), partition.name(), copy);
        }
        Ok(())
    }

    /// Opens the future log, creating it unless it was found at startup.
    fn open(&self, future: &FutureReplica, now: TimestampMs) -> Result<Log, LogError> {
        let partition = future.partition();
        let is_new = !future.path().is_dir();
        let config = Arc::clone(&partition.config().log);
        let spec = self.replicas.dirs().at(future.log_dir()).map(|dir| dir.checkpointed(partition.name()).0);
        // The current log has whatever a future log has lost, and a copy has no gaps between its segments.
        let spec = RecoverySpec { high_watermark: Offset::ZERO, only_torn: false, ..spec.unwrap_or_default() };
        // A run in which the replica was offline shuts down cleanly without recovering or syncing its future log.
        let spec = RecoverySpec { clean_shutdown: false, ..spec };
        let topic = TopicTraits { is_replica: false, is_tiered: false, compacted_to: Some(Offset::ZERO) };
        let (mut log, report) = Log::open_of_topic(future.path(), config, spec, topic, now)?;
        self.replicas.lower_checkpoints(future.log_dir(), partition.name(), &mut log);
        for note in &report.notes {
            warn!(partition = %partition.name(), dir = %future.path().display(), "recovery: {note}");
        }
        if read_partition_metadata(future.path())?.is_none() {
            write_partition_metadata(future.path(), partition.topic_id())?;
            sync_dir(future.log_dir())?;
        }
        let verb = if is_new { "starting" } else { "resuming" };
        info!(partition = %partition.name(), from = %partition.log_dir().display(), to = %future.log_dir().display(), copied = %log.end_offset(), "{verb} the move to another log directory");
        future.publish_progress(&log);
        Ok(log)
    }

    /// Closes the future log cleanly, so that the next start can resume the move. An unopened future log is opened
    /// first, because its directory will be marked clean.
    ///
    /// # Errors
    /// Fails on an I/O error, in which case the directory must not be marked clean.
    pub(crate) fn close(&self, future: &FutureReplica, now: TimestampMs) -> Result<(), LogError> {
        let mut work = future.work.lock();
        if future.is_over() || work.done {
            return Ok(());
        }
        let log = match &mut work.log {
            Some(log) => log,
            slot => slot.insert(Box::new(self.open(future, now)?)),
        };
        log.close_clean(now)?;
        self.replicas.note_copy(future, log);
        Ok(())
    }

    fn controller_view(&self, future: &FutureReplica) -> DirAssignmentState {
        let image = self.metadata.peek();
        if !image.features().assigns_directories() {
            return DirAssignmentState::NeedNot;
        }
        let (topic_id, index) = future.partition().replica_key();
        let topic = image.topic_by_id(topic_id);
        let known = topic.and_then(|topic| topic.partition(index)?.directory_of(self.me));
        if known == Some(future.to()) { DirAssignmentState::Yes } else { DirAssignmentState::No }
    }

    /// Reports the appended ranges to the page cache limit. Periodically syncs the future log, so that a restart does
    /// not have to scan or copy all of it again.
    fn after_copy(&self, future: &FutureReplica, log: &mut Log, now: TimestampMs) -> Result<(), LogError> {
        if let Some(page_cache) = self.replicas.page_cache() {
            page_cache.written(log.take_appended(REPORT_BYTES)?);
        }
        if log.uncheckpointed_bytes() >= MARK_EVERY {
            log.checkpoint(now)?;
            self.replicas.note_copy(future, log);
        }
        Ok(())
    }

    fn swap(&self, future: &FutureReplica, slot: &mut Option<Box<Log>>, now: TimestampMs) -> Result<bool, CopyError> {
        let partition = future.partition();
        let from = partition.log_dir();
        let checkpoint = |log: &Log, high_watermark| self.replicas.note_before_swap(future, log, high_watermark);
        match partition.swap(slot, &future.home, now, checkpoint)? {
            Swapped::NotYet => Ok(false),
            Swapped::Done(deleted_dir) => {
                self.replicas.moved(partition, &from, deleted_dir);
                info!(partition = %partition.name(), from = %from.display(), to = %future.log_dir().display(), "moved the replica to another log directory");
                Ok(true)
            }
        }
    }

    /// Aborts a move and keeps the future log's files.
    fn abort(&self, future: &FutureReplica, work: &MoveState) {
        self.replicas.leave_copy(future);
        if work.moving.may_be_assigned(self.controller_view(future)) {
            self.report_current_dir(future);
        }
    }

    fn report_current_dir(&self, future: &FutureReplica) {
        let partition = future.partition();
        if let Some(dir) = self.replicas.dirs().at(&partition.log_dir()) {
            self.news.submit(partition.replica_key(), dir.id());
        }
    }

    /// Cancels a move and deletes its future log, after waiting for the running step. If the controller may have been
    /// sent the destination, reports the current directory to it.
    pub(crate) fn cancel(&self, future: &FutureReplica) {
        let view = self.controller_view(future);
        let was_reported = self.replicas.drop_copy(future).is_some_and(|moving| moving.may_be_assigned(view));
        if was_reported {
            self.report_current_dir(future);
        }
    }
}

/// Advances the future log's start offset to that of the current log, and deletes the segments below it.
fn advance_start_offset(log: &mut Log, offset: Offset, now: TimestampMs) -> Result<(), LogError> {
    log.delete_records(offset)?;
    log.delete_old_segments(offset, now)?;
    log.purge_retired(now).map(drop)
}
