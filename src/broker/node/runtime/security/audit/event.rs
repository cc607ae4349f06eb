//! Audit events and their format: one JSON object per line, always with the same fields.

use std::sync::Arc;

use serde::Serialize;
use serde_json::{Map, Value};

use crate::runtime::security::origin::Origin;
use logbus_model::acl::{Operation, PatternType, Permission, ResourceType};
use logbus_model::{ErrorCode, TimestampMs};
use logbus_state::access::address_text;
use logbus_wire::api::ApiKey;
use logbus_wire::records::metadata::AccessControlEntryRecord;

/// A category of audit events, as listed in `logbus.audit.events`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// Operations that the authorizer denied.
    Denied,
    /// Operations that the authorizer allowed.
    Allowed,
    /// Changes to the cluster.
    Changes,
    /// Authentication attempts, successful or not.
    Logins,
}

impl Kind {
    /// All kinds, in discriminant order.
    pub(crate) const ALL: [Kind; 4] = [Kind::Denied, Kind::Allowed, Kind::Changes, Kind::Logins];

    /// Returns the name used in `logbus.audit.events`.
    pub(crate) const fn word(self) -> &'static str {
        match self {
            Kind::Denied => "denied",
            Kind::Allowed => "allowed",
            Kind::Changes => "changes",
            Kind::Logins => "logins",
        }
    }

    /// Returns the value of the `event` field.
    const fn event(self) -> &'static str {
        match self {
            Kind::Denied | Kind::Allowed => "access",
            Kind::Changes => "change",
            Kind::Logins => "login",
        }
    }
}

/// An audit event and the client that caused it.
#[derive(Clone, Debug)]
pub(crate) struct Event {
    /// The principal, its address and the API that it called.
    pub origin: Arc<Origin>,
    /// The details of the event.
    pub what: EventDetails,
}

/// The details of an audit event.
#[derive(Clone, Debug)]
pub(crate) enum EventDetails {
    /// An authorization result.
    Access(Access),
    /// The changes that a request made or failed to make.
    Changes(ApiKey, Vec<Change>),
    /// An authentication attempt.
    Login(Login),
}

/// An authorization result.
#[derive(Clone, Debug)]
pub(crate) struct Access {
    /// The requested operation.
    pub operation: Operation,
    /// The resource type.
    pub kind: ResourceType,
    /// The resource name.
    pub name: String,
    /// Whether the operation is allowed.
    pub is_allowed: bool,
    /// The ACL that determined the result.
    pub entry: Option<AccessControlEntryRecord>,
    /// A human-readable explanation.
    pub reason: &'static str,
}

/// A change that was made or attempted.
#[derive(Clone, Debug)]
pub struct Change {
    /// The operation.
    pub operation: Operation,
    /// The resource type: a [`ResourceType`] name, or another name for resources that have no ACLs of their own.
    pub kind: &'static str,
    /// The resource name, if it has one.
    pub name: Option<String>,
    /// The result of the change.
    pub error: ErrorCode,
    /// The new values, without secrets.
    pub changes: Map<String, Value>,
}

impl Change {
    /// The resource type of a connector, which the admin daemon changes without a Kafka request.
    pub const CONNECTOR: &'static str = "CONNECTOR";
}

/// An authentication attempt.
#[derive(Clone, Debug)]
pub(crate) struct Login {
    /// The authentication mechanism.
    pub mechanism: &'static str,
    /// The reason that authentication failed. `None` on success, in which case the event's origin has the principal.
    pub refusal: Option<String>,
    /// The user that failed to authenticate, only if that user exists. An unknown name may be a password typed into the
    /// wrong field.
    pub user: Option<String>,
}

/// One line of the audit log. The fields are ordered as time, event, client, resource, reason.
#[derive(Debug, Default, Serialize)]
struct Line {
    time: String,
    node: i32,
    event: &'static str,
    outcome: &'static str,
    principal: Option<String>,
    host: Option<String>,
    listener: Option<String>,
    client_id: Option<String>,
    mechanism: Option<&'static str>,
    api: Option<&'static str>,
    operation: Option<&'static str>,
    resource_type: Option<&'static str>,
    resource_name: Option<String>,
    entry: Option<Value>,
    reason: Option<String>,
    changes: Option<Map<String, Value>>,
    left_out: u64,
}

/// Returns an ACL as JSON, with the same fields as `logbus acls`.
pub(crate) fn entry_json(entry: &AccessControlEntryRecord) -> Value {
    serde_json::json!({
        "resource_type": ResourceType::from_code(entry.resource_type).name(),
        "resource_name": entry.resource_name,
        "pattern_type": PatternType::from_code(entry.pattern_type).name(),
        "principal": entry.principal,
        "host": entry.host,
        "operation": Operation::from_code(entry.operation).name(),
        "permission": Permission::from_code(entry.permission_type).name(),
    })
}

impl Event {
    /// Returns the category of the event.
    pub const fn kind(&self) -> Kind {
        match &self.what {
            EventDetails::Access(access) if access.is_allowed => Kind::Allowed,
            EventDetails::Access(_) => Kind::Denied,
            EventDetails::Changes(..) => Kind::Changes,
            EventDetails::Login(_) => Kind::Logins,
        }
    }

    /// Appends the event's lines to `out`.
    pub fn write(self, time: TimestampMs, node: i32, out: &mut Vec<u8>) {
        let event = self.kind().event();
        let origin = self.origin;
        let line = || Line {
            event,
            principal: Some(origin.principal.to_string()),
            host: Some(address_text(origin.peer.ip().to_canonical())),
            listener: Some(origin.listener.to_string()),
            client_id: origin.client_id.clone(),
            api: origin.api.map(ApiKey::name),
            ..Line::new(time, node)
        };
        match self.what {
            EventDetails::Access(access) => append_line(
                out,
                &Line {
                    outcome: if access.is_allowed { "allowed" } else { "denied" },
                    operation: Some(access.operation.name()),
                    resource_type: Some(access.kind.name()),
                    resource_name: Some(access.name),
                    entry: access.entry.as_ref().map(entry_json),
                    reason: Some(access.reason.to_owned()),
                    ..line()
                },
            ),
            EventDetails::Changes(api, changes) => {
                for change in changes {
                    append_line(
                        out,
                        &Line {
                            outcome: outcome_of(change.error),
                            api: (change.kind != Change::CONNECTOR).then(|| api.name()),
                            operation: Some(change.operation.name()),
                            resource_type: Some(change.kind),
                            resource_name: change.name,
                            reason: (!change.error.is_ok()).then(|| change.error.name().to_owned()),
                            changes: Some(change.changes),
                            ..line()
                        },
                    );
                }
            }
            EventDetails::Login(login) => append_line(
                out,
                &Line {
                    outcome: if login.refusal.is_none() { "allowed" } else { "denied" },
                    principal: match &login.refusal {
                        None => Some(origin.principal.to_string()),
                        Some(_) => login.user.map(|user| format!("User:{user}")),
                    },
                    mechanism: Some(login.mechanism),
                    reason: login.refusal,
                    ..line()
                },
            ),
        }
    }
}

/// Appends a line that reports the number of dropped events.
pub(crate) fn write_left_out(kind: Kind, count: u64, time: TimestampMs, node: i32, out: &mut Vec<u8>) {
    let event = kind.event();
    let left_out = count;
    let reason =
        Some("events exceeded logbus.audit.lines.per.minute, or arrived faster than they could be written".to_owned());
    append_line(out, &Line { event, outcome: "left-out", reason, left_out, ..Line::new(time, node) });
}

/// Returns the `outcome` field for a request's error code.
const fn outcome_of(error: ErrorCode) -> &'static str {
    match error {
        ErrorCode::None => "done",
        error if is_denial(error) => "denied",
        _ => "failed",
    }
}

/// Returns whether an error code is an authorization failure.
pub(crate) const fn is_denial(error: ErrorCode) -> bool {
    matches!(
        error,
        ErrorCode::TopicAuthorizationFailed
            | ErrorCode::GroupAuthorizationFailed
            | ErrorCode::ClusterAuthorizationFailed
            | ErrorCode::TransactionalIdAuthorizationFailed
            | ErrorCode::DelegationTokenAuthorizationFailed
    )
}

impl Line {
    fn new(time: TimestampMs, node: i32) -> Line {
        let time = jiff::Timestamp::from_millisecond(time.0).unwrap_or_default();
        Line { time: format!("{time:.3}"), node, ..Line::default() }
    }
}

fn append_line(out: &mut Vec<u8>, line: &Line) {
    // Serialization cannot fail: a line contains only strings and numbers.
    if serde_json::to_writer(&mut *out, line).is_ok() {
        out.push(b'\n');
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lines(what: EventDetails) -> Vec<Value> {
        let origin = Origin { client_id: Some("app".into()), api: Some(ApiKey::Produce), ..Origin::anonymous() };
        let mut out = Vec::new();
        Event { origin: Arc::new(origin), what }.write(TimestampMs(1_000), 7, &mut out);
        String::from_utf8(out).unwrap().lines().map(|line| serde_json::from_str(line).unwrap()).collect()
    }

    fn keys(line: &Value) -> Vec<&String> {
        line.as_object().unwrap().keys().collect()
    }

    #[test]
    fn every_line_has_the_same_fields_in_the_same_order() {
        let entry = AccessControlEntryRecord { resource_name: "or".into(), pattern_type: 4, ..Default::default() };
        let access = Access {
            operation: Operation::Write,
            kind: ResourceType::Topic,
            name: "orders".into(),
            is_allowed: false,
            entry: Some(entry),
            reason: "an ACL denies it",
        };
        let change = Change {
            operation: Operation::Create,
            kind: ResourceType::Topic.name(),
            name: Some("t".into()),
            error: ErrorCode::TopicAlreadyExists,
            changes: Map::new(),
        };
        let login = Login { mechanism: "PLAIN", refusal: Some("wrong".into()), user: None };
        let denied = lines(EventDetails::Access(access));
        let changed = lines(EventDetails::Changes(ApiKey::CreateTopics, vec![change.clone(), change]));
        let refused = lines(EventDetails::Login(login));
        assert_eq!((denied.len(), changed.len(), refused.len()), (1, 2, 1));
        assert_eq!(keys(&denied[0]), keys(&changed[0]));
        assert_eq!(keys(&denied[0]), keys(&refused[0]));
        assert_eq!((&denied[0]["time"], &denied[0]["node"]), (&"1970-01-01T00:00:01.000Z".into(), &7.into()));
        assert_eq!((&denied[0]["api"], &denied[0]["resource_name"]), (&"Produce".into(), &"orders".into()));
        assert_eq!(denied[0]["entry"]["pattern_type"], "PREFIXED");
        assert_eq!((&changed[0]["outcome"], &changed[0]["api"]), (&"failed".into(), &"CreateTopics".into()));
        assert_eq!((&refused[0]["outcome"], &refused[0]["principal"]), (&"denied".into(), &Value::Null));
    }
}
