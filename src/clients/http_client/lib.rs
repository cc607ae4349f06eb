//! HTTP requests to a service that runs on several servers, such as Kafka Connect or a Schema Registry: TLS, failover,
//! timeouts and a response size limit.

mod exchange;
mod retry;
mod server;
mod webhook;

use std::error::Error;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, SystemTime};

use hyper::body::Incoming;
use logbus_client::security::TlsFailure;
use logbus_model::format;
pub use logbus_model::percent_encoded;
use parking_lot::RwLock;
use reqwest::header::{ACCEPT, AUTHORIZATION, CONTENT_LENGTH, CONTENT_TYPE, HeaderMap};
use tokio::time::Instant;

use self::retry::{Backoff, Pause, is_transient, retry_after};

pub use reqwest::header::HeaderValue;
pub use reqwest::{Method, StatusCode, Url};
pub use server::{Server, authorization, basic_authorization, parse_url};
pub use webhook::{Reply, Webhook};

/// Maximum size of a response body.
pub const MAX_RESPONSE_BYTES: usize = 32 << 20;

const USER_AGENT: &str = concat!("logbus/", env!("CARGO_PKG_VERSION"));

/// A request to any of the servers.
pub struct Request {
    /// The method.
    pub method: Method,
    /// The path and query, percent-encoded.
    pub path: String,
    /// The JSON body.
    pub body: Option<String>,
    /// Whether the request may be sent to another server after one has received it.
    is_repeatable: bool,
}

impl Request {
    /// Creates a request without a body.
    pub fn new(method: Method, path: String) -> Request {
        Request { is_repeatable: method == Method::GET, method, path, body: None }
    }

    /// Sets the body.
    #[must_use]
    pub fn with_body(self, body: &serde_json::Value) -> Request {
        Request { body: Some(body.to_string()), ..self }
    }

    /// Marks the request as safe to send twice.
    #[must_use]
    pub fn repeatable(self) -> Request {
        Request { is_repeatable: true, ..self }
    }
}

/// A server's response.
pub struct Response {
    /// The server's base URL.
    pub url: String,
    /// The HTTP status.
    pub status: u16,
    /// The body.
    pub body: Vec<u8>,
    /// Whether credentials are configured, but not for this server.
    pub credentials_withheld: bool,
}

/// The reason why a request got no response.
#[derive(Clone, Debug)]
pub enum Failure {
    /// No server responded. Lists each URL with its cause.
    Unreachable(Vec<(String, ServerError)>),
    /// A change was sent, but no response arrived.
    OutcomeUnknown {
        /// The server.
        url: String,
        /// The cause.
        why: String,
    },
    /// The response of this server exceeds [`MAX_RESPONSE_BYTES`].
    TooLarge(String),
}

/// The reason why one server gave no response.
#[derive(Clone, Debug)]
pub enum ServerError {
    /// There is no token for the server, so the request was not sent.
    NoToken(String),
    /// The connection failed.
    NotSent(String),
    /// The TLS handshake failed, so the request was not sent.
    Handshake(String),
    /// The request may have arrived.
    NoResponse(String),
    /// TLS failed after the request was sent. TLS 1.3 rejects a client certificate only then.
    LateTlsFailure(String),
    /// The response exceeds the size limit.
    TooLarge,
}

impl std::fmt::Display for ServerError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            ServerError::NoToken(why) => write!(f, "no request was sent: {why}"),
            ServerError::NotSent(why)
            | ServerError::Handshake(why)
            | ServerError::NoResponse(why)
            | ServerError::LateTlsFailure(why) => f.write_str(why),
            ServerError::TooLarge => f.write_str("the response is too large"),
        }
    }
}

/// The servers of one service.
pub struct Servers {
    servers: RwLock<Arc<[Server]>>,
    /// The index of the server to try first.
    preferred: AtomicUsize,
}

impl Servers {
    /// Creates the set. The first server is tried first.
    pub fn new(servers: Vec<Server>) -> Servers {
        Servers { servers: RwLock::new(servers.into()), preferred: AtomicUsize::new(0) }
    }

    fn current(&self) -> Arc<[Server]> {
        Arc::clone(&self.servers.read())
    }

    /// Takes the credentials and the TLS config of another set, if it has the same URLs.
    pub fn renew(&self, other: &Servers) {
        if self.urls() == other.urls() {
            *self.servers.write() = other.current();
        }
    }

    /// Returns the URLs, separated by commas. They contain no credentials.
    pub fn urls(&self) -> String {
        self.current().iter().map(|server| server.url.as_str()).collect::<Vec<_>>().join(",")
    }

    /// Sends a request to the servers in turn, until one responds. While the service is overloaded or starting, this
    /// repeats the request until the deadline. It repeats a read a few times after an error that may be transient.
    pub async fn send(&self, request: &Request, deadline: Instant) -> Result<Response, Failure> {
        let mut backoff = Backoff::default();
        loop {
            let mut requested_pause = None;
            let result = self.send_to_any(request, deadline, &mut requested_pause).await;

            // A change that got 429 was not made. After 503, that is not certain, and its outcome is unknown.
            let may_repeat = matches!(result, Ok(Response { status: 429, .. }) | Err(Failure::Unreachable(_)));
            let requested = match requested_pause {
                Some(Pause::Requested(pause)) if may_repeat => pause,
                Some(Pause::AfterError) if request.is_repeatable && backoff.allows_repeat(&result) => Duration::ZERO,
                _ => return result,
            };
            match backoff.next(requested, deadline.saturating_duration_since(Instant::now())) {
                Some(pause) => tokio::time::sleep(pause).await,
                None => return result,
            }
        }
    }

    /// Tries each server once. Sets `requested_pause` if one of them may accept the request later.
    async fn send_to_any(
        &self,
        request: &Request,
        deadline: Instant,
        requested_pause: &mut Option<Pause>,
    ) -> Result<Response, Failure> {
        let servers = self.current();
        let first = self.preferred.load(Ordering::Relaxed);
        let count = servers.len();

        let mut tried = Vec::new();
        for index in (first..count).chain(0..first) {
            let server = &servers[index];
            let bearer = match server.bearer(deadline.saturating_duration_since(Instant::now())).await {
                Ok(bearer) => bearer,
                Err(why) => {
                    tried.push((server.url.clone(), ServerError::NoToken(why.to_string())));
                    continue;
                }
            };

            // A hung server must leave time for the others.
            let shares = if request.is_repeatable { count - tried.len() } else { 1 };
            let timeout = deadline.saturating_duration_since(Instant::now()) / u32::try_from(shares).unwrap_or(1);
            let exchanging = exchange(server, request, bearer, requested_pause);
            let result = tokio::time::timeout(timeout, exchanging).await.unwrap_or_else(|_| {
                Err(ServerError::NoResponse(format!("no response within {}", format::duration(rounded(timeout)))))
            });

            let url = server.url.clone();
            match result {
                Ok(response) => {
                    self.preferred.store(index, Ordering::Relaxed);
                    return Ok(response);
                }
                Err(ServerError::TooLarge) => return Err(Failure::TooLarge(url)),
                Err(ServerError::NoResponse(why) | ServerError::LateTlsFailure(why)) if !request.is_repeatable => {
                    return Err(Failure::OutcomeUnknown { url, why });
                }
                Err(error) => tried.push((url, error)),
            }
        }
        Err(Failure::Unreachable(tried))
    }
}

/// Rounds to a tenth of a second, so that a timeout of 5s is not reported as 4s.
fn rounded(time: Duration) -> Duration {
    Duration::from_secs_f64((time.as_secs_f64() * 10.0).round() / 10.0)
}

async fn exchange(
    server: &Server,
    request: &Request,
    bearer: Option<HeaderValue>,
    requested_pause: &mut Option<Pause>,
) -> Result<Response, ServerError> {
    let json = || HeaderValue::from_static("application/json");
    let mut headers = server.headers();
    headers.extend(bearer.map(|bearer| (AUTHORIZATION, bearer)));
    headers.insert(ACCEPT, json());
    let mut body = String::new();
    if request.method != Method::GET {
        body = request.body.clone().unwrap_or_default();
        headers.extend([(CONTENT_TYPE, json()), (CONTENT_LENGTH, body.len().into())]);
    }

    let response = server.send(request.method.clone(), &request.path, headers, body).await?;
    let status = response.status().as_u16();
    if matches!(status, 429 | 503) {
        let pause = retry_after(response.headers(), SystemTime::now()).unwrap_or_default();
        *requested_pause = Some(Pause::Requested(pause));
    } else if is_transient(status) {
        requested_pause.get_or_insert(Pause::AfterError);
    }

    // These come from a proxy whose server is down, or from a server that is starting.
    if matches!(status, 502..=504) {
        return Err(ServerError::NoResponse(format!("HTTP {status}")));
    }
    read(server, response, MAX_RESPONSE_BYTES).await
}

async fn read(server: &Server, response: hyper::Response<Incoming>, max_bytes: usize) -> Result<Response, ServerError> {
    let status = response.status().as_u16();
    let body = exchange::read_body(response.into_body(), max_bytes).await?;
    Ok(Response { url: server.url.clone(), status, body, credentials_withheld: server.credentials_withheld })
}

impl Server {
    /// Fetches a document of any type from this server alone. The caller sets the timeout.
    pub async fn get(&self, path: &str, max_bytes: usize) -> Result<Response, ServerError> {
        let mut headers = self.headers();
        headers.insert(ACCEPT, HeaderValue::from_static("*/*"));
        read(self, self.send(Method::GET, path, headers, String::new()).await?, max_bytes).await
    }

    fn headers(&self) -> HeaderMap {
        let mut headers = self.identity_headers.clone();
        headers.extend(self.authorization.clone().map(|authorization| (AUTHORIZATION, authorization)));
        headers
    }
}

/// Returns whether one of the servers in [`Failure::Unreachable`] failed in the TLS handshake.
pub fn has_tls_failure(tried: &[(String, ServerError)]) -> bool {
    tried.iter().any(|(_, error)| matches!(error, ServerError::Handshake(_) | ServerError::LateTlsFailure(_)))
}

fn tls_failure_text(failure: &TlsFailure) -> String {
    match failure {
        TlsFailure::Refused(alert) => format!("TLS handshake failed: the server sent the alert \"{alert}\""),
        failure => format!("TLS handshake failed: {failure}"),
    }
}

/// Classifies the failure of a request that may have arrived.
fn no_response(error: &(dyn Error + 'static)) -> ServerError {
    let why = cause_text(error);
    if innermost(error).is::<rustls::Error>() { ServerError::LateTlsFailure(why) } else { ServerError::NoResponse(why) }
}

/// Describes the innermost cause. The outer ones say only that a request failed.
fn cause_text(error: &(dyn Error + 'static)) -> String {
    let cause = innermost(error);
    if let Some(tls) = cause.downcast_ref::<rustls::Error>() {
        return tls_failure_text(&TlsFailure::of(&std::io::Error::other(tls.clone())));
    }

    let text = cause.to_string();
    text.split(" (os error").next().unwrap_or(&text).to_lowercase()
}

fn innermost<'a>(mut cause: &'a (dyn Error + 'static)) -> &'a (dyn Error + 'static) {
    while let Some(inner) = inner_error(cause) {
        cause = inner;
    }
    cause
}

/// Like `source`, but does not skip the error that an I/O error wraps.
fn inner_error<'a>(error: &'a (dyn Error + 'static)) -> Option<&'a (dyn Error + 'static)> {
    match error.downcast_ref::<std::io::Error>() {
        Some(io) => io.get_ref().map(|inner| inner as &(dyn Error + 'static)),
        None => error.source(),
    }
}

/// Percent-encodes a name as one path segment, or returns `None` if it cannot be one.
pub fn path_segment(name: &str) -> Option<String> {
    // URL parsers resolve these even when they are encoded, so the request would go to another resource.
    (!matches!(name, "" | "." | "..")).then(|| percent_encoded(name))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_is_always_one_path_segment() {
        assert_eq!(path_segment("a/b c;d?é+%").unwrap(), "a%2Fb%20c%3Bd%3F%C3%A9%2B%25");
        assert!(["", ".", ".."].iter().all(|name| path_segment(name).is_none()));
    }
}
