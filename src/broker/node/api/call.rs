//! Types shared by all handlers: the request context, the connection's services and the outcome of a request.

use std::any::Any;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;

use bytes::Bytes;

use super::changes::{PendingAudit, begin_audit};
use super::response::{Body, Response};
use crate::runtime::broker::Broker;
use crate::runtime::cluster::controller::HeartbeatGuard;
use crate::runtime::monitoring::clients::Meter;
use crate::runtime::partitions::fetch_sessions::LastSession;
use crate::runtime::security::origin::Origin;
use crate::runtime::support::request_timer::RequestTimer;
use crate::runtime::support::response_cache::CacheKey;
use logbus_wire::api::ApiKey;
use logbus_wire::codec::{DecodeError, Reader};
use logbus_wire::schema::{Message, Request};

/// The outcome of a request.
#[derive(Debug)]
pub enum Reply {
    /// A response to send.
    Send(Response),
    /// A response to another broker, exempt from quotas.
    Exempt(Response),
    /// A response, if the request expects one, and the throttle time in milliseconds imposed by a byte-rate quota.
    Held(Option<Response>, u32),
    /// The request expects no response (acks=0).
    Nothing,
    /// Close the connection, for the given reason.
    Close(String),
    /// Send the response, if any, and then close the connection. The reason has already been logged.
    Last(Option<Response>),
}

/// The outcome of a request, or a future that produces it.
pub enum Dispatched {
    /// The outcome is ready.
    Now(Reply),
    /// The outcome is pending. No work starts until the future is polled, and futures are polled in request order.
    Later(Pin<Box<dyn Future<Output = Reply> + Send>>),
    /// Work that must finish before any later request on the connection is dispatched.
    First(Pin<Box<dyn Future<Output = Dispatched> + Send>>),
}

/// The header fields and origin of a request. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Call {
    /// The API.
    pub key: ApiKey,
    /// The API version.
    pub version: i16,
    /// The correlation id to echo in the response.
    pub correlation_id: i32,
    /// The client that sent the request.
    pub origin: Arc<Origin>,
}

impl Call {
    /// Returns the response cache key: the parts of the request that the response depends on.
    pub(crate) fn cache_key(&self, body: Bytes) -> CacheKey {
        CacheKey { api: self.key, version: self.version, listener: Arc::clone(&self.origin.listener), body }
    }
}

/// The per-connection state that handlers use.
#[derive(Debug)]
pub struct Service {
    /// The broker.
    pub broker: Arc<Broker>,
    /// Set if the connection carries a broker's heartbeats.
    pub lifeline: Option<HeartbeatGuard>,
}

/// The state of a connection that only the handlers of records use.
#[derive(Debug)]
pub(crate) struct ConnectionState<'a> {
    pub(crate) meter: &'a Arc<Meter>,
    pub(crate) timer: &'a Arc<RequestTimer>,
    pub(crate) fetch_session: &'a mut LastSession,
}

/// Closes the connection.
pub(crate) fn close(reason: String) -> Dispatched {
    Dispatched::Now(Reply::Close(reason))
}

/// Closes the connection of a client that uses an API version outside the supported range.
pub(super) fn unsupported_version(key: ApiKey, version: i16) -> Dispatched {
    let (min, max) = key.versions().into_inner();
    let advice =
        if version < min { "upgrade the client" } else { "let the client negotiate versions with ApiVersions" };
    close(format!("version {version} of {key} is not supported (supported: {min} to {max}); {advice}"))
}

/// Responds immediately with a message.
pub(crate) fn now<M: Message>(call: &Call, message: &M) -> Dispatched {
    Dispatched::Now(Reply::Send(Response::encode(message, call.key, call.version, call.correlation_id)))
}

/// Decodes the request body and passes it to `serve`. Closes the connection if the body is malformed.
pub(crate) fn decoded<R: Request>(call: &Call, mut input: Reader, serve: impl FnOnce(R) -> Dispatched) -> Dispatched {
    match R::read(&mut input, call.version) {
        Ok(request) => serve(request),
        Err(error) => malformed(call, error),
    }
}

#[cold]
fn malformed(call: &Call, error: DecodeError) -> Dispatched {
    close(format!("{} version {}: {error}", call.key, call.version))
}

/// Decodes the request body and responds when the handler's future completes.
pub fn later<R, F, Fut>(service: &Service, call: Call, mut input: Reader, handler: F) -> Dispatched
where
    R: Request + Send + 'static,
    F: FnOnce(Arc<Broker>, Call, R) -> Fut + Send + 'static,
    Fut: Future<Output = R::Response> + Send + 'static,
{
    match R::read(&mut input, call.version) {
        Ok(request) => respond_later(service, call, request, handler),
        Err(error) => malformed(&call, error),
    }
}

/// Responds to a decoded request when the handler's future completes.
pub(crate) fn respond_later<R, F, Fut>(service: &Service, call: Call, request: R, handler: F) -> Dispatched
where
    R: Request + Send + 'static,
    F: FnOnce(Arc<Broker>, Call, R) -> Fut + Send + 'static,
    Fut: Future<Output = R::Response> + Send + 'static,
{
    let broker = Arc::clone(&service.broker);
    let responder = Responder::new(&broker, &call, &request);
    Dispatched::Later(Box::pin(async move {
        let response = handler(broker, call, request).await;
        responder.finish(&response)
    }))
}

/// The part of [`respond_later`] that is compiled once for all requests.
struct Responder {
    key: ApiKey,
    version: i16,
    correlation_id: i32,
    audit: Option<PendingAudit>,
}

impl Responder {
    fn new(broker: &Broker, call: &Call, request: &dyn Any) -> Responder {
        let audit = begin_audit(broker, call, request);
        Responder { key: call.key, version: call.version, correlation_id: call.correlation_id, audit }
    }

    fn finish(self, response: &dyn AuditedBody) -> Reply {
        if let Some(audit) = self.audit {
            audit.finish(response);
        }
        Reply::Send(Response::encode_body(response, self.key, self.version, self.correlation_id))
    }
}

/// A response that can be both audited and encoded.
trait AuditedBody: Any + Body {}

impl<M: Any + Body> AuditedBody for M {}
