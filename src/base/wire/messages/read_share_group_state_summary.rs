//! ReadShareGroupStateSummary, API key 87.

use crate::schema::{api, message};
use logbus_model::Uuid;

message! {
    ReadShareGroupStateSummaryRequest versions 0-1 flexible 0;
    ReadShareGroupStateSummaryRequest {
        group_id: String,
        topics: Vec<ReadStateSummaryData>,
    }
    ReadStateSummaryData {
        topic_id: Uuid,
        partitions: Vec<PartitionData>,
    }
    PartitionData {
        partition: i32,
        leader_epoch: i32,
    }
}

message! {
    ReadShareGroupStateSummaryResponse versions 0-1 flexible 0;
    ReadShareGroupStateSummaryResponse {
        results: Vec<ReadStateSummaryResult>,
    }
    ReadStateSummaryResult {
        topic_id: Uuid,
        partitions: Vec<PartitionResult>,
    }
    PartitionResult {
        partition: i32,
        error_code: i16,
        error_message: Option<String> [0+; null 0+],
        state_epoch: i32,
        leader_epoch: i32,
        start_offset: i64,
        delivery_complete_count: i32 [1+] = -1,
    }
}

api! { ReadShareGroupStateSummary; ReadShareGroupStateSummaryRequest -> ReadShareGroupStateSummaryResponse }
