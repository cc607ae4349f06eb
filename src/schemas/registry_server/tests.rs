//! Tests of the registry without I/O, on a simulated log.

mod api;
mod log;
mod model;
mod storage;
mod takeover;

use serde_json::{Value, json};

use self::log::Log;
use crate::api::{Api, Decision};
use crate::parser::Parser;
use crate::replica::{Progress, Replica};
use crate::route::Call;
use crate::write::{Attempts, Step};
use crate::{Request, Response};
use logbus_model::TimestampMs;

/// A node that follows a simulated log.
struct Node {
    replica: Replica,
    parser: Parser,
}

impl Node {
    fn new() -> Node {
        Node { replica: Replica::new(0), parser: Parser::default() }
    }

    fn catch_up(&mut self, log: &Log) {
        if self.replica.apply(&log.fetch(self.replica.position)).unwrap() == Progress::Diverged {
            self.replica = Replica::new(0);
            self.replica.apply(&log.fetch(0)).unwrap();
        }
        self.replica.is_loaded = true;
    }

    fn decide(&self, call: &Call) -> Decision {
        Api { state: &self.replica.state, parser: &self.parser, call, cluster_id: "test" }.decide()
    }

    fn step(&self, attempts: &mut Attempts, call: &Call) -> Step {
        attempts.step(&self.replica, TimestampMs(0), || self.decide(call))
    }
}

/// Routes a request such as `GET /subjects?deleted=true`.
fn call(line: &str, body: &[u8]) -> crate::error::Result<Call> {
    let (method, target) = line.split_once(' ').unwrap();
    let (path, query) = target.split_once('?').unwrap_or((target, ""));
    Call::parse(Request { method, path, query, body })
}

/// One node with a log of its own.
struct Single {
    log: Log,
    node: Node,
}

impl Single {
    fn new() -> Single {
        Single { log: Log::default(), node: Node::new() }
    }

    fn send_bytes(&mut self, line: &str, body: &[u8]) -> Response {
        let call = match call(line, body) {
            Ok(call) => call,
            Err(error) => return error.into(),
        };
        let mut attempts = Attempts::default();
        loop {
            self.node.catch_up(&self.log);
            match self.node.step(&mut attempts, &call) {
                Step::Respond(response) => return response,
                Step::Append(batch) => assert!(self.log.produce(&batch)),
            }
        }
    }

    fn send(&mut self, line: &str, body: &Value) -> Value {
        serde_json::from_slice(&self.send_bytes(line, body.to_string().as_bytes()).body).unwrap()
    }

    /// Sends a request that must succeed.
    #[track_caller]
    fn ok(&mut self, line: &str, body: &Value) -> Value {
        let response = self.send(line, body);
        assert!(response.get("error_code").is_none(), "{line}: {response}");
        response
    }

    #[track_caller]
    fn get(&mut self, target: &str) -> Value {
        self.ok(&format!("GET {target}"), &Value::Null)
    }

    #[track_caller]
    fn delete(&mut self, target: &str) -> Value {
        self.ok(&format!("DELETE {target}"), &Value::Null)
    }

    /// Registers a schema, and returns its id and version.
    #[track_caller]
    fn register(&mut self, subject: &str, body: &Value) -> (i64, i64) {
        let response = self.ok(&format!("POST /subjects/{subject}/versions"), body);
        (response["id"].as_i64().unwrap(), response["version"].as_i64().unwrap())
    }

    /// Sends a request that must fail with `code`, and returns the message.
    #[track_caller]
    fn fails(&mut self, line: &str, body: &Value, code: i64) -> String {
        let response = self.send(line, body);
        assert_eq!(response["error_code"], code, "{line}: {response}");
        response["message"].as_str().unwrap().to_owned()
    }

    /// Compacts the log, and reads it with a new node.
    fn restart(&mut self) {
        self.log.compact(i64::MAX);
        self.node = Node::new();
    }
}

/// Returns a request body with an Avro record of int fields. A field whose name ends in `_` has a default.
fn record(name: &str, fields: &[&str]) -> Value {
    let field = |name: &&str| match name.ends_with('_') {
        true => json!({ "name": name, "type": "int", "default": 0 }),
        false => json!({ "name": name, "type": "int" }),
    };
    let fields: Vec<Value> = fields.iter().map(field).collect();
    json!({ "schema": json!({ "type": "record", "name": name, "fields": fields }).to_string() })
}

/// Returns a request body with more fields.
fn with(mut body: Value, more: Value) -> Value {
    body.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    body
}
