//! Removes partitions and their directories from this broker.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::thread::{self, JoinHandle};

use tracing::{error, info, warn};

use super::Replicas;
use crate::runtime::partition::Partition;
use logbus_log::files;
use logbus_model::{ErrorCode, PartitionId, TimestampMs, TopicPartition, Uuid};

impl Replicas {
    /// Removes a partition, and also deletes its data if `deleted` is set. If its log is being opened, which can take
    /// long, the removal finishes on another thread so that metadata updates are not blocked. A new partition with the
    /// same name waits for that thread.
    pub fn remove(&self, topic_id: Uuid, partition: PartitionId, deleted: bool) {
        let Ok(gone) = self.by_id(topic_id, partition) else { return };
        self.unindex(&gone);
        let was_opened = !gone.is_unopened();
        let later = || {
            let (replicas, leaves) = (self.myself.upgrade()?, Arc::clone(&gone));
            let take_down = move || replicas.take_down(&leaves, was_opened, deleted);
            thread::Builder::new().name("removal".to_owned()).spawn(take_down).ok()
        };
        match gone.begin_to_go().then(later).flatten() {
            Some(thread) => {
                let mut leaving = self.leaving.lock();
                leaving.retain(|_, thread| !thread.is_finished());
                leaving.insert(gone.name().clone(), thread);
            }
            None => self.take_down(&gone, was_opened, deleted),
        }
    }

    /// Waits until an earlier partition with this name has released its directory.
    pub(super) fn wait_for_leaving(&self, name: &TopicPartition) {
        let leaving = self.leaving.lock().remove(name);
        if let Some(Err(_)) = leaving.map(JoinHandle::join) {
            error!(partition = %name, "the removal of an earlier partition with this name did not complete");
        }
    }

    fn unindex(&self, gone: &Partition) {
        let mut index = self.index.write();
        let name = &gone.name().topic;
        let mut topic_is_gone = false;
        if let Some((_, slots)) = index.by_name.get_mut(name.as_str()) {
            if let Some(slot) = slots.get_mut(gone.name().partition as usize) {
                *slot = None;
            }
            topic_is_gone = slots.iter().all(Option::is_none);
        }
        if topic_is_gone {
            index.by_name.remove(name.as_str());
            index.names.remove(&gone.topic_id());
        }
    }

    fn take_down(&self, gone: &Partition, was_opened: bool, deleted: bool) {
        gone.go_offline_with(ErrorCode::UnknownTopicOrPartition);
        // Startup replays the history of every topic, including deleted topics whose name was reused. The files and
        // checkpoint entries of an unopened log may belong to the later topic.
        let path = gone.log_dir().join(gone.name().to_string());
        let is_its_own =
            was_opened || matches!(files::read_partition_metadata(&path), Ok(Some(id)) if id == gone.topic_id());
        if let Some(future) = self.futures.of(gone.replica_key()) {
            self.drop_copy(&future);
        }
        if deleted && is_its_own {
            self.mark_deleted(gone);
        }
        if let Some(dir) = self.dirs.at(&gone.log_dir()) {
            dir.count(-1);
            dir.release(gone.name());
            if self.has_started.load(Ordering::Acquire) {
                dir.checkpoints().lock().forget(gone.name());
            }
        }
    }

    /// Renames a deleted partition's directory, which frees its name immediately. The files are deleted later.
    fn mark_deleted(&self, gone: &Partition) {
        self.bury_dir(gone, &gone.log_dir().join(gone.name().to_string()));
    }

    pub(super) fn bury_dir(&self, gone: &Partition, path: &Path) {
        let deleted_dir = path.with_file_name(files::delete_dir_name(gone.name()));
        match std::fs::rename(path, &deleted_dir) {
            Ok(()) => {
                info!(partition = %gone.name(), dir = %deleted_dir.display(), "scheduled the log for deletion");
                self.remove_later(gone, deleted_dir);
            }
            Err(e) if e.kind() == std::io::ErrorKind::NotFound => {}
            Err(e) => error!(partition = %gone.name(), error = %e, "cannot schedule the log for deletion"),
        }
    }

    /// Schedules a renamed directory for deletion after `file.delete.delay.ms`.
    pub(super) fn remove_later(&self, gone: &Partition, deleted_dir: PathBuf) {
        let delay = gone.config().log.file_delete_delay_ms;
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
