//! UnregisterBroker (64) and UnregisterController (94), which are forwarded to the controller.

use std::sync::Arc;

use super::call::Call;
use super::refusals::Refusable as _;
use crate::runtime::broker::Broker;
use logbus_wire::messages::unregister_broker::{UnregisterBrokerRequest, UnregisterBrokerResponse};
use logbus_wire::messages::unregister_controller::{UnregisterControllerRequest, UnregisterControllerResponse};

/// Handles UnregisterBroker.
pub(crate) async fn unregister(
    broker: Arc<Broker>,
    call: Call,
    request: UnregisterBrokerRequest,
) -> UnregisterBrokerResponse {
    let done = broker.controller.forward(&call.origin, request.clone()).await;
    done.map_or_else(|refusal| request.refused(&refusal), |done| done.answer)
}

/// Handles UnregisterController.
pub(crate) async fn unregister_controller(
    broker: Arc<Broker>,
    call: Call,
    request: UnregisterControllerRequest,
) -> UnregisterControllerResponse {
    let done = broker.controller.forward(&call.origin, request.clone()).await;
    done.map_or_else(|refusal| request.refused(&refusal), |done| done.answer)
}
