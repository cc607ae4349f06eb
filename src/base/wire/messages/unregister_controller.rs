//! UnregisterController, API key 94.

use crate::schema::{api, message};

message! {
    UnregisterControllerRequest versions 0-0 flexible 0;
    UnregisterControllerRequest {
        controller_id: i32,
    }
}

message! {
    UnregisterControllerResponse versions 0-0 flexible 0;
    UnregisterControllerResponse {
        throttle_time_ms: i32,
        error_code: i16,
        error_message: Option<String> [0+; null 0+] = Some(String::new()),
    }
}

api! { UnregisterController; UnregisterControllerRequest -> UnregisterControllerResponse }
