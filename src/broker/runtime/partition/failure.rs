//! What an error of a partition's log leads to. An I/O error takes the whole log directory offline, and corruption only
//! the partition.

use tracing::error;

use super::condition::Event;
use super::{Inner, Partition};
use logbus_log::LogError;
use logbus_model::ErrorCode;

impl Partition {
    /// Handles an error that leaves the log unusable, and fails all waiters.
    pub fn on_storage_error(&self, error: &LogError) -> ErrorCode {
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

    /// Handles an error of a lookup by timestamp. After corruption, the rest of the log is still served.
    pub(crate) fn on_lookup_error(&self, failure: &LogError) -> ErrorCode {
        if !matches!(failure, LogError::Corrupt { .. }) {
            return self.on_storage_error(failure);
        }
        error!(partition = %self.name, error = %failure, "the log is corrupt; cannot look up an offset by timestamp");
        ErrorCode::CorruptMessage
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
        if let Some(owner) = self.background.maintenance.owner() {
            owner.log_broken(self.key());
        }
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
