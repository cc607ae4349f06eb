//! What an error of a partition's log leads to. An I/O error takes the whole log directory offline, and corruption only
//! the partition.

use std::fs::{self, Metadata};
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::PathBuf;

use tracing::error;

use super::condition::Event;
use super::{Inner, Partition};
use crate::runtime::support::log_limit::limited;
use logbus_log::files::{FileKind, segment_file_name};
use logbus_log::{FileSlice, Log, LogError};
use logbus_model::ErrorCode;
use logbus_state::repair::{Damage, RepairStep};

impl Partition {
    /// Handles an error that leaves the log unusable, and fails all waiters.
    pub(crate) fn on_storage_error(&self, error: &LogError) -> ErrorCode {
        self.on_storage_error_locked(&mut self.inner.lock(), error)
    }

    pub(super) fn on_storage_error_locked(&self, inner: &mut Inner, failure: &LogError) -> ErrorCode {
        if self.is_gone() {
            // The files were removed while they were still in use. That is not a disk failure.
            return ErrorCode::UnknownTopicOrPartition;
        }
        if matches!(failure, LogError::Corrupt { .. }) {
            error!(partition = %self.name, error = %failure, "the log is corrupt; the partition is offline until the log is reopened and truncated at the corruption");
            self.mark_broken(inner);
        } else {
            error!(partition = %self.name, error = %failure, "storage error; taking the partition offline");
            self.fail_log_dir(failure);
        }
        inner.waiters.fail(ErrorCode::KafkaStorageError);
        ErrorCode::KafkaStorageError
    }

    /// Handles an error of any reader of the log, and returns the error code for a client.
    ///
    /// Damage starts its repair here, and the rest of the log is still served. `Broker::handle_corrupt_replica` then has
    /// the replica leave the ISR once that can spare it, and its fetcher fetches the damaged part again.
    pub(crate) fn on_read_error(&self, failure: &LogError) -> ErrorCode {
        self.on_read_error_locked(&mut self.inner.lock(), failure)
    }

    pub(super) fn on_read_error_locked(&self, inner: &mut Inner, failure: &LogError) -> ErrorCode {
        if self.is_short_of_files(inner, failure) {
            return ErrorCode::KafkaStorageError;
        }
        if !matches!(failure, LogError::Corrupt { .. }) {
            return self.on_storage_error_locked(inner, failure);
        }
        let Some(segment) = Log::segment_damaged_by(failure) else {
            limited!(error, partition = %self.name, error = %failure, "cannot read the log");
            return ErrorCode::CorruptMessage;
        };

        let is_new = inner.log.found_damaged(segment, failure);
        if is_new {
            error!(partition = %self.name, error = %failure, "the log is corrupt; this replica fetches the range again once enough others are in sync");
        }

        // A replica whose repair is postponed may have been elected again.
        let epoch = inner.state.assignment().leader_epoch;
        let previous_epoch = inner.clients.get_or_insert_default().failed_read_epoch.replace(epoch);
        if is_new || previous_epoch != Some(epoch) {
            self.request_repair();
        }

        // Clients then retry, and find the replica that takes over.
        if inner.state.assignment().isr.len() > 1 { ErrorCode::NotLeaderOrFollower } else { ErrorCode::CorruptMessage }
    }

    /// Returns whether a read or an append failed only for lack of file descriptors, so that it can be retried. Logs that.
    pub(super) fn is_short_of_files(&self, inner: &Inner, failure: &LogError) -> bool {
        if !failure.is_out_of_files() || inner.log.made().is_some_and(|log| log.fence_cause().is_some()) {
            return false;
        }

        limited!(warn, partition = %self.name, error = %failure, "a request failed for lack of file descriptors and will be retried; raise the limit (`ulimit -n`, or LimitNOFILE in systemd), or lower max.connections");
        true
    }

    /// Classifies the damage of a log that is known to have some.
    pub(crate) fn damage(&self) -> Damage {
        if self.is_broken() {
            return Damage::Offline;
        }

        let inner = self.inner.lock_for_read();
        let epoch = inner.state.assignment().leader_epoch;
        let has_impossible_epoch = |log: &Log| log.leader_epochs().last().is_some_and(|(latest, _)| *latest > epoch);

        if inner.log.made().is_some_and(|log| log.has_holes() || has_impossible_epoch(log)) {
            Damage::OutOfSync
        } else if inner.clients.as_ref().is_some_and(|clients| clients.failed_read_epoch == Some(epoch)) {
            Damage::FailsReads
        } else {
            Damage::Dormant
        }
    }

    /// Sets whether the fetcher truncates the damage when the replica next leaves the ISR.
    pub(crate) fn prepare_repair_step(&self, step: RepairStep) {
        let mut inner = self.inner.lock();

        // The step may come from newer metadata, in which the replica has already rejoined with its whole log.
        if inner.state.is_in_sync() {
            inner.postpones_repair = step == RepairStep::Resign;
        }
    }

    fn request_repair(&self) {
        if let Some(owner) = self.background.maintenance.owner() {
            owner.log_broken(self.key());
        }
    }

    /// Returns whether `range` is in a current segment of this partition.
    pub(crate) fn has_file_of(&self, range: &FileSlice) -> bool {
        let identity = |file: io::Result<Metadata>| file.ok().map(|file| (file.dev(), file.ino()));
        identity(fs::metadata(self.path_of(range))).is_some_and(|own| Some(own) == identity(range.file.metadata()))
    }

    /// Handles an error while a range of one of this partition's segments was sent, like that of any other read.
    pub(crate) fn on_send_error(&self, range: &FileSlice, source: io::Error) {
        let mut inner = self.inner.lock();
        let segment = inner.log.made().and_then(|log| log.segments().find(|(base, _)| *base == range.segment_base));
        // A follower truncates files that are being sent. Only a file that is shorter than its segment has failed.
        let is_short = || {
            let has_lost_bytes = |(_, size)| range.file.metadata().is_ok_and(|file| file.len() < size);
            segment.is_some_and(has_lost_bytes) && self.has_file_of(range)
        };
        if !self.is_offline() && (source.kind() != io::ErrorKind::UnexpectedEof || is_short()) {
            let failure = LogError::Io { action: "send records from", path: self.path_of(range), source };
            self.on_storage_error_locked(&mut inner, &failure);
        }
    }

    fn path_of(&self, range: &FileSlice) -> PathBuf {
        self.log_dir().join(self.name.to_string()).join(segment_file_name(range.segment_base, FileKind::Log))
    }

    /// Takes this partition and its log directory offline. The errors of a removed or corrupt log say nothing about
    /// its disk.
    pub(super) fn fail_log_dir(&self, cause: &LogError) {
        if !self.condition.apply(Event::LogFailed).is_offline()
            && let Some(owner) = self.background.maintenance.owner()
        {
            owner.disk_failed(&self.log_dir(), cause);
        }
    }

    /// Takes only this partition offline, until its log is reopened.
    fn mark_broken(&self, inner: &mut Inner) {
        self.condition.apply(Event::Corrupted);
        // Maintenance stops tracking offline partitions, so it must be notified again later.
        (inner.is_active, inner.mark_requested) = (false, false);
        self.request_repair();
    }

    /// Takes the partition offline without waiting for its lock. Returns `false` if the lock was held, in which case
    /// [`Partition::fail_waiters`] must follow.
    pub(crate) fn try_go_offline(&self) -> bool {
        self.condition.apply(Event::DiskFailed).is_offline()
            || self.inner.try_lock().map(|mut inner| inner.waiters.fail(ErrorCode::KafkaStorageError)).is_some()
    }

    /// Fails the requests that wait for an offline partition.
    pub(crate) fn fail_waiters(&self) {
        self.inner.lock().waiters.fail(ErrorCode::KafkaStorageError);
    }
}
