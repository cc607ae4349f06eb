//! Adds the daemon's changes to the broker's audit log. The broker records most of them when it handles the daemon's
//! Kafka requests, but an offset reset looks like any consumer's commit, and a change to a schema like any record.

use std::sync::Arc;

use serde_json::Map;

use logbus_admin::access::{AuditEvent, AuditSink, ClientChange, EventKind, Outcome};
use logbus_broker::Broker;
use logbus_broker::runtime::security::audit::{Change, Kind};
use logbus_broker::runtime::security::origin::{ListenerRole, Origin};
use logbus_model::acl::{Operation, ResourceType};
use logbus_model::{ErrorCode, Principal};
use logbus_wire::api::ApiKey;

pub(super) struct BrokerAudit(pub(super) Arc<Broker>);

impl AuditSink for BrokerAudit {
    fn record(&self, event: &AuditEvent) {
        // The authenticator has logged a failed sign-in, and a REST producer would fill the log.
        let is_failed_sign_in = event.kind == EventKind::SignIn && event.outcome != Outcome::Done;
        // The broker audits the fetches of a read itself, as `logbus.audit.events` specifies.
        if !is_failed_sign_in
            && event.kind != EventKind::Read
            && !matches!(event.client_change, Some(ClientChange::Records(_)))
        {
            event.log();
        }
        if let Some(change) = event.client_change.as_ref().filter(|_| self.0.audit.wants(Kind::Changes)) {
            self.record_change(event, change);
        }
    }
}

impl BrokerAudit {
    fn record_change(&self, event: &AuditEvent, change: &ClientChange) {
        let (api, operation, kind, name, denied) = match change {
            ClientChange::Offsets(group) => (
                ApiKey::OffsetCommit,
                Operation::Read,
                ResourceType::Group.name(),
                group,
                ErrorCode::GroupAuthorizationFailed,
            ),
            ClientChange::Records(topic) => (
                ApiKey::Produce,
                Operation::Write,
                ResourceType::Topic.name(),
                topic,
                ErrorCode::TopicAuthorizationFailed,
            ),
            ClientChange::Subject(subject) => {
                (ApiKey::Produce, Operation::Write, "SUBJECT", subject, ErrorCode::TopicAuthorizationFailed)
            }
            // The line of a connector omits the API.
            ClientChange::Connector(name) => {
                (ApiKey::AlterConfigs, Operation::Alter, Change::CONNECTOR, name, ErrorCode::ClusterAuthorizationFailed)
            }
        };
        let error = match event.outcome {
            Outcome::Replayed => return,
            Outcome::Done | Outcome::Started => ErrorCode::None,
            Outcome::Denied => denied,
            Outcome::Unknown if matches!(event.status, Some(500..=503)) => ErrorCode::UnknownServerError,
            Outcome::Unknown => ErrorCode::RequestTimedOut,
            Outcome::Failed if event.status.is_some_and(|status| status < 500) => ErrorCode::InvalidRequest,
            Outcome::Failed => ErrorCode::UnknownServerError,
        };
        let user = event.user.as_deref().and_then(|user| user.split_once(':'));
        let listener = self.0.config.admin_security_listener().map(|listener| listener.name.clone());
        let origin = Origin {
            principal: user
                .map_or_else(Principal::anonymous, |(kind, name)| Principal { kind: kind.into(), name: name.into() }),
            client_id: None,
            peer: event.address.unwrap_or_else(|| ([0, 0, 0, 0], 0).into()),
            listener: listener.unwrap_or_default().into(),
            face: ListenerRole::Broker,
            is_own: false,
            api: Some(api),
        };
        let line = event.to_json();
        let changes: Map<_, _> = ["change", "details", "request_id"]
            .into_iter()
            .map(|field| (field.to_owned(), line[field].clone()))
            .collect();
        let change = Change { operation, kind, name: Some(name.clone()), error, changes };
        self.0.audit.changes(&Arc::new(origin), api, vec![change]);
    }
}
