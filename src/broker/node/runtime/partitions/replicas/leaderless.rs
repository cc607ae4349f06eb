//! The replicas whose logs the controller needs to know for an unclean recovery (KIP-966).

use std::collections::BTreeMap;

use parking_lot::Mutex;
use tokio::sync::Notify;

use super::Replicas;
use logbus_model::{ErrorCode, LeaderEpoch};
use logbus_state::controller::needs_log_info;
use logbus_state::metadata::{LocalChange, MetadataImage, MetadataUpdate};
use logbus_state::replication::ReplicaKey;
use logbus_wire::messages::replica_log_info::ReplicaLogInfo;

/// The replicas of partitions without a leader.
#[derive(Debug, Default)]
pub(super) struct Leaderless {
    replicas: Mutex<BTreeMap<ReplicaKey, LeaderlessReplica>>,
    added: Notify,
}

#[derive(Clone, Copy, Debug)]
struct LeaderlessReplica {
    partition_epoch: i32,
    /// The current leader epoch, if the replica was in the ISR or the ELR until it began.
    in_sync_until: Option<LeaderEpoch>,
}

impl Replicas {
    /// Notes the partitions that have lost or gained a leader. Call it after the replicas have applied the update, so that
    /// no record is appended after a log's report.
    pub(crate) fn track_leaderless(&self, update: &MetadataUpdate) {
        let changes = update.changes.for_broker(self.broker_id, &update.old, &update.new);
        let mut replicas = self.leaderless.replicas.lock();
        for change in changes {
            match change {
                LocalChange::Follow { topic_id, partition, state, .. } if needs_log_info(&state, self.broker_id) => {
                    let key = (topic_id, partition);
                    let left_in = update.changes.left_without_leader(topic_id, partition, self.broker_id);
                    let left_in = left_in.or_else(|| replicas.get(&key)?.in_sync_until);
                    let in_sync_until = left_in.filter(|epoch| *epoch == state.leader_epoch);
                    replicas.insert(key, LeaderlessReplica { partition_epoch: state.partition_epoch, in_sync_until });
                    self.leaderless.added.notify_one();
                }
                LocalChange::Lead { topic_id, partition, .. }
                | LocalChange::Follow { topic_id, partition, .. }
                | LocalChange::Remove { topic_id, partition, .. } => {
                    replicas.remove(&(topic_id, partition));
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
        let describe = |(&(topic_id, partition), replica): (&ReplicaKey, &LeaderlessReplica)| {
            let failed = |code: ErrorCode| ReplicaLogInfo { error_code: code.code(), ..ReplicaLogInfo::default() };
            let log = self.log_info((topic_id, partition), image).unwrap_or_else(failed);
            let is_complete = log.is_complete && replica.in_sync_until.is_some();
            ReplicaLogInfo { topic_id, partition, partition_epoch: replica.partition_epoch, is_complete, ..log }
        };
        self.leaderless.replicas.lock().iter().map(describe).collect()
    }

    fn log_info(&self, (topic_id, index): ReplicaKey, image: &MetadataImage) -> Result<ReplicaLogInfo, ErrorCode> {
        let replica = self.by_id(topic_id, index).map_err(|_| ErrorCode::KafkaStorageError)?;
        let mut log = replica.log_info()?;

        let dir = self.dirs.at(&replica.log_dir()).ok_or(ErrorCode::KafkaStorageError)?;
        log.is_complete &= dir.synced_replicas().lock().contains_key(&(topic_id, index));
        for (id, epoch) in dir.fenced_brokers() {
            // With another epoch, the broker has run since the checkpoint.
            if image.broker(id).is_some_and(|broker| broker.epoch == epoch) {
                log.superseded_brokers.push(id.get());
            }
        }
        Ok(log)
    }
}
