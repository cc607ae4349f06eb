//! Error responses for whole requests. Each response type carries errors in different fields
//! (`AbstractRequest.getErrorResponse`).

use std::collections::BTreeSet;

use super::call::{Call, Dispatched, decoded, now};
use logbus_model::{CollectRows as _, ErrorCode};
use logbus_state::controller::{Refusal, no_elections};
use logbus_wire::codec::Reader;
use logbus_wire::messages::add_raft_voter::{AddRaftVoterRequest, AddRaftVoterResponse};
use logbus_wire::messages::allocate_producer_ids::{AllocateProducerIdsRequest, AllocateProducerIdsResponse};
use logbus_wire::messages::alter_partition::{AlterPartitionRequest, AlterPartitionResponse};
use logbus_wire::messages::alter_partition_reassignments::{
    AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse, ReassignablePartitionResponse,
    ReassignableTopicResponse,
};
use logbus_wire::messages::alter_replica_log_dirs::{
    AlterReplicaLogDirPartitionResult, AlterReplicaLogDirTopicResult, AlterReplicaLogDirsRequest,
    AlterReplicaLogDirsResponse,
};
use logbus_wire::messages::alter_user_scram_credentials::{
    AlterUserScramCredentialsRequest, AlterUserScramCredentialsResponse, AlterUserScramCredentialsResult,
};
use logbus_wire::messages::assign_replicas_to_dirs::{AssignReplicasToDirsRequest, AssignReplicasToDirsResponse};
use logbus_wire::messages::broker_heartbeat::{BrokerHeartbeatRequest, BrokerHeartbeatResponse};
use logbus_wire::messages::broker_registration::{BrokerRegistrationRequest, BrokerRegistrationResponse};
use logbus_wire::messages::controller_registration::{ControllerRegistrationRequest, ControllerRegistrationResponse};
use logbus_wire::messages::create_acls::{AclCreationResult, CreateAclsRequest, CreateAclsResponse};
use logbus_wire::messages::delete_acls::{DeleteAclsFilterResult, DeleteAclsRequest, DeleteAclsResponse};
use logbus_wire::messages::describe_acls::{DescribeAclsRequest, DescribeAclsResponse};
use logbus_wire::messages::describe_cluster::{DescribeClusterRequest, DescribeClusterResponse};
use logbus_wire::messages::describe_log_dirs::{DescribeLogDirsRequest, DescribeLogDirsResponse};
use logbus_wire::messages::describe_quorum::{DescribeQuorumRequest, DescribeQuorumResponse};
use logbus_wire::messages::describe_recoveries::{DescribeRecoveriesRequest, DescribeRecoveriesResponse};
use logbus_wire::messages::describe_user_scram_credentials::{
    DescribeUserScramCredentialsRequest, DescribeUserScramCredentialsResponse, DescribeUserScramCredentialsResult,
};
use logbus_wire::messages::elect_leaders::{ElectLeadersRequest, ElectLeadersResponse};
use logbus_wire::messages::envelope::{EnvelopeRequest, EnvelopeResponse};
use logbus_wire::messages::fetch::{FetchRequest, FetchResponse, FetchableTopicResponse, PartitionData};
use logbus_wire::messages::fetch_snapshot::{FetchSnapshotRequest, FetchSnapshotResponse};
use logbus_wire::messages::list_config_resources::{ListConfigResourcesRequest, ListConfigResourcesResponse};
use logbus_wire::messages::list_partition_reassignments::{
    ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse, OngoingPartitionReassignment,
    OngoingTopicReassignment,
};
use logbus_wire::messages::remove_raft_voter::{RemoveRaftVoterRequest, RemoveRaftVoterResponse};
use logbus_wire::messages::unregister_broker::{UnregisterBrokerRequest, UnregisterBrokerResponse};
use logbus_wire::messages::unregister_controller::{UnregisterControllerRequest, UnregisterControllerResponse};
use logbus_wire::messages::update_features::{UpdateFeaturesRequest, UpdateFeaturesResponse};
use logbus_wire::messages::update_raft_voter::{UpdateRaftVoterRequest, UpdateRaftVoterResponse};
use logbus_wire::messages::vote::{VoteRequest, VoteResponse};
use logbus_wire::schema::Request;

/// A request that can be rejected as a whole.
pub trait Refusable: Request {
    /// Builds the error response.
    fn refused(&self, refusal: &Refusal) -> Self::Response;
}

/// Implements `Refusable` for requests whose response has one error code and, optionally, a message.
macro_rules! refusable {
    ($($request:ty => $response:ident { $code:ident $(, $text:ident)? };)*) => {$(
        impl Refusable for $request {
            fn refused(&self, refusal: &Refusal) -> Self::Response {
                $response {
                    $code: refusal.code.code(),
                    $($text: Some(refusal.text()),)?
                    ..$response::default()
                }
            }
        }
    )*};
}

refusable! {
    AddRaftVoterRequest => AddRaftVoterResponse { error_code, error_message };
    AllocateProducerIdsRequest => AllocateProducerIdsResponse { error_code };
    AlterPartitionRequest => AlterPartitionResponse { error_code };
    AssignReplicasToDirsRequest => AssignReplicasToDirsResponse { error_code };
    BrokerHeartbeatRequest => BrokerHeartbeatResponse { error_code };
    BrokerRegistrationRequest => BrokerRegistrationResponse { error_code };
    ControllerRegistrationRequest => ControllerRegistrationResponse { error_code, error_message };
    DescribeAclsRequest => DescribeAclsResponse { error_code, error_message };
    DescribeClusterRequest => DescribeClusterResponse { error_code, error_message };
    DescribeLogDirsRequest => DescribeLogDirsResponse { error_code };
    DescribeQuorumRequest => DescribeQuorumResponse { error_code, error_message };
    EnvelopeRequest => EnvelopeResponse { error_code };
    FetchSnapshotRequest => FetchSnapshotResponse { error_code };
    ListConfigResourcesRequest => ListConfigResourcesResponse { error_code };
    RemoveRaftVoterRequest => RemoveRaftVoterResponse { error_code, error_message };
    UnregisterBrokerRequest => UnregisterBrokerResponse { error_code, error_message };
    UnregisterControllerRequest => UnregisterControllerResponse { error_code, error_message };
    UpdateFeaturesRequest => UpdateFeaturesResponse { error_code, error_message };
    UpdateRaftVoterRequest => UpdateRaftVoterResponse { error_code };
    VoteRequest => VoteResponse { error_code };
}

impl Refusable for CreateAclsRequest {
    fn refused(&self, refusal: &Refusal) -> CreateAclsResponse {
        let result = AclCreationResult { error_code: refusal.code.code(), error_message: Some(refusal.text()) };
        CreateAclsResponse { results: vec![result; self.creations.len()], ..CreateAclsResponse::default() }
    }
}

impl Refusable for DeleteAclsRequest {
    fn refused(&self, refusal: &Refusal) -> DeleteAclsResponse {
        let result = DeleteAclsFilterResult {
            error_code: refusal.code.code(),
            error_message: Some(refusal.text()),
            matching_acls: Vec::new(),
        };
        DeleteAclsResponse { filter_results: vec![result; self.filters.len()], ..DeleteAclsResponse::default() }
    }
}

impl Refusable for AlterReplicaLogDirsRequest {
    fn refused(&self, refusal: &Refusal) -> AlterReplicaLogDirsResponse {
        let error_code = refusal.code.code();
        let partition =
            |partition_index: &i32| AlterReplicaLogDirPartitionResult { partition_index: *partition_index, error_code };
        let topics = self.dirs.iter().flat_map(|dir| &dir.topics).map(|topic| AlterReplicaLogDirTopicResult {
            topic_name: topic.name.clone(),
            partitions: topic.partitions.iter().map(partition).collect(),
        });
        AlterReplicaLogDirsResponse { results: topics.collect(), ..AlterReplicaLogDirsResponse::default() }
    }
}

impl Refusable for ElectLeadersRequest {
    fn refused(&self, refusal: &Refusal) -> ElectLeadersResponse {
        no_elections(self.topic_partitions.clone().unwrap_or_default(), refusal)
    }
}

impl Refusable for AlterPartitionReassignmentsRequest {
    fn refused(&self, refusal: &Refusal) -> AlterPartitionReassignmentsResponse {
        let error_code = refusal.code.code();
        let error_message = Some(refusal.text());
        let responses = self.topics.iter().map(|topic| ReassignableTopicResponse {
            name: topic.name.clone(),
            partitions: topic
                .partitions
                .iter()
                .map(|partition| ReassignablePartitionResponse {
                    partition_index: partition.partition_index,
                    error_code,
                    error_message: error_message.clone(),
                })
                .collect(),
        });
        AlterPartitionReassignmentsResponse {
            allow_replication_factor_change: self.allow_replication_factor_change,
            responses: responses.collect(),
            error_code,
            error_message,
            ..AlterPartitionReassignmentsResponse::default()
        }
    }
}

impl Refusable for ListPartitionReassignmentsRequest {
    fn refused(&self, refusal: &Refusal) -> ListPartitionReassignmentsResponse {
        let partition = |partition_index: &i32| OngoingPartitionReassignment {
            partition_index: *partition_index,
            ..OngoingPartitionReassignment::default()
        };
        let topics = self.topics.iter().flatten().map(|topic| OngoingTopicReassignment {
            name: topic.name.clone(),
            partitions: topic.partition_indexes.iter().map(partition).collect(),
        });
        ListPartitionReassignmentsResponse {
            topics: topics.collect(),
            error_code: refusal.code.code(),
            error_message: Some(refusal.text()),
            ..ListPartitionReassignmentsResponse::default()
        }
    }
}

impl Refusable for DescribeRecoveriesRequest {
    fn refused(&self, refusal: &Refusal) -> DescribeRecoveriesResponse {
        let request = ListPartitionReassignmentsRequest { timeout_ms: self.timeout_ms, topics: self.topics.clone() };
        request.refused(refusal).into()
    }
}

impl Refusable for DescribeUserScramCredentialsRequest {
    fn refused(&self, refusal: &Refusal) -> DescribeUserScramCredentialsResponse {
        let error_code = refusal.code.code();
        let error_message = Some(refusal.text());
        // The results do not name the users.
        let result = DescribeUserScramCredentialsResult {
            error_code,
            error_message: error_message.clone(),
            ..DescribeUserScramCredentialsResult::default()
        };
        let results = vec![result; self.users.as_ref().map_or(0, Vec::len)];
        DescribeUserScramCredentialsResponse { error_code, error_message, results, ..Default::default() }
    }
}

impl Refusable for AlterUserScramCredentialsRequest {
    fn refused(&self, refusal: &Refusal) -> AlterUserScramCredentialsResponse {
        let deleted = self.deletions.iter().map(|change| &change.name);
        let users: BTreeSet<&String> = deleted.chain(self.upsertions.iter().map(|change| &change.name)).to_set();
        let result = |user: &String| AlterUserScramCredentialsResult {
            user: user.clone(),
            error_code: refusal.code.code(),
            error_message: Some(refusal.text()),
        };
        AlterUserScramCredentialsResponse { results: users.into_iter().map(result).collect(), ..Default::default() }
    }
}

impl Refusable for FetchRequest {
    fn refused(&self, refusal: &Refusal) -> FetchResponse {
        let error_code = refusal.code.code();
        let partition = |partition_index| PartitionData {
            partition_index,
            error_code,
            high_watermark: -1,
            ..PartitionData::default()
        };
        // Versions with topic ids get no per-partition errors. In the other versions every topic has a name.
        let named = self.topics.iter().filter(|topic| !topic.topic.is_empty());
        let responses = named.map(|topic| FetchableTopicResponse {
            topic: topic.topic.clone(),
            partitions: topic.partitions.iter().map(|requested| partition(requested.partition)).collect(),
            ..FetchableTopicResponse::default()
        });
        FetchResponse {
            error_code,
            session_id: self.session_id,
            responses: responses.collect(),
            ..FetchResponse::default()
        }
    }
}

/// A function that rejects a request that the client is not authorized to send.
pub(crate) type Refuse = fn(&Call, Reader) -> Dispatched;

/// Rejects a request with CLUSTER_AUTHORIZATION_FAILED.
pub fn cluster_authorization_failed<R: Refusable>(call: &Call, input: Reader) -> Dispatched {
    let refusal = Refusal::bare(ErrorCode::ClusterAuthorizationFailed);
    decoded::<R>(call, input, |request| now(call, &request.refused(&refusal)))
}
