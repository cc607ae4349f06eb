//! UpdateFeatures (57), which is forwarded to the controller.

use std::sync::Arc;

use super::call::Call;
use super::refusals::Refusable as _;
use crate::runtime::broker::Broker;
use logbus_wire::messages::update_features::{UpdateFeaturesRequest, UpdateFeaturesResponse};

/// Handles UpdateFeatures.
pub async fn update(broker: Arc<Broker>, call: Call, request: UpdateFeaturesRequest) -> UpdateFeaturesResponse {
    let done = broker.controller.forward(&call.origin, request.clone()).await;
    done.map_or_else(|refusal| request.refused(&refusal), |done| done.answer)
}
