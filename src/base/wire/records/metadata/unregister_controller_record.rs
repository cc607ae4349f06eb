//! UnregisterControllerRecord, metadata record type 29.

use crate::schema::message;

message! {
    UnregisterControllerRecord versions 0-0 flexible 0;
    UnregisterControllerRecord {
        controller_id: i32,
    }
}
