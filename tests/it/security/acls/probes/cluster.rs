//! Cluster-level requests to a broker: ACLs, users, log directories and reassignments.

use logbus_broker::runtime::security::origin::ListenerRole::Broker;
use logbus_model::acl::{Operation, PatternType, Permission, ResourceType};
use logbus_wire::messages::add_raft_voter::AddRaftVoterRequest;
use logbus_wire::messages::alter_client_quotas::{
    AlterClientQuotasRequest, AlterClientQuotasRequestEntityData, AlterClientQuotasRequestEntryData, OpData,
};
use logbus_wire::messages::alter_partition_reassignments::{
    AlterPartitionReassignmentsRequest, ReassignablePartition, ReassignableTopic,
};
use logbus_wire::messages::alter_replica_log_dirs::{
    AlterReplicaLogDir, AlterReplicaLogDirTopic, AlterReplicaLogDirsRequest,
};
use logbus_wire::messages::alter_user_scram_credentials::{AlterUserScramCredentialsRequest, ScramCredentialDeletion};
use logbus_wire::messages::api_versions::ApiVersionsRequest;
use logbus_wire::messages::create_acls::{AclCreation, CreateAclsRequest};
use logbus_wire::messages::create_delegation_token::CreateDelegationTokenRequest;
use logbus_wire::messages::delete_acls::{DeleteAclsFilter, DeleteAclsRequest};
use logbus_wire::messages::describe_acls::DescribeAclsRequest;
use logbus_wire::messages::describe_client_quotas::DescribeClientQuotasRequest;
use logbus_wire::messages::describe_cluster::DescribeClusterRequest;
use logbus_wire::messages::describe_delegation_token::DescribeDelegationTokenRequest;
use logbus_wire::messages::describe_log_dirs::DescribeLogDirsRequest;
use logbus_wire::messages::describe_quorum::{
    DescribeQuorumRequest, DescribeQuorumRequestPartitionData, DescribeQuorumRequestTopicData,
};
use logbus_wire::messages::describe_user_scram_credentials::{DescribeUserScramCredentialsRequest, UserName};
use logbus_wire::messages::elect_leaders::{ElectLeadersRequest, TopicPartitions};
use logbus_wire::messages::expire_delegation_token::ExpireDelegationTokenRequest;
use logbus_wire::messages::list_config_resources::ListConfigResourcesRequest;
use logbus_wire::messages::list_partition_reassignments::ListPartitionReassignmentsRequest;
use logbus_wire::messages::remove_raft_voter::RemoveRaftVoterRequest;
use logbus_wire::messages::renew_delegation_token::RenewDelegationTokenRequest;
use logbus_wire::messages::sasl_authenticate::SaslAuthenticateRequest;
use logbus_wire::messages::sasl_handshake::SaslHandshakeRequest;
use logbus_wire::messages::unregister_broker::UnregisterBrokerRequest;
use logbus_wire::messages::unregister_controller::UnregisterControllerRequest;
use logbus_wire::messages::update_features::UpdateFeaturesRequest;

use super::{Probe, authorization_outcome, codes, probe, probe_with};

/// The id of another cluster, so that requests that would change the quorum are rejected.
pub const OTHER_CLUSTER_ID: &str = "AAAAAAAAAAAAAAAAAAAAAA";

/// Returns a filter for the ACLs of an unknown user.
pub fn unknown_user_acls() -> DeleteAclsFilter {
    DeleteAclsFilter {
        resource_type_filter: ResourceType::Any.code(),
        resource_name_filter: None,
        pattern_type_filter: PatternType::Any.code(),
        principal_filter: Some("User:nobody".into()),
        host_filter: None,
        operation: Operation::Any.code(),
        permission_type: Permission::Any.code(),
    }
}

/// Returns a request that creates an ACL with no effect on the test.
pub fn harmless_acl() -> CreateAclsRequest {
    let creation = AclCreation {
        resource_type: ResourceType::Group.code(),
        resource_name: "nothing".into(),
        resource_pattern_type: PatternType::Literal.code(),
        principal: "User:somebody".into(),
        host: "10.0.0.1".into(),
        operation: Operation::Describe.code(),
        permission_type: Permission::Allow.code(),
    };
    CreateAclsRequest { creations: vec![creation] }
}

/// Returns a request that deletes the SCRAM credential of an unknown user.
pub fn unknown_user() -> AlterUserScramCredentialsRequest {
    let deletions = vec![ScramCredentialDeletion { name: "nobody".into(), mechanism: 1 }];
    AlterUserScramCredentialsRequest { deletions, ..AlterUserScramCredentialsRequest::default() }
}

/// Returns a request that only validates a user quota.
pub fn try_quota() -> AlterClientQuotasRequest {
    let user = AlterClientQuotasRequestEntityData { entity_type: "user".into(), entity_name: Some("nobody".into()) };
    let op = OpData { key: "producer_byte_rate".into(), value: 1e9, remove: false };
    let entries = vec![AlterClientQuotasRequestEntryData { entity: vec![user], ops: vec![op] }];
    AlterClientQuotasRequest { entries, validate_only: true }
}

/// Returns a request for an election that is not needed.
pub fn elect() -> ElectLeadersRequest {
    let topic_partitions = Some(vec![TopicPartitions { topic: "m-topic".into(), partitions: vec![0] }]);
    ElectLeadersRequest { election_type: 0, topic_partitions, timeout_ms: 30_000 }
}

/// Returns a request that cancels a nonexistent reassignment.
pub fn cancel() -> AlterPartitionReassignmentsRequest {
    let partitions = vec![ReassignablePartition { partition_index: 0, replicas: None }];
    let topics = vec![ReassignableTopic { name: "m-topic".into(), partitions }];
    AlterPartitionReassignmentsRequest { topics, ..AlterPartitionReassignmentsRequest::default() }
}

/// Returns a request that describes the metadata partition.
pub fn quorum() -> DescribeQuorumRequest {
    let partitions = vec![DescribeQuorumRequestPartitionData { partition_index: 0 }];
    let topics = vec![DescribeQuorumRequestTopicData { topic_name: "__cluster_metadata".into(), partitions }];
    DescribeQuorumRequest { topics }
}

/// Returns a request that lists the ACLs of an unknown user.
pub fn describe_acls() -> DescribeAclsRequest {
    DescribeAclsRequest {
        resource_type_filter: ResourceType::Any.code(),
        resource_name_filter: None,
        pattern_type_filter: PatternType::Any.code(),
        principal_filter: Some("User:nobody".into()),
        host_filter: None,
        operation: Operation::Any.code(),
        permission_type: Permission::Any.code(),
    }
}

pub fn probes() -> Vec<Probe> {
    vec![
        probe(Broker, 1, "plain", |_| SaslHandshakeRequest { mechanism: "PLAIN".into() }),
        probe(Broker, 2, "plain", |_| SaslAuthenticateRequest::default()),
        probe(Broker, 3, "named", |_| ApiVersionsRequest {
            client_software_name: "test".into(),
            client_software_version: "1".into(),
            ..ApiVersionsRequest::default()
        }),
        probe(Broker, 3, "all", |_| describe_acls()),
        probe(Broker, 3, "harmless", |_| harmless_acl()),
        probe(Broker, 3, "nobody", |_| DeleteAclsRequest { filters: vec![unknown_user_acls()] }),
        probe(Broker, 2, "nowhere", |_| {
            let topics = vec![AlterReplicaLogDirTopic { name: "m-topic".into(), partitions: vec![0] }];
            AlterReplicaLogDirsRequest { dirs: vec![AlterReplicaLogDir { path: "/nowhere".into(), topics }] }
        }),
        probe(Broker, 4, "all", |_| DescribeLogDirsRequest { topics: None }),
        probe_with(Broker, 3, "own", |_| CreateDelegationTokenRequest::default(), authorization_outcome),
        probe_with(Broker, 2, "none", |_| RenewDelegationTokenRequest::default(), authorization_outcome),
        probe_with(Broker, 2, "none", |_| ExpireDelegationTokenRequest::default(), authorization_outcome),
        probe_with(Broker, 3, "all", |_| DescribeDelegationTokenRequest { owners: None }, authorization_outcome),
        probe(Broker, 2, "not-needed", |_| elect()),
        probe(Broker, 1, "none", |_| cancel()),
        probe(Broker, 0, "all", |_| ListPartitionReassignmentsRequest::default()),
        probe(Broker, 0, "unknown", |_| DescribeUserScramCredentialsRequest {
            users: Some(vec![UserName { name: "nobody".into() }]),
        }),
        probe(Broker, 1, "all", |_| DescribeClientQuotasRequest::default()),
        probe(Broker, 1, "try", |_| try_quota()),
        probe(Broker, 0, "unknown", |_| unknown_user()),
        probe(Broker, 2, "own", |_| quorum()),
        probe(Broker, 1, "none", |_| UpdateFeaturesRequest { validate_only: true, ..UpdateFeaturesRequest::default() }),
        probe_with(
            Broker,
            2,
            "rights",
            |_| DescribeClusterRequest { include_cluster_authorized_operations: true, ..Default::default() },
            |response| format!("{}:{}", codes(response), response.cluster_authorized_operations),
        ),
        probe(Broker, 0, "unknown", |_| UnregisterBrokerRequest { broker_id: 99 }),
        probe(Broker, 0, "unknown", |_| UnregisterControllerRequest { controller_id: 99 }),
        probe(Broker, 1, "topics", |_| ListConfigResourcesRequest { resource_types: vec![2] }),
        probe(Broker, 1, "elsewhere", |_| AddRaftVoterRequest {
            cluster_id: Some(OTHER_CLUSTER_ID.into()),
            timeout_ms: 1000,
            voter_id: 99,
            ..AddRaftVoterRequest::default()
        }),
        probe(Broker, 0, "elsewhere", |_| RemoveRaftVoterRequest {
            cluster_id: Some(OTHER_CLUSTER_ID.into()),
            voter_id: 99,
            ..RemoveRaftVoterRequest::default()
        }),
    ]
}
