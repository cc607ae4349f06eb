//! A connection to one broker, with version negotiation and pipelined requests.

mod erased;
mod frames;
mod node_id;
mod reauthentication;
mod setup;
mod steps;
mod versions;

use std::collections::VecDeque;
use std::future::{Future, ready};
use std::ops::RangeInclusive;
use std::sync::atomic::{AtomicI32, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::{Notify, mpsc, oneshot};

pub(crate) use self::erased::{AnyRequest, AnyResponse};
use self::frames::UnexpectedTls;
pub use self::steps::{SetupStep, SetupSteps};
pub use self::versions::BrokerVersions;
use self::versions::max_version_with_topic_names;
use super::config::network::NetworkConfig;
use super::security::{Carrier, TlsFailure};
use super::unresponsive::Probed;
use super::{BoxFuture, ClientConfig, ClientError, Guard, Result, capabilities};
use logbus_route::io_error_text;
use logbus_wire::api::ApiKey;
use logbus_wire::codec::Reader;
use logbus_wire::header::{RequestHeader, read_response_header};
use logbus_wire::messages::api_versions::ApiVersionsRequest;
use logbus_wire::schema::Request;

struct Pending {
    correlation_id: i32,
    reply: oneshot::Sender<Bytes>,
    /// Dropped with the request, which wakes a re-authentication that waits for it.
    on_done: Option<oneshot::Sender<()>>,
}

/// A request that is not sent yet.
struct Outgoing {
    correlation_id: i32,
    bytes: Bytes,
    reply: Reply,
}

/// An encoded request, and an optional notification for when it is written.
struct Frame {
    bytes: Bytes,
    written: Option<oneshot::Sender<()>>,
}

/// A response that is not decoded yet.
#[derive(Clone)]
pub(crate) struct ResponseFrame {
    bytes: Bytes,
    /// The version of the request.
    version: i16,
}

/// The event that completes a request.
enum Reply {
    /// The broker's response.
    Frame(oneshot::Sender<Bytes>),
    /// The write to the socket, for a request that has no response.
    Written(oneshot::Sender<()>),
}

struct Queue {
    frames: mpsc::UnboundedSender<Frame>,
    pending: VecDeque<Pending>,
    closed: Option<String>,
    /// Set if the connection closed because of a TLS error or a TLS mismatch.
    tls: Option<TlsFailure>,
    /// The time at which the client must re-authenticate (KIP-368).
    expires: Option<Instant>,
    /// The requests that wait for a new SASL session. `None` unless [`Connection::keep_authenticated`] is running.
    held: Option<Vec<Outgoing>>,
}

impl Queue {
    fn is_expired(&self) -> bool {
        self.expires.is_some_and(|end| Instant::now() >= end)
    }

    /// Passes a request to the writer, and returns whether that is still running. Both steps happen under one lock, so
    /// that responses are awaited in the order in which the requests are written.
    fn send(&mut self, request: Outgoing) -> bool {
        let Outgoing { correlation_id, bytes, reply } = request;
        let written = match reply {
            Reply::Frame(reply) => {
                self.pending.push_back(Pending { correlation_id, reply, on_done: None });
                None
            }
            Reply::Written(notify) => Some(notify),
        };
        self.frames.send(Frame { bytes, written }).is_ok()
    }

    /// Like [`Queue::send`], but holds the request back while the SASL session is being renewed.
    fn send_or_hold(&mut self, request: Outgoing) -> bool {
        let is_expired = self.is_expired();
        match &mut self.held {
            Some(held) if is_expired => {
                held.push(request);
                true
            }
            _ => self.send(request),
        }
    }
}

struct Shared {
    address: String,
    queue: Mutex<Queue>,
    writer: OnceLock<tokio::task::AbortHandle>,
    on_close: Notify,
    correlation: AtomicI32,
    /// The number of reads that have left a response incomplete.
    partial_reads: AtomicUsize,
    client_id: String,
    request_timeout: Duration,
    guard: Guard,
    network: NetworkConfig,
    /// The config for probing the broker when a response is late. `None` disables probing.
    probe_config: Option<Box<ClientConfig>>,
    /// The latest probe. Its lock lets one late request probe for all.
    last_probe: tokio::sync::Mutex<Option<Probed>>,
    /// The time at which the broker stopped responding, set when the connection is abandoned.
    unresponsive_since: OnceLock<Instant>,
    /// The broker ID that the peer has not contradicted.
    node_id: OnceLock<i32>,
}

impl Shared {
    fn close_with_error(&self, error: &std::io::Error) {
        let failure = match error.get_ref() {
            Some(inner) if inner.is::<UnexpectedTls>() => Some(TlsFailure::IsTls),
            Some(inner) if inner.is::<rustls::Error>() => Some(TlsFailure::of(error)),
            _ => None,
        };
        self.queue.lock().tls = failure;
        self.close(&io_error_text(error));
    }

    fn close(&self, reason: &str) {
        let mut queue = self.queue.lock();
        queue.closed.get_or_insert_with(|| reason.to_owned());
        queue.pending.clear();
        queue.held = None;
        drop(queue);

        // The rest of a large request would take bandwidth from its own retry.
        if let Some(writer) = self.writer.get() {
            writer.abort();
        }
        self.on_close.notify_waiters();
    }
}

/// Aborts the reader task when the last handle is dropped.
struct ReaderTask(tokio::task::AbortHandle);

impl Drop for ReaderTask {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// A handle to a connection. Clones share the connection, which closes when the last clone is dropped.
#[derive(Clone)]
pub struct Connection {
    shared: Arc<Shared>,
    versions: Arc<BrokerVersions>,
    setup_time: Duration,
    opened_at: Instant,
    _reader: Arc<ReaderTask>,
}

impl std::fmt::Debug for Connection {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Connection").field("address", &self.shared.address).finish_non_exhaustive()
    }
}

impl Connection {
    /// Returns the `host:port` that was connected to.
    pub fn address(&self) -> &str {
        &self.shared.address
    }

    /// Returns the API versions that the broker supports.
    pub fn versions(&self) -> &BrokerVersions {
        &self.versions
    }

    /// Returns whether the connection is closed or its SASL session is about to expire.
    pub fn is_closed(&self) -> bool {
        let queue = self.shared.queue.lock();
        let is_expired = queue.held.is_none() && queue.is_expired();
        // The tasks end with their runtime, and a command may use several runtimes in turn.
        is_expired || queue.closed.is_some() || queue.frames.is_closed()
    }

    /// Closes the connection for all of its handles, and fails the requests in flight.
    pub fn close(&self, reason: &str) {
        self.shared.close(reason);
    }

    /// Waits until the connection is closed, and returns the reason.
    pub async fn closed(&self) -> String {
        loop {
            let notified = self.shared.on_close.notified();
            if let Some(reason) = &self.shared.queue.lock().closed {
                return reason.clone();
            }
            notified.await;
        }
    }

    /// Returns how long it took to open the connection.
    pub const fn setup_time(&self) -> Duration {
        self.setup_time
    }

    /// Returns when the connection was established. The broker has responded since then.
    pub const fn opened_at(&self) -> Instant {
        self.opened_at
    }

    /// Returns the correlation ID of the next request, which changes whenever the connection is used.
    pub fn next_correlation_id(&self) -> i32 {
        self.shared.correlation.load(Ordering::Relaxed)
    }

    /// Returns whether a caller is waiting for a response.
    pub fn has_awaited_request(&self) -> bool {
        let queue = self.shared.queue.lock();
        let has_held_request = queue.held.as_ref().is_some_and(|held| !held.is_empty());
        has_held_request || queue.pending.iter().any(|pending| !pending.reply.is_closed())
    }

    /// Returns whether an abandoned request is still in flight. New requests would queue behind it.
    pub fn has_abandoned_request(&self) -> bool {
        self.shared.queue.lock().pending.iter().any(|pending| pending.reply.is_closed())
    }

    /// Returns the version in which this connection sends `R`.
    ///
    /// # Errors
    /// [`ClientError::Unsupported`] if the client and the broker have no version in common.
    pub fn version_of<R: Request>(&self) -> Result<i16> {
        self.common_version(R::KEY, &R::VERSIONS)
    }

    fn common_version(&self, api: ApiKey, client_range: &RangeInclusive<i16>) -> Result<i16> {
        self.versions
            .latest_in(api, client_range, max_version_with_topic_names(api))
            .ok_or_else(|| self.unsupported(api, client_range))
    }

    #[cold]
    fn unsupported(&self, api: ApiKey, client_range: &RangeInclusive<i16>) -> ClientError {
        let span = |versions: &RangeInclusive<i16>| format!("{} to {}", versions.start(), versions.end());
        let broker = self.address().to_owned();
        let detail = match self.versions.ranges.get(&api.code()) {
            Some(broker_range) if broker_range.end() < client_range.start() => {
                capabilities::needs("the API", api, *client_range.start())
            }
            Some(broker_range) => {
                format!(
                    "the broker supports versions {}, and this client supports {}",
                    span(broker_range),
                    span(client_range)
                )
            }
            None => return ClientError::Unsupported { broker, api, detail: None },
        };
        ClientError::Unsupported { broker, api, detail: Some(detail) }
    }

    /// Sends a request in the latest common version and waits for the response.
    ///
    /// # Errors
    /// [`ClientError`] if the request fails. Error codes in the response are left to the caller.
    pub async fn send<R: Request>(&self, request: &R) -> Result<R::Response> {
        let frame = self.exchange_with_probe(request, i16::MAX, self.shared.request_timeout).await;
        self.response_to(request, frame)
    }

    /// Like [`Connection::send`], with a custom timeout for requests that the broker may delay.
    pub async fn send_within<R: Request>(&self, request: &R, timeout: Duration) -> Result<R::Response> {
        let frame = self.exchange_in_latest(request, i16::MAX, timeout).await;
        self.response_to(request, frame)
    }

    /// Sends a request in the given version.
    pub async fn send_in<R: Request>(&self, request: &R, version: i16, timeout: Duration) -> Result<R::Response> {
        let frame = self.exchange(request, version, timeout).await;
        self.response_to(request, frame)
    }

    /// Sends a request that has no response (Produce with acks=0) and waits until it is written. This wait is the only
    /// thing that keeps a sender from filling its memory or exiting before it has sent anything.
    ///
    /// # Errors
    /// [`ClientError`] if the connection is closed.
    pub(crate) async fn send_unanswered<R: Request>(&self, request: &R) -> Result<()> {
        let (notify, written) = oneshot::channel();
        self.enqueue(request, self.version_of::<R>()?, Reply::Written(notify))?;
        written.await.map_err(|_| self.disconnected(R::KEY.name()))
    }

    /// Queues a request that has no response. The caller must limit how many it queues.
    ///
    /// # Errors
    /// [`ClientError`] if the connection is closed.
    pub fn queue_unanswered<R: Request>(&self, request: &R, version: i16) -> Result<()> {
        let (notify, _) = oneshot::channel();
        self.enqueue(request, version, Reply::Written(notify)).map(drop)
    }

    /// Returns the config for probing the broker when a response is late, and the delay before the probe.
    pub(super) fn probe_settings(&self) -> Option<(&ClientConfig, Duration)> {
        let config = self.shared.probe_config.as_deref()?;
        Some((config, config.patience?))
    }

    pub(super) fn last_probe(&self) -> &tokio::sync::Mutex<Option<Probed>> {
        &self.shared.last_probe
    }

    /// Closes the connection to a broker that has been unresponsive since `since`.
    pub(super) fn abandon(&self, since: Instant) {
        let _ = self.shared.unresponsive_since.set(since);
        self.shared.close("the broker stopped responding");
    }

    /// Returns when the broker stopped responding, if the connection was abandoned.
    pub(super) fn unresponsive_since(&self) -> Option<Instant> {
        self.shared.unresponsive_since.get().copied()
    }

    fn response_to<R: Request>(&self, request: &R, frame: Result<ResponseFrame>) -> Result<R::Response> {
        let mut response = R::Response::default();
        self.read_response(request, frame, &mut response)?;
        Ok(response)
    }

    /// Decodes the response to `request`, and converts any records in an old message format.
    pub(super) fn read_response(
        &self,
        request: &dyn AnyRequest,
        frame: Result<ResponseFrame>,
        response: &mut dyn AnyResponse,
    ) -> Result<()> {
        let key = request.api_key();
        self.decode(key, frame?, response)?;
        super::old_formats::convert(request, response);
        if let ApiKey::Metadata | ApiKey::DescribeCluster = key {
            if let Some(origin) = &self.shared.network.origin {
                origin.learn(self.address(), response);
            }
            if let Some(recognition) = &self.shared.guard.recognition {
                recognition.learn(response);
            }
        }
        self.shared.guard.redact(request, response);
        Ok(())
    }

    fn decode(&self, key: ApiKey, frame: ResponseFrame, response: &mut dyn AnyResponse) -> Result<()> {
        let mut reader = Reader::new(frame.bytes);
        read_response_header(&mut reader, key, frame.version)
            .and_then(|_| response.read_body(&mut reader, frame.version))
            .map_err(|source| ClientError::Malformed { broker: self.address().to_owned(), during: key.name(), source })
    }

    fn disconnected(&self, during: &'static str) -> ClientError {
        let reason = self.shared.queue.lock().closed.clone().unwrap_or_else(|| "connection closed".into());
        ClientError::Disconnected { broker: self.address().to_owned(), during, reason }
    }

    /// Sends a body under a non-Kafka API key and returns the response body. This is for traffic between logbus
    /// brokers.
    ///
    /// # Errors
    /// [`ClientError`] if no response arrives within `timeout`, which also closes the connection.
    pub async fn exchange_raw(&self, api_key: i16, version: i16, body: &[u8], timeout: Duration) -> Result<Bytes> {
        let (reply, response) = oneshot::channel();
        let write = |out: &mut Vec<u8>| out.extend_from_slice(body);
        self.enqueue_frame(api_key, "a quorum request", version, &write, Reply::Frame(reply))?;
        let frame = self.await_response("a quorum request", version, response, timeout).await?.bytes;
        // The correlation id was checked when the frame arrived.
        Ok(frame.slice(4.min(frame.len())..))
    }

    /// Like [`Connection::exchange`], in the latest common version up to `cap`.
    pub(super) fn exchange_in_latest(
        &self,
        request: &dyn AnyRequest,
        cap: i16,
        timeout: Duration,
    ) -> BoxFuture<'_, Result<ResponseFrame>> {
        match self.common_version(request.api_key(), &request.client_versions()) {
            Ok(version) => self.exchange(request, version.min(cap), timeout),
            Err(error) => Box::pin(ready(Err(error))),
        }
    }

    /// Queues a request and returns a future for its response.
    fn exchange(
        &self,
        request: &dyn AnyRequest,
        version: i16,
        timeout: Duration,
    ) -> BoxFuture<'_, Result<ResponseFrame>> {
        let (reply, response) = oneshot::channel();
        match self.enqueue(request, version, Reply::Frame(reply)) {
            Ok(()) => self.await_response(request.api_key().name(), version, response, timeout),
            Err(error) => Box::pin(ready(Err(error))),
        }
    }

    /// Waits for a response. The future is boxed so that it is compiled once, not once per request type.
    fn await_response(
        &self,
        what: &'static str,
        version: i16,
        mut response: oneshot::Receiver<Bytes>,
        timeout: Duration,
    ) -> BoxFuture<'_, Result<ResponseFrame>> {
        Box::pin(async move {
            let partial_reads = || self.shared.partial_reads.load(Ordering::Relaxed);
            let outcome = loop {
                let reads_before = partial_reads();
                match tokio::time::timeout(timeout, &mut response).await {
                    // On a slow link, every retry of a large response would time out too.
                    Err(_) if self.shared.network.watches_progress && partial_reads() != reads_before => {}
                    outcome => break outcome,
                }
            };
            match outcome {
                Ok(Ok(bytes)) => Ok(ResponseFrame { bytes, version }),
                Ok(Err(_)) => Err(self.disconnected(what)),
                Err(_) => {
                    // Nothing waits for a late response any more, and a broker this slow is treated as down.
                    self.shared.close("a request timed out");
                    Err(ClientError::TimedOut { what, broker: self.address().to_owned(), after: timeout })
                }
            }
        })
    }

    fn enqueue(&self, request: &dyn AnyRequest, version: i16, reply: Reply) -> Result<()> {
        let key = request.api_key();
        self.shared.guard.check_request(key, request)?;
        self.check_fields_of(request)?;
        let write = |out: &mut Vec<u8>| request.write_body(out, version);
        self.enqueue_frame(key.code(), key.name(), version, &write, reply)
    }

    fn enqueue_frame(
        &self,
        api_key: i16,
        what: &'static str,
        version: i16,
        write: &dyn Fn(&mut Vec<u8>),
        reply: Reply,
    ) -> Result<()> {
        let correlation_id = self.shared.correlation.fetch_add(1, Ordering::Relaxed);
        let bytes = self.encode(api_key, version, correlation_id, write);

        let mut queue = self.shared.queue.lock();
        let is_queued = queue.closed.is_none() && queue.send_or_hold(Outgoing { correlation_id, bytes, reply });
        drop(queue);

        if is_queued { Ok(()) } else { Err(self.disconnected(what)) }
    }

    /// Encodes a request with its length and header.
    fn encode(&self, api_key: i16, version: i16, correlation_id: i32, write: &dyn Fn(&mut Vec<u8>)) -> Bytes {
        let header = RequestHeader {
            api_key,
            api_version: version,
            correlation_id,
            client_id: Some(self.shared.client_id.clone()),
        };
        let mut body = vec![0; 4];
        header.write(&mut body);
        write(&mut body);

        let length = (body.len() - 4) as u32;
        body[..4].copy_from_slice(&length.to_be_bytes());
        body.into()
    }
}

impl Carrier for Connection {
    fn address(&self) -> &str {
        Connection::address(self)
    }

    fn send<R: Request + Sync>(&self, request: &R) -> impl Future<Output = Result<R::Response>> + Send {
        Connection::send(self, request)
    }
}

/// Builds an ApiVersions request that identifies this client.
pub fn api_versions_request() -> ApiVersionsRequest {
    ApiVersionsRequest {
        client_software_name: "logbus".into(),
        client_software_version: env!("CARGO_PKG_VERSION").into(),
        ..ApiVersionsRequest::default()
    }
}
