//! Audit log entries for requests that change something: one entry per affected resource, with its outcome.
//!
//! Entries are derived from both the request and its response ([`Audited`]), so they record what happened, not what was
//! requested.
//!
//! This module and `call` depend on each other, because every request decoded there is audited here.

mod security;
mod share_offsets;
mod topics;

use std::any::Any;
use std::sync::Arc;

use serde_json::{Map, Value, json};

use super::call::Call;
use super::table::find;
use crate::runtime::broker::Broker;
use crate::runtime::cluster::config_rules::scope_of;
use crate::runtime::security::audit::{Audit, Change, Kind, is_denial};
use crate::runtime::security::origin::Origin;
use logbus_config::{Setting, table};
use logbus_model::ErrorCode;
use logbus_model::acl::Operation;
use logbus_state::controller::ConfigOp;
use logbus_state::metadata::ConfigKind;
use logbus_wire::api::ApiKey;
use logbus_wire::schema::Request;

/// The placeholder for a secret (`Password.HIDDEN`).
const HIDDEN: &str = "[hidden]";

/// A request whose changes are written to the audit log.
pub(super) trait Audited: Request + Clone + Send {
    /// Returns the changes that the response reports. A `validate_only` request has none.
    fn changes(&self, answer: &Self::Response) -> Vec<Change>;
}

/// Derives a request's changes from its response.
pub(super) type ExtractChanges = Box<dyn FnOnce(&dyn Any) -> Vec<Change> + Send>;

/// An in-flight request that will be written to the audit log.
pub(super) struct PendingAudit {
    audit: Arc<Audit>,
    origin: Arc<Origin>,
    key: ApiKey,
    /// Whether this node's authorizer evaluated the request, and so has already logged any denials.
    is_authorized_locally: bool,
    finish: ExtractChanges,
}

/// Captures a request for the audit log. Returns `None` if changes are not audited or the request changes nothing.
#[inline]
pub(super) fn begin_audit(broker: &Broker, call: &Call, request: &dyn Any) -> Option<PendingAudit> {
    if !broker.audit.wants(Kind::Changes) {
        return None;
    }
    let api = find(call.origin.face, call.key.code())?;
    let extract = api.audit?(request)?;
    let is_authorized_locally = api.decide.is_none() || broker.controller.local().is_some();
    Some(PendingAudit {
        audit: Arc::clone(&broker.audit),
        origin: Arc::clone(&call.origin),
        key: call.key,
        is_authorized_locally,
        finish: extract,
    })
}

impl PendingAudit {
    /// Writes the request's changes to the audit log.
    pub(super) fn finish(self, response: &dyn Any) {
        let mut changes = (self.finish)(response);
        changes.retain(|change| !(self.is_authorized_locally && is_denial(change.error)));
        self.audit.changes(&self.origin, self.key, changes);
    }
}

/// Keeps a copy of a request for the audit log. Returns `None` for a request of another type.
pub(super) type Capture = fn(&dyn Any) -> Option<ExtractChanges>;

/// The [`Capture`] of an API whose changes are made by requests of type `R`.
pub(super) fn capture<R: Audited>(request: &dyn Any) -> Option<ExtractChanges> {
    let request = request.downcast_ref::<R>()?.clone();
    let extract = move |response: &dyn Any| {
        let response = response.downcast_ref::<R::Response>();
        response.map(|response| request.changes(response)).unwrap_or_default()
    };
    Some(Box::new(extract))
}

/// Builds a change to a named resource.
fn change(operation: Operation, kind: &'static str, name: &str, error: i16, changes: Value) -> Change {
    let changes = if let Value::Object(changes) = changes { changes } else { Map::new() };
    Change { operation, kind, name: Some(name.to_owned()), error: ErrorCode::from_code(error), changes }
}

/// Returns the first nonzero error code, or 0.
fn first_error(codes: impl IntoIterator<Item = i16>) -> i16 {
    codes.into_iter().find(|code| *code != 0).unwrap_or_default()
}

/// Returns the value to log for a config change. Values of sensitive configs are hidden, as are those of unknown
/// configs, which may be secrets.
fn redacted_value(kind: Option<ConfigKind>, name: &str, op: ConfigOp, value: Option<&str>) -> Value {
    let setting = kind.and_then(|kind| {
        let base = if kind == ConfigKind::Broker { table::listener_base_name(name).unwrap_or(name) } else { name };
        table::find(scope_of(kind), base)
    });
    let value = if setting.is_none_or(Setting::is_sensitive) { value.map(|_| HIDDEN) } else { value };
    match op {
        ConfigOp::Set => json!(value),
        ConfigOp::Delete => Value::Null,
        ConfigOp::Append => json!({ "append": value }),
        ConfigOp::Subtract => json!({ "subtract": value }),
    }
}

#[cfg(test)]
mod tests;
