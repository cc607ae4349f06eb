//! DeleteGroups, API key 42.

use crate::schema::{api, message};

message! {
    DeleteGroupsRequest versions 0-3 flexible 2;
    DeleteGroupsRequest {
        groups_names: Vec<String>,
    }
}

message! {
    DeleteGroupsResponse versions 0-3 flexible 2;
    DeleteGroupsResponse {
        throttle_time_ms: i32,
        results: Vec<DeletableGroupResult>,
    }
    DeletableGroupResult {
        group_id: String,
        error_code: i16,
        error_message: Option<String> [3+; null 3+],
    }
}

api! { DeleteGroups; DeleteGroupsRequest -> DeleteGroupsResponse }
