//! Removes partitions and their directories from this broker.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::thread::{self, JoinHandle};

use tracing::{error, info, warn};

use super::Replicas;
use crate::runtime::partitions::partition::{Partition, set_replica_aside};
use crate::runtime::storage::offset_checkpoints::CheckpointFile;
use logbus_log::files::{self, LogOwner};
use logbus_log::{Log, LogError};
use logbus_model::{ErrorCode, Offset, TimestampMs, TopicPartition, Uuid};
use logbus_removal::set_aside::{MANIFEST_FILE, Manifest};
use logbus_removal::{DeleteCause, SetAsideCause};

/// Why a replica leaves this broker, which decides what happens to its log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Removal {
    /// The log is deleted.
    TopicDeleted,
    /// The log is set aside.
    NotAssigned,
    /// The log stays, because its disk has failed.
    KeepFiles,
}

impl Replicas {
    /// Removes a partition, and also deletes its data if `deleted` is set.
    #[cfg(test)]
    pub(crate) fn remove(&self, topic_id: Uuid, partition: logbus_model::PartitionId, deleted: bool) {
        if let Ok(removed) = self.by_id(topic_id, partition) {
            self.remove_replica(
                removed.name(),
                topic_id,
                if deleted { Removal::TopicDeleted } else { Removal::KeepFiles },
            );
        }
    }

    /// Removes a replica. If its log is being opened, which can take long, the removal finishes on another thread so
    /// that metadata updates are not blocked. A new partition with the same name waits for that thread.
    pub(crate) fn remove_replica(&self, name: &TopicPartition, topic_id: Uuid, removal: Removal) {
        let Ok(removed) = self.by_id(topic_id, name.partition) else {
            return self.remove_offline_replica(name, topic_id, removal);
        };
        self.unindex(&removed);
        let was_opened = !removed.is_unopened();
        let spawn_removal = || {
            let replicas = self.weak_self.upgrade()?;
            let leaves = Arc::clone(&removed);
            let take_down = move || replicas.finish_removal(&leaves, was_opened, removal);
            thread::Builder::new().name("removal".to_owned()).spawn(take_down).ok()
        };
        match removed.begin_to_go().then(spawn_removal).flatten() {
            Some(thread) => {
                let mut leaving = self.removals.lock();
                leaving.retain(|_, thread| !thread.is_finished());
                leaving.insert(removed.name().clone(), thread);
            }
            None => self.finish_removal(&removed, was_opened, removal),
        }
    }

    /// Waits until an earlier partition with this name has released its directory.
    pub(super) fn wait_for_removal(&self, name: &TopicPartition) {
        let leaving = self.removals.lock().remove(name);
        if let Some(Err(_)) = leaving.map(JoinHandle::join) {
            error!(partition = %name, "the removal of an earlier partition with this name did not complete");
        }
    }

    fn unindex(&self, removed: &Partition) {
        let mut index = self.index.write();
        let name = &removed.name().topic;
        let mut topic_is_gone = false;
        if let Some((_, slots)) = index.by_name.get_mut(name.as_str()) {
            if let Some(slot) = slots.get_mut(removed.name().partition as usize) {
                *slot = None;
            }
            topic_is_gone = slots.iter().all(Option::is_none);
        }
        if topic_is_gone {
            index.by_name.remove(name.as_str());
            index.names.remove(&removed.topic_id());
        }
    }

    fn finish_removal(&self, removed: &Partition, was_opened: bool, removal: Removal) {
        removed.go_offline_with(ErrorCode::UnknownTopicOrPartition);
        if let Some(future) = self.futures.of(removed.replica_key()) {
            self.drop_copy(&future);
        }
        let Some(dir) = self.dirs.at(&removed.log_dir()) else { return };
        let name = removed.name();
        let path = dir.partition_path(removed.name());
        let is_open = was_opened && removed.lock().log.made().is_some_and(Log::has_dir);
        // The topic ID of a log that was never opened has not been checked.
        let owns_files = is_open || has_topic_id(&path, removed.topic_id());
        let log = |of: fn(&Log) -> Offset| is_open.then(|| removed.lock().log.made().map(of)).flatten();
        let log_start = log(Log::start_offset).unwrap_or_else(|| dir.checkpointed(name).0.log_start_offset);
        let is_empty = is_open && removed.lock().log.made().is_some_and(|log| log.size() == 0 && !log.has_set_aside());
        let delay_ms = removed.config().log.file_delete_delay_ms;
        match removal {
            Removal::KeepFiles => {}
            _ if !owns_files && matches!(files::read_log_owner(&path), Ok(LogOwner::Unknown)) => {
                self.set_log_aside(name, &path, SetAsideCause::UnknownTopic, log_start);
            }
            _ if !owns_files => {}
            Removal::TopicDeleted => self.schedule_deletion(name, &path, DeleteCause::TopicDeleted, delay_ms),
            Removal::NotAssigned if is_empty => self.schedule_deletion(name, &path, DeleteCause::Empty, delay_ms),
            Removal::NotAssigned => self.set_log_aside(name, &path, SetAsideCause::NotAssigned, log_start),
        }
        dir.count(-1);
        dir.release(name);
        if self.has_started.load(Ordering::Acquire) {
            dir.checkpoints().lock().forget(name);
        }
    }

    /// Removes the logs of a replica that was assigned to this broker but not placed.
    fn remove_offline_replica(&self, name: &TopicPartition, topic_id: Uuid, removal: Removal) {
        if !self.waiting.lock().remove(name) {
            return;
        }
        for dir in self.dirs.iter().filter(|dir| !dir.is_offline()) {
            let current = dir.claim(name).then(|| dir.partition_path(name));
            for path in current.into_iter().chain(std::iter::from_fn(|| dir.claim_future(name))) {
                if removal == Removal::TopicDeleted && has_topic_id(&path, topic_id) {
                    self.schedule_deletion(name, &path, DeleteCause::TopicDeleted, 0);
                } else {
                    let log_start = dir.checkpointed(name).0.log_start_offset;
                    self.set_log_aside(name, &path, SetAsideCause::NotAssigned, log_start);
                }
            }
            dir.checkpoints().lock().forget(name);
        }
    }

    /// Writes the checkpoints without the replicas that were removed. A later replica with the same name would otherwise
    /// seem to have lost its log.
    pub(crate) fn write_removals(&self) {
        self.dirs.iter().for_each(|dir| _ = self.write_checkpoint(dir, CheckpointFile::HighWatermarks));
    }

    /// Renames a log's directory to a stray log.
    pub(super) fn set_log_aside(
        &self,
        name: &TopicPartition,
        path: &Path,
        conclusion: SetAsideCause,
        log_start: Offset,
    ) {
        self.set_log_aside_with(name, path, Manifest::new(conclusion, log_start, TimestampMs::now()));
    }

    pub(super) fn set_log_aside_with(&self, name: &TopicPartition, path: &Path, manifest: Manifest) {
        let conclusion = manifest.reason;
        match set_replica_aside(name, path, manifest) {
            // A full disk has no space for the manifest, without which the log would never give way.
            Ok(Some(stray)) if conclusion == SetAsideCause::NotAssigned && !stray.join(MANIFEST_FILE).exists() => {
                self.schedule_deletion(name, &stray, DeleteCause::OutOfSpace, 0);
            }
            Ok(stray) => stray.iter().for_each(|stray| self.note_set_aside(stray)),
            Err(failure) => self.cannot_rename(name, path, &failure),
        }
    }

    /// Renames a log's directory, which frees its name immediately. The files are deleted after `delay_ms`.
    pub(super) fn schedule_deletion(&self, name: &TopicPartition, path: &Path, order: DeleteCause, delay_ms: i64) {
        let deleted_dir = path.with_file_name(files::delete_dir_name(name));
        match logbus_removal::retire(path, &deleted_dir, order) {
            Ok(true) => {
                info!(partition = %name, dir = %deleted_dir.display(), reason = ?order, "scheduled the log for deletion");
                self.delete_later(deleted_dir, delay_ms);
            }
            Ok(false) => {}
            // The longer name may need a new block of the log directory.
            Err(failure) if failure.is_full() => logbus_removal::delete_dir(path, order)
                .unwrap_or_else(|failure| self.cannot_rename(name, path, &failure.into())),
            Err(failure) => self.cannot_rename(name, path, &failure.into()),
        }
    }

    fn cannot_rename(&self, name: &TopicPartition, path: &Path, failure: &LogError) {
        error!(partition = %name, error = %failure, "cannot remove the log from this broker");
        if let Some(dir) = path.parent().and_then(|dir| self.dirs.at(dir)) {
            self.handle_dir_error(dir, failure);
        }
    }

    pub(super) fn delete_later(&self, deleted_dir: PathBuf, delay_ms: i64) {
        self.deleted_dirs.lock().push((TimestampMs::now() + delay_ms, deleted_dir));
    }

    /// Deletes the directories of deleted partitions whose `file.delete.delay.ms` has passed, in the log directories that
    /// `is_included` accepts. Returns the size of the deleted files.
    pub(crate) fn delete_pending_dirs(&self, now: TimestampMs, is_included: impl Fn(&Path) -> bool) -> u64 {
        let is_due = |(at, path): &mut (TimestampMs, PathBuf)| *at <= now && path.parent().is_some_and(&is_included);
        let due: Vec<_> = self.deleted_dirs.lock().extract_if(.., is_due).collect();
        let mut freed = 0;
        for (_, path) in due {
            let files = std::fs::read_dir(&path).into_iter().flatten().flatten();
            let bytes: u64 = files.filter_map(|file| file.metadata().ok()).map(|file| file.len()).sum();
            // Otherwise a power cut could bring back the old name with some of the files.
            let renamed = path.parent().map_or(Ok(()), logbus_removal::sync_dir);
            match renamed.and_then(|()| logbus_removal::delete_dir(&path, DeleteCause::Retired)) {
                Ok(()) => freed += bytes,
                Err(error) => warn!(%error, "cannot remove a deleted log"),
            }
        }
        freed
    }
}

pub(super) fn has_topic_id(dir: &Path, topic_id: Uuid) -> bool {
    matches!(files::read_partition_metadata(dir), Ok(Some(id)) if id == topic_id)
}
