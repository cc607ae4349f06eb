//! Envelope (58): client requests that brokers forward to this node's controller.
//!
//! This module and `table` depend on each other, because both Envelope and the request inside it are looked up there.

use std::future::Future;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;

use super::call::{Call, Dispatched, Reply};
use super::log_limit::limited;
use super::on_behalf;
use super::refusals::Refuse;
use super::response::Chunk;
use super::screening::{Screened, Screening, screen};
use super::table::Api;
use crate::runtime::broker::Broker;
use crate::runtime::cluster::controller::Controller;
use crate::runtime::cluster::controller_link::{Enveloped, Forwarded};
use crate::runtime::security::access::Permissions;
use crate::runtime::security::origin::Origin;
use logbus_model::{ErrorCode, Principal};
use logbus_state::metadata::MetadataImage;
use logbus_wire::api::ApiKey;
use logbus_wire::codec::DecodeError;
use logbus_wire::messages::envelope::{EnvelopeRequest, EnvelopeResponse};
use logbus_wire::schema::Request;

type EnvelopeFuture = Pin<Box<dyn Future<Output = EnvelopeResponse> + Send>>;

/// Runs a forwarded request on the controller and wraps the response in an envelope.
pub(crate) type Decide = fn(Controller, Enveloped, ForwardedClient) -> EnvelopeFuture;

/// The permissions of the original client, as evaluated by this controller.
pub struct ForwardedClient {
    permissions: Permissions,
    image: Arc<MetadataImage>,
}

fn envelope_error(code: ErrorCode) -> EnvelopeResponse {
    EnvelopeResponse { response_data: None, error_code: code.code() }
}

/// Handles Envelope. `forwarded` looks up the APIs that may be forwarded.
///
/// If this controller is not active, the error is set on the envelope itself, so that the forwarding broker retries
/// elsewhere.
pub(crate) async fn serve(
    broker: Arc<Broker>,
    call: Call,
    request: EnvelopeRequest,
    forwarded: fn(ApiKey) -> Option<&'static Api>,
) -> EnvelopeResponse {
    let Some(controller) = broker.controller.local().cloned() else { return envelope_error(ErrorCode::NotController) };
    let enveloped = match Enveloped::open(&request) {
        Ok(enveloped) => enveloped,
        Err(e) => {
            limited!(warn, "rejected an invalid Envelope request: {e}");
            return envelope_error(ErrorCode::InvalidRequest);
        }
    };
    let api = forwarded(enveloped.key);
    if api.is_some_and(|api| api.is_for_quorum_leader) {
        if !broker.controller.leadership().borrow().active {
            return envelope_error(ErrorCode::NotController);
        }
        return on_behalf::handle(broker, call, request).await;
    }
    let Some((api, decide)) = api.and_then(|api| Some((api, api.decide?))) else {
        limited!(warn, key = %enveloped.key, "rejected an Envelope request for an API that cannot be forwarded");
        return envelope_error(ErrorCode::InvalidRequest);
    };
    let image = broker.metadata.image();
    let permissions = if broker.access.is_on() {
        let principal = enveloped.principal.clone();
        let peer = SocketAddr::new(enveloped.client, 0);
        let inner_key = Some(enveloped.key);
        let client_id = None;
        let origin =
            Arc::new(Origin { principal, peer, client_id, is_own: false, api: inner_key, ..(*call.origin).clone() });
        let permissions = broker.access.permissions(&image, &origin);
        if let Some(refuse) = api.cluster_denial(&permissions) {
            return reject_inner_request(enveloped, origin, refuse);
        }
        permissions
    } else {
        Permissions::ALL
    };
    decide(controller, enveloped, ForwardedClient { permissions, image }).await
}

/// Rejects the inner request with a response that is relayed unchanged to the client.
fn reject_inner_request(enveloped: Enveloped, origin: Arc<Origin>, refuse: Refuse) -> EnvelopeResponse {
    let Enveloped { key, version, correlation_id, .. } = enveloped;
    let call = Call { key, version, correlation_id, origin };
    match refuse(&call, enveloped.body) {
        Dispatched::Now(Reply::Send(response)) => match response.chunks.first() {
            // Skip the length prefix.
            Some(Chunk::Bytes(bytes)) => EnvelopeResponse { response_data: Some(bytes.slice(4..)), error_code: 0 },
            _ => envelope_error(ErrorCode::ClusterAuthorizationFailed),
        },
        _ => envelope_error(ErrorCode::ClusterAuthorizationFailed),
    }
}

/// Runs a request that requires a single cluster operation, which [`serve`] has already authorized.
pub fn decide_whole<R: Forwarded<Response: Send> + Send>(
    controller: Controller,
    enveloped: Enveloped,
    client: ForwardedClient,
) -> EnvelopeFuture {
    decide::<R>(controller, enveloped, client, |_, _, _, _| Screening::Allowed)
}

/// Runs only the authorized entries of a request.
pub fn decide_screened<R: Screened<Response: Send>>(
    controller: Controller,
    enveloped: Enveloped,
    client: ForwardedClient,
) -> EnvelopeFuture {
    decide::<R>(controller, enveloped, client, screen::<R>)
}

type Screen<R> = fn(&mut R, &Principal, &Permissions, &MetadataImage) -> Screening<<R as Request>::Response>;

fn decide<R: Forwarded<Response: Send> + Send>(
    controller: Controller,
    mut enveloped: Enveloped,
    client: ForwardedClient,
    screen: Screen<R>,
) -> EnvelopeFuture {
    Box::pin(async move {
        let mut request = match R::read(&mut enveloped.body, enveloped.version) {
            Ok(request) => request,
            Err(error) => return malformed_inner_request(enveloped.key, error),
        };
        let screening = screen(&mut request, &enveloped.principal, &client.permissions, &client.image);
        let requester = enveloped.requester();
        match screening.run(|| request.decide_for(controller, &requester)).await {
            Ok(done) => enveloped.answer(&done.answer),
            Err(refusal) => envelope_error(refusal.code),
        }
    })
}

fn malformed_inner_request(key: ApiKey, error: DecodeError) -> EnvelopeResponse {
    limited!(warn, %key, "rejected an Envelope request with a malformed inner request: {error}");
    envelope_error(ErrorCode::InvalidRequest)
}
