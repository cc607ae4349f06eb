//! Envelope (58) between brokers, for requests from a client that authenticated with another broker's admin daemon.
//!
//! The inner request passes through the same pipeline as if the client had authenticated here, so every broker applies
//! the same authorization. This module therefore depends on `pipeline`, whose API table refers back to it.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;

use super::call::{Answer, Call, Dispatched, Service, close, later};
use super::gate::{Session, Worked};
use super::log_limit::limited;
use super::response::{Chunk, Response};
use crate::runtime::broker::Broker;
use crate::runtime::controller_link::sender;
use logbus_model::ErrorCode;
use logbus_model::acl::{Operation, ResourceType};
use logbus_state::access::CLUSTER;
use logbus_wire::api::ApiKey;
use logbus_wire::codec::Reader;
use logbus_wire::messages::envelope::{EnvelopeRequest, EnvelopeResponse};

/// Handles Envelope from other brokers. For any other client it closes the connection, as Kafka does for this API key.
pub(super) fn serve(service: &mut Service, call: Call, input: Reader) -> Dispatched {
    let broker = &service.broker;
    let is_brokers_own = broker.config.inter_broker_listener_name() == *call.origin.listener;
    if !is_brokers_own || !broker.allows(&call.origin, Operation::ClusterAction, ResourceType::Cluster, CLUSTER) {
        return close(format!("API key {} is not supported", call.key.code()));
    }
    later(service, call, input, answer)
}

async fn answer(broker: Arc<Broker>, call: Call, envelope: EnvelopeRequest) -> EnvelopeResponse {
    let refused = |why: &dyn std::fmt::Display| {
        limited!(warn, "rejected an Envelope request from another broker: {why}");
        EnvelopeResponse { response_data: None, error_code: ErrorCode::InvalidRequest.code() }
    };
    let (principal, client) = match sender(&envelope) {
        Ok(sender) => sender,
        Err(e) => return refused(&e),
    };
    if envelope.request_data.starts_with(&ApiKey::Envelope.code().to_be_bytes()) {
        return refused(&"envelopes cannot be nested");
    }
    // Without an authorizer brokers and clients are indistinguishable, so ignore the claimed principal to prevent
    // impersonation.
    let principal = if broker.access.is_on() { principal } else { call.origin.principal.clone() };
    let (listener, peer) = (Arc::clone(&call.origin.listener), SocketAddr::new(client, 0));
    let mut session = Session::known(broker, listener, peer, principal);
    let (answer, pause) = served(&mut session, envelope.request_data).await;
    // Apply the throttle time here, because the client's next request may go to another broker.
    tokio::time::sleep(pause).await;
    match answer {
        Answer::Send(response) | Answer::Exempt(response) | Answer::Held(Some(response), _) => {
            match whole(response).await {
                // Skip the length prefix.
                Ok(bytes) => EnvelopeResponse { response_data: Some(bytes.slice(4..)), error_code: 0 },
                Err(e) => refused(&e),
            }
        }
        Answer::Nothing | Answer::Held(None, _) => EnvelopeResponse { response_data: None, error_code: 0 },
        Answer::Close(reason) => refused(&reason),
        Answer::Last(_) => refused(&"the client is not authenticated"),
    }
}

/// Dispatches one frame and waits for its reply, for callers that do not pipeline requests. Also returns the throttle
/// time.
pub async fn served(session: &mut Session, frame: Bytes) -> (Answer, Duration) {
    let word = |at: usize| frame.get(at..at + 2).map_or(0, |two| i16::from_be_bytes([two[0], two[1]]));
    let (key, version, began) = (word(0), word(2), Instant::now());
    let mut dispatched = session.dispatch(frame);
    let time = began.elapsed();
    let mut answer = loop {
        match dispatched {
            Dispatched::Now(answer) => break answer,
            Dispatched::Later(answering) => break session.counted(answering).await,
            Dispatched::First(work) => dispatched = work.await,
        }
    };
    let has_quotas = session.has_quotas();
    let ms = if has_quotas { session.pause_after(Worked { key, version, time }, &mut answer) } else { 0 };
    (answer, Duration::from_millis(ms.into()))
}

/// Returns a response as contiguous bytes, including its length prefix.
async fn whole(response: Response) -> io::Result<Bytes> {
    let mut bytes = Vec::with_capacity(response.len());
    for chunk in response.chunks {
        bytes.extend_from_slice(&bytes_of(chunk).await?);
    }
    Ok(bytes.into())
}

/// Returns the bytes of a response chunk.
///
/// # Errors
/// Returns an error if a log segment cannot be read.
pub async fn bytes_of(chunk: Chunk) -> io::Result<Bytes> {
    match chunk {
        Chunk::Bytes(bytes) => Ok(bytes),
        // The range may not be in the page cache, so keep the read off the async workers.
        Chunk::File(slice) => {
            let read = move || {
                let mut bytes = vec![0; slice.len];
                slice.read_exact_at(&mut bytes, 0).map(|()| bytes.into())
            };
            tokio::task::spawn_blocking(read).await?
        }
    }
}
