//! Produce, API key 0.

use bytes::Bytes;

use crate::schema::{api, message};
use logbus_model::Uuid;

message! {
    ProduceRequest versions 3-13 flexible 9 hot;
    ProduceRequest {
        transactional_id: Option<String> [3+; null 3+],
        acks: i16,
        timeout_ms: i32,
        topic_data: Vec<TopicProduceData>,
    }
    TopicProduceData {
        name: String [0-12],
        topic_id: Uuid [13+],
        partition_data: Vec<PartitionProduceData>,
    }
    PartitionProduceData {
        index: i32,
        records: Option<Bytes> [0+; null 0+],
    }
}

message! {
    ProduceResponse versions 3-13 flexible 9 hot;
    ProduceResponse {
        responses: Vec<TopicProduceResponse>,
        throttle_time_ms: i32 [1+],
        node_endpoints: Vec<NodeEndpoint> [10+; tag 0 10+],
    }
    TopicProduceResponse {
        name: String [0-12],
        topic_id: Uuid [13+],
        partition_responses: Vec<PartitionProduceResponse>,
    }
    PartitionProduceResponse {
        index: i32,
        error_code: i16,
        base_offset: i64,
        log_append_time_ms: i64 [2+] = -1,
        log_start_offset: i64 [5+] = -1,
        record_errors: Vec<BatchIndexAndErrorMessage> [8+],
        error_message: Option<String> [8+; null 8+],
        current_leader: LeaderIdAndEpoch [10+; tag 0 10+],
    }
    BatchIndexAndErrorMessage {
        batch_index: i32 [8+],
        batch_index_error_message: Option<String> [8+; null 8+],
    }
    LeaderIdAndEpoch {
        leader_id: i32 [10+] = -1,
        leader_epoch: i32 [10+] = -1,
    }
    NodeEndpoint {
        node_id: i32 [10+],
        host: String [10+],
        port: i32 [10+],
        rack: Option<String> [10+; null 10+],
    }
}

api! { Produce; ProduceRequest -> ProduceResponse }
