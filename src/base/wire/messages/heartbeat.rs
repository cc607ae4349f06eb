//! Heartbeat, API key 12.

use crate::schema::{api, message};

message! {
    HeartbeatRequest versions 0-4 flexible 4 hot;
    HeartbeatRequest {
        group_id: String,
        generation_id: i32,
        member_id: String,
        group_instance_id: Option<String> [3+; null 3+],
    }
}

message! {
    HeartbeatResponse versions 0-4 flexible 4 hot;
    HeartbeatResponse {
        throttle_time_ms: i32 [1+],
        error_code: i16,
    }
}

api! { Heartbeat; HeartbeatRequest -> HeartbeatResponse }
