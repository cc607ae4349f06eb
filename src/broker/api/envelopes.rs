//! Envelope (58): what clients asked of other brokers, to be decided by this node's controller.
//!
//! It and `table` name each other: an envelope has a row there, and so has the request inside it.

use std::future::Future;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;

use super::call::{Answer, Call, Dispatched};
use super::log_limit::limited;
use super::refusals::Refuse;
use super::response::Chunk;
use super::screening::{Screened, Screening, screen};
use super::table::Api;
use crate::runtime::access::Rights;
use crate::runtime::broker::Broker;
use crate::runtime::controller::Controller;
use crate::runtime::controller_link::{Enveloped, Forwarded};
use crate::runtime::origin::Origin;
use logbus_model::{ErrorCode, Principal};
use logbus_state::metadata::MetadataImage;
use logbus_wire::api::ApiKey;
use logbus_wire::messages::envelope::{EnvelopeRequest, EnvelopeResponse};
use logbus_wire::schema::Request;

type Deciding = Pin<Box<dyn Future<Output = EnvelopeResponse> + Send>>;

/// Has a controller decide a request for somebody, and puts the answer into an envelope again.
pub type Decide = fn(Controller, Enveloped, Asker) -> Deciding;

/// Who asked another broker, as this node's controller judges him.
pub struct Asker {
    rights: Rights,
    image: Arc<MetadataImage>,
}

fn refused(code: ErrorCode) -> EnvelopeResponse {
    EnvelopeResponse { response_data: None, error_code: code.code() }
}

/// Serves Envelope. That this node's controller is not the active one is said of the envelope, so that the broker which
/// sent it looks for another. `forwarded` knows what may be in one.
pub async fn serve(
    broker: Arc<Broker>,
    call: Call,
    request: EnvelopeRequest,
    forwarded: fn(ApiKey) -> Option<&'static Api>,
) -> EnvelopeResponse {
    let Some(controller) = broker.controller.local().cloned() else { return refused(ErrorCode::NotController) };
    let enveloped = match Enveloped::open(&request) {
        Ok(enveloped) => enveloped,
        Err(e) => {
            limited!(warn, "an envelope was refused: {e}");
            return refused(ErrorCode::InvalidRequest);
        }
    };
    let Some((api, decide)) = forwarded(enveloped.key).and_then(|api| Some((api, api.decide?))) else {
        limited!(warn, key = %enveloped.key, "an envelope holds a request that is not forwarded");
        return refused(ErrorCode::InvalidRequest);
    };
    let image = broker.metadata.image();
    let rights = if broker.access.is_on() {
        let (principal, peer) = (enveloped.principal.clone(), SocketAddr::new(enveloped.client, 0));
        let (asked, client_id) = (Some(enveloped.key), None);
        let origin =
            Arc::new(Origin { principal, peer, client_id, is_own: false, api: asked, ..(*call.origin).clone() });
        let rights = broker.access.rights(&image, &origin);
        if let Some(refuse) = api.cluster_denial(&rights) {
            return refused_inside(enveloped, origin, refuse);
        }
        rights
    } else {
        Rights::ALL
    };
    decide(controller, enveloped, Asker { rights, image }).await
}

/// Refuses a request, in words that its client gets as they are.
fn refused_inside(enveloped: Enveloped, origin: Arc<Origin>, refuse: Refuse) -> EnvelopeResponse {
    let Enveloped { key, version, correlation_id, .. } = enveloped;
    let call = Call { key, version, correlation_id, origin };
    match refuse(&call, enveloped.body) {
        Dispatched::Now(Answer::Send(response)) => match response.chunks.first() {
            // Behind the length.
            Some(Chunk::Bytes(bytes)) => EnvelopeResponse { response_data: Some(bytes.slice(4..)), error_code: 0 },
            _ => refused(ErrorCode::ClusterAuthorizationFailed),
        },
        _ => refused(ErrorCode::ClusterAuthorizationFailed),
    }
}

/// Decides a request that needs one operation on the cluster, which [`serve`] has authorized.
pub fn decide_whole<R: Forwarded<Response: Send> + Send>(
    controller: Controller,
    enveloped: Enveloped,
    asker: Asker,
) -> Deciding {
    decide::<R>(controller, enveloped, asker, |_, _, _, _| Screening::Allowed)
}

/// Decides the authorized entries of a request.
pub fn decide_screened<R: Screened<Response: Send>>(
    controller: Controller,
    enveloped: Enveloped,
    asker: Asker,
) -> Deciding {
    decide::<R>(controller, enveloped, asker, screen::<R>)
}

type Screen<R> = fn(&mut R, &Principal, &Rights, &MetadataImage) -> Screening<<R as Request>::Response>;

fn decide<R: Forwarded<Response: Send> + Send>(
    controller: Controller,
    mut enveloped: Enveloped,
    asker: Asker,
    screen: Screen<R>,
) -> Deciding {
    Box::pin(async move {
        let mut request = match R::read(&mut enveloped.body, enveloped.version) {
            Ok(request) => request,
            Err(e) => {
                limited!(warn, key = %enveloped.key, "an envelope holds a malformed request: {e}");
                return refused(ErrorCode::InvalidRequest);
            }
        };
        let screening = screen(&mut request, &enveloped.principal, &asker.rights, &asker.image);
        let requester = enveloped.requester();
        match screening.run(|| request.decide_for(controller, &requester)).await {
            Ok(done) => enveloped.answer(&done.answer),
            Err(refusal) => refused(refusal.code),
        }
    })
}
