//! InitializeShareGroupState, API key 83.

use crate::schema::{api, message};
use logbus_model::Uuid;

message! {
    InitializeShareGroupStateRequest versions 0-0 flexible 0;
    InitializeShareGroupStateRequest {
        group_id: String,
        topics: Vec<InitializeStateData>,
    }
    InitializeStateData {
        topic_id: Uuid,
        partitions: Vec<PartitionData>,
    }
    PartitionData {
        partition: i32,
        state_epoch: i32,
        start_offset: i64,
    }
}

message! {
    InitializeShareGroupStateResponse versions 0-0 flexible 0;
    InitializeShareGroupStateResponse {
        results: Vec<InitializeStateResult>,
    }
    InitializeStateResult {
        topic_id: Uuid,
        partitions: Vec<PartitionResult>,
    }
    PartitionResult {
        partition: i32,
        error_code: i16,
        error_message: Option<String> [0+; null 0+],
    }
}

api! { InitializeShareGroupState; InitializeShareGroupStateRequest -> InitializeShareGroupStateResponse }
