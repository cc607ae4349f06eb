//! Envelope (58) between brokers, for requests from a client that authenticated with another broker's admin daemon.
//!
//! The inner request passes through the same pipeline as if the client had authenticated here, so every broker applies
//! the same authorization. This module therefore depends on `pipeline`, whose API table refers back to it.

use std::io;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;

use super::call::{Call, ConnectionState, Dispatched, Reply, Service, close, later};
use super::log_limit::limited;
use super::pipeline::{CompletedRequest, Session};
use super::response::{Chunk, Response};
use crate::runtime::broker::Broker;
use crate::runtime::cluster::controller_link::sender;
use crate::runtime::partitions::replicas::Replicas;
use logbus_log::FileSlice;
use logbus_model::ErrorCode;
use logbus_model::acl::{Operation, ResourceType};
use logbus_state::access::CLUSTER;
use logbus_wire::api::ApiKey;
use logbus_wire::codec::Reader;
use logbus_wire::messages::envelope::{EnvelopeRequest, EnvelopeResponse};

/// Handles Envelope from other brokers. For any other client it closes the connection, as Kafka does for this API key.
pub(super) fn serve(service: &mut Service, call: Call, input: Reader, connection: ConnectionState<'_>) -> Dispatched {
    let broker = &service.broker;
    let is_inter_broker = broker.config.inter_broker_listener_name() == *call.origin.listener;
    if !is_inter_broker || !broker.allows(&call.origin, Operation::ClusterAction, ResourceType::Cluster, CLUSTER) {
        return close(format!("API key {} is not supported", call.key.code()));
    }
    // The inner request counts for its own client, so this connection must not count as a client too.
    connection.meter.mark_replication();
    later(service, call, input, handle)
}

/// Serves the inner request as if its client had sent it to this listener.
pub(super) async fn handle(broker: Arc<Broker>, call: Call, envelope: EnvelopeRequest) -> EnvelopeResponse {
    let refused = |cause: &dyn std::fmt::Display| {
        limited!(warn, "rejected an Envelope request from another broker: {cause}");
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
    let listener = Arc::clone(&call.origin.listener);
    let peer = SocketAddr::new(client, 0);
    let mut session = Session::authenticated(Arc::clone(&broker), listener, peer, principal);
    let (reply, throttle_time) = dispatch_and_wait(&mut session, envelope.request_data).await;
    // Apply the throttle time here, because the client's next request may go to another broker.
    tokio::time::sleep(throttle_time).await;
    match reply {
        Reply::Send(response) | Reply::Exempt(response) | Reply::Held(Some(response), _) => {
            match response_bytes(response, &broker.replicas).await {
                // Skip the length prefix.
                Ok(bytes) => EnvelopeResponse { response_data: Some(bytes.slice(4..)), error_code: 0 },
                Err(e) => refused(&e),
            }
        }
        Reply::Nothing | Reply::Held(None, _) => EnvelopeResponse { response_data: None, error_code: 0 },
        Reply::Close(reason) => refused(&reason),
        Reply::Last(_) => refused(&"the client is not authenticated"),
    }
}

/// Dispatches one frame and waits for its reply, for callers that do not pipeline requests. Also returns the throttle
/// time.
pub(crate) async fn dispatch_and_wait(session: &mut Session, frame: Bytes) -> (Reply, Duration) {
    let word = |at: usize| frame.get(at..at + 2).map_or(0, |two| i16::from_be_bytes([two[0], two[1]]));
    let key = word(0);
    let version = word(2);
    let began = Instant::now();
    let mut dispatched = session.dispatch(frame);
    let time = began.elapsed();
    let mut reply = loop {
        match dispatched {
            Dispatched::Now(reply) => break reply,
            Dispatched::Later(future) => break session.counted(future).await,
            Dispatched::First(work) => dispatched = work.await,
        }
    };
    let has_quotas = session.has_quotas();
    let ms = if has_quotas { session.apply_quotas(CompletedRequest { key, version, time }, &mut reply) } else { 0 };
    session.count_reply(&reply);
    (reply, Duration::from_millis(ms.into()))
}

/// Returns a response as contiguous bytes, including its length prefix.
async fn response_bytes(response: Response, replicas: &Arc<Replicas>) -> io::Result<Bytes> {
    let mut bytes = Vec::with_capacity(response.len());
    for chunk in response.chunks {
        bytes.extend_from_slice(&chunk_bytes(chunk, replicas).await?);
    }
    Ok(bytes.into())
}

/// Returns the bytes of a response chunk.
///
/// # Errors
/// Returns an error if a log segment cannot be read, or is corrupt.
pub(crate) async fn chunk_bytes(chunk: Chunk, replicas: &Arc<Replicas>) -> io::Result<Bytes> {
    match chunk {
        Chunk::Bytes(bytes) => Ok(bytes),
        // The range may not be in the page cache, so keep the read off the async workers.
        Chunk::File(slice) => {
            let replicas = Arc::clone(replicas);
            logbus_tasks::spawn_blocking(move || read_range(&slice, &replicas)).await?
        }
    }
}

/// Verifies a range if necessary, and copies it. This may block on the disk.
fn read_range(slice: &FileSlice, replicas: &Replicas) -> io::Result<Bytes> {
    let mut unchecked = if slice.is_unchecked() { Some(slice.clone()) } else { None };
    while let Some(range) = unchecked {
        let verified = range.verify(Path::new("")).inspect_err(|_| replicas.report_invalid_range(&range));
        (_, unchecked) = range.split(verified.map_err(io::Error::other)?);
    }

    let mut bytes = vec![0; slice.len];
    slice.read_exact_at(&mut bytes, 0).map(|()| bytes.into())
}
