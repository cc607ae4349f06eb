//! StreamsGroupHeartbeat (88), StreamsGroupDescribe (89) and StreamsGroupTopologyDescriptionUpdate (93).

mod internal_topics;

use std::sync::Arc;

use super::broker_topics::context;
use super::call::Call;
use crate::runtime::broker::Broker;
use crate::runtime::security::access::Permissions;
use logbus_model::acl::{Operation, ResourceType};
use logbus_model::{ErrorCode, SortRows as _};
use logbus_state::groups::GroupError;
use logbus_state::groups::streams::{self, Heartbeat, HeartbeatResult};
use logbus_state::metadata::STREAMS_FEATURE;
use logbus_wire::messages::streams_group_describe::{
    DescribedGroup, StreamsGroupDescribeRequest, StreamsGroupDescribeResponse,
};
use logbus_wire::messages::streams_group_heartbeat::{StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse};
use logbus_wire::messages::streams_group_topology_description_update::{
    StreamsGroupTopologyDescriptionUpdateRequest, StreamsGroupTopologyDescriptionUpdateResponse,
};

/// The `topology_description_status` of a group whose description no plug-in has stored (KIP-1331).
const DESCRIPTION_NOT_STORED: i8 = 1;

/// Fails with UNSUPPORTED_VERSION unless both the cluster and this broker have streams groups enabled.
fn check_enabled(broker: &Broker) -> Result<(), GroupError> {
    let remedy = if broker.metadata.peek().features().level(STREAMS_FEATURE) < 1 {
        "Run `logbus features upgrade streams.version=1 --execute`"
    } else if !broker.config.group_rebalance_protocols().iter().any(|name| name.eq_ignore_ascii_case("streams")) {
        "Add `streams` to group.coordinator.rebalance.protocols"
    } else {
        return Ok(());
    };
    Err(GroupError::new(ErrorCode::UnsupportedVersion, format!("Streams groups are disabled. {remedy}.")))
}

/// Handles StreamsGroupHeartbeat.
pub(super) async fn heartbeat(
    broker: Arc<Broker>,
    call: Call,
    request: StreamsGroupHeartbeatRequest,
) -> StreamsGroupHeartbeatResponse {
    try_heartbeat(&broker, &call, request).await.unwrap_or_else(|error| StreamsGroupHeartbeatResponse {
        error_code: error.code.code(),
        error_message: error.message,
        ..StreamsGroupHeartbeatResponse::default()
    })
}

async fn try_heartbeat(
    broker: &Arc<Broker>,
    call: &Call,
    request: StreamsGroupHeartbeatRequest,
) -> Result<StreamsGroupHeartbeatResponse, GroupError> {
    check_enabled(broker)?;
    let cx = context(broker, call);
    cx.rights.check(Operation::Read, ResourceType::Group, &request.group_id)?;
    for topic in streams::topics_of(&request)? {
        cx.rights.check(Operation::Describe, ResourceType::Topic, topic)?;
    }
    let request = Heartbeat::new(request, call.version, cx.client_id, cx.client_host)?;
    let group_id = request.group_id();
    let HeartbeatResult { mut response, topics_to_create, .. } =
        broker.groups.engine().execute(&group_id, |shard, now| shard.streams_heartbeat(request, now)).await??;
    if !topics_to_create.is_empty() {
        internal_topics::create(broker, call, &cx.rights, topics_to_create, &mut response);
    }
    Ok(response)
}

/// Handles StreamsGroupDescribe.
pub(super) async fn describe(
    broker: Arc<Broker>,
    call: Call,
    request: StreamsGroupDescribeRequest,
) -> StreamsGroupDescribeResponse {
    let permissions = broker.permissions(&call.origin);
    let mut groups = Vec::new();
    for group_id in request.group_ids {
        groups.push(match describe_group(&broker, &permissions, &group_id).await {
            Ok(mut group) => {
                if request.include_authorized_operations {
                    group.authorized_operations = permissions.operations(ResourceType::Group, &group_id);
                }
                if request.include_topology_description {
                    group.topology_description_status = DESCRIPTION_NOT_STORED;
                }
                group
            }
            Err(GroupError { code, message }) => {
                DescribedGroup { error_code: code.code(), error_message: message, group_id, ..Default::default() }
            }
        });
    }
    // Unauthorized groups come first in the response.
    groups.sort_rows_by_key(|group| group.error_code != ErrorCode::GroupAuthorizationFailed.code());
    StreamsGroupDescribeResponse { throttle_time_ms: 0, groups }
}

async fn describe_group(broker: &Broker, permissions: &Permissions, id: &str) -> Result<DescribedGroup, GroupError> {
    check_enabled(broker)?;
    permissions.check(Operation::Describe, ResourceType::Group, id)?;
    if id.is_empty() {
        return Err(ErrorCode::InvalidGroupId.into());
    }
    let group = broker.groups.engine().execute(id, |shard, _| shard.describe_streams_group(id)).await??;
    if !topics_of(&group).all(|topic| permissions.grant(Operation::Describe, ResourceType::Topic, topic)) {
        let message = "The described group uses topics that the client is not authorized to describe.";
        return Err(GroupError::new(ErrorCode::TopicAuthorizationFailed, message));
    }
    Ok(group)
}

fn topics_of(group: &DescribedGroup) -> impl Iterator<Item = &String> {
    group.topology.iter().flat_map(|topology| &topology.subtopologies).flatten().flat_map(|sub| {
        let internal = sub.repartition_source_topics.iter().chain(&sub.state_changelog_topics).map(|topic| &topic.name);
        sub.source_topics.iter().chain(&sub.repartition_sink_topics).chain(internal)
    })
}

/// Handles StreamsGroupTopologyDescriptionUpdate. Only a Java plug-in can store a description, so this responds as
/// Kafka does without one. Heartbeats never request a description.
pub(super) async fn update_topology_description(
    broker: Arc<Broker>,
    call: Call,
    request: StreamsGroupTopologyDescriptionUpdateRequest,
) -> StreamsGroupTopologyDescriptionUpdateResponse {
    let authorize = || broker.permissions(&call.origin).check(Operation::Read, ResourceType::Group, &request.group_id);
    let error = check_enabled(&broker).and_then(|()| Ok(authorize()?)).err().unwrap_or_else(|| {
        let message = "The broker has no streams group topology description plugin configured.";
        GroupError::new(ErrorCode::UnsupportedVersion, message)
    });
    StreamsGroupTopologyDescriptionUpdateResponse {
        throttle_time_ms: 0,
        error_code: error.code.code(),
        error_message: error.message,
    }
}
