//! Describes a replica's log for an unclean recovery (KIP-966).

use std::path::Path;

use tracing::warn;

use super::Partition;
use logbus_log::{Log, LogError, ValidPrefix};
use logbus_model::ErrorCode;
use logbus_state::controller::log_info;
use logbus_wire::messages::replica_log_info::ReplicaLogInfo;

impl Partition {
    /// Returns the log's end offset and its latest leader epochs, without waiting. For a log that did not open, it
    /// describes the valid prefix. `is_complete` means only that the log shows no loss.
    ///
    /// # Errors
    /// KAFKA_STORAGE_ERROR if the replica is offline, and REPLICA_NOT_AVAILABLE while the log is being recovered or locked.
    pub(crate) fn log_info(&self) -> Result<ReplicaLogInfo, ErrorCode> {
        let inner = self.inner.try_lock();
        if self.is_offline() && !self.is_broken() {
            return Err(ErrorCode::KafkaStorageError);
        }
        let inner = inner.filter(|inner| inner.unopened.is_none()).ok_or(ErrorCode::ReplicaNotAvailable)?;

        if self.is_broken() {
            let prefix = inner.valid_prefix.as_deref().ok_or(ErrorCode::KafkaStorageError)?;
            return Ok(ReplicaLogInfo {
                error_code: ErrorCode::KafkaStorageError.code(),
                is_corrupt: true,
                valid_end_offset: prefix.end.get(),
                ..log_info(prefix.end, &prefix.epochs)
            });
        }

        let log = inner.log.made();
        let mut info = log_info(inner.log.end_offset(), log.map_or(&[], Log::leader_epochs));
        if let Some(damaged_segment) = log.and_then(Log::damaged) {
            info.is_corrupt = true;
            info.valid_end_offset = damaged_segment.get();
        }
        let is_short = log.is_some_and(|log| log.committed_to().is_some() || log.lost_end() > log.end_offset());
        info.is_complete = !info.is_corrupt && !is_short;
        Ok(info)
    }

    /// Returns whether the log did not open, and an unclean recovery can elect its valid prefix.
    pub(crate) fn has_valid_prefix(&self) -> bool {
        self.inner.lock_for_read().valid_prefix.is_some()
    }

    /// Finds the valid prefix of the log in `dir`, if it failed to open because of a corrupt segment.
    pub(super) fn scan_valid_prefix(&self, dir: &Path, failure: &LogError) -> Option<ValidPrefix> {
        let scanned = ValidPrefix::scan(dir, Log::segment_damaged_by(failure)?);
        scanned.inspect_err(|error| warn!(partition = %self.name, %error, "cannot read the corrupt segment")).ok()
    }
}
