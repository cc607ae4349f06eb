//! Checks the number and the lengths of the names in a request, before anything uses them.

use super::editors::ConnectorEdit;
use super::fixes;
use super::request::Request;
use logbus_connect::NAME_KEY;

/// Maximum length of a name, in bytes. Names appear in titles, messages and the audit log.
const MAX_NAME_BYTES: usize = 1_024;
/// Maximum number of configs, quotas, headers or references in one request.
const MAX_ENTRIES: usize = 500;
/// Maximum number of topics or groups in one deletion. The user must be able to read its preview.
const MAX_SELECTED: usize = 100;

/// Returns the reason why a request is refused, if there is one.
pub(crate) fn check(request: &Request) -> Result<(), String> {
    if let Some(plain) = request.behind_fix() {
        return check(&plain);
    }

    match request {
        Request::DeleteSchemas { version: Some(number), .. } if !matches!(i32::try_from(*number), Ok(1..)) => {
            return Err(format!("{number} is not a version: expected a number from 1"));
        }
        Request::CreateConnector(edit) => check_new_connector(edit)?,
        _ => {}
    }

    if request.selection().is_some_and(|names| !(1..=MAX_SELECTED).contains(&names.len())) {
        return Err(format!("select between 1 and {MAX_SELECTED} topics or groups for one deletion"));
    }

    let entries = entry_names(request);
    if entries.len() > MAX_ENTRIES {
        return Err(format!("the action has more than {MAX_ENTRIES} configs, quotas, headers or references"));
    }

    for name in names(request).into_iter().chain(entries) {
        if name.is_empty() {
            return Err("a name is empty: fill it in, or omit an optional field".to_owned());
        }
        if name.len() > MAX_NAME_BYTES {
            return Err(format!("a name is longer than {MAX_NAME_BYTES} bytes"));
        }
    }
    Ok(())
}

fn check_new_connector(edit: &ConnectorEdit) -> Result<(), &'static str> {
    if !edit.unset.is_empty() {
        return Err("a new connector has no keys to remove");
    }
    // Connect would trim the name, and so create another connector than the one in the preview.
    if edit.name.trim() != edit.name {
        return Err("the name of a connector cannot start or end with a space");
    }
    if edit.config.get(NAME_KEY).is_some_and(|name| name.0 != edit.name) {
        return Err("the config has another name than the connector: remove its key `name`");
    }
    Ok(())
}

/// Returns the names of what a request acts on.
fn names(request: &Request) -> Vec<&String> {
    match request {
        Request::Fix { fix } => fixes::names(fix),
        Request::CreateTopic { topic, .. }
        | Request::AddPartitions { topic, .. }
        | Request::DeleteTopic { topic }
        | Request::DeleteRecords { topic, .. }
        | Request::SetReplicationFactor { topic, .. }
        | Request::ReassignPartitions { topic, .. }
        | Request::RestoreAssignment { topic, .. } => vec![topic],
        Request::DeleteTopics { topics: names } | Request::DeleteGroups { groups: names } => names.iter().collect(),
        Request::ElectLeaders { topic, .. } | Request::CancelReassignments { topic, .. } => topic.iter().collect(),
        Request::AlterConfigs { name, .. } => name.iter().map(|name| &name.0).collect(),
        Request::Produce(record) => vec![&record.topic],
        // The headers are those of a stored record, so their number is not limited.
        Request::ResendRecord { topic, to, headers, .. } => {
            headers.iter().flatten().map(|header| &header.name).chain([topic]).chain(to).collect()
        }
        Request::DeclareGroup { group, .. }
        | Request::DeleteGroup { group }
        | Request::RestoreOffsets { group, .. } => vec![group],
        Request::ResetOffsets { group, topic, .. } => topic.iter().chain([group]).collect(),
        Request::DeleteOffsets { group, topic } => vec![group, topic],
        Request::CreateAcl(acl) | Request::DeleteAcl(acl) => vec![&acl.principal, &acl.host, &acl.resource_name],
        Request::AlterQuota { user, client_id, .. } => user.iter().chain(client_id).collect(),
        Request::SetPassword { user, .. } | Request::DeleteUser { user, .. } => vec![user],
        Request::RegisterSchema(new) => vec![&new.subject],
        Request::DeleteSchemas { subject, .. } => vec![subject],
        Request::SetCompatibility { subject, level } => subject.iter().chain(level).collect(),
        Request::Connector { name, .. } | Request::RestartTask { name, .. } => vec![name],
        Request::CreateConnector(edit) | Request::UpdateConnector(edit) => vec![&edit.name],
        Request::DrainBroker { .. }
        | Request::RestoreReplicas { .. }
        | Request::ClearThrottles {}
        | Request::Rebalance { .. }
        | Request::UndoRebalance { .. } => Vec::new(),
    }
}

/// Returns the names of a request's configs, quotas, headers or references.
fn entry_names(request: &Request) -> Vec<&String> {
    match request {
        Request::CreateTopic { configs, .. } => configs.keys().collect(),
        Request::AlterConfigs { set, delete, .. } | Request::AlterQuota { set, delete, .. } => {
            set.keys().chain(delete).collect()
        }
        Request::Produce(record) => record.headers.iter().map(|header| &header.name).collect(),
        Request::RegisterSchema(new) => new.references.iter().flat_map(|each| [&each.name, &each.subject]).collect(),
        Request::CreateConnector(edit) | Request::UpdateConnector(edit) => {
            edit.config.keys().chain(&edit.unset).collect()
        }
        _ => Vec::new(),
    }
}
