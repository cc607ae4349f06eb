//! An HTTP/1 server with timeouts and a connection limit, which axum's own server lacks.

use std::convert::Infallible;
use std::future::Future;
use std::io;
use std::os::fd::AsFd as _;
use std::pin::pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use axum::Router;
use axum::body::{Body, HttpBody as _};
use axum::extract::{ConnectInfo, Request};
use axum::http::header::CONNECTION;
use axum::http::{HeaderValue, StatusCode};
use axum::response::{IntoResponse as _, Response};
use axum::serve::Listener;
use futures_util::{StreamExt as _, stream};
use http_body_util::BodyExt as _;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::{Service as _, service_fn};
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::service::TowerToHyperService;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::time::{Instant, timeout, timeout_at};

use super::connections::{Connections, Slot};
use super::listen::{ConnectionInfo, TlsProvider, accept_tls};
use super::middleware::REQUEST_ID;
use super::send_timeout::SendTimeout;
use crate::Problem;

/// How long a client may leave a response unread before its connection is closed.
const SEND_TIMEOUT: Duration = Duration::from_secs(60);
/// How long a client may go on sending a request that already has its response.
const LINGER_TIMEOUT: Duration = Duration::from_secs(25);

/// Limits on client connections.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Limits {
    max_connections: usize,
    handshake_timeout: Duration,
    /// Time allowed for a request head, from the start of the connection or the end of the previous response.
    head_timeout: Duration,
    /// Time allowed for a request body. Shorter than the request timeout, so that the error names the cause.
    body_timeout: Duration,
}

impl Limits {
    /// Returns the limits for a process that may open this many files. Kafka's listeners take up to seven eighths of them.
    pub(crate) fn for_open_files(limit: Option<u64>) -> Limits {
        let share = limit.and_then(|files| usize::try_from(files / 16).ok()).unwrap_or(usize::MAX);
        Limits {
            max_connections: share.clamp(8, 1024),
            handshake_timeout: Duration::from_secs(10),
            head_timeout: Duration::from_secs(20),
            body_timeout: Duration::from_secs(25),
        }
    }
}

/// A connection with or without TLS. It is boxed, so that hyper's server is compiled once.
trait Transport: AsyncRead + AsyncWrite + Send + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin> Transport for S {}

/// State shared by all connections.
#[derive(Clone)]
struct Shared {
    router: Router,
    tls: Option<Arc<dyn TlsProvider>>,
    limits: Limits,
    stopping: watch::Receiver<bool>,
}

/// Serves until `shutdown` resolves, and then until the open requests are complete.
pub(crate) async fn run(
    mut listener: TcpListener,
    router: Router,
    keys: Option<Arc<dyn TlsProvider>>,
    limits: Limits,
    shutdown: impl Future<Output = ()>,
) -> io::Result<()> {
    let is_on_loopback = listener.local_addr()?.ip().to_canonical().is_loopback();
    let (stop, stopping) = watch::channel(false);
    let shared = Shared { router, tls: keys, limits, stopping };
    let connections = Connections::new(limits.max_connections);
    let accept = async move {
        loop {
            let (stream, from) = Listener::accept(&mut listener).await;
            let Some(slot) = connections.admit().await else { return };
            let info = ConnectionInfo {
                local_addr: stream.local_addr().ok(),
                peer_addr: from,
                is_on_loopback,
                is_tls: false,
                certificate: None,
                is_same_user: Arc::default(),
            };
            let shared = shared.clone();
            logbus_tasks::spawn(async move {
                tokio::select! {
                    () = slot.evicted() => {}
                    () = shared.serve(stream, info, &slot) => {}
                }
            });
        }
    };
    tokio::select! {
        () = accept => {}
        () = shutdown => {}
    }
    stop.send_replace(true);
    stop.closed().await;
    Ok(())
}

impl Shared {
    async fn serve(self, stream: TcpStream, info: ConnectionInfo, slot: &Arc<Slot>) {
        let has_kernel_timeout = logbus_platform::socket::set_send_timeout(stream.as_fd(), SEND_TIMEOUT).is_ok();
        let send_timeout = (!has_kernel_timeout).then_some(SEND_TIMEOUT);
        // Otherwise a small piece of a streamed response waits for the acknowledgement of the one before.
        let _ = stream.set_nodelay(true);
        let Some(keys) = self.tls.clone() else {
            return self.serve_http(Box::new(SendTimeout::new(stream, send_timeout)), info, slot).await;
        };
        let limit = self.limits.handshake_timeout;
        let timed_out = |_| Err(format!("the TLS handshake timed out after {} s", limit.as_secs()));
        match timeout(limit, accept_tls(stream, keys.config())).await.unwrap_or_else(timed_out) {
            Ok(Some(stream)) => {
                let chain = stream.get_ref().1.peer_certificates();
                let certificate = chain.and_then(|chain| Some(chain.first()?.as_ref().into()));
                let stream = Box::new(SendTimeout::new(stream, send_timeout));
                self.serve_http(stream, ConnectionInfo { is_tls: true, certificate, ..info }, slot).await;
            }
            Ok(None) => {}
            Err(cause) => keys.handshake_failed(info.peer_addr, &cause),
        }
    }

    async fn serve_http(self, mut stream: Box<dyn Transport>, info: ConnectionInfo, slot: &Arc<Slot>) {
        let (Shared { router, limits, mut stopping, .. }, slot) = (self, Arc::clone(slot));
        let service = service_fn(move |mut request: Request<Incoming>| {
            request.extensions_mut().insert(ConnectInfo(info.clone()));
            let active = slot.begin_request();
            let response = respond(router.clone(), request, limits.body_timeout);
            async move {
                // The body owns the guard, so that a streamed response counts as active until it ends.
                let keep_active = move |error| {
                    let _active = &active;
                    error
                };
                Ok::<_, Infallible>(response.await.map(|body| body.map_err(keep_active)))
            }
        });
        let mut builder = http1::Builder::new();
        builder.timer(TokioTimer::new()).header_read_timeout(limits.head_timeout);
        let served = {
            let mut connection = pin!(builder.serve_connection(TokioIo::new(&mut stream), service));
            tokio::select! {
                served = connection.as_mut() => served,
                _ = stopping.changed() => {
                    connection.as_mut().graceful_shutdown();
                    let _ = connection.await;
                    return;
                }
            }
        };

        // An error here is a client that left, timed out or did not speak HTTP.
        if served.is_ok() {
            drop(stopping);
            linger(stream).await;
        }
    }
}

/// Discards what the client still sends. A refusal or a replay does not read the body of its request, and closing the
/// socket with unread input would reset the connection before the client has read the response.
async fn linger(mut stream: Box<dyn Transport>) {
    let _ = timeout(LINGER_TIMEOUT, tokio::io::copy(&mut stream, &mut tokio::io::sink())).await;
}

/// Whether the body of a request failed to arrive. Every request has it as an extension.
#[derive(Clone, Default)]
pub(crate) struct BodyStatus(Arc<BodyState>);

#[derive(Default)]
struct BodyState {
    failure: OnceLock<BodyFailure>,
    is_stream: AtomicBool,
}

#[derive(PartialEq, Eq)]
enum BodyFailure {
    TimedOut,
    Broken,
}

impl BodyStatus {
    /// Returns whether the body timed out or broke off.
    pub(crate) fn is_incomplete(&self) -> bool {
        self.0.failure.get().is_some()
    }

    /// Lets the body take any time. The handler must then enforce an idle timeout.
    pub(crate) fn remove_deadline(&self) {
        self.0.is_stream.store(true, Ordering::Relaxed);
    }
}

/// Routes a request, and responds with 408 if its body does not arrive in time.
async fn respond(router: Router, mut request: Request<Incoming>, body_timeout: Duration) -> Response {
    let status = BodyStatus::default();
    request.extensions_mut().insert(status.clone());
    let request = request.map(|body| with_deadline(Body::new(body), Instant::now() + body_timeout, status.clone()));
    let Ok(response) = TowerToHyperService::new(router).call(request).await;
    if status.0.failure.get() != Some(&BodyFailure::TimedOut) {
        return response;
    }
    let message = format!("the request body did not arrive within {} s; nothing was changed", body_timeout.as_secs());
    let mut timeout = Problem::new(StatusCode::REQUEST_TIMEOUT, 408, message).into_response();
    timeout.headers_mut().extend(response.headers().get(REQUEST_ID).map(|id| (REQUEST_ID, id.clone())));
    timeout.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
    timeout
}

fn with_deadline(body: Body, deadline: Instant, status: BodyStatus) -> Body {
    if body.is_end_stream() {
        return body;
    }
    Body::from_stream(stream::unfold(Some((body.into_data_stream(), status)), move |state| async move {
        let (mut chunks, status) = state?;
        let is_stream = status.0.is_stream.load(Ordering::Relaxed);
        let next = if is_stream { Ok(chunks.next().await) } else { timeout_at(deadline, chunks.next()).await };
        let (failure, error) = match next {
            Ok(None) => return None,
            Ok(Some(Ok(chunk))) => return Some((Ok(chunk), Some((chunks, status)))),
            Ok(Some(Err(error))) => (BodyFailure::Broken, error),
            Err(elapsed) => (BodyFailure::TimedOut, axum::Error::new(elapsed)),
        };
        status.0.failure.get_or_init(|| failure);
        Some((Err(error), None))
    }))
}

#[cfg(test)]
mod tests {
    use std::net::SocketAddr;

    use axum::routing::{get, post};
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio_rustls::rustls::ServerConfig;
    use tokio_rustls::rustls::crypto::ring;
    use tokio_rustls::rustls::server::ResolvesServerCertUsingSni;

    use super::*;

    const NEVER: Duration = Duration::from_secs(3600);
    const SOON: Duration = Duration::from_millis(200);
    const NO_TIMEOUTS: Limits =
        Limits { max_connections: 8, handshake_timeout: NEVER, head_timeout: NEVER, body_timeout: NEVER };

    async fn start(limits: Limits, keys: Option<Arc<dyn TlsProvider>>) -> SocketAddr {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let router = Router::new()
            .route("/healthz", get(async || "healthy"))
            .route("/echo", post(async |body: String| body))
            .route("/events", get(async || Body::from_stream(stream::pending::<io::Result<String>>())));
        logbus_tasks::spawn(run(listener, router, keys, limits, std::future::pending()));
        address
    }

    async fn send(address: SocketAddr, bytes: &str) -> TcpStream {
        let mut stream = TcpStream::connect(address).await.unwrap();
        stream.write_all(bytes.as_bytes()).await.unwrap();
        stream
    }

    /// Returns what the server sent before it closed the connection.
    async fn until_closed(mut stream: TcpStream) -> String {
        let mut received = Vec::new();
        // A reset closes it as well.
        let _ = timeout(Duration::from_secs(120), stream.read_to_end(&mut received))
            .await
            .expect("the connection is still open");
        String::from_utf8(received).unwrap()
    }

    #[tokio::test]
    async fn silent_half_sent_and_idle_connections_are_closed() {
        let address = start(Limits { head_timeout: SOON, ..NO_TIMEOUTS }, None).await;
        for sent in ["", "GET /healthz HTTP/1.1\r\nHost: a", "GET /healthz HTTP/1.1\r\n\r\n"] {
            let received = until_closed(send(address, sent).await).await;
            assert_eq!(received.ends_with("healthy"), sent.ends_with("\r\n\r\n"), "{received}");
        }
    }

    #[tokio::test]
    async fn a_streamed_response_outlives_the_timeouts() {
        let address = start(Limits { head_timeout: SOON, body_timeout: SOON, ..NO_TIMEOUTS }, None).await;
        let mut events = send(address, "GET /events HTTP/1.1\r\n\r\n").await;
        assert!(timeout(SOON * 3, events.read_to_end(&mut Vec::new())).await.is_err());
    }

    #[tokio::test]
    async fn a_stalled_request_body_gets_408_and_is_closed() {
        let address = start(Limits { body_timeout: SOON, ..NO_TIMEOUTS }, None).await;
        for rest in ["Content-Length: 9\r\n\r\npart", "Transfer-Encoding: chunked\r\n\r\n4\r\npart\r\n"] {
            let received = until_closed(send(address, &format!("POST /echo HTTP/1.1\r\n{rest}")).await).await;
            assert!(received.starts_with("HTTP/1.1 408"), "{received}");
        }
        let whole = "POST /echo HTTP/1.1\r\nConnection: close\r\nContent-Length: 5\r\n\r\nwhole";
        assert!(until_closed(send(address, whole).await).await.ends_with("whole"));
    }

    #[tokio::test]
    async fn a_client_can_finish_sending_a_request_that_already_has_its_response() {
        let address = start(NO_TIMEOUTS, None).await;
        let mut stream = send(address, "POST /absent HTTP/1.1\r\nContent-Length: 20000000\r\n\r\n").await;
        stream.readable().await.unwrap();

        stream.write_all(&vec![b'x'; 20_000_000]).await.unwrap();

        assert!(until_closed(stream).await.starts_with("HTTP/1.1 404"));
    }

    #[tokio::test]
    async fn a_stalled_tls_handshake_is_closed() {
        struct NoCertificate;
        impl TlsProvider for NoCertificate {
            fn config(&self) -> Option<Arc<ServerConfig>> {
                #[expect(deprecated, reason = "logbus has no other provider")]
                let builder = ServerConfig::builder_with_provider(Arc::new(ring::default_provider()));
                let builder = builder.with_safe_default_protocol_versions().unwrap().with_no_client_auth();
                Some(Arc::new(builder.with_cert_resolver(Arc::new(ResolvesServerCertUsingSni::new()))))
            }
            fn handshake_failed(&self, _: SocketAddr, _: &str) {}
        }
        let address = start(Limits { handshake_timeout: SOON, ..NO_TIMEOUTS }, Some(Arc::new(NoCertificate))).await;
        for sent in ["", "\x16\x03\x01"] {
            assert_eq!(until_closed(send(address, sent).await).await, "");
        }
    }

    #[tokio::test]
    async fn a_probe_is_served_whatever_fills_the_cap() {
        for sent in ["GET /hea", "GET /events HTTP/1.1\r\n\r\n", "POST /echo HTTP/1.1\r\nContent-Length: 9\r\n\r\n"] {
            let address = start(NO_TIMEOUTS, None).await;
            let mut held = Vec::new();
            for _ in 0..3 * NO_TIMEOUTS.max_connections {
                held.push(send(address, sent).await);
            }
            let probe = send(address, "GET /healthz HTTP/1.1\r\nConnection: close\r\n\r\n").await;
            assert!(until_closed(probe).await.ends_with("healthy"), "{sent}");
            until_closed(held.remove(0)).await;
        }
    }
}
