//! Actions as the console sends them.

use std::collections::BTreeMap;
use std::path::PathBuf;

use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value;

use super::input;
use super::render::capitalize;
use crate::access::Role;

/// Maximum length of a name, in bytes. Names appear in titles, messages and the audit log.
const MAX_NAME_BYTES: usize = 1_024;
/// Maximum number of configs, quotas or headers in one action.
pub(super) const MAX_ENTRIES: usize = 500;

/// A change to a cluster. It has no `Debug`, because it may hold secrets and records.
#[derive(Clone, Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "snake_case", deny_unknown_fields)]
#[allow(missing_docs, reason = "each variant describes its fields")]
pub enum Action {
    /// Elects the preferred leaders of a partition, a topic or the whole cluster.
    ElectLeaders { topic: Option<String>, partition: Option<i32> },
    /// Creates a topic. The cluster's defaults apply to omitted fields.
    CreateTopic {
        topic: String,
        partitions: Option<i32>,
        replication_factor: Option<i16>,
        #[serde(default)]
        configs: BTreeMap<String, Scalar>,
    },
    /// Increases a topic's number of partitions to a new total.
    AddPartitions { topic: String, partitions: i32 },
    /// Deletes a topic and its records.
    DeleteTopic { topic: String },
    /// Sets and deletes config overrides. `name` is the topic or the broker ID.
    AlterConfigs {
        resource_type: ConfigResource,
        name: Option<Scalar>,
        #[serde(default)]
        set: BTreeMap<String, Scalar>,
        #[serde(default)]
        delete: Vec<String>,
    },
    /// Resets a group's offsets for a topic, or for all topics that it has committed offsets for.
    ResetOffsets {
        group: String,
        topic: Option<String>,
        partitions: Option<Vec<i32>>,
        to: ResetTarget,
        value: Option<Scalar>,
    },
    /// Deletes a group and its offsets.
    DeleteGroup { group: String },
    /// Undoes a reset or a group's deletion. `undo_id` identifies an undo file, so that no path comes from a client.
    RestoreOffsets { group: String, undo_id: String },
    /// Moves all replicas off a broker. `throttle` is a rate such as `50MB`.
    DrainBroker { broker: i32, throttle: Option<Scalar> },
    /// Undoes a drain. `undo_id` identifies its undo file.
    RestoreReplicas { broker: i32, undo_id: String, throttle: Option<Scalar> },
    /// Cancels the reassignments of a partition, a topic or the whole cluster.
    CancelReassignments { topic: Option<String>, partition: Option<i32> },
    /// Removes all replication throttles.
    ClearThrottles {},
    /// Creates an ACL.
    CreateAcl(AclBinding),
    /// Deletes exactly one ACL.
    DeleteAcl(AclBinding),
    /// Sets and deletes the quotas of a user, a client ID or both. `<default>` names the default entity.
    AlterQuota {
        user: Option<String>,
        client_id: Option<String>,
        #[serde(default)]
        set: BTreeMap<String, Scalar>,
        #[serde(default)]
        delete: Vec<String>,
    },
    /// Produces one record to an existing topic.
    Produce(NewRecord),
    /// Changes the state of a Kafka Connect connector, or deletes it.
    Connector { name: String, operation: ConnectorOperation },
}

/// A value that the client may send as a string, a number or a boolean.
#[derive(Clone, Serialize)]
pub struct Scalar(pub String);

impl<'de> Deserialize<'de> for Scalar {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Scalar, D::Error> {
        match Value::deserialize(deserializer)? {
            Value::String(text) => Ok(Scalar(text)),
            value @ (Value::Number(_) | Value::Bool(_)) => Ok(Scalar(value.to_string())),
            _ => Err(D::Error::custom("expected a string, a number or a boolean")),
        }
    }
}

/// The type of resource whose configs change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ConfigResource {
    /// A topic.
    Topic,
    /// One broker.
    Broker,
    /// The cluster-wide defaults of all brokers.
    Cluster,
}

/// The target of an offset reset.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ResetTarget {
    /// The log start offset.
    Earliest,
    /// The log end offset.
    Latest,
    /// The first record at or after the time in `value`.
    Time,
    /// The offset in `value`.
    Offset,
    /// The committed offset plus `value`, which may be negative.
    Shift,
}

/// An ACL, with the upper-case values of the REST API.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct AclBinding {
    /// The principal, such as `User:alice`.
    pub principal: String,
    /// The client address, or `*` for all hosts.
    pub host: String,
    /// The resource type, such as `TOPIC`.
    pub resource_type: String,
    /// The resource name or prefix.
    pub resource_name: String,
    /// `LITERAL` or `PREFIXED`.
    pub pattern_type: String,
    /// The operation, such as `READ`.
    pub operation: String,
    /// `ALLOW` or `DENY`.
    pub permission: String,
}

/// A record to produce.
#[derive(Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NewRecord {
    /// The topic.
    pub topic: String,
    /// The partition. Without one, the key selects it.
    pub partition: Option<i32>,
    /// The key.
    pub key: Option<String>,
    /// The value. It must be present even if it is null, so that no tombstone is written by accident.
    #[serde(deserialize_with = "Option::deserialize")]
    pub value: Option<String>,
    /// The headers, in order.
    #[serde(default)]
    pub headers: Vec<Header>,
    /// Whether to send the text unchanged, even if the topic has schemas.
    #[serde(default)]
    pub raw: bool,
}

/// A header of a record.
#[derive(Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Header {
    /// The name.
    pub name: String,
    /// The value.
    pub value: Option<String>,
}

/// An operation on a connector.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ConnectorOperation {
    /// Suspends the tasks.
    Pause,
    /// Resumes a paused or stopped connector.
    Resume,
    /// Shuts the tasks down.
    Stop,
    /// Restarts the connector and all of its tasks.
    Restart,
    /// Restarts only the instances that have failed.
    RestartFailed,
    /// Deletes the connector and its config.
    Delete,
}

impl Action {
    /// Returns a short imperative description, which holds no secret and no record content.
    pub fn title(&self) -> String {
        match self {
            Action::RestoreOffsets { group, .. } => format!("Restore the offsets of group {group}"),
            Action::RestoreReplicas { broker, .. } => format!("Move the replicas back to broker {broker}"),
            _ => capitalize(&self.title_and_role().0),
        }
    }

    /// Returns the role that the action requires. Its preview may show that it deletes records, and so requires more.
    pub fn required_role(&self) -> Role {
        self.title_and_role().1
    }

    fn title_and_role(&self) -> (String, Role) {
        let action = input::parse(self.clone(), &|_, _| Ok(PathBuf::new()));
        action.map_or(("invalid action".to_owned(), Role::Admin), |action| action.title_and_role())
    }

    /// Checks the number and the lengths of the names in the action.
    pub(crate) fn check_limits(&self) -> Result<(), String> {
        let (names, entries): (Vec<&String>, Vec<&String>) = match self {
            Action::ElectLeaders { topic, .. } | Action::CancelReassignments { topic, .. } => {
                (topic.iter().collect(), vec![])
            }
            Action::CreateTopic { topic, configs, .. } => (vec![topic], configs.keys().collect()),
            Action::AddPartitions { topic: name, .. }
            | Action::DeleteTopic { topic: name }
            | Action::DeleteGroup { group: name }
            | Action::RestoreOffsets { group: name, .. }
            | Action::Connector { name, .. } => (vec![name], vec![]),
            Action::AlterConfigs { name, set, delete, .. } => {
                (name.iter().map(|name| &name.0).collect(), set.keys().chain(delete).collect())
            }
            Action::ResetOffsets { group, topic, .. } => (topic.iter().chain([group]).collect(), vec![]),
            Action::DrainBroker { .. } | Action::RestoreReplicas { .. } | Action::ClearThrottles {} => (vec![], vec![]),
            Action::CreateAcl(acl) | Action::DeleteAcl(acl) => {
                (vec![&acl.principal, &acl.host, &acl.resource_name], vec![])
            }
            Action::AlterQuota { user, client_id, set, delete } => {
                (user.iter().chain(client_id).collect(), set.keys().chain(delete).collect())
            }
            Action::Produce(record) => (vec![&record.topic], record.headers.iter().map(|h| &h.name).collect()),
        };
        if entries.len() > MAX_ENTRIES {
            return Err(format!("the action has more than {MAX_ENTRIES} configs, quotas or headers"));
        }
        check_names(names.into_iter().chain(entries))
    }
}

/// Checks that no name is empty or too long.
pub(super) fn check_names<'a>(names: impl IntoIterator<Item = &'a String>) -> Result<(), String> {
    match names.into_iter().find(|name| !(1..=MAX_NAME_BYTES).contains(&name.len())) {
        Some(name) if name.is_empty() => Err("a name is empty: fill it in, or omit an optional field".to_owned()),
        Some(_) => Err(format!("a name is longer than {MAX_NAME_BYTES} bytes")),
        None => Ok(()),
    }
}
