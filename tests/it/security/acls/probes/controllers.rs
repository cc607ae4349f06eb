//! Requests to a controller, from other nodes and from clients that connect to it directly.

use bytes::Bytes;
use logbus_broker::runtime::security::origin::ListenerRole::{Broker, Controller};
use logbus_model::Uuid;
use logbus_wire::codec::{Put as _, Reader, Writer};
use logbus_wire::header::{RequestHeader, read_response_header};
use logbus_wire::messages::add_raft_voter::AddRaftVoterRequest;
use logbus_wire::messages::allocate_producer_ids::AllocateProducerIdsRequest;
use logbus_wire::messages::alter_partition::AlterPartitionRequest;
use logbus_wire::messages::api_versions::ApiVersionsRequest;
use logbus_wire::messages::assign_replicas_to_dirs::AssignReplicasToDirsRequest;
use logbus_wire::messages::broker_heartbeat::BrokerHeartbeatRequest;
use logbus_wire::messages::broker_registration::BrokerRegistrationRequest;
use logbus_wire::messages::controller_registration::ControllerRegistrationRequest;
use logbus_wire::messages::create_delegation_token::CreateDelegationTokenRequest;
use logbus_wire::messages::create_partitions::{CreatePartitionsRequest, CreatePartitionsTopic};
use logbus_wire::messages::create_topics::{CreatableTopic, CreateTopicsRequest};
use logbus_wire::messages::delete_acls::DeleteAclsRequest;
use logbus_wire::messages::delete_topics::{DeleteTopicState, DeleteTopicsRequest};
use logbus_wire::messages::describe_cluster::DescribeClusterRequest;
use logbus_wire::messages::describe_configs::{DescribeConfigsRequest, DescribeConfigsResource};
use logbus_wire::messages::envelope::{EnvelopeRequest, EnvelopeResponse};
use logbus_wire::messages::expire_delegation_token::ExpireDelegationTokenRequest;
use logbus_wire::messages::fetch::{FetchPartition, FetchRequest, FetchTopic};
use logbus_wire::messages::fetch_snapshot::FetchSnapshotRequest;
use logbus_wire::messages::list_partition_reassignments::ListPartitionReassignmentsRequest;
use logbus_wire::messages::remove_raft_voter::RemoveRaftVoterRequest;
use logbus_wire::messages::renew_delegation_token::RenewDelegationTokenRequest;
use logbus_wire::messages::sasl_authenticate::SaslAuthenticateRequest;
use logbus_wire::messages::sasl_handshake::SaslHandshakeRequest;
use logbus_wire::messages::unregister_broker::UnregisterBrokerRequest;
use logbus_wire::messages::unregister_controller::UnregisterControllerRequest;
use logbus_wire::messages::update_features::UpdateFeaturesRequest;
use logbus_wire::messages::update_raft_voter::UpdateRaftVoterRequest;
use logbus_wire::messages::vote::VoteRequest;
use logbus_wire::messages::{alter_configs, incremental_alter_configs};
use logbus_wire::schema::{Message as _, Request};

use super::cluster::{
    OTHER_CLUSTER_ID, cancel, describe_acls, elect, harmless_acl, quorum, try_quota, unknown_user, unknown_user_acls,
};
use super::{Probe, authorization_outcome, codes, probe, probe_with};
use crate::security::acls::rules::CLIENT;

/// Wraps a request in an envelope, as a broker does when it forwards the request for `user`.
fn envelope<R: Request>(request: &R, version: i16, user: &str) -> EnvelopeRequest {
    let mut data = Writer::new();
    let client_id = Some("client".to_owned());
    RequestHeader { api_key: R::KEY.code(), api_version: version, correlation_id: 3, client_id }.write(&mut data);
    request.write(&mut data, version);
    let mut principal = Writer::new();
    principal.put(&0i16.to_be_bytes());
    principal.put_text(Some("User"), true);
    principal.put_text(Some(user), true);
    principal.put(&[0]);
    principal.put_uvarint(0);
    EnvelopeRequest {
        request_data: data.into(),
        request_principal: Some(principal.into()),
        client_host_address: Bytes::copy_from_slice(&CLIENT),
    }
}

/// Returns a function that reports the envelope's error, or the errors of the enclosed response.
fn enclosed_codes<R: Request>(version: i16) -> impl Fn(&EnvelopeResponse) -> String {
    move |response| match &response.response_data {
        None => format!("envelope:{}", response.error_code),
        Some(data) => {
            let mut input = Reader::new(data.clone());
            read_response_header(&mut input, R::KEY, version).unwrap();
            codes(&R::Response::read(&mut input, version).unwrap())
        }
    }
}

fn create(name: &str) -> CreateTopicsRequest {
    let topic =
        CreatableTopic { name: name.into(), num_partitions: 1, replication_factor: 1, ..CreatableTopic::default() };
    CreateTopicsRequest { topics: vec![topic], timeout_ms: 30_000, validate_only: true }
}

fn describe_configs(resource_type: i8, name: &str) -> DescribeConfigsRequest {
    let resource = DescribeConfigsResource { resource_type, resource_name: name.into(), configuration_keys: None };
    DescribeConfigsRequest { resources: vec![resource], ..DescribeConfigsRequest::default() }
}

fn alter_loggers() -> incremental_alter_configs::IncrementalAlterConfigsRequest {
    let resource = incremental_alter_configs::AlterConfigsResource {
        resource_type: 8,
        resource_name: "1".into(),
        configs: Vec::new(),
    };
    incremental_alter_configs::IncrementalAlterConfigsRequest { resources: vec![resource], validate_only: true }
}

pub fn probes() -> Vec<Probe> {
    vec![
        probe(Controller, 12, "elsewhere", |_| {
            let topics = vec![FetchTopic {
                topic: "__cluster_metadata".into(),
                partitions: vec![FetchPartition::default()],
                ..FetchTopic::default()
            }];
            FetchRequest {
                cluster_id: Some(OTHER_CLUSTER_ID.into()),
                replica_id: 99,
                topics,
                ..FetchRequest::default()
            }
        }),
        probe(Controller, 1, "plain", |_| SaslHandshakeRequest { mechanism: "PLAIN".into() }),
        probe(Controller, 2, "plain", |_| SaslAuthenticateRequest::default()),
        probe(Controller, 3, "named", |_| ApiVersionsRequest {
            client_software_name: "test".into(),
            client_software_version: "1".into(),
            ..ApiVersionsRequest::default()
        }),
        probe(Controller, 7, "new", |_| create("m-new")),
        probe(Controller, 6, "unknown-id", |_| {
            let topics = vec![DeleteTopicState { name: None, topic_id: Uuid(77) }];
            DeleteTopicsRequest { topics, timeout_ms: 30_000, ..DeleteTopicsRequest::default() }
        }),
        probe(Controller, 3, "all", |_| describe_acls()),
        probe(Controller, 3, "harmless", |_| harmless_acl()),
        probe(Controller, 3, "nobody", |_| DeleteAclsRequest { filters: vec![unknown_user_acls()] }),
        probe(Controller, 2, "topic", |_| alter_configs::AlterConfigsRequest {
            resources: vec![alter_configs::AlterConfigsResource {
                resource_type: 2,
                resource_name: "m-topic".into(),
                configs: Vec::new(),
            }],
            validate_only: true,
        }),
        probe(Controller, 1, "topic", |_| incremental_alter_configs::IncrementalAlterConfigsRequest {
            resources: vec![incremental_alter_configs::AlterConfigsResource {
                resource_type: 2,
                resource_name: "m-topic".into(),
                configs: Vec::new(),
            }],
            validate_only: true,
        }),
        probe(Controller, 4, "broker", |_| describe_configs(4, "1")),
        probe(Controller, 4, "topic", |_| describe_configs(2, "m-topic")),
        probe(Controller, 4, "loggers", |_| describe_configs(8, "1")),
        probe(Controller, 1, "loggers", |_| alter_loggers()),
        // The same requests on a broker, where a change needs another ACL.
        probe(Broker, 4, "loggers", |_| describe_configs(8, "1")),
        probe(Broker, 1, "loggers", |_| alter_loggers()),
        probe(Controller, 3, "known", |_| {
            let topics = vec![CreatePartitionsTopic { name: "m-topic".into(), count: 9, assignments: None }];
            CreatePartitionsRequest { topics, timeout_ms: 30_000, validate_only: true }
        }),
        probe_with(Controller, 3, "own", |_| CreateDelegationTokenRequest::default(), authorization_outcome),
        probe_with(Controller, 2, "none", |_| RenewDelegationTokenRequest::default(), authorization_outcome),
        probe_with(Controller, 2, "none", |_| ExpireDelegationTokenRequest::default(), authorization_outcome),
        probe(Controller, 2, "not-needed", |_| elect()),
        probe(Controller, 1, "none", |_| cancel()),
        probe(Controller, 0, "all", |_| ListPartitionReassignmentsRequest::default()),
        probe(Controller, 1, "try", |_| try_quota()),
        probe(Controller, 0, "unknown", |_| unknown_user()),
        probe(Controller, 2, "own", |_| quorum()),
        probe_with(
            Controller,
            3,
            "stranger",
            |_| AlterPartitionRequest { broker_id: 99, ..Default::default() },
            authorization_outcome,
        ),
        probe(Controller, 1, "none", |_| UpdateFeaturesRequest {
            validate_only: true,
            ..UpdateFeaturesRequest::default()
        }),
        probe_with(
            Controller,
            0,
            "own",
            |_| envelope(&create("m-new"), 7, "ANONYMOUS"),
            enclosed_codes::<CreateTopicsRequest>(7),
        ),
        probe_with(
            Controller,
            0,
            "another",
            |_| envelope(&create("m-new"), 7, "alice"),
            enclosed_codes::<CreateTopicsRequest>(7),
        ),
        probe_with(
            Controller,
            0,
            "cluster",
            |_| envelope(&ListPartitionReassignmentsRequest::default(), 0, "ANONYMOUS"),
            enclosed_codes::<ListPartitionReassignmentsRequest>(0),
        ),
        probe(Controller, 1, "elsewhere", |_| FetchSnapshotRequest {
            cluster_id: Some(OTHER_CLUSTER_ID.into()),
            ..FetchSnapshotRequest::default()
        }),
        probe_with(
            Controller,
            2,
            "rights",
            |_| DescribeClusterRequest {
                include_cluster_authorized_operations: true,
                endpoint_type: 2,
                ..Default::default()
            },
            |response| format!("{}:{}", codes(response), response.cluster_authorized_operations),
        ),
        probe(Controller, 4, "elsewhere", |_| BrokerRegistrationRequest {
            broker_id: 99,
            cluster_id: OTHER_CLUSTER_ID.into(),
            rack: None,
            ..BrokerRegistrationRequest::default()
        }),
        probe_with(
            Controller,
            1,
            "stranger",
            |_| BrokerHeartbeatRequest { broker_id: 99, ..Default::default() },
            authorization_outcome,
        ),
        probe(Controller, 0, "unknown", |_| UnregisterBrokerRequest { broker_id: 99 }),
        probe_with(
            Controller,
            0,
            "stranger",
            |_| AllocateProducerIdsRequest { broker_id: 99, broker_epoch: 0 },
            authorization_outcome,
        ),
        probe(Controller, 0, "without-features", |_| ControllerRegistrationRequest {
            controller_id: 99,
            incarnation_id: Uuid(5),
            ..ControllerRegistrationRequest::default()
        }),
        probe_with(
            Controller,
            0,
            "stranger",
            |_| AssignReplicasToDirsRequest { broker_id: 99, ..Default::default() },
            authorization_outcome,
        ),
        probe(Controller, 1, "elsewhere", |_| AddRaftVoterRequest {
            cluster_id: Some(OTHER_CLUSTER_ID.into()),
            timeout_ms: 1000,
            voter_id: 99,
            ..AddRaftVoterRequest::default()
        }),
        probe(Controller, 0, "elsewhere", |_| RemoveRaftVoterRequest {
            cluster_id: Some(OTHER_CLUSTER_ID.into()),
            voter_id: 99,
            ..RemoveRaftVoterRequest::default()
        }),
        probe(Controller, 0, "elsewhere", |_| UpdateRaftVoterRequest {
            cluster_id: Some(OTHER_CLUSTER_ID.into()),
            voter_id: 99,
            ..UpdateRaftVoterRequest::default()
        }),
        probe(Controller, 2, "elsewhere", |_| VoteRequest {
            cluster_id: Some(OTHER_CLUSTER_ID.into()),
            ..VoteRequest::default()
        }),
        probe(Controller, 0, "unknown", |_| UnregisterControllerRequest { controller_id: 99 }),
    ]
}
