//! The vocabulary of the table: a request, what its handler works with, and what becomes of it.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;

use bytes::Bytes;

use super::changes;
use super::response::Response;
use crate::runtime::broker::Broker;
use crate::runtime::controller::Lifeline;
use crate::runtime::origin::Origin;
use crate::runtime::response_cache::Question;
use logbus_wire::api::ApiKey;
use logbus_wire::codec::Reader;
use logbus_wire::schema::{Message, Request};

/// What becomes of a request.
#[derive(Debug)]
pub enum Answer {
    /// Bytes to send.
    Send(Response),
    /// Bytes for another broker, which no quota holds back.
    Exempt(Response),
    /// Bytes to send, if the request wants an answer. A quota of bytes asks its client for a pause of so many milliseconds.
    Held(Option<Response>, u32),
    /// The request wants no answer (acks=0).
    Nothing,
    /// The connection must end, for this reason.
    Close(String),
    /// The connection must end once this is sent, if there is anything to say. Whoever decided it has said why in the log.
    Last(Option<Response>),
}

/// An answer, or the work that leads to it.
pub enum Dispatched {
    /// It is here.
    Now(Answer),
    /// It comes. Nothing is done before the future is polled, and that happens in the order of the requests.
    Later(Pin<Box<dyn Future<Output = Answer> + Send>>),
    /// There is work that no later request of the connection may overtake; what becomes of the request is known then.
    First(Pin<Box<dyn Future<Output = Dispatched> + Send>>),
}

/// The facts about a request that handlers need beside its body. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Call {
    /// The API.
    pub key: ApiKey,
    /// Its version.
    pub version: i16,
    /// What the answer repeats.
    pub correlation_id: i32,
    /// Who asks.
    pub origin: Arc<Origin>,
}

impl Call {
    /// The request as far as its answer depends on it.
    pub fn question(&self, body: Bytes) -> Question {
        Question { api: self.key, version: self.version, listener: Arc::clone(&self.origin.listener), body }
    }
}

/// What the requests of a connection are served with.
#[derive(Debug)]
pub struct Service {
    /// The broker.
    pub broker: Arc<Broker>,
    /// When a broker's heartbeats come through the connection.
    pub lifeline: Option<Lifeline>,
}

/// Ends the connection.
pub fn close(reason: String) -> Dispatched {
    Dispatched::Now(Answer::Close(reason))
}

/// Closes the connection of a client that uses an API version outside the supported range.
pub(super) fn unsupported_version(key: ApiKey, version: i16) -> Dispatched {
    let (min, max) = key.versions().into_inner();
    let advice =
        if version < min { "upgrade the client" } else { "let the client negotiate versions with ApiVersions" };
    close(format!("version {version} of {key} is not served (supported: {min} to {max}); {advice}"))
}

/// Answers with a message that is there.
pub fn now<M: Message>(call: &Call, message: &M) -> Dispatched {
    Dispatched::Now(Answer::Send(Response::encode(message, call.key, call.version, call.correlation_id)))
}

/// Decodes the body, and closes the connection of a client that sent another thing.
pub fn decoded<R: Request>(call: &Call, mut input: Reader, serve: impl FnOnce(R) -> Dispatched) -> Dispatched {
    match R::read(&mut input, call.version) {
        Ok(request) => serve(request),
        Err(e) => close(format!("{} version {}: {e}", call.key, call.version)),
    }
}

/// Decodes the body and answers when the handler's future is done.
pub fn later<R, F, Fut>(service: &Service, call: Call, input: Reader, handler: F) -> Dispatched
where
    R: Request + Send + 'static,
    F: FnOnce(Arc<Broker>, Call, R) -> Fut + Send + 'static,
    Fut: Future<Output = R::Response> + Send + 'static,
{
    decoded::<R>(&call.clone(), input, |request| answer_later(service, call, request, handler))
}

/// Answers a request when the handler's future is done.
pub fn answer_later<R, F, Fut>(service: &Service, call: Call, request: R, handler: F) -> Dispatched
where
    R: Request + Send + 'static,
    F: FnOnce(Arc<Broker>, Call, R) -> Fut + Send + 'static,
    Fut: Future<Output = R::Response> + Send + 'static,
{
    let broker = Arc::clone(&service.broker);
    let watch = changes::watch(&broker, &call, &request);
    Dispatched::Later(Box::pin(async move {
        let (key, version, correlation_id) = (call.key, call.version, call.correlation_id);
        let response = handler(broker, call, request).await;
        if let Some(watch) = watch {
            watch.tell(&response);
        }
        Answer::Send(Response::encode(&response, key, version, correlation_id))
    }))
}
