//! The broker's own requests to the controller, and client requests that need more than plain forwarding.

use std::time::Duration;

use super::{ControllerLink, ControllerLocation, SendMode};
use crate::runtime::cluster::controller::{Controller, ControllerReply};
use crate::runtime::cluster::quorum::VoterChange;
use crate::runtime::partitions::replication::{AlterPartitions, AlterReply};
use crate::runtime::security::origin::Origin;
use logbus_model::{BrokerId, ErrorCode, Offset};
use logbus_state::controller::{AlterConfigs, ConfigOp, ProducerIdBlock, Refusal};
use logbus_wire::messages::allocate_producer_ids::{AllocateProducerIdsRequest, AllocateProducerIdsResponse};
use logbus_wire::messages::alter_configs::{self, AlterConfigsRequest};
use logbus_wire::messages::alter_partition::{AlterPartitionRequest, AlterPartitionResponse};
use logbus_wire::messages::assign_replicas_to_dirs::{AssignReplicasToDirsRequest, AssignReplicasToDirsResponse};
use logbus_wire::messages::broker_heartbeat::BrokerHeartbeatResponse;
use logbus_wire::messages::broker_registration::{BrokerRegistrationRequest, BrokerRegistrationResponse};
use logbus_wire::messages::describe_quorum::{DescribeQuorumRequest, DescribeQuorumResponse};
use logbus_wire::messages::incremental_alter_configs::{self, IncrementalAlterConfigsRequest};
use logbus_wire::messages::replica_log_info::HeartbeatWithLogInfo;
use logbus_wire::schema::Request;

/// A timeout that allows a single attempt. The caller retries.
const NO_RETRY: Duration = Duration::ZERO;

fn check_error_code(code: i16) -> Result<(), Refusal> {
    match ErrorCode::from_code(code) {
        ErrorCode::None => Ok(()),
        code => Err(Refusal::bare(code)),
    }
}

impl ControllerLink {
    /// Alters configs and returns one result per resource, in request order.
    ///
    /// # Errors
    /// REQUEST_TIMED_OUT if no controller handled the request in time.
    pub(crate) async fn alter_configs(
        &self,
        origin: &Origin,
        changes: Vec<AlterConfigs>,
        validate_only: bool,
    ) -> Result<ControllerReply<Vec<Result<(), Refusal>>>, Refusal> {
        // A request on the wire is either incremental or not. The local controller needs no request to be built.
        if let ControllerLocation::Local(controller) = self.locate() {
            let pending = Box::pin(controller.alter_configs(changes.clone(), validate_only));
            match self.while_leader(controller.node_id(), pending).await {
                Err(refusal) if refusal.code == ErrorCode::NotController => {}
                outcome => return outcome,
            }
        }
        let order: Vec<(i8, String)> =
            changes.iter().map(|c| (c.resource.kind.code(), c.resource.name.to_string())).collect();
        let replaces = changes.iter().any(|change| change.replace_all);
        let (offset, results) = if replaces {
            let done = self.forward(origin, legacy_request(changes, validate_only)).await?;
            let results = done.answer.responses.into_iter();
            let results = results.map(|r| ((r.resource_type, r.resource_name), r.error_code, r.error_message));
            (done.offset, results.collect::<Vec<_>>())
        } else {
            let done = self.forward(origin, incremental_request(changes, validate_only)).await?;
            let results = done.answer.responses.into_iter();
            let results = results.map(|r| ((r.resource_type, r.resource_name), r.error_code, r.error_message));
            (done.offset, results.collect::<Vec<_>>())
        };
        let result_of = |resource: (i8, String)| {
            let found = results.iter().find(|(of, ..)| *of == resource);
            match found {
                Some((_, 0, _)) => Ok(()),
                Some((_, code, message)) => {
                    Err(Refusal { code: ErrorCode::from_code(*code), message: message.clone() })
                }
                None => Err(ErrorCode::UnknownServerError.into()),
            }
        };
        Ok(ControllerReply { answer: order.into_iter().map(result_of).collect(), offset })
    }

    /// Allocates a block of producer ids for this broker.
    ///
    /// # Errors
    /// NOT_CONTROLLER, or the controller's error.
    pub(crate) async fn allocate_producer_ids(&self, broker: BrokerId, epoch: i64) -> Result<ProducerIdBlock, Refusal> {
        let request = AllocateProducerIdsRequest { broker_id: broker.get(), broker_epoch: epoch };
        let handle_local = |controller: Controller, request: AllocateProducerIdsRequest| -> super::Deciding<_> {
            Box::pin(async move {
                let id = BrokerId(request.broker_id);
                let block = controller.allocate_producer_ids(id, request.broker_epoch).await?;
                let response = AllocateProducerIdsResponse {
                    producer_id_start: block.first,
                    producer_id_len: block.count,
                    ..AllocateProducerIdsResponse::default()
                };
                Ok(ControllerReply { answer: response, offset: Offset::NONE })
            })
        };
        let response = self
            .send_with_retries(SendMode::Direct, self.retry_timeout(None), request, handle_local, |a| a.error_code)
            .await?
            .answer;
        check_error_code(response.error_code)?;
        Ok(ProducerIdBlock { first: response.producer_id_start, count: response.producer_id_len })
    }

    /// Reports the log directories of this broker's replicas to the controller. Does not retry.
    ///
    /// # Errors
    /// NOT_CONTROLLER, or the controller's top-level error.
    pub(crate) async fn assign_replicas_to_dirs(
        &self,
        request: AssignReplicasToDirsRequest,
    ) -> Result<AssignReplicasToDirsResponse, Refusal> {
        let handle_local = |controller: Controller, request: AssignReplicasToDirsRequest| -> super::Deciding<_> {
            Box::pin(async move { controller.assign_replicas_to_dirs(request).await })
        };
        let response =
            self.send_with_retries(SendMode::Direct, NO_RETRY, request, handle_local, |a| a.error_code).await?.answer;
        check_error_code(response.error_code)?;
        Ok(response)
    }

    async fn send_alter_partition(&self, request: AlterPartitionRequest) -> Result<AlterPartitionResponse, Refusal> {
        let handle_local = |controller: Controller, request: AlterPartitionRequest| -> super::Deciding<_> {
            Box::pin(async move { controller.alter_partition(request).await })
        };
        let response =
            self.send_with_retries(SendMode::Direct, NO_RETRY, request, handle_local, |a| a.error_code).await?.answer;
        check_error_code(response.error_code)?;
        Ok(response)
    }

    /// Registers this broker and returns its broker epoch. Does not retry.
    ///
    /// # Errors
    /// NOT_CONTROLLER, or the reason that the registration was rejected.
    pub(crate) async fn register_broker(&self, request: BrokerRegistrationRequest) -> Result<i64, Refusal> {
        let handle_local = |controller: Controller, request: BrokerRegistrationRequest| -> super::Deciding<_> {
            Box::pin(async move {
                let broker_epoch = controller.register_broker(request).await?;
                let response = BrokerRegistrationResponse { broker_epoch, ..BrokerRegistrationResponse::default() };
                Ok(ControllerReply { answer: response, offset: Offset::NONE })
            })
        };
        let response =
            self.send_with_retries(SendMode::Direct, NO_RETRY, request, handle_local, |a| a.error_code).await?.answer;
        check_error_code(response.error_code)?;
        Ok(response.broker_epoch)
    }

    /// Sends this broker's heartbeat, with the logs that unclean recovery needs. Does not retry.
    pub(crate) async fn heartbeat(&self, request: HeartbeatWithLogInfo) -> Result<BrokerHeartbeatResponse, Refusal> {
        let handle_local = |controller: Controller, request: HeartbeatWithLogInfo| -> super::Deciding<_> {
            Box::pin(async move {
                let response = controller.heartbeat(request).await?;
                Ok(ControllerReply { answer: response, offset: Offset::NONE })
            })
        };
        let response =
            self.send_with_retries(SendMode::Direct, NO_RETRY, request, handle_local, |a| a.error_code).await?.answer;
        check_error_code(response.error_code)?;
        Ok(response)
    }

    /// Sends DescribeQuorum to the quorum leader. Returns `None` if this node is the leader.
    ///
    /// # Errors
    /// NOT_CONTROLLER if no leader responded.
    pub(crate) async fn describe_quorum(
        &self,
        request: DescribeQuorumRequest,
    ) -> Result<Option<DescribeQuorumResponse>, Refusal> {
        match self.locate() {
            ControllerLocation::Remote(id, address) => {
                self.while_leader(id, Box::pin(self.send(SendMode::Direct, &address, &request))).await.map(Some)
            }
            ControllerLocation::Local(_) => Ok(None),
            ControllerLocation::Unknown => Err(self.no_active_controller()),
        }
    }

    /// Changes the voter set. If this node is the leader, applies `change` and returns `None`. Otherwise sends
    /// `request` to the leader. `code` extracts the error code of a response.
    ///
    /// # Errors
    /// The leader's error, or NOT_CONTROLLER if no leader was available in time.
    pub(crate) async fn change_voters<R: Request + Clone>(
        &self,
        request: R,
        change: VoterChange,
        code: impl Fn(&R::Response) -> i16,
    ) -> Result<Option<R::Response>, Refusal> {
        if let ControllerLocation::Local(_) = self.locate() {
            let changed = self.quorum().change_voters(change).await;
            return changed.map(|()| None).map_err(|e| Refusal::new(e.code, e.message));
        }
        let handle_local = |_: Controller, _: R| -> super::Deciding<R::Response> {
            // This node became the leader in the meantime. The next attempt handles the change locally.
            Box::pin(async { Err(Refusal::bare(ErrorCode::NotController)) })
        };
        self.send_with_retries(SendMode::Direct, NO_RETRY, request, handle_local, code)
            .await
            .map(|done| Some(done.answer))
    }
}

impl AlterPartitions for ControllerLink {
    fn alter_partition(&self, request: AlterPartitionRequest) -> AlterReply<'_> {
        Box::pin(self.send_alter_partition(request))
    }
}

fn legacy_request(changes: Vec<AlterConfigs>, validate_only: bool) -> AlterConfigsRequest {
    let resource = |change: AlterConfigs| alter_configs::AlterConfigsResource {
        resource_type: change.resource.kind.code(),
        resource_name: change.resource.name.to_string(),
        configs: change
            .edits
            .into_iter()
            .map(|edit| alter_configs::AlterableConfig { name: edit.name, value: edit.value })
            .collect(),
    };
    AlterConfigsRequest { resources: changes.into_iter().map(resource).collect(), validate_only }
}

fn incremental_request(changes: Vec<AlterConfigs>, validate_only: bool) -> IncrementalAlterConfigsRequest {
    let code = |op: ConfigOp| match op {
        ConfigOp::Set => 0,
        ConfigOp::Delete => 1,
        ConfigOp::Append => 2,
        ConfigOp::Subtract => 3,
    };
    let resource = |change: AlterConfigs| incremental_alter_configs::AlterConfigsResource {
        resource_type: change.resource.kind.code(),
        resource_name: change.resource.name.to_string(),
        configs: change
            .edits
            .into_iter()
            .map(|edit| incremental_alter_configs::AlterableConfig {
                name: edit.name,
                config_operation: code(edit.op),
                value: edit.value,
            })
            .collect(),
    };
    IncrementalAlterConfigsRequest { resources: changes.into_iter().map(resource).collect(), validate_only }
}
