//! Consumer groups (KIP-848): ConsumerGroupHeartbeat (68) and ConsumerGroupDescribe (69).

use std::collections::BTreeSet;
use std::sync::Arc;

use super::broker_topics::context;
use super::call::Call;
use crate::runtime::broker::Broker;
use crate::runtime::coordinators::groups::MAX_STRING_BYTES;
use crate::runtime::security::access::Permissions;
use logbus_model::acl::{Operation, ResourceType};
use logbus_model::{ErrorCode, Uuid};
use logbus_state::groups::consumer::{Client, validate_heartbeat};
use logbus_state::groups::{GroupError, JOIN_EPOCH};
use logbus_state::metadata::GROUP_FEATURE;
use logbus_wire::messages::consumer_group_describe::{
    ConsumerGroupDescribeRequest, ConsumerGroupDescribeResponse, DescribedGroup,
};
use logbus_wire::messages::consumer_group_heartbeat::{ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse};

/// Checks that the protocol is enabled. Admin clients fall back to DescribeGroups on this error.
fn check_enabled(broker: &Broker) -> Result<(), GroupError> {
    let remedy = if !broker.config.group_rebalance_protocols().iter().any(|name| name.eq_ignore_ascii_case("consumer"))
    {
        "Add `consumer` to group.coordinator.rebalance.protocols"
    } else if broker.metadata.peek().features().level(GROUP_FEATURE) < 1 {
        "Run `logbus features upgrade group.version=1 --execute`"
    } else {
        return Ok(());
    };
    let message = format!("The consumer group protocol is disabled. {remedy}, or use group.protocol=classic.");
    Err(GroupError::new(ErrorCode::UnsupportedVersion, message))
}

/// Handles ConsumerGroupHeartbeat.
pub(super) async fn heartbeat(
    broker: Arc<Broker>,
    call: Call,
    request: ConsumerGroupHeartbeatRequest,
) -> ConsumerGroupHeartbeatResponse {
    try_heartbeat(&broker, &call, request).await.unwrap_or_else(|error| ConsumerGroupHeartbeatResponse {
        error_code: error.code.code(),
        error_message: error.message,
        ..ConsumerGroupHeartbeatResponse::default()
    })
}

async fn try_heartbeat(
    broker: &Broker,
    call: &Call,
    mut request: ConsumerGroupHeartbeatRequest,
) -> Result<ConsumerGroupHeartbeatResponse, GroupError> {
    check_enabled(broker)?;
    let cx = context(broker, call);
    cx.rights.check(Operation::Read, ResourceType::Group, &request.group_id)?;
    for topic in request.subscribed_topic_names.iter().flatten() {
        cx.rights.check(Operation::Describe, ResourceType::Topic, topic)?;
    }
    // Since version 1, the client generates its member ID (KIP-1082).
    if call.version == 0 && request.member_epoch == JOIN_EPOCH && request.member_id.is_empty() {
        request.member_id = Uuid(uuid::Uuid::new_v4().as_u128()).to_string();
    }
    let engine = broker.groups.engine();
    check_size(&request, engine.max_batch_bytes())?;
    validate_heartbeat(&request, &broker.groups.configs().defaults.consumer)?;
    let may_describe = Box::new(move |topic: &str| cx.rights.allow(Operation::Describe, ResourceType::Topic, topic));
    let client = Client { id: cx.client_id, host: cx.client_host, may_describe };
    let shard = engine.shard(&request.group_id)?;
    shard.execute(|groups, now| groups.consumer_heartbeat(request, client, now)).await?
}

/// Rejects a member that could not be stored.
fn check_size(request: &ConsumerGroupHeartbeatRequest, max_batch_bytes: usize) -> Result<(), GroupError> {
    let optional = [&request.instance_id, &request.rack_id, &request.subscribed_topic_regex].into_iter().flatten();
    let topics = request.subscribed_topic_names.iter().flatten();
    let texts = [&request.group_id, &request.member_id].into_iter().chain(optional).chain(topics);
    if texts.clone().any(|text| text.len() > MAX_STRING_BYTES) {
        return Err(GroupError::invalid_request(format!(
            "An ID, name or pattern is longer than {MAX_STRING_BYTES} bytes."
        )));
    }
    let limit = max_batch_bytes / 2;
    if texts.map(|text| text.len() + 3).sum::<usize>() > limit {
        return Err(GroupError::invalid_request(format!(
            "The subscription is larger than {limit} bytes, which is half of max.message.bytes of __consumer_offsets. \
             Subscribe with a pattern."
        )));
    }
    Ok(())
}

/// Handles ConsumerGroupDescribe.
pub(super) async fn describe(
    broker: Arc<Broker>,
    call: Call,
    request: ConsumerGroupDescribeRequest,
) -> ConsumerGroupDescribeResponse {
    let rights = broker.permissions(&call.origin);
    let describe = |group_id: String| match describe_group(&broker, &rights, &group_id) {
        Ok(group) if request.include_authorized_operations => {
            DescribedGroup { authorized_operations: rights.operations(ResourceType::Group, &group_id), ..group }
        }
        Ok(group) => group,
        Err(GroupError { code, message }) => {
            DescribedGroup { group_id, error_code: code.code(), error_message: message, ..DescribedGroup::default() }
        }
    };
    ConsumerGroupDescribeResponse { throttle_time_ms: 0, groups: request.group_ids.into_iter().map(describe).collect() }
}

fn describe_group(broker: &Broker, rights: &Permissions, id: &str) -> Result<DescribedGroup, GroupError> {
    check_enabled(broker)?;
    rights.check(Operation::Describe, ResourceType::Group, id)?;
    if id.is_empty() {
        return Err(ErrorCode::InvalidGroupId.into());
    }
    let group = broker.groups.engine().shard(id)?.read(|groups| groups.describe_consumer_group(id))??;
    let assignments = group.members.iter().flat_map(|member| [&member.assignment, &member.target_assignment]);
    let topics: BTreeSet<&str> = assignments.flat_map(|a| &a.topic_partitions).map(|t| &*t.topic_name).collect();
    if topics.into_iter().all(|topic| rights.grant(Operation::Describe, ResourceType::Topic, topic)) {
        return Ok(group);
    }
    let message = "The group has described topic(s) that the client is not authorized to describe.";
    Err(GroupError::new(ErrorCode::TopicAuthorizationFailed, message))
}
