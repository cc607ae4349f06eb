//! WriteShareGroupState, API key 85.

use crate::schema::{api, message};
use logbus_model::Uuid;

message! {
    WriteShareGroupStateRequest versions 0-1 flexible 0;
    WriteShareGroupStateRequest {
        group_id: String,
        topics: Vec<WriteStateData>,
    }
    WriteStateData {
        topic_id: Uuid,
        partitions: Vec<PartitionData>,
    }
    PartitionData {
        partition: i32,
        state_epoch: i32,
        leader_epoch: i32,
        start_offset: i64,
        delivery_complete_count: i32 [1+] = -1,
        state_batches: Vec<StateBatch>,
    }
    StateBatch {
        first_offset: i64,
        last_offset: i64,
        delivery_state: i8,
        delivery_count: i16,
    }
}

message! {
    WriteShareGroupStateResponse versions 0-1 flexible 0;
    WriteShareGroupStateResponse {
        results: Vec<WriteStateResult>,
    }
    WriteStateResult {
        topic_id: Uuid,
        partitions: Vec<PartitionResult>,
    }
    PartitionResult {
        partition: i32,
        error_code: i16,
        error_message: Option<String> [0+; null 0+],
    }
}

api! { WriteShareGroupState; WriteShareGroupStateRequest -> WriteShareGroupStateResponse }
