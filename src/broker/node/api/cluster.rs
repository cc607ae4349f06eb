//! DescribeCluster (60), DescribeQuorum (55) and InitProducerId (22).

use std::sync::Arc;

use super::call::Call;
use super::metadata::{NO_OPERATIONS, cluster_operations, controller_of};
use super::transactions;
use crate::runtime::broker::Broker;
use crate::runtime::cluster::quorum::ReplicaProgress;
use logbus_model::acl::{Operation, ResourceType};
use logbus_model::{BrokerId, ErrorCode};
use logbus_wire::messages::describe_cluster::{DescribeClusterBroker, DescribeClusterRequest, DescribeClusterResponse};
use logbus_wire::messages::describe_quorum::{
    DescribeQuorumRequest, DescribeQuorumResponse, DescribeQuorumResponsePartitionData,
    DescribeQuorumResponseTopicData, Listener, Node, ReplicaState,
};
use logbus_wire::messages::init_producer_id::{InitProducerIdRequest, InitProducerIdResponse};

const BROKERS: i8 = 1;
const CONTROLLERS: i8 = 2;

/// Handles DescribeCluster.
pub(crate) async fn describe(
    broker: Arc<Broker>,
    call: Call,
    request: DescribeClusterRequest,
) -> DescribeClusterResponse {
    let refuse = |code: ErrorCode, text: String| DescribeClusterResponse {
        error_code: code.code(),
        error_message: Some(text),
        endpoint_type: request.endpoint_type,
        ..DescribeClusterResponse::default()
    };
    match request.endpoint_type {
        BROKERS => {}
        CONTROLLERS => {
            let text =
                "The request was sent to an endpoint of type BROKER, but we wanted an endpoint of type CONTROLLER";
            return refuse(ErrorCode::MismatchedEndpointType, text.to_owned());
        }
        other => return refuse(ErrorCode::UnsupportedEndpointType, format!("Unsupported endpoint type {other}")),
    }
    let image = broker.metadata.image();
    let brokers = image.brokers().filter(|b| !b.fenced || request.include_fenced_brokers).filter_map(|b| {
        let endpoint = b.endpoint(&call.origin.listener)?;
        Some(DescribeClusterBroker {
            broker_id: b.id.get(),
            host: endpoint.host.to_string(),
            port: i32::from(endpoint.port),
            rack: b.rack.as_deref().map(str::to_owned),
            is_fenced: b.fenced,
        })
    });
    DescribeClusterResponse {
        endpoint_type: BROKERS,
        cluster_id: broker.metadata.cluster_id().to_owned(),
        controller_id: controller_of(&broker, &image, &call.origin.listener),
        brokers: brokers.collect(),
        cluster_authorized_operations: if request.include_cluster_authorized_operations {
            cluster_operations(&broker.permissions(&call.origin))
        } else {
            NO_OPERATIONS
        },
        ..DescribeClusterResponse::default()
    }
}

/// Handles DescribeCluster on a controller listener, where it lists the registered controllers (KIP-919).
pub(crate) async fn describe_controllers(
    broker: Arc<Broker>,
    call: Call,
    request: DescribeClusterRequest,
) -> DescribeClusterResponse {
    if request.endpoint_type != CONTROLLERS {
        let text = "The request was sent to an endpoint of type CONTROLLER, but we wanted an endpoint of type BROKER";
        return DescribeClusterResponse {
            error_code: ErrorCode::MismatchedEndpointType.code(),
            error_message: Some(text.to_owned()),
            endpoint_type: request.endpoint_type,
            ..DescribeClusterResponse::default()
        };
    }
    let image = broker.metadata.image();
    let controllers = image.controllers().filter_map(|controller| {
        let endpoint = controller.end_points.iter().find(|e| e.name.eq_ignore_ascii_case(&call.origin.listener))?;
        Some(DescribeClusterBroker {
            broker_id: controller.controller_id,
            host: endpoint.host.clone(),
            port: i32::from(endpoint.port),
            ..DescribeClusterBroker::default()
        })
    });
    DescribeClusterResponse {
        endpoint_type: CONTROLLERS,
        cluster_id: broker.metadata.cluster_id().to_owned(),
        controller_id: broker.controller.leadership().borrow().leader.unwrap_or(BrokerId::NONE).get(),
        brokers: controllers.collect(),
        cluster_authorized_operations: if request.include_cluster_authorized_operations {
            cluster_operations(&broker.permissions(&call.origin))
        } else {
            NO_OPERATIONS
        },
        ..DescribeClusterResponse::default()
    }
}

fn replica(progress: ReplicaProgress) -> ReplicaState {
    ReplicaState {
        replica_id: progress.id.get(),
        replica_directory_id: progress.directory_id,
        log_end_offset: progress.log_end.get(),
        last_fetch_timestamp: progress.last_heard.get(),
        last_caught_up_timestamp: progress.last_caught_up.get(),
    }
}

/// Handles DescribeQuorum, which supports only the metadata partition.
pub(crate) async fn describe_quorum(
    broker: Arc<Broker>,
    _: Call,
    request: DescribeQuorumRequest,
) -> DescribeQuorumResponse {
    // Only the leader knows the progress of the other replicas.
    let (error_code, error_message) = match broker.controller.describe_quorum(request.clone()).await {
        Ok(Some(response)) => return response,
        Ok(None) => (ErrorCode::None.code(), None),
        // Clients stop at the error code. Diagnostic tools also get this node's local view of the quorum.
        Err(refusal) => (refusal.code.code(), Some(refusal.text())),
    };
    let status = broker.controller.quorum().status();
    let leader = status.leadership.leader.filter(|_| error_code == ErrorCode::None.code());
    let topics = request.topics.into_iter().map(|topic| {
        let partitions = topic.partitions.iter().map(|partition| {
            let index = partition.partition_index;
            if topic.topic_name != "__cluster_metadata" || index != 0 {
                return DescribeQuorumResponsePartitionData {
                    partition_index: index,
                    error_code: ErrorCode::UnknownTopicOrPartition.code(),
                    error_message: Some(ErrorCode::UnknownTopicOrPartition.message().to_owned()),
                    ..DescribeQuorumResponsePartitionData::default()
                };
            }
            DescribeQuorumResponsePartitionData {
                partition_index: index,
                error_code: ErrorCode::None.code(),
                error_message: None,
                leader_id: leader.unwrap_or(BrokerId::NONE).get(),
                leader_epoch: status.leadership.epoch.get(),
                high_watermark: status.high_watermark.get(),
                current_voters: status.voters.iter().cloned().map(replica).collect(),
                observers: status.observers.iter().cloned().map(replica).collect(),
            }
        });
        DescribeQuorumResponseTopicData { topic_name: topic.topic_name.clone(), partitions: partitions.collect() }
    });
    let nodes = status.endpoints.iter().map(|(id, endpoints)| Node {
        node_id: id.get(),
        listeners: endpoints
            .iter()
            .map(|e| Listener { name: e.listener.clone(), host: e.host.clone(), port: e.port })
            .collect(),
    });
    DescribeQuorumResponse { error_code, error_message, topics: topics.collect(), nodes: nodes.collect() }
}

/// Handles InitProducerId. A non-transactional producer always gets a new id with epoch 0, even if it sends its
/// previous id, because KIP-360 lets clients bump their own epoch.
pub(crate) async fn init_producer_id(
    broker: Arc<Broker>,
    call: Call,
    request: InitProducerIdRequest,
) -> InitProducerIdResponse {
    let refuse = |code: ErrorCode| InitProducerIdResponse {
        error_code: code.code(),
        producer_id: -1,
        producer_epoch: -1,
        ..InitProducerIdResponse::default()
    };
    let permissions = broker.permissions(&call.origin);
    let authorized = match &request.transactional_id {
        Some(id) => permissions.check(Operation::Write, ResourceType::TransactionalId, id).and_then(|()| {
            let may_prepare = |id| permissions.check(Operation::TwoPhaseCommit, ResourceType::TransactionalId, id);
            if request.enable2_pc { may_prepare(id) } else { Ok(()) }
        }),
        // Write access to any topic implies permission for idempotent writes (KIP-679).
        None if permissions.allow_somewhere(Operation::Write, ResourceType::Topic)
            || permissions.grant_cluster(Operation::IdempotentWrite) =>
        {
            Ok(())
        }
        None => Err(ErrorCode::ClusterAuthorizationFailed),
    };
    if let Err(code) = authorized {
        return refuse(code);
    }
    if (request.producer_id < 0) != (request.producer_epoch < 0) {
        return refuse(ErrorCode::InvalidRequest);
    }
    if let Some(id) = &request.transactional_id {
        return transactions::init(&broker, call.version, id, &request).await;
    }
    match broker.producer_ids.next(&broker.controller, &broker.metadata).await {
        Ok(id) => {
            InitProducerIdResponse { producer_id: id.get(), producer_epoch: 0, ..InitProducerIdResponse::default() }
        }
        Err(code) => refuse(code),
    }
}
