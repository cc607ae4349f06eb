//! One part of a recorded change, with the state before and after it. This is a stored format.

use std::collections::BTreeMap;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use super::TopicState;
use logbus_client::At;
use logbus_lag::Declaration;
use logbus_model::CollectRows as _;
use logbus_ops::acls::{Acl, Entry, Operation, Pattern, PatternType, Permission, ResourceType};
use logbus_ops::configs::{self, Resource};
use logbus_ops::groups::saved::SavedOffset;
use logbus_ops::quotas::{EntityType, Part};

/// Parts of the names of the topic and broker configs that decide which records are kept.
const RETENTION_WORDS: [&str; 4] = ["retention", "cleanup.policy", "compaction.lag", "remote.storage"];

/// One part of a change. A value of `None` means that it is not set.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "kebab-case")]
pub enum Step {
    /// A config was changed. `resource_type` is that of the protocol.
    Config { resource_type: i8, resource: String, name: String, old: Option<String>, new: Option<String> },
    /// A quota was changed. `entity` has the name for each entity type, or `None` for the default.
    Quota { entity: BTreeMap<String, Option<String>>, name: String, old: Option<f64>, new: Option<f64> },
    /// An ACL was added or removed.
    Acl { acl: StoredAcl, was_added: bool },
    /// A topic was created. logbus 0.5.0 did not store its state.
    NewTopic {
        name: String,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        state: Option<TopicState>,
    },
    /// A topic that had never had a record was deleted.
    DeletedTopic { name: String, state: TopicState },
    /// An offset was committed or deleted.
    Offset(OffsetStep),
    /// A partition was reassigned.
    Assignment { topic: String, partition: i32, old: Vec<i32>, new: Vec<i32> },
    /// The groups that match a name or a pattern were declared, or their declaration was removed.
    Declaration { pattern: String, old: Option<Declaration>, new: Option<Declaration> },
    /// logbus 0.5.0 changed a group's offsets, and this undo file has the old ones.
    Offsets { file: PathBuf },
    /// logbus 0.5.0 moved replicas, and this undo file has the old assignment.
    Replicas { file: PathBuf },
    /// A part that cannot be reverted.
    Irreversible { what: String },
}

/// A group's offset in one partition, before and after a change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OffsetStep {
    pub(crate) group: String,
    pub(crate) topic: String,
    pub(crate) partition: i32,
    pub(crate) old: Option<Commit>,
    pub(crate) new: Option<i64>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Commit {
    pub(crate) offset: i64,
    pub(crate) leader_epoch: i32,
    pub(crate) metadata: String,
}

impl OffsetStep {
    pub(crate) fn at(&self) -> At {
        (self.topic.clone(), self.partition)
    }

    pub(crate) fn old_offset(&self) -> Option<i64> {
        self.old.as_ref().map(|commit| commit.offset)
    }

    /// Returns the commit that reverts it.
    pub(crate) fn saved(&self) -> SavedOffset {
        let (leader_epoch, metadata) =
            self.old.clone().map_or((-1, String::new()), |commit| (commit.leader_epoch, commit.metadata));
        let (topic, partition) = self.at();
        SavedOffset { topic, partition, offset: self.old_offset(), leader_epoch, metadata }
    }
}

/// An ACL, with the codes of the protocol.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredAcl {
    resource_type: i8,
    resource: String,
    pattern_type: i8,
    principal: String,
    host: String,
    operation: i8,
    permission: i8,
}

impl Step {
    pub(crate) fn config(resource: &Resource, name: &str, old: Option<String>, new: Option<String>) -> Step {
        let resource_type = resource.kind as i8;
        let resource = resource.name.clone();
        Step::Config { resource_type, resource, name: name.to_owned(), old, new }
    }

    pub(crate) fn quota(entity: &[Part], name: &str, old: Option<f64>, new: Option<f64>) -> Step {
        let entity = entity.iter().map(|part| (part.kind.name().to_owned(), part.name.clone())).to_map();
        Step::Quota { entity, name: name.to_owned(), old, new }
    }

    pub(crate) fn acl(Acl { pattern, entry }: &Acl, was_added: bool) -> Step {
        let acl = StoredAcl {
            resource_type: pattern.kind.code(),
            resource: pattern.name.clone(),
            pattern_type: pattern.pattern.code(),
            principal: entry.principal.clone(),
            host: entry.host.clone(),
            operation: entry.operation.code(),
            permission: entry.permission.code(),
        };
        Step::Acl { acl, was_added }
    }

    /// Returns the step of a new topic. The journal adds its state.
    pub(crate) fn new_topic(name: &str) -> Step {
        Step::NewTopic { name: name.to_owned(), state: None }
    }

    /// Returns whether it changes which records are kept. Only a preview of its undo can show whether that deletes any.
    pub(crate) fn changes_retention(&self) -> bool {
        matches!(self, Step::Config { name, .. } if RETENTION_WORDS.iter().any(|word| name.contains(word)))
    }

    /// Returns the topic that must not have been recreated since. An undo file has the IDs of its own topics.
    pub(crate) fn topic(&self) -> Option<&String> {
        match self {
            Step::NewTopic { name: topic, .. }
            | Step::Offset(OffsetStep { topic, .. })
            | Step::Assignment { topic, .. } => Some(topic),
            Step::Config { resource_type, resource, .. } => {
                (*resource_type == configs::ResourceType::Topic as i8).then_some(resource)
            }
            _ => None,
        }
    }
}

impl StoredAcl {
    pub(crate) fn to_acl(&self) -> Acl {
        let kind = ResourceType::from_code(self.resource_type);
        let pattern = PatternType::from_code(self.pattern_type);
        let entry = Entry {
            principal: self.principal.clone(),
            host: self.host.clone(),
            operation: Operation::from_code(self.operation),
            permission: Permission::from_code(self.permission),
        };
        Acl { pattern: Pattern { kind, name: self.resource.clone(), pattern }, entry }
    }
}

pub(crate) fn resource_of(resource_type: i8, name: &str) -> Option<Resource> {
    use configs::ResourceType::{Broker, BrokerLogger, ClientMetrics, Group, Topic};
    let kind =
        [Topic, Broker, BrokerLogger, ClientMetrics, Group].into_iter().find(|kind| *kind as i8 == resource_type)?;
    Some(Resource { kind, name: name.to_owned() })
}

pub(crate) fn entity_of(entity: &BTreeMap<String, Option<String>>) -> Vec<Part> {
    let part = |kind: EntityType| Some(Part { kind, name: entity.get(kind.name())?.clone() });
    EntityType::ALL.into_iter().filter_map(part).collect()
}
