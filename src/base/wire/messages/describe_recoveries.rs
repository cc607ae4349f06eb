//! ListPartitionReassignments, API key 46, with tagged fields of logbus for the state of unclean recovery (KIP-966).
//!
//! That request reaches the active controller and changes nothing. Kafka skips the unknown tag, and its response has none.

use super::list_partition_reassignments::{
    ListPartitionReassignmentsResponse, ListPartitionReassignmentsTopics, OngoingTopicReassignment,
};
use crate::schema::{api, message};

message! {
    DescribeRecoveriesRequest versions 0-0 flexible 0;
    DescribeRecoveriesRequest {
        timeout_ms: i32 = 60000,
        topics: Option<Vec<ListPartitionReassignmentsTopics>> [0+; null 0+],
        include_recoveries: bool [0+; tag 10000 0+],
    }
}

message! {
    DescribeRecoveriesResponse versions 0-0 flexible 0;
    DescribeRecoveriesResponse {
        throttle_time_ms: i32,
        error_code: i16,
        error_message: Option<String> [0+; null 0+] = Some(String::new()),
        topics: Vec<OngoingTopicReassignment>,
        // One for each partition without a leader.
        recoveries: Option<Vec<PartitionRecovery>> [0+; null 0+; tag 10000 0+],
        // The brokers whose logs the controller cannot compare. Null from Apache Kafka.
        brokers_without_log_info: Option<Vec<i32>> [0+; null 0+; tag 10001 0+],
    }
    PartitionRecovery {
        topic: String,
        partition: i32,
        // The replica that a requested unclean election would choose, or -1.
        candidate: i32 = -1,
        // The time until the controller elects a leader without the awaited replicas, or -1 if that needs a request.
        remaining_ms: i64 = -1,
        replicas: Vec<ReplicaRecovery>,
        // Whether the candidate has every committed record.
        is_candidate_complete: bool [0+; tag 0 0+],
    }
    ReplicaRecovery {
        broker_id: i32,
        // Whether it has not reported its log, and still may.
        is_awaited: bool,
        // -1 if unknown.
        last_leader_epoch: i32 = -1,
        log_end_offset: i64 = -1,
    }
}

api! { ListPartitionReassignments; DescribeRecoveriesRequest -> DescribeRecoveriesResponse }

impl From<ListPartitionReassignmentsResponse> for DescribeRecoveriesResponse {
    fn from(response: ListPartitionReassignmentsResponse) -> DescribeRecoveriesResponse {
        let ListPartitionReassignmentsResponse { throttle_time_ms, error_code, error_message, topics } = response;
        DescribeRecoveriesResponse { throttle_time_ms, error_code, error_message, topics, ..Default::default() }
    }
}
