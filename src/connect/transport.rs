//! HTTP requests to a Connect cluster: failover, retries during a rebalance, timeouts and the response size limit.

use std::error::Error;
use std::fmt::Write as _;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use logbus_client::security::TlsFailure;
use logbus_model::format;
use reqwest::Method;
use reqwest::header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use tokio::time::Instant;

use crate::error::{ConnectError, Result};
use crate::workers::Worker;

/// Enough for the configs and traces of a few thousand connectors.
const MAX_RESPONSE_BYTES: usize = 32 << 20;
const FIRST_BACKOFF: Duration = Duration::from_millis(100);
const MAX_BACKOFF: Duration = Duration::from_secs(2);

/// A request to any worker.
pub struct Request {
    method: Method,
    path: String,
    body: Option<String>,
    /// Whether the request may be sent to another worker after one has received it.
    is_read_only: bool,
}

impl Request {
    pub fn new(method: Method, path: String) -> Request {
        Request { is_read_only: method == Method::GET, method, path, body: None }
    }

    pub fn with_body(self, body: &Value) -> Request {
        Request { body: Some(body.to_string()), ..self }
    }

    pub fn read_only(self) -> Request {
        Request { is_read_only: true, ..self }
    }
}

/// A worker's response.
pub struct Response {
    url: String,
    status: u16,
    body: Vec<u8>,
}

impl Response {
    /// Parses the body.
    pub fn json<T: DeserializeOwned>(&self) -> Result<T> {
        // The parser's own message may quote a secret.
        serde_json::from_slice(&self.body).map_err(|_| self.malformed("the body is not the JSON that Connect sends"))
    }

    fn malformed(&self, why: &str) -> ConnectError {
        ConnectError::Malformed { url: self.url.clone(), why: why.to_owned() }
    }

    fn into_result(self, worker: &Worker) -> Result<Response> {
        #[derive(Deserialize)]
        struct ErrorBody {
            message: Option<String>,
        }
        let status = self.status;
        match (status, self.json::<ErrorBody>()) {
            (200..=299, _) => Ok(self),
            (401 | 403, _) => {
                Err(ConnectError::Denied { url: self.url, status, credentials_withheld: worker.credentials_withheld })
            }
            (300..=399, _) => Err(self.malformed(&format!("HTTP {status}; redirects are not followed"))),
            (_, Ok(body)) => {
                Err(ConnectError::Refused { status, message: body.message.unwrap_or_else(|| "no message".to_owned()) })
            }
            (_, Err(_)) => Err(self.malformed(&format!("HTTP {status}"))),
        }
    }
}

/// The reason why a worker gave no response.
enum Failure {
    NotSent(String),
    NoResponse(String),
    TooLarge,
}

/// The workers of one Connect cluster.
pub struct Transport {
    pub workers: Vec<Worker>,
    /// The index of the worker to try first.
    preferred: AtomicUsize,
}

impl Transport {
    pub const fn new(workers: Vec<Worker>) -> Transport {
        Transport { workers, preferred: AtomicUsize::new(0) }
    }

    /// Sends a request, and repeats it while the cluster is rebalancing.
    pub async fn send(&self, request: &Request, timeout: Duration) -> Result<Response> {
        let deadline = Instant::now() + timeout;
        let mut backoff = FIRST_BACKOFF;
        loop {
            let result = self.send_to_any(request, deadline).await;
            if !result.as_ref().is_err_and(is_rebalancing) || Instant::now() + backoff * 2 > deadline {
                return result;
            }
            tokio::time::sleep(backoff).await;
            backoff = (backoff * 2).min(MAX_BACKOFF);
        }
    }

    async fn send_to_any(&self, request: &Request, deadline: Instant) -> Result<Response> {
        let (first, count) = (self.preferred.load(Ordering::Relaxed), self.workers.len());
        let mut tried = Vec::new();
        for index in (first..count).chain(0..first) {
            let worker = &self.workers[index];
            // A hung worker must leave time for the others.
            let shares = if request.is_read_only { count - tried.len() } else { 1 };
            let timeout = deadline.saturating_duration_since(Instant::now()) / u32::try_from(shares).unwrap_or(1);
            let result = tokio::time::timeout(timeout, exchange(worker, request)).await.unwrap_or_else(|_| {
                Err(Failure::NoResponse(format!("no response within {}", format::duration(rounded(timeout)))))
            });
            let url = worker.url.clone();
            match result {
                Ok(response) => {
                    self.preferred.store(index, Ordering::Relaxed);
                    return response.into_result(worker);
                }
                Err(Failure::TooLarge) => {
                    let why = format!("it is larger than {} MiB", MAX_RESPONSE_BYTES >> 20);
                    return Err(ConnectError::Malformed { url, why });
                }
                Err(Failure::NoResponse(why)) if !request.is_read_only => {
                    return Err(ConnectError::OutcomeUnknown { url, why });
                }
                Err(Failure::NotSent(why) | Failure::NoResponse(why)) => tried.push((url, why)),
            }
        }
        Err(ConnectError::Unreachable { tried })
    }
}

/// Rounds to a tenth of a second, so that a timeout of 5s is not reported as 4s.
fn rounded(time: Duration) -> Duration {
    Duration::from_secs_f64((time.as_secs_f64() * 10.0).round() / 10.0)
}

/// Connect returns 409 both during a rebalance and for a name that is taken.
fn is_rebalancing(error: &ConnectError) -> bool {
    matches!(error, ConnectError::Refused { status: 409, message } if !message.contains("already exists"))
}

async fn exchange(worker: &Worker, request: &Request) -> Result<Response, Failure> {
    let url = format!("{}{}", worker.url, request.path);
    let mut builder = worker.http.request(request.method.clone(), url).header(ACCEPT, "application/json");
    if let Some(authorization) = &worker.authorization {
        builder = builder.header(AUTHORIZATION, authorization);
    }
    if request.method != Method::GET {
        builder = builder.header(CONTENT_TYPE, "application/json").body(request.body.clone().unwrap_or_default());
    }
    let mut response = builder.send().await.map_err(|error| classify(&error))?;
    let status = response.status().as_u16();
    // These come from a proxy whose worker is down, or from a worker that is starting.
    if matches!(status, 502..=504) {
        return Err(Failure::NoResponse(format!("HTTP {status}")));
    }
    let mut body = Vec::new();
    while let Some(chunk) = response.chunk().await.map_err(|error| classify(&error))? {
        if body.len() + chunk.len() > MAX_RESPONSE_BYTES {
            return Err(Failure::TooLarge);
        }
        body.extend_from_slice(&chunk);
    }
    Ok(Response { url: worker.url.clone(), status, body })
}

/// Reports the innermost cause. The outer ones say only that a request failed.
fn classify(error: &reqwest::Error) -> Failure {
    let mut cause: &(dyn Error + 'static) = error;
    while let Some(inner) = inner_error(cause) {
        cause = inner;
    }
    let tls = cause.downcast_ref::<rustls::Error>().map(|tls| TlsFailure::of(&std::io::Error::other(tls.clone())));
    let why = match tls {
        Some(TlsFailure::Refused(alert)) => format!("TLS handshake failed: the worker sent the alert \"{alert}\""),
        Some(failure) => format!("TLS handshake failed: {failure}"),
        None if error.is_timeout() => "connection timed out".to_owned(),
        None => {
            let text = cause.to_string();
            text.split(" (os error").next().unwrap_or(&text).to_lowercase()
        }
    };
    if error.is_connect() { Failure::NotSent(why) } else { Failure::NoResponse(why) }
}

/// Like `source`, but does not skip the error that an I/O error wraps.
fn inner_error<'a>(error: &'a (dyn Error + 'static)) -> Option<&'a (dyn Error + 'static)> {
    match error.downcast_ref::<std::io::Error>() {
        Some(io) => io.get_ref().map(|inner| inner as &(dyn Error + 'static)),
        None => error.source(),
    }
}

/// Percent-encodes a name as one path segment.
pub fn path_segment(name: &str) -> Result<String> {
    // URL parsers resolve these even when they are encoded, so the request would go to another resource.
    if matches!(name, "" | "." | "..") {
        return Err(ConnectError::Invalid(format!("`{name}` is not a valid name in Kafka Connect")));
    }
    let mut encoded = String::new();
    for byte in name.bytes() {
        if byte.is_ascii_alphanumeric() || b"-._~".contains(&byte) {
            encoded.push(char::from(byte));
        } else {
            // Writing to a `String` cannot fail.
            _ = write!(encoded, "%{byte:02X}");
        }
    }
    Ok(encoded)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_is_always_one_path_segment() {
        assert_eq!(path_segment("a/b c;d?é+%").unwrap(), "a%2Fb%20c%3Bd%3F%C3%A9%2B%25");
        assert!(["", ".", ".."].iter().all(|name| path_segment(name).is_err()));
    }
}
