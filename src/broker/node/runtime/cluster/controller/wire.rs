//! Conversion of requests from other nodes into controller commands, where the two differ.

use super::{Controller, ControllerReply};
use logbus_model::ErrorCode;
use logbus_state::controller::{AlterConfigs, ConfigEdit, ConfigOp, Refusal, alter_partition, register_controller};
use logbus_state::metadata::{ConfigKind, ConfigResource};
use logbus_wire::messages::alter_configs::{self, AlterConfigsRequest, AlterConfigsResponse};
use logbus_wire::messages::alter_partition::{AlterPartitionRequest, AlterPartitionResponse};
use logbus_wire::messages::incremental_alter_configs::{
    self, IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse,
};
use logbus_wire::records::metadata::RegisterControllerRecord;

/// A config edit from a request: name, operation, value.
type Edit = (String, i8, Option<String>);

fn parse_alteration(kind: i8, name: &str, edits: Vec<Edit>, replace_all: bool) -> Result<AlterConfigs, Refusal> {
    let unknown = |message: String| Refusal::new(ErrorCode::InvalidRequest, message);
    let kind = ConfigKind::from_code(kind).ok_or_else(|| unknown(format!("Unknown resource type {kind}")))?;
    let edits = edits.into_iter().map(|(name, op, value)| {
        let op = ConfigOp::from_code(op).ok_or_else(|| unknown(format!("Unknown operations type {op}")))?;
        if value.is_none() && op != ConfigOp::Delete {
            return Err(unknown(format!("Null value not supported for : {name}")));
        }
        Ok(ConfigEdit { name, op, value })
    });
    let edits = edits.collect::<Result<_, Refusal>>()?;
    Ok(AlterConfigs { resource: ConfigResource::new(kind, name), edits, replace_all })
}

impl Controller {
    /// Applies the alterations that could be parsed, and returns the results in request order.
    async fn alter(
        &self,
        alterations: Vec<Result<AlterConfigs, Refusal>>,
        validate_only: bool,
    ) -> Result<ControllerReply<Vec<Result<(), Refusal>>>, Refusal> {
        let valid = alterations.iter().filter_map(|a| a.as_ref().ok().cloned()).collect();
        let done = self.alter_configs(valid, validate_only).await?;
        let mut results = done.answer.into_iter();
        let outcome = |alteration: Result<AlterConfigs, Refusal>| {
            alteration.and_then(|_| results.next().unwrap_or_else(|| Err(ErrorCode::UnknownServerError.into())))
        };
        Ok(ControllerReply { answer: alterations.into_iter().map(outcome).collect(), offset: done.offset })
    }

    /// Handles AlterPartition.
    ///
    /// # Errors
    /// NOT_CONTROLLER, STALE_BROKER_EPOCH, BROKER_ID_NOT_REGISTERED. Other errors are in the response.
    pub(crate) async fn alter_partition(
        &self,
        request: AlterPartitionRequest,
    ) -> Result<ControllerReply<AlterPartitionResponse>, Refusal> {
        self.execute(move |active, _| alter_partition(&active.ctx(), &request)).await
    }

    /// Writes a controller's registration to the metadata log.
    ///
    /// # Errors
    /// NOT_CONTROLLER.
    pub(crate) async fn register_controller(&self, record: RegisterControllerRecord) -> Result<(), Refusal> {
        let registered = self.execute(move |active, _| {
            if !active.tip.features().registers_controllers() {
                let text = "Controllers cannot register before metadata.version 3.7-IV0.";
                return Err(Refusal::new(ErrorCode::UnsupportedVersion, text));
            }
            Ok(register_controller(record))
        });
        registered.await.map(|done| done.answer)
    }

    /// Handles IncrementalAlterConfigs.
    ///
    /// # Errors
    /// NOT_CONTROLLER. Other errors are in the response.
    pub async fn incremental_alter_configs_request(
        &self,
        request: IncrementalAlterConfigsRequest,
    ) -> Result<ControllerReply<IncrementalAlterConfigsResponse>, Refusal> {
        let resources: Vec<(i8, String)> =
            request.resources.iter().map(|r| (r.resource_type, r.resource_name.clone())).collect();
        let alterations = request.resources.into_iter().map(|r| {
            let edits = r.configs.into_iter().map(|c| (c.name, c.config_operation, c.value)).collect();
            parse_alteration(r.resource_type, &r.resource_name, edits, false)
        });
        let done = self.alter(alterations.collect(), request.validate_only).await?;
        let responses = resources.into_iter().zip(done.answer).map(|((resource_type, resource_name), outcome)| {
            let refusal = outcome.err();
            incremental_alter_configs::AlterConfigsResourceResponse {
                error_code: refusal.as_ref().map_or(0, |r| r.code.code()),
                error_message: refusal.map(|r| r.text()),
                resource_type,
                resource_name,
            }
        });
        let responses = responses.collect();
        let response = IncrementalAlterConfigsResponse { responses, ..IncrementalAlterConfigsResponse::default() };
        Ok(ControllerReply { answer: response, offset: done.offset })
    }

    /// Handles AlterConfigs, which replaces all configs of a resource.
    ///
    /// # Errors
    /// NOT_CONTROLLER. Other errors are in the response.
    pub async fn alter_configs_request(
        &self,
        request: AlterConfigsRequest,
    ) -> Result<ControllerReply<AlterConfigsResponse>, Refusal> {
        let resources: Vec<(i8, String)> =
            request.resources.iter().map(|r| (r.resource_type, r.resource_name.clone())).collect();
        let alterations = request.resources.into_iter().map(|r| {
            let edits = r.configs.into_iter().map(|c| (c.name, 0, c.value)).collect();
            parse_alteration(r.resource_type, &r.resource_name, edits, true)
        });
        let done = self.alter(alterations.collect(), request.validate_only).await?;
        let responses = resources.into_iter().zip(done.answer).map(|((resource_type, resource_name), outcome)| {
            let refusal = outcome.err();
            alter_configs::AlterConfigsResourceResponse {
                error_code: refusal.as_ref().map_or(0, |r| r.code.code()),
                error_message: refusal.map(|r| r.text()),
                resource_type,
                resource_name,
            }
        });
        let responses = responses.collect();
        let response = AlterConfigsResponse { responses, ..AlterConfigsResponse::default() };
        Ok(ControllerReply { answer: response, offset: done.offset })
    }
}
