//! Takes a log directory offline. Every disk failure ends in [`Replicas::fail_dir`].

use std::fmt::Display;
use std::path::Path;

use tokio::sync::watch;
use tracing::warn;

use super::Replicas;
use crate::runtime::partitions::partition::Partition;
use crate::runtime::storage::log_dirs::LogDir;
use logbus_log::{FileSlice, LogError};
use logbus_model::Uuid;

impl Replicas {
    /// Sets whether the broker refuses all connections.
    pub(crate) fn set_withdrawn(&self, is_withdrawn: bool) {
        self.is_withdrawn.send_if_modified(|current| std::mem::replace(current, is_withdrawn) != is_withdrawn);
    }

    /// Subscribes to whether other brokers may have taken over because a disk hangs. The disk can keep this broker from
    /// applying that metadata, so it would still act as a leader.
    pub(crate) fn withdrawn(&self) -> watch::Receiver<bool> {
        self.is_withdrawn.subscribe()
    }

    /// Handles a range that failed its verification while it was sent. Its partition verifies it again, to rule out a
    /// truncation and to start the repair. This may block on the disk.
    pub(crate) fn report_invalid_range(&self, range: &FileSlice) {
        if let Some(partition) = self.all().into_iter().find(|partition| partition.has_file_of(range)) {
            // The client gets the error code when it fetches again.
            let _ = partition.verify_range(range);
        }
    }

    /// Returns the ids of the directories that have failed since startup. Heartbeats report them to the controller,
    /// which then moves leadership to other replicas (KIP-858).
    pub(crate) fn failed_dirs(&self) -> Vec<Uuid> {
        self.dirs.iter().filter(|dir| dir.is_offline()).map(LogDir::id).collect()
    }

    /// Resolves when a directory fails, or immediately if one has failed since the last call.
    pub(crate) async fn wait_for_failed_dir(&self) {
        self.dir_failed.notified().await;
    }

    /// Subscribes to directory failures.
    pub(crate) fn dir_failures(&self) -> watch::Receiver<()> {
        self.dir_failures.subscribe()
    }

    /// Requests a test write in every directory, after an I/O error on a file whose directory is unknown.
    pub(crate) fn report_read_error(&self) {
        self.read_failed.notify_one();
    }

    /// Resolves after [`Replicas::report_read_error`].
    pub(crate) async fn wait_for_read_error(&self) {
        self.read_failed.notified().await;
    }

    /// Handles an error in a log directory: marks its disk as full, or takes the directory offline after an I/O error.
    pub(crate) fn handle_dir_error(&self, dir: &LogDir, error: &LogError) {
        if error.is_full() {
            dir.disk_space().mark_full(dir.path());
        } else if matches!(error, LogError::Io { .. } | LogError::Fenced { .. }) {
            self.fail_dir(dir.path(), error);
        }
    }

    /// Handles an error of background work on a partition.
    pub(crate) fn handle_log_error(&self, partition: &Partition, failure: &LogError) {
        if failure.is_full() {
            // The work is retried when there is free space.
            if let Some(dir) = self.dirs.at(&partition.log_dir()) {
                dir.disk_space().mark_full(dir.path());
            }
        } else if !partition.is_offline() {
            if failure.is_out_of_files() {
                // Unlike a read, the work may have left a change unfinished.
                partition.on_storage_error(failure);
            } else {
                partition.on_read_error(failure);
            }
        }
    }

    /// Takes a partition's directory offline after [`Partition::go_offline`]. A storage error does that by itself.
    #[cfg(test)]
    pub(crate) fn partition_failed(&self, partition: &Partition) {
        if partition.is_offline() && !partition.is_gone() && !partition.is_broken() {
            self.fail_dir(&partition.log_dir(), &format_args!("partition {} failed", partition.name()));
        }
    }

    /// Takes a directory and its partitions offline. It waits for no partition's lock, because the caller may hold
    /// one, and so may threads that wait for the disk.
    pub(crate) fn fail_dir(&self, path: &Path, cause: &dyn Display) {
        let Some(dir) = self.dirs.at(path).filter(|dir| dir.fail_with(cause)) else { return };
        let mut locked = self.all();
        locked.retain(|partition| *partition.log_dir() == *path && !partition.try_go_offline());
        // Fetchers must drop the partitions before a heartbeat removes them from the ISR.
        self.dir_failures.send_replace(());
        self.dir_failed.notify_one();
        if !locked.is_empty() {
            let fail_waiters = move || locked.iter().for_each(|partition| partition.fail_waiters());
            if let Err(error) = std::thread::Builder::new().name("dir-failure".to_owned()).spawn(fail_waiters) {
                warn!(%error, "cannot start a thread; requests that wait for the failed directory will time out");
            }
        }
        dir.record_failure();
    }
}
