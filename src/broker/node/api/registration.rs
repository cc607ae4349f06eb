//! Requests from other nodes to this node's controller: AlterPartition (56), BrokerRegistration (62), BrokerHeartbeat
//! (63), AllocateProducerIds (67), ControllerRegistration (70) and AssignReplicasToDirs (73).

use std::sync::Arc;

use super::call::{Call, Dispatched, Service, decoded, respond_later};
use super::log_limit::limited;
use crate::runtime::broker::Broker;
use crate::runtime::cluster::controller::{Controller, HeartbeatGuard};
use crate::runtime::cluster::controller_link::record_of;
use logbus_model::{BrokerId, ErrorCode};
use logbus_state::controller::Refusal;
use logbus_wire::codec::Reader;
use logbus_wire::messages::allocate_producer_ids::{AllocateProducerIdsRequest, AllocateProducerIdsResponse};
use logbus_wire::messages::alter_partition::{AlterPartitionRequest, AlterPartitionResponse};
use logbus_wire::messages::assign_replicas_to_dirs::{AssignReplicasToDirsRequest, AssignReplicasToDirsResponse};
use logbus_wire::messages::broker_heartbeat::BrokerHeartbeatResponse;
use logbus_wire::messages::broker_registration::{BrokerRegistrationRequest, BrokerRegistrationResponse};
use logbus_wire::messages::controller_registration::{ControllerRegistrationRequest, ControllerRegistrationResponse};
use logbus_wire::messages::replica_log_info::HeartbeatWithLogInfo;

/// Returns this node's controller. If it is not the active one, it reports that itself.
pub(super) fn controller(broker: &Broker) -> Result<&Controller, Refusal> {
    broker.controller.local().ok_or_else(|| Refusal::bare(ErrorCode::NotController))
}

/// Handles BrokerRegistration.
pub(crate) async fn register(
    broker: Arc<Broker>,
    _: Call,
    request: BrokerRegistrationRequest,
) -> BrokerRegistrationResponse {
    let id = request.broker_id;
    let outcome = match controller(&broker) {
        Ok(controller) => controller.register_broker(request).await,
        Err(refusal) => Err(refusal),
    };
    match outcome {
        Ok(broker_epoch) => BrokerRegistrationResponse { broker_epoch, ..BrokerRegistrationResponse::default() },
        Err(refusal) => {
            if refusal.code != ErrorCode::NotController {
                // The response has no field for the reason.
                limited!(warn, broker = id, "rejected broker registration: {}", refusal.text());
            }
            BrokerRegistrationResponse { error_code: refusal.code.code(), ..BrokerRegistrationResponse::default() }
        }
    }
}

/// Handles AlterPartition.
pub(crate) async fn alter_partition(
    broker: Arc<Broker>,
    _: Call,
    request: AlterPartitionRequest,
) -> AlterPartitionResponse {
    let outcome = match controller(&broker) {
        Ok(controller) => controller.alter_partition(request).await.map(|done| done.answer),
        Err(refusal) => Err(refusal),
    };
    outcome.unwrap_or_else(|refusal| AlterPartitionResponse {
        error_code: refusal.code.code(),
        ..AlterPartitionResponse::default()
    })
}

/// Handles AssignReplicasToDirs.
pub(crate) async fn assign_replicas_to_dirs(
    broker: Arc<Broker>,
    _: Call,
    request: AssignReplicasToDirsRequest,
) -> AssignReplicasToDirsResponse {
    let outcome = match controller(&broker) {
        Ok(controller) => controller.assign_replicas_to_dirs(request).await.map(|done| done.answer),
        Err(refusal) => Err(refusal),
    };
    outcome.unwrap_or_else(|refusal| AssignReplicasToDirsResponse {
        error_code: refusal.code.code(),
        ..AssignReplicasToDirsResponse::default()
    })
}

/// Handles ControllerRegistration.
pub(crate) async fn register_controller(
    broker: Arc<Broker>,
    _: Call,
    request: ControllerRegistrationRequest,
) -> ControllerRegistrationResponse {
    let outcome = match controller(&broker) {
        Ok(controller) => controller.register_controller(record_of(request)).await,
        Err(refusal) => Err(refusal),
    };
    match outcome {
        Ok(()) => ControllerRegistrationResponse { error_message: None, ..ControllerRegistrationResponse::default() },
        Err(refusal) => ControllerRegistrationResponse {
            error_code: refusal.code.code(),
            error_message: Some(refusal.text()),
            ..ControllerRegistrationResponse::default()
        },
    }
}

/// Handles BrokerHeartbeat, and associates the connection with the broker that sent it.
pub(crate) fn serve_heartbeat(service: &mut Service, call: Call, input: Reader) -> Dispatched {
    decoded::<HeartbeatWithLogInfo>(&call.clone(), input, |request| {
        let id = BrokerId(request.broker_id);
        if service.lifeline.as_ref().is_none_or(|held| held.broker() != id) {
            let local = service.broker.controller.local();
            service.lifeline = local.map(|controller| HeartbeatGuard::new(controller.clone(), id));
        }
        respond_later(service, call, request, heartbeat)
    })
}

async fn heartbeat(broker: Arc<Broker>, _: Call, request: HeartbeatWithLogInfo) -> BrokerHeartbeatResponse {
    let outcome = match controller(&broker) {
        Ok(controller) => controller.heartbeat(request).await,
        Err(refusal) => Err(refusal),
    };
    outcome.unwrap_or_else(|refusal| BrokerHeartbeatResponse { error_code: refusal.code.code(), ..Default::default() })
}

/// Handles AllocateProducerIds.
pub(crate) async fn allocate_producer_ids(
    broker: Arc<Broker>,
    _: Call,
    request: AllocateProducerIdsRequest,
) -> AllocateProducerIdsResponse {
    let outcome = match controller(&broker) {
        Ok(controller) => controller.allocate_producer_ids(BrokerId(request.broker_id), request.broker_epoch).await,
        Err(refusal) => Err(refusal),
    };
    match outcome {
        Ok(block) => AllocateProducerIdsResponse {
            producer_id_start: block.first,
            producer_id_len: block.count,
            ..AllocateProducerIdsResponse::default()
        },
        Err(refusal) => {
            AllocateProducerIdsResponse { error_code: refusal.code.code(), ..AllocateProducerIdsResponse::default() }
        }
    }
}
