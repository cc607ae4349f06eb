//! The privileges that a request needs from a caller's grants. A request that is not listed needs the whole cluster.

use std::any::Any;

use super::READ_ONLY_APIS;
use logbus_grants::Privilege::{self, Change, Produce, ReadRecords, See};
use logbus_grants::Resource::{self, Cluster, Group, Topic};
use logbus_grants::Role::{Admin, Operator};
use logbus_wire::api::ApiKey;
use logbus_wire::messages as m;

/// `ConfigResource.Type` on the wire.
const TOPIC_CONFIGS: i8 = 2;
const GROUP_CONFIGS: i8 = 32;
/// `FindCoordinatorRequest.KeyType` of a group.
const GROUP_KEY: i8 = 0;

type Needs<'a> = Vec<(Privilege, Resource<'a>)>;

/// Selects the first arm whose type the message has.
macro_rules! by_type {
    ($message:ident.$cast:ident { $($r:ident: $type:ty => $value:expr,)* _ => $otherwise:expr, }) => {
        match $message {
            $(_ if let Some($r) = $message.$cast::<$type>() => $value,)*
            _ => $otherwise,
        }
    };
}
pub(super) use by_type;

/// Returns the privileges that a request needs. `redaction` filters the responses of those that list resources.
pub(super) fn of(key: ApiKey, request: &dyn Any) -> Needs<'_> {
    let otherwise = if READ_ONLY_APIS.contains(&key) { See } else { Change(Admin) };
    of_read(request).or_else(|| of_change(request)).unwrap_or_else(|| vec![(otherwise, Cluster)])
}

fn of_read(request: &dyn Any) -> Option<Needs<'_>> {
    Some(by_type!(request.downcast_ref {
        _r: m::api_versions::ApiVersionsRequest => Vec::new(),
        _r: m::sasl_handshake::SaslHandshakeRequest => Vec::new(),
        _r: m::sasl_authenticate::SaslAuthenticateRequest => Vec::new(),
        _r: m::describe_cluster::DescribeClusterRequest => Vec::new(),
        r: m::describe_load::DescribeLoadRequest => Vec::from_iter(r.include_load.then_some((See, Cluster))),
        _r: m::describe_recoveries::DescribeRecoveriesRequest => Vec::new(),
        _r: m::describe_quorum::DescribeQuorumRequest => Vec::new(),
        _r: m::describe_configs::DescribeConfigsRequest => Vec::new(),
        _r: m::describe_log_dirs::DescribeLogDirsRequest => Vec::new(),
        _r: m::list_groups::ListGroupsRequest => Vec::new(),
        r: m::metadata::MetadataRequest => {
            let named = r.topics.iter().flatten().filter_map(|t| t.name.as_ref());
            if r.allow_auto_topic_creation { topics(Produce, named) } else { Vec::new() }
        },
        r: m::list_partition_reassignments::ListPartitionReassignmentsRequest => {
            topics(See, r.topics.iter().flatten().map(|t| &t.name))
        },
        r: m::fetch::FetchRequest => topics(ReadRecords, r.topics.iter().map(|t| &t.topic)),
        r: m::list_offsets::ListOffsetsRequest => topics(See, r.topics.iter().map(|t| &t.name)),
        r: m::offset_for_leader_epoch::OffsetForLeaderEpochRequest => topics(See, r.topics.iter().map(|t| &t.topic)),
        r: m::describe_producers::DescribeProducersRequest => topics(See, r.topics.iter().map(|t| &t.name)),
        r: m::find_coordinator::FindCoordinatorRequest => {
            let keys = r.coordinator_keys.iter().chain(r.coordinator_keys.is_empty().then_some(&r.key));
            if r.key_type == GROUP_KEY { groups(See, keys) } else { vec![(See, Cluster)] }
        },
        r: m::describe_groups::DescribeGroupsRequest => groups(See, &r.groups),
        r: m::consumer_group_describe::ConsumerGroupDescribeRequest => groups(See, &r.group_ids),
        r: m::share_group_describe::ShareGroupDescribeRequest => groups(See, &r.group_ids),
        r: m::streams_group_describe::StreamsGroupDescribeRequest => groups(See, &r.group_ids),
        r: m::offset_fetch::OffsetFetchRequest => {
            let ids = r.groups.iter().map(|g| &g.group_id).chain(r.groups.is_empty().then_some(&r.group_id));
            let in_groups = r.groups.iter().flat_map(|g| g.topics.iter().flatten().map(|t| &t.name));
            [groups(See, ids), topics(See, r.topics.iter().flatten().map(|t| &t.name).chain(in_groups))].concat()
        },
        r: m::describe_share_group_offsets::DescribeShareGroupOffsetsRequest => {
            groups(See, r.groups.iter().map(|g| &g.group_id))
        },
        r: m::describe_share_deliveries::DescribeShareDeliveriesRequest => {
            groups(See, r.groups.iter().map(|g| &g.group_id).chain(&r.delivery_groups))
        },
        _ => return None,
    }))
}

/// Returns the minimum that any use of a request needs. An action may require more.
fn of_change(request: &dyn Any) -> Option<Needs<'_>> {
    Some(by_type!(request.downcast_ref {
        r: m::produce::ProduceRequest => topics(Produce, r.topic_data.iter().map(|t| &t.name)),
        r: m::init_producer_id::InitProducerIdRequest => {
            r.transactional_id.iter().map(|_| (Change(Operator), Cluster)).collect()
        },
        r: m::create_topics::CreateTopicsRequest => {
            topics(unless_validated(r.validate_only), r.topics.iter().map(|t| &t.name))
        },
        r: m::create_partitions::CreatePartitionsRequest => {
            topics(unless_validated(r.validate_only), r.topics.iter().map(|t| &t.name))
        },
        r: m::incremental_alter_configs::IncrementalAlterConfigsRequest => {
            let owners = r.resources.iter().map(|each| config_owner(each.resource_type, &each.resource_name));
            owners.map(|owner| (unless_validated(r.validate_only), owner)).collect()
        },
        r: m::alter_client_quotas::AlterClientQuotasRequest => {
            vec![(if r.validate_only { See } else { Change(Admin) }, Cluster)]
        },
        r: m::delete_topics::DeleteTopicsRequest => {
            let by_name_or_id = r.topics.iter().map(|t| t.name.as_deref().map_or(Cluster, Topic));
            by_name_or_id.chain(r.topic_names.iter().map(|name| Topic(name))).map(|t| (Change(Admin), t)).collect()
        },
        r: m::delete_records::DeleteRecordsRequest => topics(Change(Admin), r.topics.iter().map(|t| &t.name)),
        r: m::elect_leaders::ElectLeadersRequest => match &r.topic_partitions {
            Some(selected) => topics(Change(Operator), selected.iter().map(|t| &t.topic)),
            None => vec![(Change(Operator), Cluster)],
        },
        // A reassignment loads and throttles brokers that every topic shares.
        _r: m::alter_partition_reassignments::AlterPartitionReassignmentsRequest => vec![(Change(Operator), Cluster)],
        _r: m::alter_replica_log_dirs::AlterReplicaLogDirsRequest => vec![(Change(Operator), Cluster)],
        r: m::offset_commit::OffsetCommitRequest => {
            [groups(Change(Operator), [&r.group_id]), topics(See, r.topics.iter().map(|t| &t.name))].concat()
        },
        r: m::alter_share_group_offsets::AlterShareGroupOffsetsRequest => {
            [groups(Change(Operator), [&r.group_id]), topics(See, r.topics.iter().map(|t| &t.topic_name))].concat()
        },
        r: m::offset_delete::OffsetDeleteRequest => {
            [groups(Change(Operator), [&r.group_id]), topics(See, r.topics.iter().map(|t| &t.name))].concat()
        },
        r: m::delete_share_group_offsets::DeleteShareGroupOffsetsRequest => {
            [groups(Change(Operator), [&r.group_id]), topics(See, r.topics.iter().map(|t| &t.topic_name))].concat()
        },
        r: m::delete_groups::DeleteGroupsRequest => groups(Change(Admin), &r.groups_names),
        _ => return None,
    }))
}

/// A caller who sees a resource may preview a change to it.
const fn unless_validated(validate_only: bool) -> Privilege {
    if validate_only { See } else { Change(Operator) }
}

fn topics<'a>(privilege: Privilege, names: impl IntoIterator<Item = &'a String>) -> Needs<'a> {
    // A topic without a name is addressed by its ID, and could be any.
    names.into_iter().map(|name| (privilege, if name.is_empty() { Cluster } else { Topic(name) })).collect()
}

fn groups<'a>(privilege: Privilege, names: impl IntoIterator<Item = &'a String>) -> Needs<'a> {
    names.into_iter().map(|name| (privilege, Group(name))).collect()
}

pub(super) const fn config_owner(kind: i8, name: &str) -> Resource<'_> {
    match kind {
        TOPIC_CONFIGS => Topic(name),
        GROUP_CONFIGS => Group(name),
        _ => Cluster,
    }
}
