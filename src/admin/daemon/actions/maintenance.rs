//! The console's requests to resend or delete records, to delete offsets, to reassign partitions, and to manage users.

use std::collections::BTreeSet;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use super::input::{chosen, reassign};
use super::render::capitalize;
use super::request::Request;
use super::users::{self, Password};
use super::{Action, Header, Scalar};
use crate::access::Role;
use crate::clusters::undo_files::{Subject, UndoFiles};
use logbus_actions::credentials::DeleteUser;
use logbus_actions::groups::DeleteOffsets;
use logbus_actions::partitions::{BALANCE_TOLERANCE_PERCENT, Goal, Placement};
use logbus_actions::produce::ResendRecord;
use logbus_actions::topics::TrimTopic;
use logbus_actions::{ActionError, AnyAction, Result, Undo};
use logbus_model::{SuggestedCommand, TimestampMs};
use logbus_ops::records::TrimTo;
use logbus_ops::times::parse_deletion_time;

/// A request. Without `partitions`, it applies to the whole topic. `throttle` is a rate such as `50MB`.
#[derive(Clone, Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "snake_case", deny_unknown_fields)]
pub(crate) enum Maintenance {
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
    /// Undoes a reassignment within a topic. `undo_id` identifies its undo file.
    RestoreAssignment { topic: String, undo_id: String, throttle: Option<Scalar> },
    /// Balances replicas and leaders across the brokers.
    Rebalance { throttle: Option<Scalar> },
    /// Undoes that. `undo_id` identifies its undo file.
    UndoRebalance { undo_id: String, throttle: Option<Scalar> },
    /// Sets a user's password for one SCRAM mechanism, which creates the user if necessary.
    SetPassword { user: String, mechanism: String, iterations: Option<i32>, password: Password },
    /// Deletes a user's credential for one SCRAM mechanism, or for all.
    DeleteUser { user: String, mechanism: Option<String> },
}

impl Maintenance {
    /// The values of the field `type`.
    pub(super) const TYPES: &[&str] = &[
        "delete_records",
        "resend_record",
        "delete_offsets",
        "set_replication_factor",
        "reassign_partitions",
        "restore_assignment",
        "rebalance",
        "undo_rebalance",
        "set_password",
        "delete_user",
    ];

    pub(super) fn title_and_role(&self) -> (String, Role) {
        let action = self.clone().parse(&|_, _| Ok(PathBuf::new()));
        let (title, role) = action.map_or(("invalid action".to_owned(), Role::Admin), |action| action.title_and_role());
        match self {
            Maintenance::RestoreAssignment { topic, .. } => (format!("Restore the replicas of topic {topic}"), role),
            _ => (capitalize(&title), role),
        }
    }

    pub(super) fn names(&self) -> Vec<&String> {
        match self {
            Maintenance::DeleteOffsets { group, topic } => vec![group, topic],
            Maintenance::ResendRecord { topic, to, headers, .. } => {
                headers.iter().flatten().map(|header| &header.name).chain([topic]).chain(to).collect()
            }
            Maintenance::DeleteRecords { topic, .. }
            | Maintenance::SetReplicationFactor { topic, .. }
            | Maintenance::ReassignPartitions { topic, .. }
            | Maintenance::RestoreAssignment { topic, .. } => vec![topic],
            Maintenance::SetPassword { user, .. } | Maintenance::DeleteUser { user, .. } => vec![user],
            Maintenance::Rebalance { .. } | Maintenance::UndoRebalance { .. } => Vec::new(),
        }
    }

    /// Returns the action. `undo_file` resolves the ID of an undo file.
    pub(super) fn parse(self, undo_file: &dyn Fn(&str, &Subject) -> Result<PathBuf>) -> Result<Box<dyn AnyAction>> {
        Ok(match self {
            Maintenance::DeleteRecords { topic, partitions, offset, time, all } => {
                Box::new(TrimTopic { topic, partitions: chosen(partitions)?, to: trim_target(offset, time, all)? })
            }
            Maintenance::ResendRecord { offset: ..0, .. } => {
                return Err(ActionError::usage("the offset must not be negative"));
            }
            Maintenance::ResendRecord { topic, partition, offset, to, key, value, headers, kept_headers } => {
                let destination = to.unwrap_or_else(|| topic.clone());
                let headers = headers.map(|all| all.into_iter().map(|header| (header.name, header.value)).collect());
                Box::new(ResendRecord { topic, partition, offset, destination, key, value, headers, kept_headers })
            }
            Maintenance::DeleteOffsets { group, topic } => {
                Box::new(DeleteOffsets { group, topics: vec![(topic, None)] })
            }
            Maintenance::SetReplicationFactor { replication_factor: 0, .. } => {
                return Err(ActionError::usage("the replication factor must be at least 1"));
            }
            Maintenance::SetReplicationFactor { topic, replication_factor, throttle } => {
                reassign(Goal::ReplicationFactor(topic, replication_factor.into()), throttle)?
            }
            Maintenance::ReassignPartitions { topic, partitions, replicas, onto, throttle } => {
                let to = match (replicas, onto) {
                    (Some(replicas), None) => Placement::Replicas(replicas),
                    (None, Some(brokers)) => Placement::Onto(brokers),
                    _ => return Err(ActionError::usage("a reassignment needs exactly one of `replicas` and `onto`")),
                };
                reassign(Goal::Partitions((topic, chosen(partitions)?), to), throttle)?
            }
            Maintenance::RestoreAssignment { topic, undo_id, throttle } => {
                reassign(Goal::File(undo_file(&undo_id, &Subject::Topic(topic))?), throttle)?
            }
            Maintenance::Rebalance { throttle } => reassign(
                Goal::Rebalance { replicas: true, leaders: true, tolerance: BALANCE_TOLERANCE_PERCENT },
                throttle,
            )?,
            Maintenance::UndoRebalance { undo_id, throttle } => {
                reassign(Goal::File(undo_file(&undo_id, &Subject::Cluster)?), throttle)?
            }
            Maintenance::SetPassword { user, mechanism, iterations, password } => {
                Box::new(users::set(user, &mechanism, iterations, password)?)
            }
            Maintenance::DeleteUser { user, mechanism: Some(mechanism) } => Box::new(users::delete(user, &mechanism)?),
            Maintenance::DeleteUser { user, mechanism: None } => Box::new(DeleteUser(user)),
        })
    }

    /// Returns a sentence about what the equivalent command needs beyond its arguments.
    pub(super) fn command_note(&self) -> Option<String> {
        match self {
            Maintenance::RestoreAssignment { .. } | Maintenance::UndoRebalance { .. } => {
                Some(crate::clusters::undo_files::command_note())
            }
            Maintenance::SetPassword { .. } => Some("the command reads the password from stdin".to_owned()),
            Maintenance::ResendRecord { .. } if self.command_input().is_some() => {
                Some("the command keeps the old timestamp".to_owned())
            }
            Maintenance::ResendRecord { .. } => {
                Some("the command reads the record from stdin, in the form of `logbus consume -o json`".to_owned())
            }
            _ => None,
        }
    }

    /// Returns whether the request changes a record that it sends again.
    pub(super) fn edits_record(&self) -> bool {
        matches!(self, Maintenance::ResendRecord { .. }) && self.command_input().is_none()
    }

    /// Returns the command whose output the equivalent command reads, if there is one.
    pub(super) fn command_input(&self) -> Option<SuggestedCommand> {
        let Maintenance::ResendRecord { topic, partition, offset, key: None, value: None, headers: None, .. } = self
        else {
            return None;
        };
        let consume = SuggestedCommand::new("consume").arg(topic).option("-p", partition).option("--from", offset);
        Some(consume.option("-n", 1).option("-o", "json"))
    }

    pub(super) fn undo(self, undo: Undo, files: &UndoFiles) -> Option<Request> {
        match (self, undo) {
            (Maintenance::DeleteOffsets { group, .. }, Undo::Offsets(file)) => {
                let undo_id = files.register(Subject::Group(group.clone()), file);
                Some(Request::Public(Action::RestoreOffsets { group, undo_id }))
            }
            (
                Maintenance::SetReplicationFactor { topic, throttle, .. }
                | Maintenance::ReassignPartitions { topic, throttle, .. },
                Undo::Replicas(file),
            ) => {
                let undo_id = files.register(Subject::Topic(topic.clone()), file);
                Some(Request::Maintenance(Maintenance::RestoreAssignment { topic, undo_id, throttle }))
            }
            (Maintenance::Rebalance { throttle }, Undo::Replicas(file)) => {
                Some(Request::Maintenance(Maintenance::UndoRebalance {
                    undo_id: files.register(Subject::Cluster, file),
                    throttle,
                }))
            }
            _ => None,
        }
    }
}

fn trim_target(offset: Option<Scalar>, time: Option<String>, all: bool) -> Result<TrimTo> {
    let target = match (offset, time, all) {
        (Some(Scalar(text)), None, false) => match text.trim().parse() {
            Ok(offset @ 0..) => Ok(TrimTo::Offset(offset)),
            _ => Err(format!("`{text}` is not an offset")),
        },
        (None, Some(text), false) => {
            parse_deletion_time(&text, TimestampMs::now().0).map(TimestampMs).map(TrimTo::Time)
        }
        (None, None, true) => Ok(TrimTo::End),
        _ => Err("a deletion of records needs exactly one of `offset`, `time` and `all`".to_owned()),
    };
    target.map_err(ActionError::usage)
}
