//! BrokerHeartbeat, API key 63, with tagged fields of logbus for unclean recovery (KIP-966) and for demotions.
//!
//! The KIP has the controller send GetReplicaLogInfo, which Kafka does not have yet. Here brokers report the same values
//! with their heartbeats, so a controller needs no credentials for their listeners. Kafka skips the unknown tag.

use super::broker_heartbeat::{BrokerHeartbeatRequest, BrokerHeartbeatResponse};
use crate::schema::{api, message};
use logbus_model::Uuid;

message! {
    HeartbeatWithLogInfo versions 0-2 flexible 0;
    HeartbeatWithLogInfo {
        broker_id: i32,
        broker_epoch: i64 = -1,
        current_metadata_offset: i64,
        want_fence: bool,
        want_shut_down: bool,
        offline_log_dirs: Vec<Uuid> [1+; tag 0 1+],
        cordoned_log_dirs: Option<Vec<Uuid>> [2+; null 2+; tag 1 2+],
        // The broker's replicas of partitions without a leader. Null from Apache Kafka.
        log_infos: Option<Vec<ReplicaLogInfo>> [0+; null 0+; tag 10000 0+],
        // Set with `log_infos`, which a controller of logbus 0.8.0 otherwise ignores while ELR is disabled.
        reports_without_elr: bool [0+; tag 10001 0+],
        delays: Option<DelayReport> [0+; null 0+; tag 10002 0+],
    }
    // The delays of the last seconds.
    DelayReport {
        // The rate of the broker's appends, as a leader and as a follower.
        bytes_per_second: i64,
        dirs: Vec<DirDelay>,
        peers: Vec<PeerDelay>,
    }
    DirDelay {
        // Zero for a disk that stops the whole broker.
        directory_id: Uuid,
        delay: Delay,
        // Whether a write has been blocked for `logbus.log.dir.hang.timeout.ms`.
        is_hung: bool,
    }
    // How much longer than usual another broker takes to respond.
    PeerDelay {
        broker_id: i32,
        delay: Delay,
    }
    Delay {
        // The delay that most seconds had.
        lasting_ms: i32,
        longest_ms: i32,
    }
    ReplicaLogInfo {
        topic_id: Uuid,
        partition: i32,
        // The epoch in which the broker has seen the partition without a leader.
        partition_epoch: i32,
        // REPLICA_NOT_AVAILABLE while the log is being recovered, and KAFKA_STORAGE_ERROR if it is offline.
        error_code: i16,
        log_end_offset: i64 = -1,
        // The latest leader epochs in which the log has records, oldest first.
        leader_epochs: Vec<EpochStart>,
        is_corrupt: bool,
        // The end of a corrupt log's valid prefix. If the corruption keeps the log offline, the fields above describe it.
        valid_end_offset: i64 [0+; tag 0 0+] = -1,
        // The fenced brokers that have no committed record which this replica has not synced.
        superseded_brokers: Vec<i32> [0+; tag 1 0+],
        // Whether the replica was in sync until the partition lost its leader, and has synced all that it acknowledged.
        is_complete: bool [0+; tag 2 0+],
    }
    EpochStart {
        epoch: i32,
        start_offset: i64,
    }
}

api! { BrokerHeartbeat; HeartbeatWithLogInfo -> BrokerHeartbeatResponse }

impl HeartbeatWithLogInfo {
    /// Adds the log infos to Kafka's request.
    pub fn new(heartbeat: BrokerHeartbeatRequest, log_infos: Option<Vec<ReplicaLogInfo>>) -> HeartbeatWithLogInfo {
        HeartbeatWithLogInfo {
            broker_id: heartbeat.broker_id,
            broker_epoch: heartbeat.broker_epoch,
            current_metadata_offset: heartbeat.current_metadata_offset,
            want_fence: heartbeat.want_fence,
            want_shut_down: heartbeat.want_shut_down,
            offline_log_dirs: heartbeat.offline_log_dirs,
            cordoned_log_dirs: heartbeat.cordoned_log_dirs,
            reports_without_elr: log_infos.is_some(),
            log_infos,
            delays: None,
        }
    }

    /// Returns Kafka's request and the log infos.
    pub fn split(self) -> (BrokerHeartbeatRequest, Option<Vec<ReplicaLogInfo>>) {
        let heartbeat = BrokerHeartbeatRequest {
            broker_id: self.broker_id,
            broker_epoch: self.broker_epoch,
            current_metadata_offset: self.current_metadata_offset,
            want_fence: self.want_fence,
            want_shut_down: self.want_shut_down,
            offline_log_dirs: self.offline_log_dirs,
            cordoned_log_dirs: self.cordoned_log_dirs,
        };
        (heartbeat, self.log_infos)
    }
}
