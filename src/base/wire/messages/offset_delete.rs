//! OffsetDelete, API key 47.

use crate::schema::{NEVER_FLEXIBLE, api, message};

message! {
    OffsetDeleteRequest versions 0-0 flexible NEVER_FLEXIBLE;
    OffsetDeleteRequest {
        group_id: String,
        topics: Vec<OffsetDeleteRequestTopic>,
    }
    OffsetDeleteRequestTopic {
        name: String,
        partitions: Vec<OffsetDeleteRequestPartition>,
    }
    OffsetDeleteRequestPartition {
        partition_index: i32,
    }
}

message! {
    OffsetDeleteResponse versions 0-0 flexible NEVER_FLEXIBLE;
    OffsetDeleteResponse {
        error_code: i16,
        throttle_time_ms: i32,
        topics: Vec<OffsetDeleteResponseTopic>,
    }
    OffsetDeleteResponseTopic {
        name: String,
        partitions: Vec<OffsetDeleteResponsePartition>,
    }
    OffsetDeleteResponsePartition {
        partition_index: i32,
        error_code: i16,
    }
}

api! { OffsetDelete; OffsetDeleteRequest -> OffsetDeleteResponse }
