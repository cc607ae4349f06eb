//! The assignment that a classic consumer receives in SyncGroup.

use bytes::Bytes;

use crate::schema::{NEVER_FLEXIBLE, message};

message! {
    ConsumerProtocolAssignment versions 0-3 flexible NEVER_FLEXIBLE;
    ConsumerProtocolAssignment {
        assigned_partitions: Vec<TopicPartition>,
        user_data: Option<Bytes> [0+; null 0+],
    }
    TopicPartition {
        topic: String,
        partitions: Vec<i32>,
    }
}
