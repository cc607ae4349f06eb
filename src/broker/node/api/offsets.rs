//! Committed offsets: OffsetCommit (8), OffsetFetch (9), OffsetDelete (47).

use std::sync::Arc;

use super::group_context::{RequestContext, TopicLookup};
use crate::runtime::coordinators::groups::{FetchedOffset, GroupCoordinator};
use logbus_model::acl::{Operation, ResourceType};
use logbus_model::{ErrorCode, LeaderEpoch, Offset, PartitionId, Uuid};
use logbus_state::groups::{Commit, CommittedOffset, DeleteOffsets, PartitionCommit};
use logbus_wire::messages::offset_commit::{
    OffsetCommitRequest, OffsetCommitResponse, OffsetCommitResponsePartition, OffsetCommitResponseTopic,
};
use logbus_wire::messages::offset_delete::{
    OffsetDeleteRequest, OffsetDeleteResponse, OffsetDeleteResponsePartition, OffsetDeleteResponseTopic,
};
use logbus_wire::messages::offset_fetch::{
    OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchRequestTopics, OffsetFetchResponse,
    OffsetFetchResponseGroup, OffsetFetchResponsePartition, OffsetFetchResponsePartitions, OffsetFetchResponseTopic,
    OffsetFetchResponseTopics,
};

/// The first version of OffsetCommit and OffsetFetch that has member epochs (KIP-848).
const WITH_MEMBER_EPOCH: i16 = 9;
/// The first version of OffsetCommit and OffsetFetch that identifies topics by id.
const BY_ID: i16 = 10;
/// The first version of OffsetFetch that supports multiple groups.
const BATCHED: i16 = 8;
/// The first version of OffsetFetch with a top-level error code.
const TOP_LEVEL_ERROR: i16 = 2;

/// Handles OffsetCommit. An unknown topic or partition fails without affecting the others.
pub(crate) async fn offset_commit(
    coordinator: &GroupCoordinator,
    topics: &dyn TopicLookup,
    cx: &RequestContext,
    request: OffsetCommitRequest,
) -> OffsetCommitResponse {
    let by_id = cx.api_version >= BY_ID;
    let denied = cx.rights.check(Operation::Read, ResourceType::Group, &request.group_id).err();
    let mut response = OffsetCommitResponse::default();
    let mut offsets = Vec::new();
    // The (topic, partition) index in the response of each offset.
    let mut slots = Vec::new();
    for topic in request.topics {
        let found = if by_id { resolve_id(topics, topic.topic_id) } else { resolve_name(topics, &topic.name) };
        let unknown = if by_id { ErrorCode::UnknownTopicId } else { ErrorCode::UnknownTopicOrPartition };
        let name = found.as_ref().map_or(&*topic.name, |(name, _)| name);
        let may_read = || cx.rights.check(Operation::Read, ResourceType::Topic, name).err();
        let denied = denied.or_else(|| if by_id && found.is_none() { None } else { may_read() });
        let at = response.topics.len();
        let mut partitions = Vec::with_capacity(topic.partitions.len());
        for (index, part) in topic.partitions.into_iter().enumerate() {
            let refused = match &found {
                _ if denied.is_some() => denied.unwrap_or(unknown),
                None => unknown,
                Some((name, _)) if !topics.has_partition(name, part.partition_index) => {
                    ErrorCode::UnknownTopicOrPartition
                }
                Some((name, topic_id)) => {
                    slots.push((at, index));
                    offsets.push(PartitionCommit {
                        topic: Arc::clone(name),
                        topic_id: *topic_id,
                        partition: part.partition_index,
                        offset: Offset(part.committed_offset),
                        leader_epoch: LeaderEpoch(part.committed_leader_epoch),
                        metadata: part.committed_metadata.unwrap_or_default().into(),
                    });
                    ErrorCode::None
                }
            };
            partitions.push(OffsetCommitResponsePartition {
                partition_index: part.partition_index,
                error_code: refused as i16,
            });
        }
        response.topics.push(OffsetCommitResponseTopic { name: topic.name, topic_id: topic.topic_id, partitions });
    }
    if offsets.is_empty() {
        return response;
    }
    let codes = coordinator
        .commit(Commit {
            group: request.group_id,
            generation: request.generation_id_or_member_epoch,
            member_id: request.member_id,
            instance_id: request.group_instance_id,
            retention_ms: Some(request.retention_time_ms).filter(|ms| *ms >= 0),
            unknown_group: if cx.api_version >= WITH_MEMBER_EPOCH {
                ErrorCode::GroupIdNotFound
            } else {
                ErrorCode::IllegalGeneration
            },
            offsets,
        })
        .await;
    for ((topic, partition), code) in slots.into_iter().zip(codes) {
        response.topics[topic].partitions[partition].error_code = code as i16;
    }
    response
}

/// Resolves a topic id to its name and id.
fn resolve_id(topics: &dyn TopicLookup, topic_id: Uuid) -> Option<(Arc<str>, Uuid)> {
    topics.topic_name(topic_id).map(|name| (name, topic_id))
}

/// Resolves a topic name to its name and id. The id ties the offset to the current topic, not to a later one with the
/// same name.
fn resolve_name(topics: &dyn TopicLookup, name: &str) -> Option<(Arc<str>, Uuid)> {
    topics.topic_id(name).map(|topic_id| (name.into(), topic_id))
}

/// Handles OffsetFetch. Before version 8 a request has one group, whose result is at the top level.
pub(crate) async fn offset_fetch(
    coordinator: &GroupCoordinator,
    topics: &dyn TopicLookup,
    cx: &RequestContext,
    request: OffsetFetchRequest,
) -> OffsetFetchResponse {
    let version = cx.api_version;
    if version >= BATCHED {
        let mut groups = Vec::with_capacity(request.groups.len());
        for group in request.groups {
            groups.push(fetch_group(coordinator, topics, cx, group, request.require_stable).await);
        }
        return OffsetFetchResponse { groups, ..OffsetFetchResponse::default() };
    }
    let by_name = |topic: logbus_wire::messages::offset_fetch::OffsetFetchRequestTopic| OffsetFetchRequestTopics {
        name: topic.name,
        topic_id: Uuid::ZERO,
        partition_indexes: topic.partition_indexes,
    };
    let group = OffsetFetchRequestGroup {
        group_id: request.group_id,
        topics: request.topics.map(|topics| topics.into_iter().map(by_name).collect()),
        ..OffsetFetchRequestGroup::default()
    };
    let group = fetch_group(coordinator, topics, cx, group, request.require_stable).await;
    let part = |p: OffsetFetchResponsePartitions| OffsetFetchResponsePartition {
        partition_index: p.partition_index,
        committed_offset: p.committed_offset,
        committed_leader_epoch: p.committed_leader_epoch,
        metadata: p.metadata,
        error_code: p.error_code,
    };
    let topic = |t: OffsetFetchResponseTopics| OffsetFetchResponseTopic {
        name: t.name,
        partitions: t.partitions.into_iter().map(part).collect(),
    };
    OffsetFetchResponse {
        topics: group.topics.into_iter().map(topic).collect(),
        error_code: group.error_code,
        ..OffsetFetchResponse::default()
    }
}

async fn fetch_group(
    coordinator: &GroupCoordinator,
    topics: &dyn TopicLookup,
    cx: &RequestContext,
    request: OffsetFetchRequestGroup,
    stable: bool,
) -> OffsetFetchResponseGroup {
    let version = cx.api_version;
    let may_describe = |topic: &str| cx.rights.check(Operation::Describe, ResourceType::Topic, topic);
    let OffsetFetchRequestGroup { group_id, topics: requested, member_id, member_epoch } = request;
    let mut response = OffsetFetchResponseGroup { group_id, ..OffsetFetchResponseGroup::default() };
    let denied = cx.rights.check(Operation::Describe, ResourceType::Group, &response.group_id).err();
    if let Some(code) = denied.filter(|_| version >= TOP_LEVEL_ERROR || requested.is_none()) {
        response.error_code = code.code();
        return response;
    }
    if version >= WITH_MEMBER_EPOCH
        && let Err(code) = coordinator.validate_fetch(&response.group_id, member_id.as_deref(), member_epoch)
    {
        response.error_code = code.code();
        return response;
    }
    let Some(requested) = requested else {
        match coordinator.all_offsets(&response.group_id, stable).await {
            Ok(mut offsets) => {
                offsets.retain(|offset| may_describe(&offset.topic).is_ok());
                response.topics = group_by_topic(topics, version, offsets);
            }
            Err(error) => response.error_code = error as i16,
        }
        return response;
    };
    let mut wanted: Vec<(Arc<str>, PartitionId)> = Vec::new();
    // The topic id of each requested partition. Offsets committed for an earlier topic with the same name are ignored.
    let mut ids: Vec<Uuid> = Vec::new();
    for topic in &requested {
        let name = if version >= BY_ID { topics.topic_name(topic.topic_id) } else { Some(topic.name.as_str().into()) };
        let denied = denied.or_else(|| may_describe(name.as_ref()?).err());
        if let Some(name) = name.as_ref().filter(|_| denied.is_none()) {
            let topic_id = if version >= BY_ID { Some(topic.topic_id) } else { topics.topic_id(name) };
            wanted.extend(topic.partition_indexes.iter().map(|partition| (Arc::clone(name), *partition)));
            ids.resize(wanted.len(), topic_id.unwrap_or(Uuid::ZERO));
        }
        let code = if name.is_none() { ErrorCode::UnknownTopicId } else { denied.unwrap_or(ErrorCode::None) };
        response.topics.push(OffsetFetchResponseTopics {
            name: topic.name.clone(),
            topic_id: topic.topic_id,
            partitions: topic.partition_indexes.iter().map(|index| no_offset(*index, code)).collect(),
        });
    }
    match coordinator.offsets(&response.group_id, &wanted, stable).await {
        Ok(offsets) => {
            let slots = response.topics.iter_mut().flat_map(|topic| &mut topic.partitions);
            let known = slots.filter(|slot| slot.error_code == 0);
            for ((slot, topic_id), committed) in known.zip(ids).zip(offsets) {
                match committed {
                    Ok(Some(committed)) if committed.is_of(topic_id) => {
                        *slot = committed_partition(slot.partition_index, &committed);
                    }
                    Ok(_) => {}
                    Err(code) => slot.error_code = code.code(),
                }
            }
        }
        Err(error) if version >= TOP_LEVEL_ERROR => {
            response.error_code = error as i16;
            response.topics.clear();
        }
        Err(error) => {
            for slot in response.topics.iter_mut().flat_map(|t| t.partitions.iter_mut()) {
                slot.error_code = error as i16;
            }
        }
    }
    response
}

/// Groups all of a group's offsets by topic, omitting those committed for an earlier topic with the same name. Versions
/// that use topic ids also omit deleted topics.
fn group_by_topic(
    topics: &dyn TopicLookup,
    version: i16,
    offsets: Vec<FetchedOffset>,
) -> Vec<OffsetFetchResponseTopics> {
    let mut response: Vec<OffsetFetchResponseTopics> = Vec::new();
    for same_topic in offsets.chunk_by(|a, b| a.topic == b.topic) {
        let Some(first) = same_topic.first() else { continue };
        let topic_id = topics.topic_id(&first.topic).unwrap_or(Uuid::ZERO);
        let current = same_topic.iter().filter(|offset| offset.committed.is_of(topic_id));
        let position = |offset: &FetchedOffset| match offset.is_unstable {
            true => no_offset(offset.partition, ErrorCode::UnstableOffsetCommit),
            false => committed_partition(offset.partition, &offset.committed),
        };
        let partitions: Vec<_> = current.map(position).collect();
        if partitions.is_empty() || (version >= BY_ID && topic_id.is_zero()) {
            continue;
        }
        response.push(OffsetFetchResponseTopics { name: first.topic.to_string(), topic_id, partitions });
    }
    response
}

fn no_offset(partition_index: PartitionId, code: ErrorCode) -> OffsetFetchResponsePartitions {
    OffsetFetchResponsePartitions {
        partition_index,
        committed_offset: Offset::NONE.get(),
        committed_leader_epoch: LeaderEpoch::NONE.get(),
        metadata: Some(String::new()),
        error_code: code as i16,
    }
}

fn committed_partition(partition_index: PartitionId, committed: &CommittedOffset) -> OffsetFetchResponsePartitions {
    OffsetFetchResponsePartitions {
        partition_index,
        committed_offset: committed.offset.get(),
        committed_leader_epoch: committed.leader_epoch.get(),
        metadata: Some(committed.metadata.to_string()),
        error_code: 0,
    }
}

/// Handles OffsetDelete. A response with a top-level error has no topics.
pub(crate) async fn offset_delete(
    coordinator: &GroupCoordinator,
    topics: &dyn TopicLookup,
    cx: &RequestContext,
    request: OffsetDeleteRequest,
) -> OffsetDeleteResponse {
    let mut response = OffsetDeleteResponse::default();
    if let Err(code) = cx.rights.check(Operation::Delete, ResourceType::Group, &request.group_id) {
        response.error_code = code.code();
        return response;
    }
    let mut partitions = Vec::new();
    let mut slots = Vec::new();
    for topic in request.topics {
        let at = response.topics.len();
        let name = Arc::<str>::from(topic.name.as_str());
        let denied = cx.rights.check(Operation::Read, ResourceType::Topic, &name).err();
        let mut results = Vec::with_capacity(topic.partitions.len());
        for (index, requested) in topic.partitions.iter().enumerate() {
            let partition_index = requested.partition_index;
            let code = match denied {
                Some(code) => code,
                None if !topics.has_partition(&name, partition_index) => ErrorCode::UnknownTopicOrPartition,
                None => {
                    partitions.push((Arc::clone(&name), partition_index));
                    slots.push((at, index));
                    ErrorCode::None
                }
            };
            results.push(OffsetDeleteResponsePartition { partition_index, error_code: code as i16 });
        }
        response.topics.push(OffsetDeleteResponseTopic { name: topic.name, partitions: results });
    }
    match coordinator.delete_offsets(DeleteOffsets { group: request.group_id, partitions }).await {
        Ok(codes) => {
            for ((topic, partition), code) in slots.into_iter().zip(codes) {
                response.topics[topic].partitions[partition].error_code = code as i16;
            }
        }
        Err(error) => {
            response.error_code = error as i16;
            response.topics.clear();
        }
    }
    response
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::group_context::testing::{OneTopic, TOPIC_ID, context, coordinator};
    use crate::runtime::coordinators::coordinator::MemoryLog;
    use crate::runtime::coordinators::groups::CoordinatorSettings;
    use logbus_wire::messages::offset_commit::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
    use logbus_wire::messages::offset_delete::{OffsetDeleteRequestPartition, OffsetDeleteRequestTopic};
    use logbus_wire::messages::offset_fetch::OffsetFetchRequestTopic;

    fn commit_topic(name: &str, topic_id: Uuid, partitions: &[i32]) -> OffsetCommitRequestTopic {
        let part = |index: &i32| OffsetCommitRequestPartition {
            partition_index: *index,
            committed_offset: i64::from(*index) + 100,
            committed_leader_epoch: 5,
            committed_metadata: None,
        };
        OffsetCommitRequestTopic { name: name.into(), topic_id, partitions: partitions.iter().map(part).collect() }
    }

    async fn commit(
        coordinator: &GroupCoordinator,
        version: i16,
        topics: Vec<OffsetCommitRequestTopic>,
    ) -> Vec<Vec<i16>> {
        let request = OffsetCommitRequest { group_id: "g".into(), topics, ..OffsetCommitRequest::default() };
        let response = offset_commit(coordinator, &OneTopic, &context(version), request).await;
        response.topics.iter().map(|t| t.partitions.iter().map(|p| p.error_code).collect()).collect()
    }

    #[tokio::test]
    async fn unknown_topics_and_partitions_fail_individually() {
        let coordinator = coordinator().await;
        let topics = vec![commit_topic("t", Uuid::ZERO, &[0, 9, 1]), commit_topic("u", Uuid::ZERO, &[0])];
        assert_eq!(commit(&coordinator, 9, topics).await, [vec![0, 3, 0], vec![3]]);
        let ids = vec![commit_topic("", TOPIC_ID, &[0]), commit_topic("", Uuid(8), &[0])];
        assert_eq!(commit(&coordinator, 10, ids).await, [[0], [100]]);
        let fetched = coordinator.all_offsets("g", true).await.unwrap();
        assert_eq!(
            fetched.iter().map(|o| (o.partition, o.committed.offset.get())).collect::<Vec<_>>(),
            [(0, 100), (1, 101)]
        );
        let ids: Vec<Uuid> = fetched.iter().map(|offset| offset.committed.topic_id).collect();
        assert_eq!(ids, [TOPIC_ID; 2], "commits by name also store the topic id");
    }

    #[tokio::test]
    async fn unknown_group_error_depends_on_the_version() {
        let coordinator = coordinator().await;
        for (version, code) in [(8, 22), (9, 69)] {
            let request = OffsetCommitRequest {
                group_id: "g".into(),
                generation_id_or_member_epoch: 1,
                topics: vec![commit_topic("t", Uuid::ZERO, &[0])],
                ..OffsetCommitRequest::default()
            };
            let response = offset_commit(&coordinator, &OneTopic, &context(version), request).await;
            assert_eq!(response.topics[0].partitions[0].error_code, code);
        }
    }

    #[tokio::test]
    async fn fetches_single_and_batched_groups() {
        let coordinator = coordinator().await;
        commit(&coordinator, 9, vec![commit_topic("t", Uuid::ZERO, &[0])]).await;
        let requested = vec![OffsetFetchRequestTopic { name: "t".into(), partition_indexes: vec![0, 1] }];
        let request =
            OffsetFetchRequest { group_id: "g".into(), topics: Some(requested), ..OffsetFetchRequest::default() };
        let old = offset_fetch(&coordinator, &OneTopic, &context(5), request).await;
        let parts = &old.topics[0].partitions;
        assert_eq!((parts[0].committed_offset, parts[0].committed_leader_epoch), (100, 5));
        assert_eq!((parts[1].committed_offset, parts[1].metadata.as_deref()), (-1, Some("")));

        let group = |id: &str, topics| OffsetFetchRequestGroup {
            group_id: id.into(),
            topics,
            ..OffsetFetchRequestGroup::default()
        };
        let topic = |topic_id| OffsetFetchRequestTopics { topic_id, partition_indexes: vec![0], name: String::new() };
        let groups = vec![
            group("g", None),
            group("none", None),
            group("none", Some(vec![topic(TOPIC_ID)])),
            group("g", Some(vec![topic(Uuid(8)), topic(TOPIC_ID)])),
        ];
        let request = OffsetFetchRequest { groups, require_stable: true, ..OffsetFetchRequest::default() };
        let new = offset_fetch(&coordinator, &OneTopic, &context(10), request).await.groups;
        assert_eq!((new[0].topics[0].topic_id, new[0].topics[0].partitions[0].committed_offset), (TOPIC_ID, 100));
        assert_eq!((new[1].topics.len(), new[1].error_code), (0, 0));
        assert_eq!(new[2].topics[0].partitions[0].committed_offset, -1);
        let last: Vec<_> =
            new[3].topics.iter().map(|t| (t.partitions[0].error_code, t.partitions[0].committed_offset)).collect();
        assert_eq!(last, [(100, -1), (0, 100)]);
    }

    #[tokio::test]
    async fn recreated_topic_has_no_offsets_of_its_predecessor() {
        let coordinator = coordinator().await;
        let offset = |partition, topic_id| PartitionCommit {
            topic: "t".into(),
            topic_id,
            partition,
            offset: Offset(5),
            leader_epoch: LeaderEpoch::NONE,
            metadata: "".into(),
        };
        let commit = Commit {
            group: "g".into(),
            generation: -1,
            member_id: String::new(),
            instance_id: None,
            retention_ms: None,
            unknown_group: ErrorCode::GroupIdNotFound,
            offsets: vec![offset(0, Uuid(6)), offset(1, Uuid::ZERO)],
        };
        assert_eq!(coordinator.commit(commit).await, [ErrorCode::None; 2]);
        for (version, name, topic_id) in [(10, "", TOPIC_ID), (9, "t", Uuid::ZERO)] {
            let topic = OffsetFetchRequestTopics { topic_id, partition_indexes: vec![0, 1], name: name.into() };
            let group = |topics| OffsetFetchRequestGroup { group_id: "g".into(), topics, ..Default::default() };
            let groups = vec![group(Some(vec![topic])), group(None)];
            let request = OffsetFetchRequest { groups, ..OffsetFetchRequest::default() };
            let fetched = offset_fetch(&coordinator, &OneTopic, &context(version), request).await.groups;
            let offsets_of = |group: usize| {
                let partitions = &fetched[group].topics[0].partitions;
                partitions.iter().map(|p| (p.partition_index, p.committed_offset)).collect::<Vec<_>>()
            };
            assert_eq!(offsets_of(0), [(0, -1), (1, 5)], "an offset stored without a topic id matches any id");
            assert_eq!(offsets_of(1), [(1, 5)]);
        }
    }

    #[tokio::test]
    async fn not_coordinator_error_placement_depends_on_the_version() {
        let nowhere = GroupCoordinator::new(Arc::new(MemoryLog::new()), CoordinatorSettings::default());
        let requested = vec![OffsetFetchRequestTopic { name: "t".into(), partition_indexes: vec![0] }];
        let request =
            OffsetFetchRequest { group_id: "g".into(), topics: Some(requested), ..OffsetFetchRequest::default() };
        let v1 = offset_fetch(&nowhere, &OneTopic, &context(1), request.clone()).await;
        assert_eq!((v1.error_code, v1.topics[0].partitions[0].error_code), (0, 16));
        let v2 = offset_fetch(&nowhere, &OneTopic, &context(2), request).await;
        assert_eq!((v2.error_code, v2.topics.len()), (16, 0));
    }

    #[tokio::test]
    async fn offsets_are_deleted_topic_by_topic() {
        let coordinator = coordinator().await;
        let topic = |name: &str| OffsetDeleteRequestTopic {
            name: name.into(),
            partitions: vec![OffsetDeleteRequestPartition { partition_index: 0 }],
        };
        let mut topics = vec![topic("u"), topic("t")];
        topics[1].partitions.push(OffsetDeleteRequestPartition { partition_index: 9 });
        let request = OffsetDeleteRequest { group_id: "g".into(), topics };
        let missing = offset_delete(&coordinator, &OneTopic, &context(0), request.clone()).await;
        assert_eq!((missing.error_code, missing.topics.len()), (69, 0));
        commit(&coordinator, 9, vec![commit_topic("t", Uuid::ZERO, &[0])]).await;
        let done = offset_delete(&coordinator, &OneTopic, &context(0), request).await;
        let codes = done.topics.iter().map(|t| t.partitions.iter().map(|p| p.error_code).collect::<Vec<_>>());
        assert_eq!(codes.collect::<Vec<_>>(), [vec![3], vec![0, 3]]);
        assert_eq!(coordinator.all_offsets("g", true).await.unwrap(), []);
    }
}
