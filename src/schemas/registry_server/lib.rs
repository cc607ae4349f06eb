//! A Schema Registry with Confluent's REST API and storage format. The caller provides the HTTP server.
//!
//! The topic `_schemas` is the only store. `state` is a state machine over its records, `api` turns a request and a
//! state into a response and new records, and `replica` and `write` make each append conditional on the state that it
//! was decided on. None of them does I/O: `topic` sends the Kafka requests, and `registry` connects the parts.

mod api;
mod authorization;
mod content;
mod contract;
mod error;
mod parser;
mod record;
mod registry;
mod replica;
mod route;
mod state;
mod subject;
#[cfg(test)]
mod tests;
mod topic;
mod write;

pub use authorization::{Permit, alias_target, authorize};
pub use registry::{DeletionCheck, Registry};
pub use route::{Access, access, changed_subject};

/// The topic that stores the schemas.
pub const TOPIC: &str = "_schemas";

/// An HTTP request.
#[derive(Clone, Copy, Debug)]
pub struct Request<'a> {
    /// The method, in upper case.
    pub method: &'a str,
    /// The path, still percent-encoded.
    pub path: &'a str,
    /// The query string, without the `?`.
    pub query: &'a str,
    /// The body.
    pub body: &'a [u8],
}

/// An HTTP response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Response {
    /// The status code.
    pub status: u16,
    /// JSON, or the text of a schema for the routes that end in `/schema`. It is empty with status 204.
    pub body: Vec<u8>,
}

impl Response {
    fn json(value: impl Into<serde_json::Value>) -> Response {
        Response { status: 200, body: value.into().to_string().into_bytes() }
    }
}
