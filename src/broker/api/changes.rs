//! What requests change, for the audit trail: a line for each thing that one is about, with what became of it.
//!
//! Each request says it of itself and its answer ([`Changes`]), so that a line tells what was done and not what was asked for.
//!
//! It and `call` name each other: every request that is decoded there is watched from here.

mod rights;
mod topics;

use std::any::Any;
use std::sync::Arc;

use serde_json::{Map, Value, json};

use super::call::Call;
use super::table::find;
use crate::runtime::audit::{Audit, Change, Kind, is_denial};
use crate::runtime::broker::Broker;
use crate::runtime::config_rules::scope_of;
use crate::runtime::origin::Origin;
use logbus_config::{Setting, table};
use logbus_model::ErrorCode;
use logbus_model::acl::Operation;
use logbus_state::controller::ConfigOp;
use logbus_state::metadata::ConfigKind;
use logbus_wire::api::ApiKey;
use logbus_wire::schema::Request;

/// What stands in the place of a secret (`Password.HIDDEN`).
const HIDDEN: &str = "[hidden]";

/// A request that changes something.
pub(super) trait Changes: Request + Clone + Send {
    /// What it changed, by the answer to it; nothing where it was a trial.
    fn changes(&self, answer: &Self::Response) -> Vec<Change>;
}

/// Finds out from an answer what a request changed.
pub(super) type Tell = Box<dyn FnOnce(&dyn Any) -> Vec<Change> + Send>;

/// A request that is under way, and that the trail is to tell of.
pub(super) struct Watch {
    audit: Arc<Audit>,
    origin: Arc<Origin>,
    key: ApiKey,
    /// Whether this node's authorizer judged the request, and told of what it denied.
    is_judged: bool,
    tell: Tell,
}

/// Keeps what the trail needs of a request; nothing where there is no trail, or the request changes nothing.
#[inline]
pub(super) fn watch(broker: &Broker, call: &Call, request: &dyn Any) -> Option<Watch> {
    if !broker.audit.wants(Kind::Changes) {
        return None;
    }
    let api = find(call.origin.face, call.key.code())?;
    let tell = api.audit?(request)?;
    let is_judged = api.decide.is_none() || broker.controller.local().is_some();
    Some(Watch { audit: Arc::clone(&broker.audit), origin: Arc::clone(&call.origin), key: call.key, is_judged, tell })
}

impl Watch {
    /// Tells of what became of it.
    pub(super) fn tell(self, answer: &dyn Any) {
        let mut changes = (self.tell)(answer);
        changes.retain(|change| !(self.is_judged && is_denial(change.error)));
        self.audit.changes(&self.origin, self.key, changes);
    }
}

/// Keeps a copy of a request for the audit log. Returns `None` for a request of another type.
pub(super) type Capture = fn(&dyn Any) -> Option<Tell>;

/// The [`Capture`] of an API whose changes are made by requests of type `R`.
pub(super) fn capture<R: Changes>(request: &dyn Any) -> Option<Tell> {
    let request = request.downcast_ref::<R>()?.clone();
    let tell = move |answer: &dyn Any| {
        let answer = answer.downcast_ref::<R::Response>();
        answer.map(|answer| request.changes(answer)).unwrap_or_default()
    };
    Some(Box::new(tell))
}

/// A change of something that has a name.
fn change(operation: Operation, kind: &'static str, name: &str, error: i16, changes: Value) -> Change {
    let changes = if let Value::Object(changes) = changes { changes } else { Map::new() };
    Change { operation, kind, name: Some(name.to_owned()), error: ErrorCode::from_code(error), changes }
}

/// The first error among those of partitions, or none.
fn first_error(codes: impl IntoIterator<Item = i16>) -> i16 {
    codes.into_iter().find(|code| *code != 0).unwrap_or_default()
}

/// What a setting gets, as far as it may be told. What nobody knows may be a secret.
fn told(kind: Option<ConfigKind>, name: &str, op: ConfigOp, value: Option<&str>) -> Value {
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
