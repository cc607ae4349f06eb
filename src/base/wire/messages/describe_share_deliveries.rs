//! DescribeShareGroupOffsets, API key 90, with tagged fields of logbus for the deliveries of share groups.
//!
//! Kafka has no API for them. It skips the unknown tag, and its response has none.

use super::describe_share_group_offsets::{
    DescribeShareGroupOffsetsRequestGroup, DescribeShareGroupOffsetsResponseGroup,
};
use crate::schema::{api, message};

message! {
    DescribeShareDeliveriesRequest versions 0-1 flexible 0;
    DescribeShareDeliveriesRequest {
        groups: Vec<DescribeShareGroupOffsetsRequestGroup>,
        delivery_groups: Vec<String> [0+; tag 10000 0+],
    }
}

message! {
    DescribeShareDeliveriesResponse versions 0-1 flexible 0;
    DescribeShareDeliveriesResponse {
        throttle_time_ms: i32,
        groups: Vec<DescribeShareGroupOffsetsResponseGroup>,
        deliveries: Option<Vec<PartitionDeliveries>> [0+; null 0+; tag 10000 0+],
    }
    PartitionDeliveries {
        group_id: String,
        topic_name: String,
        partition_index: i32,
        in_flight: i64,
        acquired: i64,
        redelivered: i64,
    }
}

api! { DescribeShareGroupOffsets; DescribeShareDeliveriesRequest -> DescribeShareDeliveriesResponse }
