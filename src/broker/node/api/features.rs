//! UpdateFeatures (57), which is forwarded to the controller.

use std::sync::Arc;

use super::call::Call;
use super::refusals::Refusable as _;
use crate::runtime::broker::Broker;
use logbus_wire::messages::update_features::{UpdateFeaturesRequest, UpdateFeaturesResponse};

/// Handles UpdateFeatures.
pub(crate) async fn update(broker: Arc<Broker>, call: Call, request: UpdateFeaturesRequest) -> UpdateFeaturesResponse {
    let done = broker.controller.forward_in(call.version, &call.origin, request.clone()).await;
    let mut response = done.map_or_else(|refusal| request.refused(&refusal), |done| done.answer);
    // A Kafka 3.9 controller reports errors only per feature, and version 2 has no field for those.
    if call.version >= 2
        && response.error_code == 0
        && let Some(failed) = response.results.iter().find(|result| result.error_code != 0)
    {
        (response.error_code, response.error_message) = (failed.error_code, failed.error_message.clone());
    }
    response
}
