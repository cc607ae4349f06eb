//! The offsets of share groups: DescribeShareGroupOffsets (90), AlterShareGroupOffsets (91) and
//! DeleteShareGroupOffsets (92).

use std::collections::BTreeMap;
use std::sync::Arc;

use super::call::Call;
use super::share_groups::check_group;
use crate::runtime::broker::Broker;
use crate::runtime::coordinators::share_state::groups::start_change;
use crate::runtime::coordinators::share_state::lag::{self, Progress};
use crate::runtime::security::access::Permissions;
use crate::runtime::support::join::join_all;
use logbus_model::acl::{Operation, ResourceType};
use logbus_model::{CollectRows as _, ErrorCode, PartitionId, Uuid};
use logbus_state::coordinator::Now;
use logbus_state::groups::share::StateChange;
use logbus_state::groups::{GroupError, Shard};
use logbus_state::metadata::{MetadataImage, TopicImage};
use logbus_wire::messages::alter_share_group_offsets::{
    AlterShareGroupOffsetsRequest, AlterShareGroupOffsetsRequestPartition, AlterShareGroupOffsetsResponse,
    AlterShareGroupOffsetsResponsePartition, AlterShareGroupOffsetsResponseTopic,
};
use logbus_wire::messages::delete_share_group_offsets::{
    DeleteShareGroupOffsetsRequest, DeleteShareGroupOffsetsResponse, DeleteShareGroupOffsetsResponseTopic,
};
use logbus_wire::messages::describe_share_group_offsets::{
    DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsRequestGroup, DescribeShareGroupOffsetsResponse,
    DescribeShareGroupOffsetsResponseGroup, DescribeShareGroupOffsetsResponsePartition,
    DescribeShareGroupOffsetsResponseTopic,
};

/// Returns the error code and message of a result.
fn status(result: Result<(), impl Into<GroupError>>) -> (i16, Option<String>) {
    let Err(GroupError { code, message }) = result.map_err(Into::into) else { return (0, None) };
    (code.code(), Some(message.unwrap_or_else(|| code.message().to_owned())))
}

/// Authorizes an operation on a topic, and then looks it up.
fn find_topic<'a>(
    image: &'a MetadataImage,
    permissions: &Permissions,
    operation: Operation,
    name: &str,
) -> Result<&'a TopicImage, ErrorCode> {
    permissions.check(operation, ResourceType::Topic, name)?;
    image.topic(name).map(|topic| &**topic).ok_or(ErrorCode::UnknownTopicOrPartition)
}

/// Handles DescribeShareGroupOffsets.
pub(super) async fn describe(
    broker: Arc<Broker>,
    call: Call,
    request: DescribeShareGroupOffsetsRequest,
) -> DescribeShareGroupOffsetsResponse {
    let permissions = broker.permissions(&call.origin);
    let mut groups = Vec::with_capacity(request.groups.len());
    for group in request.groups {
        let (topics, (error_code, error_message)) = match describe_group(&broker, &permissions, &group).await {
            Ok(topics) => (topics, (0, None)),
            Err(error) => (Vec::new(), status(Err(error))),
        };
        let group_id = group.group_id;
        groups.push(DescribeShareGroupOffsetsResponseGroup { group_id, topics, error_code, error_message });
    }
    DescribeShareGroupOffsetsResponse { throttle_time_ms: 0, groups }
}

async fn describe_group(
    broker: &Arc<Broker>,
    permissions: &Permissions,
    request: &DescribeShareGroupOffsetsRequestGroup,
) -> Result<Vec<DescribeShareGroupOffsetsResponseTopic>, GroupError> {
    let id = request.group_id.as_str();
    let image = broker.metadata.image();
    check_group(broker, permissions, Operation::Describe, id)?;
    let mut topics: BTreeMap<&str, Vec<PartitionId>> = BTreeMap::new();
    if let Some(requested) = &request.topics {
        for topic in requested {
            topics.entry(&topic.topic_name).or_default().extend(&topic.partitions);
        }
    } else {
        let all = broker.groups.engine().shard(id)?.read(|shard| shard.share_partitions(id))?;
        for (topic_id, indexes) in all {
            if let Some(name) = image.topic_by_id(topic_id).map(|topic| topic.name.as_str())
                && permissions.allow(Operation::Describe, ResourceType::Topic, name)
            {
                topics.insert(name, indexes);
            }
        }
    }
    let described = topics.iter().map(|(name, partitions)| {
        describe_topic(broker, id, name, find_topic(&image, permissions, Operation::Describe, name), partitions)
    });
    Ok(join_all(described).await)
}

/// A topic or partition that does not exist has no offset, which is not an error.
async fn describe_topic(
    broker: &Arc<Broker>,
    group: &str,
    name: &str,
    topic: Result<&TopicImage, ErrorCode>,
    partitions: &[PartitionId],
) -> DescribeShareGroupOffsetsResponseTopic {
    let (known, otherwise) = match topic {
        Ok(topic) => {
            let existing = partitions.iter().copied().filter(|index| topic.partition(*index).is_some()).collect();
            (lag::progress(broker, group, topic, &existing).await, Ok(Progress::UNKNOWN))
        }
        Err(ErrorCode::UnknownTopicOrPartition) => (BTreeMap::new(), Ok(Progress::UNKNOWN)),
        Err(code) => (BTreeMap::new(), Err(code)),
    };
    let partitions = partitions.iter().map(|&partition_index| {
        let result = known.get(&partition_index).copied().unwrap_or(otherwise);
        let Progress { start_offset, leader_epoch, lag } = result.unwrap_or(Progress::UNKNOWN);
        let (error_code, error_message) = status(result.map(drop));
        DescribeShareGroupOffsetsResponsePartition {
            partition_index,
            start_offset,
            leader_epoch,
            lag,
            error_code,
            error_message,
        }
    });
    let topic_id = topic.map_or(Uuid::ZERO, |topic| topic.id);
    DescribeShareGroupOffsetsResponseTopic { topic_name: name.to_owned(), topic_id, partitions: partitions.collect() }
}

/// Lets a group decide a change, and carries it out. Returns the result for each topic in the change.
async fn change(
    broker: &Arc<Broker>,
    group: &str,
    decide: impl FnOnce(&mut Shard, Now) -> Result<Option<StateChange>, GroupError>,
) -> Result<BTreeMap<Uuid, ErrorCode>, GroupError> {
    let shard = broker.groups.engine().shard(group)?;
    let Some(change) = shard.execute(decide).await?? else { return Ok(BTreeMap::new()) };
    Ok(start_change(broker, shard, change).await?.into_iter().to_map())
}

/// Handles AlterShareGroupOffsets.
pub(super) async fn alter(
    broker: Arc<Broker>,
    call: Call,
    request: AlterShareGroupOffsetsRequest,
) -> AlterShareGroupOffsetsResponse {
    let (responses, (error_code, error_message)) = match try_alter(&broker, &call, &request).await {
        Ok(responses) => (responses, (0, None)),
        Err(error) => (Vec::new(), status(Err(error))),
    };
    AlterShareGroupOffsetsResponse { throttle_time_ms: 0, error_code, error_message, responses }
}

async fn try_alter(
    broker: &Arc<Broker>,
    call: &Call,
    request: &AlterShareGroupOffsetsRequest,
) -> Result<Vec<AlterShareGroupOffsetsResponseTopic>, GroupError> {
    let id = &request.group_id;
    let image = broker.metadata.image();
    let permissions = broker.permissions(&call.origin);
    check_group(broker, &permissions, Operation::Read, id)?;
    let find = |name| find_topic(&image, &permissions, Operation::Read, name);
    let topics: Vec<_> = request.topics.iter().map(|requested| (requested, find(&requested.topic_name))).collect();
    let mut offsets: BTreeMap<Uuid, BTreeMap<PartitionId, i64>> = BTreeMap::new();
    for (requested, topic) in &topics {
        for partition in &requested.partitions {
            if let Ok(topic_id) = validate_offset(*topic, partition) {
                offsets.entry(topic_id).or_default().insert(partition.partition_index, partition.start_offset);
            }
        }
    }
    let results = change(broker, id, |shard, now| shard.alter_share_offsets(id, offsets, now)).await?;
    let responses = topics.into_iter().map(|(requested, topic)| {
        let partitions = requested.partitions.iter().map(|partition| {
            let result = validate_offset(topic, partition)
                .and_then(|topic_id| results.get(&topic_id).unwrap_or(&ErrorCode::UnknownTopicOrPartition).check());
            let (partition_index, (error_code, error_message)) = (partition.partition_index, status(result));
            AlterShareGroupOffsetsResponsePartition { partition_index, error_code, error_message }
        });
        let topic_name = requested.topic_name.clone();
        let topic_id = topic.map_or(Uuid::ZERO, |topic| topic.id);
        AlterShareGroupOffsetsResponseTopic { topic_name, topic_id, partitions: partitions.collect() }
    });
    Ok(responses.collect())
}

/// Returns the topic ID if a new start offset is valid. The offset -1 leaves the choice to `share.auto.offset.reset`.
fn validate_offset(
    topic: Result<&TopicImage, ErrorCode>,
    requested: &AlterShareGroupOffsetsRequestPartition,
) -> Result<Uuid, ErrorCode> {
    let topic = topic?;
    topic.partition(requested.partition_index).ok_or(ErrorCode::UnknownTopicOrPartition)?;
    if requested.start_offset < -1 { Err(ErrorCode::InvalidRequest) } else { Ok(topic.id) }
}

/// Handles DeleteShareGroupOffsets.
pub(super) async fn delete(
    broker: Arc<Broker>,
    call: Call,
    request: DeleteShareGroupOffsetsRequest,
) -> DeleteShareGroupOffsetsResponse {
    let (responses, (error_code, error_message)) = match try_delete(&broker, &call, &request).await {
        Ok(responses) => (responses, (0, None)),
        Err(error) => (Vec::new(), status(Err(error))),
    };
    DeleteShareGroupOffsetsResponse { throttle_time_ms: 0, error_code, error_message, responses }
}

async fn try_delete(
    broker: &Arc<Broker>,
    call: &Call,
    request: &DeleteShareGroupOffsetsRequest,
) -> Result<Vec<DeleteShareGroupOffsetsResponseTopic>, GroupError> {
    let id = &request.group_id;
    let image = broker.metadata.image();
    let permissions = broker.permissions(&call.origin);
    check_group(broker, &permissions, Operation::Delete, id)?;
    let find = |name| find_topic(&image, &permissions, Operation::Read, name).map(|topic| topic.id);
    let topics: Vec<_> = request.topics.iter().map(|topic| (&topic.topic_name, find(&topic.topic_name))).collect();
    let ids: Vec<Uuid> = topics.iter().filter_map(|(_, topic_id)| topic_id.ok()).collect();
    let results = change(broker, id, |shard, now| shard.delete_share_offsets(id, Some(&ids), now)).await?;
    let responses = topics.into_iter().map(|(name, topic_id)| {
        let (error_code, error_message) = match topic_id.map(|topic_id| results.get(&topic_id)) {
            Ok(Some(code)) => status(code.check()),
            Ok(None) => {
                let message = "There is no offset information to delete.";
                status(Err(GroupError::new(ErrorCode::UnknownTopicOrPartition, message)))
            }
            Err(code) => status(Err(code)),
        };
        let topic_id = topic_id.unwrap_or(Uuid::ZERO);
        DeleteShareGroupOffsetsResponseTopic { topic_name: name.clone(), topic_id, error_code, error_message }
    });
    Ok(responses.collect())
}
