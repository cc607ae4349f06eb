//! Describes a replica's log for an unclean recovery (KIP-966).

use super::Partition;
use logbus_log::Log;
use logbus_model::ErrorCode;
use logbus_state::controller::log_info;
use logbus_wire::messages::replica_log_info::ReplicaLogInfo;

impl Partition {
    /// Returns the log's end offset and its latest leader epochs, without waiting.
    ///
    /// # Errors
    /// KAFKA_STORAGE_ERROR if the replica is offline, and REPLICA_NOT_AVAILABLE while the log is being recovered or locked.
    pub(crate) fn log_info(&self) -> Result<ReplicaLogInfo, ErrorCode> {
        let inner = self.inner.try_lock();
        if self.is_offline() {
            return Err(ErrorCode::KafkaStorageError);
        }
        let inner = inner.filter(|inner| inner.unopened.is_none()).ok_or(ErrorCode::ReplicaNotAvailable)?;
        let log = inner.log.made();
        let info = log_info(inner.log.end_offset(), log.map_or(&[], Log::leader_epochs));
        Ok(ReplicaLogInfo { is_corrupt: log.and_then(Log::damaged).is_some(), ..info })
    }
}
