//! The changes that the console can request.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::editors::{ConnectorEdit, NewSchema};
use super::fields::{AclBinding, ConfigResource, ConnectorOperation, Header, NewRecord, ResetTarget, Scalar};
use super::fixes;
use super::users::Password;
use crate::access::ClientChange;
use logbus_connect::connector_id;
use logbus_findings::Fix;
use logbus_lag::DeclaredRole;

/// The subject under which a change of the registry's default is audited.
const GLOBAL_SUBJECT: &str = "__GLOBAL";

/// A change that the console requests. It has no `Debug`, because it may hold secrets and records.
///
/// Without `partitions`, a request applies to the whole topic. `throttle` is a rate such as `50MB`. `undo_id` identifies
/// an undo file, so that no path comes from a client.
#[derive(Clone, Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "snake_case", deny_unknown_fields)]
pub(crate) enum Request {
    /// Runs the fix of a finding.
    Fix { fix: Fix },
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
    /// Deletes several topics, unless one of them cannot be deleted.
    DeleteTopics { topics: BTreeSet<String> },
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
    /// Declares the groups that match a name or a pattern. Without a role, it removes their declaration.
    DeclareGroup { group: String, role: Option<DeclaredRole>, limit: Option<String> },
    /// Deletes a group and its offsets.
    DeleteGroup { group: String },
    /// Deletes several groups, unless one of them cannot be deleted.
    DeleteGroups { groups: BTreeSet<String> },
    /// Undoes a reset or a group's deletion.
    RestoreOffsets { group: String, undo_id: String },
    /// Moves all replicas off a broker, and cordons it if that is requested and possible.
    DrainBroker {
        broker: i32,
        throttle: Option<Scalar>,
        #[serde(default)]
        cordon: bool,
    },
    /// Undoes a drain.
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
    /// Deletes the records before an offset, those before a time, or all.
    DeleteRecords {
        topic: String,
        partitions: Option<Vec<i32>>,
        offset: Option<Scalar>,
        time: Option<String>,
        #[serde(default)]
        all: bool,
    },
    /// Produces a record again. The parts that are absent stay as they are.
    ResendRecord {
        topic: String,
        partition: i32,
        offset: i64,
        /// The topic of the copy. It may be the origin of a dead letter, and defaults to `topic`.
        to: Option<String>,
        key: Option<String>,
        value: Option<String>,
        headers: Option<Vec<Header>>,
        /// The positions of the original's headers that stay in addition to `headers`.
        #[serde(default)]
        kept_headers: BTreeSet<usize>,
    },
    /// Deletes a group's committed offsets for one topic.
    DeleteOffsets { group: String, topic: String },
    /// Changes the replication factor of a topic.
    SetReplicationFactor { topic: String, replication_factor: u16, throttle: Option<Scalar> },
    /// Reassigns partitions to exactly the `replicas`, or spreads them `onto` brokers.
    ReassignPartitions {
        topic: String,
        partitions: Option<Vec<i32>>,
        replicas: Option<Vec<i32>>,
        onto: Option<Vec<i32>>,
        throttle: Option<Scalar>,
    },
    /// Undoes a reassignment within a topic.
    RestoreAssignment { topic: String, undo_id: String, throttle: Option<Scalar> },
    /// Balances replicas and leaders across the brokers.
    Rebalance { throttle: Option<Scalar> },
    /// Undoes a rebalance.
    UndoRebalance { undo_id: String, throttle: Option<Scalar> },
    /// Sets a user's password for one SCRAM mechanism, which creates the user if necessary.
    SetPassword { user: String, mechanism: String, iterations: Option<i32>, password: Password },
    /// Deletes a user's credential for one SCRAM mechanism, or for all.
    DeleteUser { user: String, mechanism: Option<String> },
    /// Registers a schema under a subject.
    RegisterSchema(NewSchema),
    /// Deletes a subject, or one version of it.
    DeleteSchemas {
        subject: String,
        version: Option<u32>,
        #[serde(default)]
        permanent: bool,
    },
    /// Sets the compatibility level of a subject, or the registry's default. Without a level, the subject uses the default.
    SetCompatibility { subject: Option<String>, level: Option<String> },
    /// Restarts one task of a connector.
    RestartTask { name: String, connect_cluster: Option<String>, task: u32 },
    /// Changes the state of a connector, or deletes it. `connect_cluster` selects one of several Connect clusters.
    Connector {
        name: String,
        #[serde(skip_serializing_if = "Option::is_none")]
        connect_cluster: Option<String>,
        operation: ConnectorOperation,
    },
    /// Creates a connector.
    CreateConnector(ConnectorEdit),
    /// Changes the config of a connector.
    UpdateConnector(ConnectorEdit),
}

impl Request {
    /// Returns the plain request that makes the same change, if this is a fix that has one.
    pub(crate) fn behind_fix(&self) -> Option<Request> {
        if let Request::Fix { fix } = self { fixes::plain_request(fix) } else { None }
    }

    /// Returns the Connect cluster, if the request names one.
    pub(crate) fn connect_cluster(&self) -> Option<&str> {
        match self {
            Request::Connector { connect_cluster, .. }
            | Request::RestartTask { connect_cluster, .. }
            | Request::CreateConnector(ConnectorEdit { connect_cluster, .. })
            | Request::UpdateConnector(ConnectorEdit { connect_cluster, .. }) => connect_cluster.as_deref(),
            _ => None,
        }
    }

    /// Returns what the request changes, if brokers do not audit it.
    pub(crate) fn client_change(&self) -> Option<ClientChange> {
        Some(match self {
            Request::Fix { .. } => return self.behind_fix()?.client_change(),
            Request::ResetOffsets { group, .. } | Request::RestoreOffsets { group, .. } => {
                ClientChange::Offsets(group.clone())
            }
            Request::Produce(record) => ClientChange::Records(record.topic.clone()),
            Request::ResendRecord { topic, to, .. } => ClientChange::Records(to.as_ref().unwrap_or(topic).clone()),
            Request::RegisterSchema(NewSchema { subject, .. }) | Request::DeleteSchemas { subject, .. } => {
                ClientChange::Subject(subject.clone())
            }
            Request::SetCompatibility { subject, .. } => {
                ClientChange::Subject(subject.as_deref().unwrap_or(GLOBAL_SUBJECT).to_owned())
            }
            Request::Connector { name, .. }
            | Request::RestartTask { name, .. }
            | Request::CreateConnector(ConnectorEdit { name, .. })
            | Request::UpdateConnector(ConnectorEdit { name, .. }) => {
                ClientChange::Connector(connector_id(self.connect_cluster(), name))
            }
            _ => return None,
        })
    }

    /// Returns the topics or groups of a request that deletes several.
    pub(crate) const fn selection(&self) -> Option<&BTreeSet<String>> {
        match self {
            Request::DeleteTopics { topics: names } | Request::DeleteGroups { groups: names } => Some(names),
            _ => None,
        }
    }

    /// Returns whether the request changes a record that it sends again.
    pub(super) const fn edits_record(&self) -> bool {
        match self {
            Request::ResendRecord { key, value, headers, .. } => key.is_some() || value.is_some() || headers.is_some(),
            _ => false,
        }
    }
}
