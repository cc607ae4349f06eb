//! DescribeShareGroupOffsets (90), with the tagged fields through which tools read the deliveries of share groups from
//! partition leaders.

use std::collections::HashSet;
use std::sync::Arc;

use super::call::Call;
use super::share_offsets;
use crate::runtime::broker::Broker;
use crate::runtime::coordinators::share_fetch::ShareStats;
use logbus_model::acl::{Operation, ResourceType};
use logbus_wire::messages::describe_share_deliveries::{
    DescribeShareDeliveriesRequest, DescribeShareDeliveriesResponse, PartitionDeliveries,
};
use logbus_wire::messages::describe_share_group_offsets::DescribeShareGroupOffsetsRequest;

/// Handles DescribeShareGroupOffsets. Deliveries are null if the client may not describe one of their groups.
pub(super) async fn describe(
    broker: Arc<Broker>,
    call: Call,
    request: DescribeShareDeliveriesRequest,
) -> DescribeShareDeliveriesResponse {
    let permissions = broker.permissions(&call.origin);
    let wanted: HashSet<&str> = request.delivery_groups.iter().map(String::as_str).collect();
    let is_authorized = wanted.iter().all(|group| permissions.grant(Operation::Describe, ResourceType::Group, group));
    let deliveries = (is_authorized && !wanted.is_empty()).then(|| {
        let mut shares = ShareStats::of(&broker).partitions;
        shares.retain(|share| {
            wanted.contains(&*share.group)
                && permissions.allow(Operation::Describe, ResourceType::Topic, share.partition.topic.as_str())
        });
        let shares = shares.into_iter().map(|share| PartitionDeliveries {
            group_id: share.group.to_string(),
            topic_name: share.partition.topic.as_str().to_owned(),
            partition_index: share.partition.partition,
            in_flight: share.in_flight,
            acquired: share.acquired,
            redelivered: i64::try_from(share.redelivered).unwrap_or(i64::MAX),
        });
        shares.collect()
    });
    let offsets =
        share_offsets::describe(broker, call, DescribeShareGroupOffsetsRequest { groups: request.groups }).await;
    DescribeShareDeliveriesResponse { throttle_time_ms: 0, groups: offsets.groups, deliveries }
}
