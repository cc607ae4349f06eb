//! Checkpoints and directory names of future logs, and the recovery of those left by the previous run.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use tracing::{error, info, warn};

use super::Replicas;
use super::removal::has_topic_id;
use crate::runtime::partitions::partition::Partition;
use crate::runtime::storage::log_dirs::{LogDir, LogDirs};
use crate::runtime::storage::moves::FutureReplica;
use crate::runtime::storage::offset_checkpoints::CheckpointFile;
use logbus_log::{Log, LogError, files};
use logbus_model::{Offset, TopicPartition, Uuid};
use logbus_removal::{DeleteCause, SetAsideCause};
use logbus_state::metadata::DirectoryId;
use logbus_state::moves::Move;

impl Replicas {
    /// Chooses the log directory for a partition that is being created: the one that holds its log, if any. If the
    /// broker was killed between the two renames of a swap, the future log is promoted first
    /// (`LogManager.recoverAbandonedFutureLogs`).
    ///
    /// Returns `None` if there are several logs, or if the log may be in an offline directory. A new log elsewhere would be empty, and the controller
    /// could elect it as the leader (KIP-858, `Partition.createLogInAssignedDirectoryId`).
    pub(super) fn dir_for(&self, name: &TopicPartition, topic_id: Uuid, known: Option<Uuid>) -> Option<&LogDir> {
        let is_dir_offline = !self.dirs.all_online()
            && known.is_some_and(|id| id != DirectoryId::UNASSIGNED && !self.dirs.is_online(id));
        let is_named = known.is_some_and(|id| !DirectoryId::is_reserved(id));
        let unavailable = || {
            warn!(partition = %name, "the replica is offline because its log directory is not available");
            None
        };
        if is_dir_offline && is_named {
            // A log with this name in another directory is a stale leftover of a move.
            return unavailable();
        }
        if self.dirs.copies_of(name).nth(1).is_some() {
            let copies = self.dirs.copies_of(name).map(|dir| dir.partition_path(name).display().to_string());
            error!(partition = %name, dirs = copies.collect::<Vec<_>>().join(", "), "the replica is offline because it has several logs, and the metadata does not show which is current. Compare \
                 them with `logbus dump-log`, move all but one out of the log directories, and restart the broker");
            return None;
        }
        if let Some(dir) = self.dirs.holding(name, known).or_else(|| self.dirs.missing_log(name)) {
            return Some(dir);
        }
        if let Some(dir) = self.dirs.holding_future(name, known) {
            // The controller learns of the new directory when the copy is complete. Before metadata.version 3.7 it knows
            // no directories.
            let can_promote =
                known == Some(dir.id()) || (!is_named && known != Some(DirectoryId::LOST) && self.dirs.all_online());
            match can_promote.then(|| promote(&self.dirs, dir, name, topic_id)) {
                Some(Ok(true)) => return Some(dir),
                Some(Err(failure)) => error!(partition = %name, error = %failure, "cannot use the future log"),
                _ => {}
            }
        }
        if is_dir_offline {
            return unavailable();
        }
        let known = known.filter(|id| self.dirs.by_id(*id).is_some());
        self.dirs.place(known.or_else(|| self.futures.take_preferred(name))).or_else(unavailable)
    }

    /// Resumes the move of a partition that was just created in `dir`, if the previous run left a future log for it.
    pub(super) fn resume_move(&self, partition: &Arc<Partition>, dir: &LogDir) {
        let name = partition.name();
        while let Some(other) = self.dirs.holding_future(name, None) {
            let Some(copy) = other.future(name) else { return };
            if !has_topic_id(&copy, partition.topic_id()) {
                return;
            }
            other.claim_future(name);
            if other.id() != dir.id() && self.futures.of(partition.replica_key()).is_none() && partition.is_unopened() {
                self.begin_move(partition, other, copy);
            } else {
                // If the current log is missing, this is all that remains of it.
                self.set_future_log_aside(other, name, &copy);
            }
        }
    }

    fn set_future_log_aside(&self, dir: &LogDir, name: &TopicPartition, path: &Path) {
        if matches!(files::read_log_owner(path), Ok(files::LogOwner::Unused)) {
            return self.schedule_deletion(name, path, DeleteCause::Empty, 0);
        }
        self.set_log_aside(name, path, SetAsideCause::UnfinishedMove, dir.checkpointed(name).0.log_start_offset);
    }

    /// Starts or resumes a move to a directory, with the future log in `path`.
    pub(crate) fn begin_move(&self, partition: &Arc<Partition>, to: &LogDir, path: PathBuf) {
        to.count(1);
        self.futures.begin(Arc::clone(partition), Arc::clone(&self.dir_contexts[to.path()]), to.id(), path);
        if partition.is_offline()
            && let Some(future) = self.futures.of(partition.replica_key())
        {
            // The partition was deleted in the meantime, and nothing else would remove the future log.
            self.drop_copy(&future);
        }
    }

    /// Returns the path for a new future log in a directory, or `None` if the topic name is too long for one.
    pub(crate) fn new_copy(&self, name: &TopicPartition, to: &LogDir) -> Option<PathBuf> {
        let dir_name = files::future_dir_name(name)?;
        // Entries from an earlier log of this partition in that directory do not apply to the future log.
        self.forget_checkpoints(to, name);
        Some(to.path().join(dir_name))
    }

    /// Cancels a move and schedules the future log for deletion, after waiting for the running step. Returns the state
    /// of the move, or `None` if it had already completed.
    pub(crate) fn drop_copy(&self, future: &FutureReplica) -> Option<Move> {
        let partition = future.partition();
        let (moving, copied) = {
            self.futures.forget(partition.replica_key());
            future.close()?
        };
        if let Some(dir) = self.dirs.at(future.log_dir()) {
            dir.count(-1);
            dir.checkpoints().lock().forget(partition.name());
        }
        info!(partition = %partition.name(), to = %future.log_dir().display(), %copied, "cancelled the move to another log directory");
        let delay_ms = partition.config().log.file_delete_delay_ms;
        if self.dirs.at(&partition.log_dir()).is_some_and(LogDir::is_offline) {
            // The copy may be all that can still be read.
            self.set_log_aside(partition.name(), future.path(), SetAsideCause::UnfinishedMove, Offset::ZERO);
        } else {
            self.schedule_deletion(partition.name(), future.path(), DeleteCause::Abandoned, delay_ms);
        }
        Some(moving)
    }

    /// Copies a future log's offsets into the checkpoints of its directory. As in Kafka, future logs use the same
    /// entries as current logs, because the two are never in the same directory.
    pub(crate) fn note_copy(&self, future: &FutureReplica, log: &Log) {
        let Some(dir) = self.dirs.at(future.log_dir()) else { return };
        let mut checkpoints = dir.checkpoints().lock();
        let name = future.partition().name();
        checkpoints.recovery_points.set(name, log.recovery_point());
        checkpoints.log_starts.set(name, log_start_line(log));
        checkpoints.written.set(name, log.written_offset());
    }

    /// Writes the checkpoints that a restart needs for a future log that is about to become the current log.
    pub(crate) fn note_before_swap(
        &self,
        future: &FutureReplica,
        log: &Log,
        high_watermark: Offset,
    ) -> Result<(), LogError> {
        self.note_copy(future, log);
        let Some(dir) = self.dirs.at(future.log_dir()) else { return Ok(()) };
        dir.checkpoints().lock().high_watermarks.set(future.partition().name(), high_watermark);
        CheckpointFile::ALL.into_iter().try_for_each(|file| dir.write_checkpoint(file))
    }

    /// Completes a partition's move out of `from`, and schedules the old log for deletion.
    pub(crate) fn moved(&self, partition: &Partition, from: &Path, deleted_dir: Option<PathBuf>) {
        self.futures.forget(partition.replica_key());
        if let Some(deleted_dir) = deleted_dir {
            self.delete_later(deleted_dir, partition.config().log.file_delete_delay_ms);
        }
        let Some(dir) = self.dirs.at(from) else { return };
        dir.count(-1);
        self.forget_checkpoints(dir, partition.name());
    }

    /// Stops a move and keeps the future log's files.
    pub(crate) fn leave_copy(&self, future: &FutureReplica) {
        let was_there = self.futures.forget(future.partition().replica_key()).is_some();
        if let Some(dir) = self.dirs.at(future.log_dir()).filter(|_| was_there) {
            dir.count(-1);
        }
    }

    /// Sets aside the future logs that no replica has claimed. That of an offline replica stays, so that the move resumes
    /// when its source returns.
    pub(super) fn set_orphaned_future_logs_aside(&self) {
        for dir in self.dirs.iter().filter(|dir| !dir.is_offline()) {
            for name in dir.unclaimed_futures() {
                if self.waiting.lock().contains(&name) {
                    warn!(partition = %name, dir = %dir.path().display(), "keeping the future log of a replica that is offline");
                    continue;
                }
                while let Some(copy) = dir.claim_future(&name) {
                    self.set_future_log_aside(dir, &name, &copy);
                }
                if !dir.partition_path(&name).is_dir() {
                    self.forget_checkpoints(dir, &name);
                }
            }
        }
    }
}

/// Renames a future log to become the current log, if it belongs to this topic.
fn promote(dirs: &LogDirs, dir: &LogDir, name: &TopicPartition, topic_id: Uuid) -> Result<bool, LogError> {
    let Some(copy) = dir.future(name) else { return Ok(false) };
    if files::read_partition_metadata(&copy)? != Some(topic_id) {
        return Ok(false);
    }

    // The last run may have been killed before it synced the removal of the old log, which a power cut would then undo.
    // A failure on another disk must not keep the only complete log from being used.
    for other in dirs.iter().filter(|other| !other.is_offline()) {
        if let Err(failure) = files::sync_dir(other.path()) {
            warn!(partition = %name, error = %failure, "cannot sync a log directory; promoting the future log anyway");
        }
    }

    let path = dir.partition_path(name);
    logbus_removal::rename(&copy, &path)?;
    files::sync_dir(dir.path())?;
    dir.claim_future(name);
    dir.release(name);
    info!(partition = %name, dir = %dir.path().display(), "completed an interrupted move by promoting the future log to the current log");
    Ok(true)
}

/// Returns a log's entry for `log-start-offset-checkpoint`.
pub(crate) fn log_start_line(log: &Log) -> Offset {
    log.start_offset_checkpoint()
}
