//! ElectLeaders (43), which is forwarded to the controller.

use std::sync::Arc;

use super::call::Call;
use super::refusals::Refusable as _;
use crate::runtime::broker::Broker;
use logbus_wire::messages::elect_leaders::{ElectLeadersRequest, ElectLeadersResponse};

/// Handles ElectLeaders.
pub(crate) async fn elect(broker: Arc<Broker>, call: Call, request: ElectLeadersRequest) -> ElectLeadersResponse {
    let done = broker.controller.forward(&call.origin, request.clone()).await;
    done.map_or_else(|refusal| request.refused(&refusal), |done| done.answer)
}
