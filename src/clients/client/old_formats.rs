//! Converts the old message formats (magic 0 and 1) in Fetch and ShareFetch responses, so that every reader of this
//! client sees only batches of magic 2.

use std::any::Any;

use logbus_model::ErrorCode;
use logbus_wire::legacy::upconvert;
use logbus_wire::messages::fetch::{FetchRequest, FetchResponse};
use logbus_wire::messages::share_fetch::ShareFetchResponse;

/// The replica ID of an ordinary consumer.
const CONSUMER: i32 = -1;

/// Converts the records of a response, if it has any. Followers and replica verification get the stored bytes.
///
/// An invalid message becomes CORRUPT_MESSAGE for its partition, as when a broker finds one.
pub(super) fn convert(request: &dyn Any, response: &mut dyn Any) {
    if let Some(response) = response.downcast_mut::<ShareFetchResponse>() {
        convert_share_fetch(response);
    } else if let (Some(request), Some(response)) = (request.downcast_ref::<FetchRequest>(), response.downcast_mut())
        && request.replica_id == CONSUMER
        && request.replica_state.replica_id == CONSUMER
    {
        convert_fetch(response);
    }
}

fn convert_fetch(response: &mut FetchResponse) {
    for partition in response.responses.iter_mut().flat_map(|topic| &mut topic.partitions) {
        let Some(converted) = partition.records.as_deref().and_then(upconvert) else { continue };
        // The valid records come first. The next fetch starts at the invalid message, and fails.
        if converted.error.is_some() && converted.bytes.is_empty() {
            partition.error_code = ErrorCode::CorruptMessage.code();
        }
        partition.records = Some(converted.bytes.into());
    }
}

fn convert_share_fetch(response: &mut ShareFetchResponse) {
    for partition in response.responses.iter_mut().flat_map(|topic| &mut topic.partitions) {
        let Some(converted) = upconvert(&partition.records) else { continue };
        // An acquired offset without a record would be acknowledged as a gap, so a part is not delivered.
        if let Some((offset, error)) = converted.error {
            partition.error_code = ErrorCode::CorruptMessage.code();
            partition.error_message = Some(format!("at offset {}: {error}", offset.0));
        }
        partition.records = converted.bytes.into();
    }
}

#[cfg(test)]
mod tests;
