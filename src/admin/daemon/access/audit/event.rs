//! An audit event and its format: one JSON object per line, always with the same fields.

use std::net::SocketAddr;

use axum::http::StatusCode;
use serde::Serialize;
use serde_json::{Value, json};

use logbus_model::TimestampMs;
use logbus_ops::times::rfc3339;

/// The kind of an audit event.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum EventKind {
    /// A request that changes something.
    Change,
    /// A request that reads records or runs a query.
    Read,
    /// A new session, or credentials that were not accepted.
    SignIn,
    /// The end of a session, at the user's request.
    SignOut,
}

/// The result of an audited request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Outcome {
    /// The request succeeded.
    Done,
    /// The request was accepted, and its results are streamed to the client.
    Started,
    /// The request repeated an earlier one with the same `Idempotency-Key`, and changed nothing.
    Replayed,
    /// The caller is not authenticated or not authorized.
    Denied,
    /// The request failed for another reason.
    Failed,
    /// The request timed out, was interrupted or failed on a server, so the change may have been made.
    Unknown,
}

impl Outcome {
    /// Returns the outcome of a change. A server error can come after Kafka, Connect or a registry has applied it.
    pub(crate) fn of_change(status: StatusCode) -> Outcome {
        if status.is_server_error() { Outcome::Unknown } else { Outcome::of_status(status) }
    }

    pub(super) fn of_status(status: StatusCode) -> Outcome {
        match status {
            StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN => Outcome::Denied,
            StatusCode::GATEWAY_TIMEOUT => Outcome::Unknown,
            status if status.is_success() => Outcome::Done,
            _ => Outcome::Failed,
        }
    }
}

/// The object of a change that a broker does not audit itself, because it sees only normal client traffic, or nothing.
/// The route determines it, unless the handler attaches one to the response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ClientChange {
    /// The committed offsets of this group.
    Offsets(String),
    /// The records of this topic.
    Records(String),
    /// The schemas or settings of this subject or context in the built-in registry.
    Subject(String),
    /// This connector.
    Connector(String),
}

/// One line of the audit log.
#[derive(Clone, Debug)]
pub struct AuditEvent {
    /// The start of the request.
    pub time: TimestampMs,
    /// The kind of event.
    pub kind: EventKind,
    /// The authenticated user.
    pub user: Option<String>,
    /// The address of the client, or of its proxy.
    pub address: Option<SocketAddr>,
    /// The `X-Forwarded-For` header, which is only as trustworthy as the sender.
    pub forwarded_for: Option<String>,
    /// The name of the cluster.
    pub cluster: Option<String>,
    /// The `X-Request-Id` of the response.
    pub request_id: Option<String>,
    /// The method and path.
    pub request: Option<String>,
    /// The description of the change, or the method of a sign-in.
    pub change: String,
    /// The fields of the request body that name what was changed.
    pub details: Option<Value>,
    /// The object of the change, if brokers do not audit it.
    pub client_change: Option<ClientChange>,
    /// The result.
    pub outcome: Outcome,
    /// The HTTP status.
    pub status: Option<u16>,
    /// The reason why the daemon rejected the request.
    pub reason: Option<String>,
    /// The number of earlier events that the rate limit dropped.
    pub left_out: u64,
}

impl AuditEvent {
    pub(super) fn new(kind: EventKind, change: String) -> AuditEvent {
        AuditEvent {
            time: TimestampMs::now(),
            kind,
            user: None,
            address: None,
            forwarded_for: None,
            cluster: None,
            request_id: None,
            request: None,
            change,
            details: None,
            client_change: None,
            outcome: Outcome::Unknown,
            status: None,
            reason: None,
            left_out: 0,
        }
    }

    /// Returns the event as JSON.
    pub fn to_json(&self) -> Value {
        json!({
            "time": rfc3339(self.time.0),
            "event": self.kind,
            "outcome": self.outcome,
            "user": self.user,
            "address": self.address.map(|address| address.ip().to_canonical()),
            "forwarded_for": self.forwarded_for,
            "cluster": self.cluster,
            "change": self.change,
            "details": self.details,
            "request": self.request,
            "request_id": self.request_id,
            "status": self.status,
            "reason": self.reason,
            "left_out": self.left_out,
        })
    }

    /// Writes the event to the log of the process.
    pub fn log(&self) {
        let line = self.to_json();
        tracing::info!(target: "audit", "audit: {line}");
    }
}
