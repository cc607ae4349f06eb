//! Sends the requests of one tool call through the daemon's router, and collects the notes for its result.

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use axum::Router;
use axum::body::{Body, to_bytes};
use axum::extract::{ConnectInfo, Request};
use axum::http::header::{CONTENT_TYPE, WARNING};
use axum::http::request::Parts;
use axum::http::{HeaderMap, Method};
use hyper::service::Service as _;
use hyper_util::service::TowerToHyperService;
use parking_lot::Mutex;
use serde_json::Value;
use tokio::time::{Instant, timeout_at};

use crate::ConnectionInfo;
use crate::access::ToolRequest;
use crate::rest::evidence::PARTIAL;

/// Time limit of a tool call. It is below that of an HTTP request, and of common MCP clients.
const TIMEOUT: Duration = Duration::from_secs(25);
/// Maximum size of a response from the router, in bytes.
const MAX_RESPONSE_BYTES: usize = 64 << 20;
/// The headers that authenticate the caller, or that the audit log records.
const FORWARDED_HEADERS: [&str; 5] = ["authorization", "cookie", "x-requested-with", "x-forwarded-for", "x-request-id"];

/// The result of a tool or of one of its requests. The error is a message for the model.
pub(super) type ToolResult<T = Value> = Result<T, String>;

/// The client of one tool call.
pub(super) struct Client {
    router: Router,
    headers: HeaderMap,
    connection: Option<ConnectInfo<ConnectionInfo>>,
    deadline: Instant,
    notes: Mutex<Vec<String>>,
    is_partial: AtomicBool,
}

impl Client {
    /// Creates a client without credentials, for a daemon that does not authenticate.
    pub(super) fn for_process(router: Router) -> Client {
        let deadline = Instant::now() + TIMEOUT;
        Client {
            router,
            headers: HeaderMap::new(),
            connection: None,
            deadline,
            notes: Mutex::default(),
            is_partial: AtomicBool::new(false),
        }
    }

    /// Creates a client with the credentials and the connection of an HTTP request.
    pub(super) fn for_request(router: Router, request: &Parts) -> Client {
        let forwarded = request.headers.iter().filter(|(name, _)| FORWARDED_HEADERS.contains(&name.as_str()));
        Client {
            headers: forwarded.map(|(name, value)| (name.clone(), value.clone())).collect(),
            connection: request.extensions.get().cloned(),
            ..Client::for_process(router)
        }
    }

    /// Adds a sentence that helps to read the result.
    pub(super) fn note(&self, text: impl Into<String>) {
        let text = text.into();
        let mut notes = self.notes.lock();
        if !notes.contains(&text) {
            notes.push(text);
        }
    }

    /// Adds a sentence about what the result lacks.
    pub(super) fn lacks(&self, text: impl Into<String>) {
        self.is_partial.store(true, Relaxed);
        self.note(text);
    }

    pub(super) fn is_partial(&self) -> bool {
        self.is_partial.load(Relaxed)
    }

    pub(super) fn into_notes(self) -> Vec<String> {
        self.notes.into_inner()
    }

    pub(super) async fn get(&self, path: &str) -> ToolResult {
        self.send(Method::GET, path, Body::empty()).await
    }

    /// Fetches a part that the result can do without. If that fails, the part is null and a note has the reason.
    pub(super) async fn get_optional(&self, what: &str, path: &str) -> Value {
        self.get(path).await.unwrap_or_else(|reason| {
            self.lacks(format!("the result lacks {what}: {reason}"));
            Value::Null
        })
    }

    /// Sends a POST request. It is only for previews and queries, which change nothing.
    pub(super) async fn post(&self, path: &str, body: &Value) -> ToolResult {
        self.send(Method::POST, path, Body::from(body.to_string())).await
    }

    async fn send(&self, method: Method, path: &str, body: Body) -> ToolResult {
        let request = Request::builder().method(method).uri(path).header(CONTENT_TYPE, "application/json").body(body);
        let mut request = request.map_err(|error| format!("invalid argument: {error}"))?;
        request.headers_mut().extend(self.headers.clone());
        request.extensions_mut().insert(ToolRequest);
        if let Some(connection) = &self.connection {
            request.extensions_mut().insert(connection.clone());
        }

        let timed_out = |_| format!("the cluster did not respond within {} s", TIMEOUT.as_secs());
        timeout_at(self.deadline, self.exchange(request)).await.map_err(timed_out)?
    }

    async fn exchange(&self, request: Request) -> ToolResult {
        let sent = TowerToHyperService::new(self.router.clone()).call(request);
        let Ok(response) = sent.await;
        let (head, body) = response.into_parts();
        self.is_partial.fetch_or(head.headers.contains_key(PARTIAL), Relaxed);
        for warning in head.headers.get_all(WARNING).iter().filter_map(|value| value.to_str().ok()) {
            self.note(warning.trim_start_matches("199 logbus ").trim_matches('"'));
        }

        let bytes = to_bytes(body, MAX_RESPONSE_BYTES).await;
        let bytes = bytes.map_err(|error| format!("cannot read the daemon's response: {error}"))?;
        let body: Value = serde_json::from_slice(&bytes)
            .map_err(|error| format!("cannot parse the daemon's response ({}): {error}", head.status))?;
        if head.status.is_success() {
            return Ok(body);
        }

        let message = body["message"].as_str().unwrap_or(head.status.as_str());
        Err(body["hint"].as_str().map_or_else(|| message.to_owned(), |hint| format!("{message}; hint: {hint}")))
    }
}
