//! Messages between the voters of the metadata quorum, on the controller listener.

use std::sync::Arc;

use bytes::Bytes;
use smallvec::SmallVec;

use super::call::{Dispatched, Reply};
use super::response::{Chunk, Response};
use crate::runtime::broker::Broker;

/// Handles a message from another voter. The response header is only a correlation id.
pub(crate) fn handle(broker: &Arc<Broker>, correlation_id: i32, body: Bytes) -> Dispatched {
    let broker = Arc::clone(broker);
    Dispatched::Later(Box::pin(async move {
        let response = broker.controller.quorum().answer_peer(body).await;
        // The cast is safe: voter responses are only a few bytes long.
        let len = (response.len() + 4) as u32;
        let head = [len.to_be_bytes(), correlation_id.to_be_bytes()].concat();
        let chunks = SmallVec::from([Chunk::Bytes(head.into()), Chunk::Bytes(response)]);
        Reply::Send(Response { chunks, errors: None })
    }))
}
