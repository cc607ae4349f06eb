//! DeleteShareGroupState, API key 86.

use crate::schema::{api, message};
use logbus_model::Uuid;

message! {
    DeleteShareGroupStateRequest versions 0-0 flexible 0;
    DeleteShareGroupStateRequest {
        group_id: String,
        topics: Vec<DeleteStateData>,
    }
    DeleteStateData {
        topic_id: Uuid,
        partitions: Vec<PartitionData>,
    }
    PartitionData {
        partition: i32,
    }
}

message! {
    DeleteShareGroupStateResponse versions 0-0 flexible 0;
    DeleteShareGroupStateResponse {
        results: Vec<DeleteStateResult>,
    }
    DeleteStateResult {
        topic_id: Uuid,
        partitions: Vec<PartitionResult>,
    }
    PartitionResult {
        partition: i32,
        error_code: i16,
        error_message: Option<String> [0+; null 0+],
    }
}

api! { DeleteShareGroupState; DeleteShareGroupStateRequest -> DeleteShareGroupStateResponse }
