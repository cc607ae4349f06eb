//! Membership of share groups: ShareGroupHeartbeat (76) and ShareGroupDescribe (77).

use std::sync::Arc;

use super::broker_topics::context;
use super::call::Call;
use crate::runtime::broker::Broker;
use crate::runtime::coordinators::groups::MAX_STRING_BYTES;
use crate::runtime::coordinators::share_state::groups::start_change;
use crate::runtime::security::access::Permissions;
use logbus_model::ErrorCode;
use logbus_model::acl::{Operation, ResourceType};
use logbus_state::groups::GroupError;
use logbus_state::metadata::SHARE_FEATURE;
use logbus_wire::messages::share_group_describe::{
    DescribedGroup, ShareGroupDescribeRequest, ShareGroupDescribeResponse,
};
use logbus_wire::messages::share_group_heartbeat::{ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse};

/// Checks that share groups are enabled, and that the client is authorized for an operation on a valid group ID.
pub(super) fn check_group(
    broker: &Broker,
    permissions: &Permissions,
    operation: Operation,
    group: &str,
) -> Result<(), GroupError> {
    if broker.metadata.peek().features().level(SHARE_FEATURE) < 1 {
        let message = format!("Share groups are disabled. Run `logbus features upgrade {SHARE_FEATURE}=2 --execute`.");
        return Err(GroupError::new(ErrorCode::UnsupportedVersion, message));
    }
    permissions.check(operation, ResourceType::Group, group)?;
    if group.is_empty() || group.len() > MAX_STRING_BYTES {
        return Err(ErrorCode::InvalidGroupId.into());
    }
    Ok(())
}

/// Handles ShareGroupHeartbeat.
pub(super) async fn heartbeat(
    broker: Arc<Broker>,
    call: Call,
    request: ShareGroupHeartbeatRequest,
) -> ShareGroupHeartbeatResponse {
    try_heartbeat(&broker, &call, &request).await.unwrap_or_else(|error| ShareGroupHeartbeatResponse {
        error_code: error.code.code(),
        error_message: error.message,
        ..Default::default()
    })
}

async fn try_heartbeat(
    broker: &Arc<Broker>,
    call: &Call,
    request: &ShareGroupHeartbeatRequest,
) -> Result<ShareGroupHeartbeatResponse, GroupError> {
    let cx = context(broker, call);
    // Unlike the other APIs, this one reports an empty group ID as INVALID_REQUEST.
    check_group(broker, &cx.rights, Operation::Read, &request.group_id).map_err(|error| match error.code {
        ErrorCode::InvalidGroupId if request.group_id.is_empty() => {
            GroupError::invalid_request("GroupId can't be empty.")
        }
        _ => error,
    })?;
    for topic in request.subscribed_topic_names.iter().flatten() {
        cx.rights.check(Operation::Describe, ResourceType::Topic, topic)?;
    }
    let shard = broker.groups.engine().shard(&request.group_id)?;
    let (response, change) =
        shard.execute(|shard, now| shard.share_group_heartbeat(request, &cx.client_id, &cx.client_host, now)).await??;
    if let Some(change) = change {
        drop(start_change(broker, shard, change));
    }
    Ok(response)
}

/// Handles ShareGroupDescribe.
pub(super) async fn describe(
    broker: Arc<Broker>,
    call: Call,
    request: ShareGroupDescribeRequest,
) -> ShareGroupDescribeResponse {
    let permissions = broker.permissions(&call.origin);
    let mut groups = Vec::with_capacity(request.group_ids.len());
    for group_id in request.group_ids {
        groups.push(match describe_group(&broker, &permissions, &group_id) {
            Ok(group) if request.include_authorized_operations => DescribedGroup {
                authorized_operations: permissions.operations(ResourceType::Group, &group_id),
                ..group
            },
            Ok(group) => group,
            Err(GroupError { code, message }) => {
                DescribedGroup { group_id, error_code: code.code(), error_message: message, ..Default::default() }
            }
        });
    }
    ShareGroupDescribeResponse { throttle_time_ms: 0, groups }
}

fn describe_group(broker: &Broker, permissions: &Permissions, id: &str) -> Result<DescribedGroup, GroupError> {
    check_group(broker, permissions, Operation::Describe, id)?;
    let group = broker.groups.engine().shard(id)?.read(|shard| shard.describe_share_group(id))??;
    let mut topics = group.members.iter().flat_map(|member| &member.assignment.topic_partitions);
    if topics.any(|topic| !permissions.allow(Operation::Describe, ResourceType::Topic, &topic.topic_name)) {
        let message = "The group has described topic(s) that the client is not authorized to describe.";
        return Err(GroupError::new(ErrorCode::TopicAuthorizationFailed, message));
    }
    Ok(group)
}
