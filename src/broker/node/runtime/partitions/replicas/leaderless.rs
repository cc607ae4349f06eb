//! The replicas whose logs the controller needs to know for an unclean recovery (KIP-966).

use std::collections::BTreeMap;

use parking_lot::Mutex;
use tokio::sync::Notify;

use super::Replicas;
use logbus_model::ErrorCode;
use logbus_state::controller::needs_log_info;
use logbus_state::metadata::{LocalChange, MetadataImage, MetadataUpdate};
use logbus_state::replication::ReplicaKey;
use logbus_wire::messages::replica_log_info::ReplicaLogInfo;

/// The replicas of partitions without a leader.
#[derive(Debug, Default)]
pub(super) struct Leaderless {
    partition_epochs: Mutex<BTreeMap<ReplicaKey, i32>>,
    added: Notify,
}

impl Replicas {
    /// Notes the partitions that have lost or gained a leader. Call it after the replicas have applied the update, so that
    /// no record is appended after a log's report.
    pub(crate) fn track_leaderless(&self, update: &MetadataUpdate) {
        let changes = update.changes.for_broker(self.broker_id, &update.old, &update.new);
        let mut partition_epochs = self.leaderless.partition_epochs.lock();
        for change in changes {
            match change {
                LocalChange::Follow { topic_id, partition, state, .. } if needs_log_info(&state, self.broker_id) => {
                    partition_epochs.insert((topic_id, partition), state.partition_epoch);
                    self.leaderless.added.notify_one();
                }
                LocalChange::Lead { topic_id, partition, .. }
                | LocalChange::Follow { topic_id, partition, .. }
                | LocalChange::Remove { topic_id, partition, .. } => {
                    partition_epochs.remove(&(topic_id, partition));
                }
            }
        }
    }

    /// Waits until [`Replicas::log_infos`] has a new entry.
    pub(crate) async fn wait_for_leaderless(&self) {
        self.leaderless.added.notified().await;
    }

    /// Describes the logs of the partitions without a leader. It never waits for a disk.
    pub(crate) fn log_infos(&self, image: &MetadataImage) -> Vec<ReplicaLogInfo> {
        let describe = |(&(topic_id, partition), &partition_epoch): (&ReplicaKey, &i32)| {
            let failed = |code: ErrorCode| ReplicaLogInfo { error_code: code.code(), ..ReplicaLogInfo::default() };
            let log = self.log_info((topic_id, partition), image).unwrap_or_else(failed);
            ReplicaLogInfo { topic_id, partition, partition_epoch, ..log }
        };
        self.leaderless.partition_epochs.lock().iter().map(describe).collect()
    }

    fn log_info(&self, (topic_id, index): ReplicaKey, image: &MetadataImage) -> Result<ReplicaLogInfo, ErrorCode> {
        let replica = self.by_id(topic_id, index).map_err(|_| ErrorCode::KafkaStorageError)?;
        let mut log = replica.log_info()?;

        let dir = self.dirs.at(&replica.log_dir()).ok_or(ErrorCode::KafkaStorageError)?;
        for (id, epoch) in dir.fenced_brokers() {
            // With another epoch, the broker has run since the checkpoint.
            if image.broker(id).is_some_and(|broker| broker.epoch == epoch) {
                log.superseded_brokers.push(id.get());
            }
        }
        Ok(log)
    }
}
