//! The table of supported APIs. A row holds everything that the request pipeline needs to know about its API, and `row`
//! explains the columns.

mod row;

use std::sync::Arc;

use self::row::apis;
pub use self::row::{Api, Quota};
pub(super) use self::row::{Authorization, ThrottleField};
use super::broker_topics::{CoordinatorTopics, context};
use super::call::{Call, later};
use super::pipeline::rewrite;
use super::{
    acls, api_versions, brokers, changes, client_quotas, cluster, configs, consumer_groups, coordinators, elections,
    envelopes, features, fetch, groups, load, log_dirs, metadata, metadata_log, offsets, on_behalf, partitions,
    produce, reassignments, refusals, registration, sasl, share_deliveries, share_fetch, share_groups, share_offsets,
    share_state, streams_groups, tokens, topics, transactional_offsets, transactions, users, voters,
};
use crate::runtime::broker::Broker;
use crate::runtime::security::origin::ListenerRole;
use logbus_model::acl::{Operation, ResourceType};
use logbus_wire::api::ApiKey;
use logbus_wire::messages;
use logbus_wire::schema::Request;

const BROKER: &[ListenerRole] = &[ListenerRole::Broker];
const CONTROLLER: &[ListenerRole] = &[ListenerRole::Controller];
const BOTH: &[ListenerRole] = &[ListenerRole::Broker, ListenerRole::Controller];

/// All supported APIs, in key order.
pub const TABLE: &[Api] = apis! {
    produce::ProduceRequest on BROKER {
        acls: handler[Write Topic, Write TransactionalId], quota: Produced later, audit: none, route: local,
        serve: metered produce::serve_metered,
    }
    fetch::FetchRequest on BROKER {
        acls: handler[Read Topic, ClusterAction Cluster], quota: Fetched first(0), audit: none, route: local,
        serve: metered fetch::serve_metered,
    }
    fetch::FetchRequest on CONTROLLER {
        acls: pipeline[ClusterAction Cluster], quota: Exempt, audit: none, route: local,
        serve: later metadata_log::fetch,
    }
    list_offsets::ListOffsetsRequest on BROKER {
        acls: handler[Describe Topic], quota: Time first(2), audit: none, route: local,
        serve: later partitions::list_offsets,
    }
    metadata::MetadataRequest on BROKER {
        acls: handler[Describe Topic, Create Topic, Create Cluster],
        quota: Time first(3), audit: created_topics, route: local,
        serve: direct metadata::serve,
    }
    offset_commit::OffsetCommitRequest on BROKER {
        acls: handler[Read Group, Read Topic], quota: Time first(3), audit: none, route: local,
        serve: later async |broker: Arc<Broker>, call: Call, request| {
            offsets::offset_commit(&broker.groups, &*broker, &context(&broker, &call), request).await
        },
    }
    offset_fetch::OffsetFetchRequest on BROKER {
        acls: handler[Describe Group, Describe Topic], quota: Time first(3), audit: none, route: local,
        serve: later async |broker: Arc<Broker>, call: Call, request| {
            offsets::offset_fetch(&broker.groups, &*broker, &context(&broker, &call), request).await
        },
    }
    find_coordinator::FindCoordinatorRequest on BROKER {
        acls: handler[Describe Group, Describe TransactionalId, ClusterAction Cluster],
        quota: Time first(1), audit: none, route: local,
        serve: later async |broker: Arc<Broker>, call: Call, request| {
            let topics = CoordinatorTopics { broker: &broker, origin: &call.origin };
            coordinators::find_coordinator(&topics, &context(&broker, &call), request)
        },
    }
    join_group::JoinGroupRequest on BROKER {
        acls: handler[Read Group], quota: Time first(2), audit: none, route: local,
        serve: later async |broker: Arc<Broker>, call: Call, request| {
            groups::join_group(&broker.groups, &context(&broker, &call), request).await
        },
    }
    heartbeat::HeartbeatRequest on BROKER {
        acls: handler[Read Group], quota: Time first(1), audit: none, route: local,
        serve: later async |broker: Arc<Broker>, call: Call, request| {
            groups::heartbeat(&broker.groups, &context(&broker, &call), request).await
        },
    }
    leave_group::LeaveGroupRequest on BROKER {
        acls: handler[Read Group], quota: Time first(1), audit: none, route: local,
        serve: later async |broker: Arc<Broker>, call: Call, request| {
            groups::leave_group(&broker.groups, &context(&broker, &call), request).await
        },
    }
    sync_group::SyncGroupRequest on BROKER {
        acls: handler[Read Group], quota: Time first(1), audit: none, route: local,
        serve: later async |broker: Arc<Broker>, call: Call, request| {
            groups::sync_group(&broker.groups, &context(&broker, &call), request).await
        },
    }
    describe_groups::DescribeGroupsRequest on BROKER {
        acls: handler[Describe Group], quota: Time first(1), audit: none, route: local,
        serve: later async |broker: Arc<Broker>, call: Call, request| {
            groups::describe_groups(&broker.groups, &context(&broker, &call), request)
        },
    }
    list_groups::ListGroupsRequest on BROKER {
        acls: handler[Describe Cluster, Describe Group], quota: Time first(1), audit: none, route: local,
        serve: later async |broker: Arc<Broker>, call: Call, request| {
            groups::list_groups(&broker.groups, &context(&broker, &call), request)
        },
    }
    sasl_handshake::SaslHandshakeRequest on BOTH {
        acls: open[], quota: Exempt, audit: none, route: local,
        serve: later sasl::no_handshake,
    }
    api_versions::ApiVersionsRequest on BOTH {
        acls: open[], quota: Time later, audit: none, route: local,
        serve: metered |service, call, input, _| api_versions::serve(service, call, input, served),
    }
    create_topics::CreateTopicsRequest on BOTH {
        acls: handler[Create Cluster, Create Topic, DescribeConfigs Topic],
        quota: Mutations first(0), audit: changes, route: controller,
        serve: later topics::create,
    }
    delete_topics::DeleteTopicsRequest on BOTH {
        acls: handler[Delete Topic, Describe Topic], quota: Mutations first(0), audit: changes, route: controller,
        serve: later topics::delete,
    }
    delete_records::DeleteRecordsRequest on BROKER {
        acls: handler[Delete Topic], quota: Time first(0), audit: changes, route: local,
        serve: later partitions::delete_records,
    }
    init_producer_id::InitProducerIdRequest on BROKER {
        acls: handler[Write TransactionalId, IdempotentWrite Cluster, Write Topic],
        quota: Time first(0), audit: none, route: local,
        serve: later cluster::init_producer_id,
    }
    offset_for_leader_epoch::OffsetForLeaderEpochRequest on BROKER {
        acls: handler[Describe Topic, ClusterAction Cluster], quota: Time first(0), audit: none, route: local,
        serve: later partitions::offset_for_leader_epoch,
    }
    add_partitions_to_txn::AddPartitionsToTxnRequest on BROKER {
        acls: handler[Write TransactionalId, Write Topic, ClusterAction Cluster],
        quota: Time first(0), audit: none, route: local,
        serve: later transactions::add_partitions,
    }
    add_offsets_to_txn::AddOffsetsToTxnRequest on BROKER {
        acls: handler[Write TransactionalId, Read Group], quota: Time first(0), audit: none, route: local,
        serve: later transactions::add_offsets,
    }
    end_txn::EndTxnRequest on BROKER {
        acls: handler[Write TransactionalId], quota: Time first(0), audit: none, route: local,
        serve: later transactions::end,
    }
    write_txn_markers::WriteTxnMarkersRequest on BROKER {
        acls: handler[Alter Cluster, ClusterAction Cluster], quota: Exempt, audit: none, route: local,
        serve: later transactions::markers,
    }
    txn_offset_commit::TxnOffsetCommitRequest on BROKER {
        acls: handler[Write TransactionalId, Read Group, Read Topic], quota: Time first(0), audit: none, route: local,
        serve: later transactional_offsets::commit,
    }
    describe_acls::DescribeAclsRequest on BOTH {
        acls: pipeline[Describe Cluster], quota: Time first(0), audit: none, route: local,
        serve: later acls::describe,
    }
    create_acls::CreateAclsRequest on BOTH {
        acls: pipeline[Alter Cluster], quota: Time first(0), audit: changes, route: controller,
        serve: later acls::create,
    }
    delete_acls::DeleteAclsRequest on BOTH {
        acls: pipeline[Alter Cluster], quota: Time first(0), audit: changes, route: controller,
        serve: later acls::delete,
    }
    describe_configs::DescribeConfigsRequest on BOTH {
        acls: handler[DescribeConfigs Cluster, DescribeConfigs Topic, DescribeConfigs Group],
        quota: Time first(0), audit: none, route: local,
        serve: later configs::describe,
    }
    alter_configs::AlterConfigsRequest on BOTH {
        acls: handler[AlterConfigs Cluster, AlterConfigs Topic, AlterConfigs Group],
        quota: Time first(0), audit: changes, route: controller,
        serve: later configs::alter_all,
    }
    alter_replica_log_dirs::AlterReplicaLogDirsRequest on BROKER {
        acls: pipeline[Alter Cluster], quota: Time first(0), audit: changes, route: local,
        serve: later log_dirs::alter,
    }
    describe_log_dirs::DescribeLogDirsRequest on BROKER {
        acls: pipeline[Describe Cluster], quota: Time first(0), audit: none, route: local,
        serve: later log_dirs::describe,
    }
    sasl_authenticate::SaslAuthenticateRequest on BOTH {
        acls: open[], quota: Exempt, audit: none, route: local,
        serve: later sasl::no_authentication,
    }
    create_partitions::CreatePartitionsRequest on BOTH {
        acls: handler[Alter Topic], quota: Mutations first(0), audit: changes, route: controller,
        serve: later topics::create_partitions,
    }
    create_delegation_token::CreateDelegationTokenRequest on BOTH {
        acls: token[CreateTokens User], quota: Time later, audit: changes, route: controller,
        serve: later tokens::create,
    }
    renew_delegation_token::RenewDelegationTokenRequest on BOTH {
        acls: token[], quota: Time later, audit: changes, route: controller,
        serve: later tokens::renew,
    }
    expire_delegation_token::ExpireDelegationTokenRequest on BOTH {
        acls: token[], quota: Time later, audit: changes, route: controller,
        serve: later tokens::expire,
    }
    describe_delegation_token::DescribeDelegationTokenRequest on BOTH {
        acls: token[Describe DelegationToken, DescribeTokens User], quota: Time later, audit: none, route: local,
        serve: later tokens::describe,
    }
    delete_groups::DeleteGroupsRequest on BROKER {
        acls: handler[Delete Group], quota: Time first(0), audit: changes, route: local,
        serve: later async |broker: Arc<Broker>, call: Call, request| {
            groups::delete_groups(&broker.groups, &context(&broker, &call), request).await
        },
    }
    elect_leaders::ElectLeadersRequest on BOTH {
        acls: pipeline[Alter Cluster], quota: Time first(0), audit: changes, route: controller,
        serve: later elections::elect,
    }
    incremental_alter_configs::IncrementalAlterConfigsRequest on BOTH {
        acls: handler[AlterConfigs Cluster, AlterConfigs Topic, AlterConfigs Group, ClusterAction Cluster],
        quota: Time first(0), audit: changes, route: controller,
        serve: later configs::alter_incrementally,
    }
    alter_partition_reassignments::AlterPartitionReassignmentsRequest on BOTH {
        acls: pipeline[Alter Cluster], quota: Time first(0), audit: changes, route: controller,
        serve: later reassignments::alter,
    }
    describe_recoveries::DescribeRecoveriesRequest on BOTH {
        acls: pipeline[Describe Cluster], quota: Time first(0), audit: none, route: controller,
        serve: later reassignments::list_with_recoveries,
    }
    offset_delete::OffsetDeleteRequest on BROKER {
        acls: handler[Delete Group, Read Topic], quota: Time later, audit: changes, route: local,
        serve: later async |broker: Arc<Broker>, call: Call, request| {
            offsets::offset_delete(&broker.groups, &*broker, &context(&broker, &call), request).await
        },
    }
    describe_client_quotas::DescribeClientQuotasRequest on BROKER {
        acls: pipeline[DescribeConfigs Cluster], quota: Time first(0), audit: none, route: local,
        serve: later client_quotas::describe,
    }
    alter_client_quotas::AlterClientQuotasRequest on BOTH {
        acls: pipeline[AlterConfigs Cluster], quota: Time first(0), audit: changes, route: controller,
        serve: later client_quotas::alter,
    }
    describe_user_scram_credentials::DescribeUserScramCredentialsRequest on BOTH {
        acls: pipeline[Describe Cluster], quota: Time first(0), audit: none, route: local,
        serve: later users::describe,
    }
    alter_user_scram_credentials::AlterUserScramCredentialsRequest on BOTH {
        acls: pipeline[Alter Cluster], quota: Time first(0), audit: changes, route: controller,
        serve: later users::alter,
    }
    vote::VoteRequest on CONTROLLER {
        acls: pipeline[ClusterAction Cluster], quota: Exempt, audit: none, route: local,
        serve: later super::vote::reject,
    }
    describe_quorum::DescribeQuorumRequest on BOTH {
        acls: pipeline[Describe Cluster], quota: Time absent, audit: none, route: leader,
        serve: later cluster::describe_quorum,
    }
    alter_partition::AlterPartitionRequest on CONTROLLER {
        acls: pipeline[ClusterAction Cluster], quota: Exempt, audit: none, route: local,
        serve: later registration::alter_partition,
    }
    update_features::UpdateFeaturesRequest on BOTH {
        acls: pipeline[Alter Cluster], quota: Time first(0), audit: changes, route: controller,
        serve: later features::update,
    }
    envelope::EnvelopeRequest on CONTROLLER {
        acls: pipeline[ClusterAction Cluster], quota: Exempt, audit: none, route: local,
        serve: later async |broker: Arc<Broker>, call: Call, request| {
            envelopes::serve(broker, call, request, forwarded).await
        },
    }
    fetch_snapshot::FetchSnapshotRequest on CONTROLLER {
        acls: pipeline[ClusterAction Cluster], quota: Exempt, audit: none, route: local,
        serve: later metadata_log::fetch_snapshot,
    }
    describe_load::DescribeLoadRequest on BROKER {
        acls: handler[Describe Cluster, Describe Topic], quota: Time first(0), audit: none, route: local,
        serve: later load::describe,
    }
    describe_cluster::DescribeClusterRequest on CONTROLLER {
        acls: pipeline[Alter Cluster], quota: Time first(0), audit: none, route: local,
        serve: later cluster::describe_controllers,
    }
    describe_producers::DescribeProducersRequest on BROKER {
        acls: handler[Read Topic], quota: Time first(0), audit: none, route: local,
        serve: later partitions::describe_producers,
    }
    broker_registration::BrokerRegistrationRequest on CONTROLLER {
        acls: pipeline[ClusterAction Cluster], quota: Exempt, audit: none, route: local,
        serve: later registration::register,
    }
    broker_heartbeat::BrokerHeartbeatRequest on CONTROLLER {
        acls: pipeline[ClusterAction Cluster], quota: Exempt, audit: none, route: local,
        serve: direct registration::serve_heartbeat,
    }
    unregister_broker::UnregisterBrokerRequest on BOTH {
        acls: pipeline[Alter Cluster], quota: Time first(0), audit: changes, route: controller,
        serve: later brokers::unregister,
    }
    describe_transactions::DescribeTransactionsRequest on BROKER {
        acls: handler[Describe TransactionalId, Describe Topic], quota: Time first(0), audit: none, route: local,
        serve: later transactions::describe,
    }
    list_transactions::ListTransactionsRequest on BROKER {
        acls: handler[Describe TransactionalId], quota: Time first(0), audit: none, route: local,
        serve: later transactions::list,
    }
    allocate_producer_ids::AllocateProducerIdsRequest on CONTROLLER {
        acls: pipeline[ClusterAction Cluster], quota: Exempt, audit: none, route: local,
        serve: later registration::allocate_producer_ids,
    }
    consumer_group_heartbeat::ConsumerGroupHeartbeatRequest on BROKER {
        acls: handler[Read Group, Describe Topic], quota: Time first(0), audit: none, route: local,
        serve: later consumer_groups::heartbeat,
    }
    consumer_group_describe::ConsumerGroupDescribeRequest on BROKER {
        acls: handler[Describe Group, Describe Topic], quota: Time first(0), audit: none, route: local,
        serve: later consumer_groups::describe,
    }
    controller_registration::ControllerRegistrationRequest on CONTROLLER {
        acls: pipeline[ClusterAction Cluster], quota: Exempt, audit: none, route: local,
        serve: later registration::register_controller,
    }
    assign_replicas_to_dirs::AssignReplicasToDirsRequest on CONTROLLER {
        acls: pipeline[ClusterAction Cluster], quota: Exempt, audit: none, route: local,
        serve: later registration::assign_replicas_to_dirs,
    }
    list_config_resources::ListConfigResourcesRequest on BROKER {
        acls: pipeline[DescribeConfigs Cluster], quota: Time first(0), audit: none, route: local,
        serve: later configs::list_resources,
    }
    describe_topic_partitions::DescribeTopicPartitionsRequest on BROKER {
        acls: handler[Describe Topic], quota: Time first(0), audit: none, route: local,
        serve: later metadata::describe_topic_partitions,
    }
    share_group_heartbeat::ShareGroupHeartbeatRequest on BROKER {
        acls: handler[Read Group, Describe Topic], quota: Time first(0), audit: none, route: local,
        serve: later share_groups::heartbeat,
    }
    share_group_describe::ShareGroupDescribeRequest on BROKER {
        acls: handler[Describe Group, Describe Topic], quota: Time first(0), audit: none, route: local,
        serve: later share_groups::describe,
    }
    share_fetch::ShareFetchRequest on BROKER {
        acls: handler[Read Group, Read Topic], quota: Fetched first(0), audit: none, route: local,
        serve: metered share_fetch::serve,
    }
    share_acknowledge::ShareAcknowledgeRequest on BROKER {
        acls: handler[Read Group, Read Topic], quota: Time first(0), audit: none, route: local,
        serve: later share_fetch::acknowledge,
    }
    add_raft_voter::AddRaftVoterRequest on BOTH {
        acls: pipeline[Alter Cluster], quota: Time first(0), audit: changes, route: leader,
        serve: later voters::add,
    }
    remove_raft_voter::RemoveRaftVoterRequest on BOTH {
        acls: pipeline[Alter Cluster], quota: Time first(0), audit: changes, route: leader,
        serve: later voters::remove,
    }
    update_raft_voter::UpdateRaftVoterRequest on CONTROLLER {
        acls: pipeline[ClusterAction Cluster], quota: Exempt, audit: none, route: local,
        serve: later voters::update,
    }
    initialize_share_group_state::InitializeShareGroupStateRequest on BROKER {
        acls: pipeline[ClusterAction Cluster], quota: Exempt, audit: none, route: local,
        serve: later share_state::serve,
    }
    read_share_group_state::ReadShareGroupStateRequest on BROKER {
        acls: pipeline[ClusterAction Cluster], quota: Exempt, audit: none, route: local,
        serve: later share_state::serve,
    }
    write_share_group_state::WriteShareGroupStateRequest on BROKER {
        acls: pipeline[ClusterAction Cluster], quota: Exempt, audit: none, route: local,
        serve: later share_state::serve,
    }
    delete_share_group_state::DeleteShareGroupStateRequest on BROKER {
        acls: pipeline[ClusterAction Cluster], quota: Exempt, audit: none, route: local,
        serve: later share_state::serve,
    }
    read_share_group_state_summary::ReadShareGroupStateSummaryRequest on BROKER {
        acls: pipeline[ClusterAction Cluster], quota: Exempt, audit: none, route: local,
        serve: later share_state::serve,
    }
    streams_group_heartbeat::StreamsGroupHeartbeatRequest on BROKER {
        acls: handler[Read Group, Describe Topic, Create Topic, Create Cluster],
        quota: Time first(0), audit: created_topics, route: local,
        serve: later streams_groups::heartbeat,
    }
    streams_group_describe::StreamsGroupDescribeRequest on BROKER {
        acls: handler[Describe Group, Describe Topic], quota: Time first(0), audit: none, route: local,
        serve: later streams_groups::describe,
    }
    describe_share_deliveries::DescribeShareDeliveriesRequest on BROKER {
        acls: handler[Describe Group, Describe Topic], quota: Time first(0), audit: none, route: local,
        serve: later share_deliveries::describe,
    }
    alter_share_group_offsets::AlterShareGroupOffsetsRequest on BROKER {
        acls: handler[Read Group, Read Topic], quota: Time first(0), audit: changes, route: local,
        serve: later share_offsets::alter,
    }
    delete_share_group_offsets::DeleteShareGroupOffsetsRequest on BROKER {
        acls: handler[Delete Group, Read Topic], quota: Time first(0), audit: changes, route: local,
        serve: later share_offsets::delete,
    }
    streams_group_topology_description_update::StreamsGroupTopologyDescriptionUpdateRequest on BROKER {
        acls: handler[Read Group], quota: Time first(0), audit: none, route: local,
        serve: later streams_groups::update_topology_description,
    }
    unregister_controller::UnregisterControllerRequest on BOTH {
        acls: pipeline[Alter Cluster], quota: Time first(0), audit: changes, route: controller,
        serve: later brokers::unregister_controller,
    }
};

/// The inter-broker Envelope, for requests from clients of an admin daemon. It is a logbus extension and is not
/// advertised.
static ON_BEHALF: &[Api] = apis! {
    envelope::EnvelopeRequest on BROKER {
        acls: handler[ClusterAction Cluster], quota: Exempt, audit: none, route: local,
        serve: metered on_behalf::serve,
    }
};

/// The rows of one listener role, indexed by API key for constant-time lookup.
type Index = [Option<&'static Api>; 128];

const fn index(role: ListenerRole) -> Index {
    let mut index: Index = [None; 128];
    let mut row = 0;
    while row < TABLE.len() {
        let api = &TABLE[row];
        let mut at = 0;
        while at < api.faces.len() {
            if api.faces[at] as usize == role as usize {
                assert!(index[api.key.code() as usize].is_none(), "duplicate API key for one listener role");
                index[api.key.code() as usize] = Some(api);
            }
            at += 1;
        }
        row += 1;
    }
    index
}

static BROKER_INDEX: Index = index(ListenerRole::Broker);
static CONTROLLER_INDEX: Index = index(ListenerRole::Controller);

const fn rows(role: ListenerRole) -> &'static Index {
    match role {
        ListenerRole::Broker => &BROKER_INDEX,
        ListenerRole::Controller => &CONTROLLER_INDEX,
    }
}

/// Returns the row for an API key on a listener role.
pub(crate) fn find(role: ListenerRole, key: i16) -> Option<&'static Api> {
    let advertised = rows(role).get(usize::try_from(key).ok()?).copied().flatten();
    advertised.or_else(|| ON_BEHALF.iter().find(|own| role == ListenerRole::Broker && key == own.key.code()))
}

/// Returns the APIs advertised on a listener role, in key order.
fn served(role: ListenerRole) -> impl Iterator<Item = ApiKey> {
    rows(role).iter().flatten().map(|api| api.key)
}

/// Returns the row of an API that brokers may forward.
fn forwarded(key: ApiKey) -> Option<&'static Api> {
    find(ListenerRole::Controller, key.code()).filter(|api| api.decide.is_some() || api.is_for_quorum_leader)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_apis_that_precede_authentication_are_open_to_everyone() {
        let open = TABLE.iter().filter(|api| matches!(api.authorization, Authorization::Open));
        let open: Vec<ApiKey> = open.map(|api| api.key).collect();
        assert_eq!(open, [ApiKey::SaslHandshake, ApiKey::ApiVersions, ApiKey::SaslAuthenticate]);
    }

    #[test]
    fn every_api_that_only_controllers_serve_is_authorized_before_its_handler_runs() {
        for api in TABLE.iter().filter(|api| api.faces == CONTROLLER) {
            assert!(api.required_cluster_operation().is_some(), "{}", api.key);
        }
    }
}
