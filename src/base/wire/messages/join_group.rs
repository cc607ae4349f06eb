//! JoinGroup, API key 11.

use bytes::Bytes;

use crate::schema::{api, message};

message! {
    JoinGroupRequest versions 0-9 flexible 6;
    JoinGroupRequest {
        group_id: String,
        session_timeout_ms: i32,
        rebalance_timeout_ms: i32 [1+] = -1,
        member_id: String,
        group_instance_id: Option<String> [5+; null 5+],
        protocol_type: String,
        protocols: Vec<JoinGroupRequestProtocol>,
        reason: Option<String> [8+; null 8+],
    }
    JoinGroupRequestProtocol {
        name: String,
        metadata: Bytes,
    }
}

message! {
    JoinGroupResponse versions 0-9 flexible 6;
    JoinGroupResponse {
        throttle_time_ms: i32 [2+],
        error_code: i16,
        generation_id: i32 = -1,
        protocol_type: Option<String> [7+; null 7+],
        protocol_name: Option<String> [0+; null 7+] = Some(String::new()),
        leader: String,
        skip_assignment: bool [9+],
        member_id: String,
        members: Vec<JoinGroupResponseMember>,
    }
    JoinGroupResponseMember {
        member_id: String,
        group_instance_id: Option<String> [5+; null 5+],
        metadata: Bytes,
    }
}

api! { JoinGroup; JoinGroupRequest -> JoinGroupResponse }
