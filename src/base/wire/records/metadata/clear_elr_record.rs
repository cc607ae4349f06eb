//! ClearElrRecord, metadata record type 28.

use crate::schema::message;

message! {
    ClearElrRecord versions 0-0 flexible 0;
    ClearElrRecord {
        topic_name: String,
    }
}
