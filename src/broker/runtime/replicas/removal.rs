//! Removes partitions and their directories from this broker.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::thread::{self, JoinHandle};

use tracing::{error, info, warn};

use super::Replicas;
use crate::runtime::partition::Partition;
use logbus_log::{LogError, files};
use logbus_model::{ErrorCode, PartitionId, TimestampMs, TopicPartition, Uuid};

impl Replicas {
    /// Removes a partition, and also deletes its data if `deleted` is set. If its log is being opened, which can take
    /// long, the removal finishes on another thread so that metadata updates are not blocked. A new partition with the
    /// same name waits for that thread.
    pub fn remove(&self, topic_id: Uuid, partition: PartitionId, deleted: bool) {
        let Ok(removed) = self.by_id(topic_id, partition) else { return };
        self.unindex(&removed);
        let was_opened = !removed.is_unopened();
        let spawn_removal = || {
            let (replicas, leaves) = (self.weak_self.upgrade()?, Arc::clone(&removed));
            let take_down = move || replicas.finish_removal(&leaves, was_opened, deleted);
            thread::Builder::new().name("removal".to_owned()).spawn(take_down).ok()
        };
        match removed.begin_to_go().then(spawn_removal).flatten() {
            Some(thread) => {
                let mut leaving = self.removals.lock();
                leaving.retain(|_, thread| !thread.is_finished());
                leaving.insert(removed.name().clone(), thread);
            }
            None => self.finish_removal(&removed, was_opened, deleted),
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

    fn finish_removal(&self, removed: &Partition, was_opened: bool, deleted: bool) {
        removed.go_offline_with(ErrorCode::UnknownTopicOrPartition);
        // Startup replays the history of every topic, including deleted topics whose name was reused. The files and
        // checkpoint entries of an unopened log may belong to the later topic.
        let path = removed.log_dir().join(removed.name().to_string());
        let owns_files =
            was_opened || matches!(files::read_partition_metadata(&path), Ok(Some(id)) if id == removed.topic_id());
        if let Some(future) = self.futures.of(removed.replica_key()) {
            self.drop_copy(&future);
        }
        if deleted && owns_files {
            self.mark_deleted(removed);
        }
        if let Some(dir) = self.dirs.at(&removed.log_dir()) {
            dir.count(-1);
            dir.release(removed.name());
            if self.has_started.load(Ordering::Acquire) {
                dir.checkpoints().lock().forget(removed.name());
            }
        }
    }

    /// Renames a deleted partition's directory, which frees its name immediately. The files are deleted later.
    fn mark_deleted(&self, removed: &Partition) {
        self.schedule_deletion(removed, &removed.log_dir().join(removed.name().to_string()));
    }

    pub(super) fn schedule_deletion(&self, removed: &Partition, path: &Path) {
        let deleted_dir = path.with_file_name(files::delete_dir_name(removed.name()));
        match std::fs::rename(path, &deleted_dir) {
            Ok(()) => {
                info!(partition = %removed.name(), dir = %deleted_dir.display(), "scheduled the log for deletion");
                self.remove_later(removed, deleted_dir);
            }
            Err(e) if e.kind() == std::io::ErrorKind::NotFound => {}
            Err(source) => {
                error!(partition = %removed.name(), error = %source, "cannot schedule the log for deletion");
                if let Some(dir) = path.parent().and_then(|dir| self.dirs.at(dir)) {
                    self.handle_dir_error(dir, &LogError::Io { action: "rename", path: path.to_owned(), source });
                }
            }
        }
    }

    /// Schedules a renamed directory for deletion after `file.delete.delay.ms`.
    pub(super) fn remove_later(&self, removed: &Partition, deleted_dir: PathBuf) {
        let delay = removed.config().log.file_delete_delay_ms;
        self.deleted_dirs.lock().push((TimestampMs::now() + delay, deleted_dir));
    }

    /// Deletes the directories of deleted partitions whose `file.delete.delay.ms` has passed.
    pub fn remove_deleted_dirs(&self, now: TimestampMs) {
        let due: Vec<PathBuf> = {
            let mut deleted_dirs = self.deleted_dirs.lock();
            let (due, later) = std::mem::take(&mut *deleted_dirs).into_iter().partition(|(at, _)| *at <= now);
            *deleted_dirs = later;
            due.into_iter().map(|(_, path): (TimestampMs, PathBuf)| path).collect()
        };
        for path in due {
            if let Err(e) = std::fs::remove_dir_all(&path) {
                warn!(dir = %path.display(), error = %e, "cannot remove a deleted log");
            }
        }
    }
}
