//! The library's [`Action`], which cannot grow. The daemon converts it to and from its own [`Request`].

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::fields::{AclBinding, ConfigResource, ConnectorOperation, NewRecord, ResetTarget, Scalar};
use super::input::title_and_role;
use super::request::Request;
use crate::access::Role;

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

impl Action {
    /// Returns a short imperative description, which holds no secret and no record content.
    pub fn title(&self) -> String {
        let (title, _) = title_and_role(&request_of(self.clone()));
        title
    }

    /// Returns the role that the action requires. Its preview may show that it deletes records, and so requires more.
    pub fn required_role(&self) -> Role {
        let (_, role) = title_and_role(&request_of(self.clone()));
        role
    }
}

pub(super) fn request_of(action: Action) -> Request {
    match action {
        Action::ElectLeaders { topic, partition } => Request::ElectLeaders { topic, partition },
        Action::CreateTopic { topic, partitions, replication_factor, configs } => {
            Request::CreateTopic { topic, partitions, replication_factor, configs }
        }
        Action::AddPartitions { topic, partitions } => Request::AddPartitions { topic, partitions },
        Action::DeleteTopic { topic } => Request::DeleteTopic { topic },
        Action::AlterConfigs { resource_type, name, set, delete } => {
            Request::AlterConfigs { resource_type, name, set, delete }
        }
        Action::ResetOffsets { group, topic, partitions, to, value } => {
            Request::ResetOffsets { group, topic, partitions, to, value }
        }
        Action::DeleteGroup { group } => Request::DeleteGroup { group },
        Action::RestoreOffsets { group, undo_id } => Request::RestoreOffsets { group, undo_id },
        Action::DrainBroker { broker, throttle } => Request::DrainBroker { broker, throttle },
        Action::RestoreReplicas { broker, undo_id, throttle } => Request::RestoreReplicas { broker, undo_id, throttle },
        Action::CancelReassignments { topic, partition } => Request::CancelReassignments { topic, partition },
        Action::ClearThrottles {} => Request::ClearThrottles {},
        Action::CreateAcl(binding) => Request::CreateAcl(binding),
        Action::DeleteAcl(binding) => Request::DeleteAcl(binding),
        Action::AlterQuota { user, client_id, set, delete } => Request::AlterQuota { user, client_id, set, delete },
        Action::Produce(record) => Request::Produce(record),
        Action::Connector { name, operation } => Request::Connector { name, operation, connect_cluster: None },
    }
}

/// Returns `None` for a request that the library does not have.
pub(crate) fn action_of(request: Request) -> Option<Action> {
    Some(match request {
        Request::ElectLeaders { topic, partition } => Action::ElectLeaders { topic, partition },
        Request::CreateTopic { topic, partitions, replication_factor, configs } => {
            Action::CreateTopic { topic, partitions, replication_factor, configs }
        }
        Request::AddPartitions { topic, partitions } => Action::AddPartitions { topic, partitions },
        Request::DeleteTopic { topic } => Action::DeleteTopic { topic },
        Request::AlterConfigs { resource_type, name, set, delete } => {
            Action::AlterConfigs { resource_type, name, set, delete }
        }
        Request::ResetOffsets { group, topic, partitions, to, value } => {
            Action::ResetOffsets { group, topic, partitions, to, value }
        }
        Request::DeleteGroup { group } => Action::DeleteGroup { group },
        Request::RestoreOffsets { group, undo_id } => Action::RestoreOffsets { group, undo_id },
        Request::DrainBroker { broker, throttle } => Action::DrainBroker { broker, throttle },
        Request::RestoreReplicas { broker, undo_id, throttle } => Action::RestoreReplicas { broker, undo_id, throttle },
        Request::CancelReassignments { topic, partition } => Action::CancelReassignments { topic, partition },
        Request::ClearThrottles {} => Action::ClearThrottles {},
        Request::CreateAcl(binding) => Action::CreateAcl(binding),
        Request::DeleteAcl(binding) => Action::DeleteAcl(binding),
        Request::AlterQuota { user, client_id, set, delete } => Action::AlterQuota { user, client_id, set, delete },
        Request::Produce(record) => Action::Produce(record),
        Request::Connector { name, operation, connect_cluster: None } => Action::Connector { name, operation },
        _ => return None,
    })
}
