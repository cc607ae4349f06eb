//! The partition's side of a move to another log directory: copying to the future log, and swapping the two logs
//! (`Partition.maybeReplaceCurrentWithFutureReplica`, `LogManager.replaceCurrentWithFutureLog`).

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use super::following::{MAX_WRITE_BYTES, validated_batches, write_groups};
use super::log::FutureLog;
use super::{Inner, LogDirContext, Partition, set_replica_aside};
use logbus_log::files::{delete_dir_name, sync_dir};
use logbus_log::{AppendError, FileSlice, Log, LogError, ReadError};
use logbus_model::{Offset, TimestampMs};
use logbus_removal::set_aside::Manifest;
use logbus_removal::{DeleteCause, SetAsideCause, rename, retire};
use logbus_state::moves::{Span, divergence_offset};

/// Maximum number of bytes copied per step, unless a single batch is larger. This also bounds what a swap copies under
/// the partition lock, while appends are blocked.
pub(crate) const COPIED_AT_ONCE: usize = 1 << 20;

/// A comparison of the current log with its future log.
#[derive(Clone, Copy, Debug)]
pub(crate) struct MoveProgress {
    /// The start and end offsets of the current log.
    pub current: Span,
    /// The offset at which the two logs diverge, if they do.
    pub parted: Option<Offset>,
    /// Whether the future log can catch up in one step.
    pub near: bool,
}

/// An error while copying to a future log.
#[derive(Debug, thiserror::Error)]
pub(crate) enum CopyError {
    /// The partition is offline: it was deleted or reassigned, or its disk failed.
    #[error("the partition is offline")]
    Gone,
    /// The future log's disk failed.
    #[error(transparent)]
    Copy(LogError),
    /// Records from the current log cannot be appended to the future log.
    #[error("cannot copy the records at offset {from}: {cause}")]
    Records {
        /// The future log's end offset.
        from: Offset,
        /// The underlying error.
        cause: AppendError,
    },
}

/// The outcome of a swap.
#[derive(Debug)]
pub(crate) enum Swapped {
    /// The future log is now the current log. Holds the new path of the old log's directory, if it had one.
    Done(Option<PathBuf>),
    /// The future log has not caught up yet.
    NotYet,
}

impl Partition {
    /// Compares the current log with its future log.
    pub(crate) fn move_progress(&self, copy: &Log) -> Result<MoveProgress, CopyError> {
        let inner = self.lock();
        self.check_movable()?;
        let current = Span { start: inner.log.local_start_offset(), end: inner.log.end_offset() };
        let parted = divergence_offset(&FutureLog(copy), &inner.log);
        let near = match self.next_missing_range(&inner, copy) {
            Ok(lacking) => lacking.is_none_or(|slice| slice.upper_bound >= current.end),
            // The future log must start over, or a disk failed. The copy step finds out which.
            Err(_) => false,
        };
        Ok(MoveProgress { current, parted, near })
    }

    /// Empties the future log and restarts it at `offset`, the first one on disk. After a remote part, it needs the
    /// producer state there, or it would not index the abort of an earlier transaction.
    pub(crate) fn restart_copy(&self, copy: &mut Log, offset: Offset, now: TimestampMs) -> Result<(), CopyError> {
        let mut inner = self.lock();
        let remote = inner.log.made().filter(|log| log.start_offset() < log.local_start_offset()).map(Log::remote_part);
        let remote = remote.transpose().map_err(|error| self.unreadable_source(&mut inner, copy, error))?;
        drop(inner);
        match remote {
            Some(part) => copy.restart_after_remote(&part, now),
            None => copy.start_over(offset, DeleteCause::Abandoned, now),
        }
        .map_err(CopyError::Copy)
    }

    /// Copies the next [`COPIED_AT_ONCE`] bytes to the future log. Returns the number of bytes copied, which is zero if
    /// the current log was truncated in the meantime.
    ///
    /// # Errors
    /// Returns a [`CopyError`]. A failure of the partition's own disk takes it offline.
    pub(crate) fn copy_to(&self, copy: &mut Log, now: TimestampMs) -> Result<u64, CopyError> {
        let (slice, truncations) = {
            let mut inner = self.lock();
            self.check_movable()?;
            match self.next_missing_range(&inner, copy) {
                Ok(Some(slice)) => (slice, inner.log.cuts()),
                Ok(None) | Err(ReadError::OutOfRange { .. }) => return Ok(0),
                Err(ReadError::Log(error)) => return Err(self.unreadable_source(&mut inner, copy, error)),
            }
        };
        if let Some(page_cache) = self.background.page_cache.as_ref().filter(|_| !slice.hot) {
            page_cache.read((&slice).into());
        }
        let read = self.read_verified(&slice);
        let mut inner = self.lock();
        self.check_movable()?;
        if inner.log.cuts() != truncations {
            // The range may now hold different records.
            return Ok(0);
        }
        let bytes = read.map_err(|error| self.unreadable_source(&mut inner, copy, error))?;
        drop(inner);
        append(copy, &bytes, now)
    }

    /// Replaces the current log with the future log, if that can catch up in one step. Appends are blocked meanwhile.
    /// Reads that have started continue on the old log's files. `before_rename` is called with the future log and the
    /// high watermark before the directories are renamed.
    ///
    /// The old log's directory is renamed first. If the broker is killed at that point, only the future log remains,
    /// and it is complete.
    ///
    /// # Errors
    /// Returns a [`CopyError`]. The old log is still in place, unless the error came from the final sync.
    pub(crate) fn swap(
        &self,
        copy: &mut Option<Box<Log>>,
        home: &Arc<LogDirContext>,
        now: TimestampMs,
        before_rename: impl FnOnce(&Log, Offset) -> Result<(), LogError>,
    ) -> Result<Swapped, CopyError> {
        // No sync of the old log may complete after this point, and no sync of the new log before the renames are
        // durable.
        let _no_syncs = self.syncing.lock();
        let mut inner = self.lock();
        self.check_movable()?;
        let Some(log) = copy.as_deref_mut() else { return Ok(Swapped::NotYet) };
        if !self.catch_up(&mut inner, log, now)? {
            return Ok(Swapped::NotYet);
        }
        let high_watermark = inner.state.high_watermark();
        prepare_swap(&inner, log, now).and_then(|()| before_rename(log, high_watermark)).map_err(CopyError::Copy)?;

        let from = self.log_dir();
        let old_dir = inner.log.path();
        let start = inner.log.start_offset();
        let keeps_old = inner.log.made().is_some_and(Log::has_set_aside);
        let deleted_dir = old_dir.with_file_name(delete_dir_name(&self.name));
        // What the old log has set aside must outlive it.
        let renamed = if keeps_old {
            set_replica_aside(&self.name, &old_dir, Manifest::new(SetAsideCause::Replaced, start, now))
        } else {
            retire(&old_dir, &deleted_dir, DeleteCause::Moved)
                .map(|existed| existed.then_some(deleted_dir))
                .map_err(Into::into)
        };
        // Otherwise a power cut could leave two logs with the partition's name.
        let renamed = renamed.and_then(|renamed| sync_dir(&from).map(|()| renamed));
        let renamed = renamed.map_err(|error| self.source_error(&mut inner, &error))?;
        if let Err(error) = log.rename_to(&home.log_dir.join(self.name.to_string())) {
            if let Some(Err(failure)) = renamed.as_ref().map(|renamed| rename(renamed, &old_dir)) {
                return Err(self.source_error(&mut inner, &failure.into()));
            }
            return Err(CopyError::Copy(error));
        }
        if let Some(log) = copy.take() {
            inner.log.replace(Arc::clone(&home.log_dir), log);
        }
        self.home.store(Arc::clone(home));
        self.after_swap(&mut inner);
        drop(inner);
        sync_dir(&home.log_dir).map_err(CopyError::Copy)?;
        let stray = renamed.as_deref().filter(|_| keeps_old);
        self.background.maintenance.owner().zip(stray).inspect(|(owner, stray)| owner.records_set_aside(stray));
        Ok(Swapped::Done(renamed.filter(|_| !keeps_old)))
    }

    /// Returns the next range that the future log is missing, up to [`COPIED_AT_ONCE`] bytes.
    fn next_missing_range(&self, inner: &Inner, copy: &Log) -> Result<Option<FileSlice>, ReadError> {
        match inner.log.made() {
            Some(log) => log.read(copy.end_offset(), COPIED_AT_ONCE, log.end_offset(), true),
            None => Ok(None),
        }
    }

    /// Copies the remaining records under the lock. Returns whether the future log has caught up.
    fn catch_up(&self, inner: &mut Inner, copy: &mut Log, now: TimestampMs) -> Result<bool, CopyError> {
        let rest = match self.next_missing_range(inner, copy) {
            Ok(rest) => rest,
            Err(ReadError::OutOfRange { .. }) => return Ok(false),
            Err(ReadError::Log(error)) => return Err(self.unreadable_source(inner, copy, error)),
        };
        if let Some(slice) = rest.filter(|slice| slice.upper_bound >= inner.log.end_offset()) {
            let bytes = self.read_verified(&slice).map_err(|error| self.unreadable_source(inner, copy, error))?;
            append(copy, &bytes, now)?;
        }
        let same_end = copy.end_offset() == inner.log.end_offset();
        Ok(same_end
            && copy.local_start_offset() <= inner.log.local_start_offset()
            && divergence_offset(&FutureLog(copy), &inner.log).is_none())
    }

    /// Updates the partition state after the future log replaced the current log.
    fn after_swap(&self, inner: &mut Inner) {
        self.has_topic_id.store(true, Ordering::Release);
        // The housekeeper of the new disk does not know the partition yet.
        inner.is_active = false;
        inner.mark_requested = false;
        inner.begin_own_epoch();
        self.note_set_aside(&inner.log);
        self.mark_active(inner);
    }

    fn check_movable(&self) -> Result<(), CopyError> {
        if self.is_offline() { Err(CopyError::Gone) } else { Ok(()) }
    }

    /// Classifies a read error. Corruption is not a disk failure: the move waits until the records are repaired from
    /// other replicas. It also waits for file descriptors.
    fn unreadable_source(&self, inner: &mut Inner, copy: &Log, error: LogError) -> CopyError {
        if !matches!(error, LogError::Corrupt { .. }) && !error.is_out_of_files() {
            return self.source_error(inner, &error);
        }

        self.on_read_error_locked(inner, &error);
        CopyError::Records { from: copy.end_offset(), cause: error.into() }
    }

    fn source_error(&self, inner: &mut Inner, error: &LogError) -> CopyError {
        if !self.is_offline() {
            self.on_storage_error_locked(inner, error);
        }
        CopyError::Gone
    }
}

/// Prepares the future log for the swap: syncs it, because the current log will be deleted, and copies the producer state.
fn prepare_swap(inner: &Inner, copy: &mut Log, now: TimestampMs) -> Result<(), LogError> {
    copy.delete_records(inner.log.start_offset())?;
    copy.flush(copy.end_offset(), now)?;
    // A partition that has never held a record has no log from which the copy could learn this.
    copy.set_tiered(inner.log.is_tiered())?;
    if let Some(current) = inner.log.made() {
        copy.take_producers_of(current);
        copy.take_remote_part_of(current)?;
        copy.expect_records_to(current.committed_to().unwrap_or_default())?;
        let is_catching_up = inner.config.compaction.is_some() && !inner.state.is_in_sync();
        copy.set_catch_up(if is_catching_up { current.catch_up()? } else { None })?;
    }
    copy.checkpoint_unsynced()
}

/// Appends batches from the current log to the future log.
fn append(copy: &mut Log, bytes: &[u8], now: TimestampMs) -> Result<u64, CopyError> {
    let from = copy.end_offset();
    let failed = |error: AppendError| match error {
        AppendError::Log(failure) => CopyError::Copy(failure),
        cause => CopyError::Records { from, cause },
    };
    let batches = validated_batches(bytes).map_err(|error| failed(AppendError::Batch(error)))?;
    let Some(first) = batches.first() else { return Ok(0) };
    let is_empty = copy.start_offset() == from;
    if is_empty && first.header.base_offset < from && from < first.header.next_offset() {
        // The current log starts inside a batch (DeleteRecords). Start the future log at the batch's base offset.
        copy.start_over(first.header.base_offset, DeleteCause::Empty, now).map_err(CopyError::Copy)?;
    }
    let segment_bytes = usize::try_from(copy.config().segment_bytes).unwrap_or(usize::MAX);
    let mut copied = 0;
    for part in write_groups(&batches, segment_bytes.min(MAX_WRITE_BYTES)) {
        copied += copy.append_as_follower(part, now).map_err(failed)?.bytes;
    }
    Ok(copied)
}
