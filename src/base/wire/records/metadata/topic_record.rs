//! TopicRecord, metadata record type 2.

use crate::schema::message;
use logbus_model::Uuid;

message! {
    TopicRecord versions 0-0 flexible 0;
    TopicRecord {
        name: String,
        topic_id: Uuid,
    }
}
