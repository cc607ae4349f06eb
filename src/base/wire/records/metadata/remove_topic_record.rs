//! RemoveTopicRecord, metadata record type 9.

use crate::schema::message;
use logbus_model::Uuid;

message! {
    RemoveTopicRecord versions 0-0 flexible 0;
    RemoveTopicRecord {
        topic_id: Uuid,
    }
}
