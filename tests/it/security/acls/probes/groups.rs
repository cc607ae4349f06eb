//! Groups and their offsets.

use logbus_broker::runtime::security::origin::ListenerRole::Broker;
use logbus_model::Uuid;
use logbus_wire::messages::delete_groups::DeleteGroupsRequest;
use logbus_wire::messages::describe_groups::DescribeGroupsRequest;
use logbus_wire::messages::find_coordinator::FindCoordinatorRequest;
use logbus_wire::messages::heartbeat::HeartbeatRequest;
use logbus_wire::messages::join_group::JoinGroupRequest;
use logbus_wire::messages::leave_group::{LeaveGroupRequest, MemberIdentity};
use logbus_wire::messages::list_groups::ListGroupsRequest;
use logbus_wire::messages::offset_commit::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use logbus_wire::messages::offset_delete::{
    OffsetDeleteRequest, OffsetDeleteRequestPartition, OffsetDeleteRequestTopic,
};
use logbus_wire::messages::offset_fetch::{
    OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchRequestTopic, OffsetFetchRequestTopics,
};
use logbus_wire::messages::sync_group::SyncGroupRequest;

use super::{Probe, codes, join, probe, probe_with};

/// Returns an offset commit from a non-member. The group and the topics need not exist.
pub fn commit(names: &[&str], topic_id: Uuid) -> OffsetCommitRequest {
    let partition = OffsetCommitRequestPartition { committed_offset: 0, ..OffsetCommitRequestPartition::default() };
    let topic =
        |name: &&str| OffsetCommitRequestTopic { name: (*name).into(), topic_id, partitions: vec![partition.clone()] };
    OffsetCommitRequest {
        group_id: "m-group".into(),
        topics: names.iter().map(topic).collect(),
        ..OffsetCommitRequest::default()
    }
}

fn find(key_type: i8, key: &str) -> FindCoordinatorRequest {
    FindCoordinatorRequest { key_type, key: key.into(), coordinator_keys: vec![key.into()] }
}

fn offsets_of(topics: Option<Vec<OffsetFetchRequestTopics>>) -> OffsetFetchRequest {
    let group = OffsetFetchRequestGroup { group_id: "m-group".into(), topics, ..OffsetFetchRequestGroup::default() };
    OffsetFetchRequest { groups: vec![group], ..OffsetFetchRequest::default() }
}

pub fn probes() -> Vec<Probe> {
    let group_id = || "m-group".to_owned();
    let requested =
        |name: &str, topic_id| OffsetFetchRequestTopics { name: name.into(), topic_id, partition_indexes: vec![0] };
    vec![
        probe(Broker, 9, "both", |_| commit(&["m-topic", "m-none"], Uuid::ZERO)),
        probe(Broker, 10, "id", |w| commit(&[""], w.topic)),
        probe(Broker, 10, "unknown-id", |_| commit(&[""], Uuid(77))),
        probe(Broker, 1, "old", move |_| OffsetFetchRequest {
            group_id: group_id(),
            topics: Some(vec![OffsetFetchRequestTopic { name: "m-topic".into(), partition_indexes: vec![0] }]),
            ..OffsetFetchRequest::default()
        }),
        probe(Broker, 8, "both", move |_| {
            offsets_of(Some(vec![requested("m-topic", Uuid::ZERO), requested("m-none", Uuid::ZERO)]))
        }),
        probe(Broker, 10, "id", move |w| offsets_of(Some(vec![requested("", w.topic), requested("", Uuid(77))]))),
        probe_with(
            Broker,
            8,
            "all",
            |_| offsets_of(None),
            |response| {
                format!("{}:{}", codes(response), response.groups.iter().map(|group| group.topics.len()).sum::<usize>())
            },
        ),
        probe(Broker, 3, "group", |_| find(0, "m-group")),
        probe(Broker, 4, "group", |_| find(0, "m-group")),
        probe(Broker, 4, "transaction", |_| find(1, "m-txn")),
        probe(Broker, 9, "wrong-timeout", move |_| JoinGroupRequest {
            group_id: group_id(),
            session_timeout_ms: 1,
            rebalance_timeout_ms: 1,
            protocol_type: "consumer".into(),
            ..JoinGroupRequest::default()
        }),
        probe(Broker, 4, "stranger", move |_| HeartbeatRequest {
            group_id: group_id(),
            generation_id: 1,
            member_id: "stranger".into(),
            group_instance_id: None,
        }),
        probe(Broker, 5, "stranger", move |_| {
            let stranger = MemberIdentity { member_id: "stranger".into(), ..MemberIdentity::default() };
            LeaveGroupRequest { group_id: group_id(), members: vec![stranger], ..LeaveGroupRequest::default() }
        }),
        probe(Broker, 5, "stranger", move |_| SyncGroupRequest {
            group_id: group_id(),
            generation_id: 1,
            member_id: "stranger".into(),
            protocol_type: Some("consumer".into()),
            protocol_name: Some("range".into()),
            ..SyncGroupRequest::default()
        }),
        probe_with(
            Broker,
            5,
            "both",
            |_| DescribeGroupsRequest {
                groups: vec!["m-group".into(), "m-none".into()],
                include_authorized_operations: true,
            },
            |response| {
                let group = |group: &logbus_wire::messages::describe_groups::DescribedGroup| {
                    format!("{}:{}", group.error_code, group.authorized_operations)
                };
                join(response.groups.iter().map(group))
            },
        ),
        probe_with(
            Broker,
            4,
            "all",
            |_| ListGroupsRequest::default(),
            |response| {
                join([codes(response)].into_iter().chain(response.groups.iter().map(|group| group.group_id.clone())))
            },
        ),
        probe(Broker, 2, "unknown", |_| DeleteGroupsRequest { groups_names: vec!["m-none".into()] }),
        probe(Broker, 0, "both", move |_| {
            let topic = |name: &str| OffsetDeleteRequestTopic {
                name: name.into(),
                partitions: vec![OffsetDeleteRequestPartition { partition_index: 0 }],
            };
            OffsetDeleteRequest { group_id: group_id(), topics: vec![topic("m-topic"), topic("m-none")] }
        }),
    ]
}
