//! Broker epoch validation.

use super::decision::Refusal;
use crate::metadata::{BrokerRegistration, MetadataImage};
use logbus_model::{BrokerId, ErrorCode};

pub(super) fn check_epoch(image: &MetadataImage, id: BrokerId, epoch: i64) -> Result<&BrokerRegistration, Refusal> {
    let broker = image.broker(id).ok_or_else(|| {
        Refusal::new(ErrorCode::StaleBrokerEpoch, format!("No broker registration found for broker id {id}"))
    })?;
    if broker.epoch != epoch {
        let text = format!("Expected broker epoch {}, but got broker epoch {epoch}", broker.epoch);
        return Err(Refusal::new(ErrorCode::StaleBrokerEpoch, text));
    }
    Ok(broker)
}
