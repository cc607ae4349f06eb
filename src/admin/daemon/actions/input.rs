//! Converts the console's requests to the actions of `logbus_actions`.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use super::fields::{AclBinding, ConfigResource, ConnectorOperation, NewRecord, ResetTarget, Scalar};
use super::request::Request;
use super::sentences::capitalize;
use super::users;
use crate::clusters::CONNECT_TIMEOUT;
use crate::clusters::undo_files::Subject;
use logbus_actions::acls::{AclChange, ChangeAcls, parse_principal};
use logbus_actions::configs::AlterConfigs;
use logbus_actions::connectors::{ChangeConnector, ConnectorChange};
use logbus_actions::credentials::DeleteUser;
use logbus_actions::groups::{
    DeclareGroups, DeleteAllGroups, DeleteGroup, DeleteOffsets, OffsetsSource, ResetOffsets, RestoreOffsets,
};
use logbus_actions::partitions::reassign::DEFAULT_THROTTLE;
use logbus_actions::partitions::{
    BALANCE_TOLERANCE_PERCENT, CancelReassignments, ChangeThrottles, ElectLeaders, Goal, Partitions, Placement,
    Reassign, throttle,
};
use logbus_actions::produce::{ProduceRecord, ResendRecord};
use logbus_actions::quotas::AlterQuotas;
use logbus_actions::schemas::{ChangeSetting, DeleteSchemas, RegisterSchema};
use logbus_actions::topics::{AddPartitions, CreateTopics, DeleteAllTopics, DeleteTopics, TrimTopic};
use logbus_actions::{ActionError, AnyAction, Result};
use logbus_connect::{Restart, Transition};
use logbus_lag::{Declaration, DeclaredRole};
use logbus_model::{CollectRows as _, TimestampMs};
use logbus_ops::acls::{Acl, CLUSTER_NAME, Entry, Filter, Operation, Pattern, PatternType, Permission, ResourceType};
use logbus_ops::cluster::Side;
use logbus_ops::configs::{Change, Resource};
use logbus_ops::elections::ElectionType;
use logbus_ops::groups::reset::{ResetTo, Scope};
use logbus_ops::quotas::{EntityType, Part, parse_value};
use logbus_ops::records::TrimTo;
use logbus_ops::times::parse_cutoff_time;
use logbus_ops::topics::NewTopic;
use logbus_registry::{Compatibility, Setting};
use logbus_text::units::without_unit;

/// Returns a short imperative description, which holds no secret and no record content.
pub(crate) fn title(request: &Request) -> String {
    match request {
        Request::RestoreOffsets { group, .. } => format!("Restore the offsets of group {group}"),
        Request::RestoreReplicas { broker, .. } => format!("Move the replicas back to broker {broker}"),
        Request::RestoreAssignment { topic, .. } => format!("Restore the replicas of topic {topic}"),
        // No other title depends on the content of an undo file.
        _ => match parse(request.clone(), &|_, _| Ok(PathBuf::new())) {
            Ok(action) => capitalize(&action.describe()),
            Err(_) => "Invalid action".to_owned(),
        },
    }
}

/// Returns the action for a request. `undo_file` resolves the ID of an undo file.
pub(super) fn parse(
    request: Request,
    undo_file: &dyn Fn(&str, &Subject) -> Result<PathBuf>,
) -> Result<Box<dyn AnyAction>> {
    // A fix accepts no input that its plain request refuses.
    if let Some(plain) = request.behind_fix() {
        parse(plain, undo_file)?;
    }

    Ok(match request {
        Request::Fix { fix } => logbus_actions::fix::action(&fix, DEFAULT_THROTTLE),
        Request::ElectLeaders { topic, partition } => {
            Box::new(ElectLeaders(ElectionType::Preferred, select(topic, partition)?))
        }
        Request::CreateTopic { topic: name, partitions, replication_factor, configs } => {
            // The protocol reads -1 as the cluster's default.
            if partitions.is_some_and(|n| n < 1) || replication_factor.is_some_and(|n| n < 1) {
                return Err(ActionError::usage(
                    "the number of partitions and the replication factor must be at least 1",
                ));
            }
            configs.keys().try_for_each(|key| check_key(key))?;
            let configs = configs.into_iter().map(|(key, value)| (key.clone(), without_unit(&key, value.0))).collect();
            let topic = NewTopic { name, partitions, replication_factor, configs, ..NewTopic::default() };
            Box::new(CreateTopics { topics: vec![topic], if_not_exists: false })
        }
        Request::AddPartitions { topic, partitions } => Box::new(AddPartitions { topic, count: partitions }),
        Request::DeleteTopic { topic } => Box::new(DeleteTopics { names: vec![topic], if_exists: false }),
        Request::DeleteTopics { topics } => Box::new(DeleteAllTopics::new(Vec::from_iter(topics))),
        Request::AlterConfigs { resource_type, name, set, delete } => {
            let changes = merge_changes(set, delete)?.into_iter().map(|(name, value)| {
                (name.clone(), value.map_or(Change::Unset, |value| Change::Set(without_unit(&name, value))))
            });
            Box::new(AlterConfigs {
                resource: resource(resource_type, name)?,
                changes: changes.collect(),
                measures_impact: true,
                side: Side::Brokers,
            })
        }
        Request::ResetOffsets { group, topic, partitions, to, value } => {
            Box::new(ResetOffsets::new(group, scope(topic, partitions)?, target(to, value)?))
        }
        Request::DeclareGroup { group, role, limit } => Box::new(declare(group, role, limit.as_deref())?),
        Request::DeleteGroup { group } => Box::new(DeleteGroup(group)),
        Request::DeleteGroups { groups } => Box::new(DeleteAllGroups::new(Vec::from_iter(groups))),
        Request::RestoreOffsets { group, undo_id } => {
            let source = OffsetsSource::File(undo_file(&undo_id, &Subject::Group(group))?);
            Box::new(RestoreOffsets { source, undo_file: None, is_forced: false })
        }
        Request::DrainBroker { broker, throttle, .. } => reassign(Goal::Drain(vec![broker]), throttle)?,
        Request::RestoreReplicas { broker, undo_id, throttle } => {
            reassign(Goal::File(undo_file(&undo_id, &Subject::Broker(broker))?), throttle)?
        }
        Request::CancelReassignments { topic, partition } => {
            Box::new(CancelReassignments { partitions: select(topic, partition)?, prior_throttles: None })
        }
        Request::ClearThrottles {} => Box::new(ChangeThrottles::default()),
        Request::CreateAcl(binding) => Box::new(ChangeAcls(AclChange::Create(vec![new_acl(&binding)?]), Side::Brokers)),
        Request::DeleteAcl(binding) => {
            let Acl { pattern, entry } = parse_acl(&binding)?;
            Box::new(ChangeAcls(AclChange::Delete(vec![Filter::exactly(&pattern, &entry)]), Side::Brokers))
        }
        Request::AlterQuota { user, client_id, set, delete } => {
            Box::new(quotas(user, client_id, merge_changes(set, delete)?)?)
        }
        Request::Produce(NewRecord { topic, partition, key, value, headers, .. }) => {
            let headers = headers.into_iter().map(|header| (header.name, header.value)).collect();
            Box::new(ProduceRecord { topic, partition, key, value, headers })
        }
        Request::DeleteRecords { topic, partitions, offset, time, all } => {
            Box::new(TrimTopic { topic, partitions: chosen(partitions)?, to: trim_target(offset, time, all)? })
        }
        Request::ResendRecord { offset: ..0, .. } => {
            return Err(ActionError::usage("the offset must not be negative"));
        }
        Request::ResendRecord { topic, partition, offset, to, key, value, headers, kept_headers } => {
            let destination = to.unwrap_or_else(|| topic.clone());
            let headers = headers.map(|all| all.into_iter().map(|header| (header.name, header.value)).collect());
            Box::new(ResendRecord { topic, partition, offset, destination, key, value, headers, kept_headers })
        }
        Request::DeleteOffsets { group, topic } => Box::new(DeleteOffsets { group, topics: vec![(topic, None)] }),
        Request::SetReplicationFactor { replication_factor: 0, .. } => {
            return Err(ActionError::usage("the replication factor must be at least 1"));
        }
        Request::SetReplicationFactor { topic, replication_factor, throttle } => {
            reassign(Goal::ReplicationFactor(topic, replication_factor.into()), throttle)?
        }
        Request::ReassignPartitions { topic, partitions, replicas, onto, throttle } => {
            let to = match (replicas, onto) {
                (Some(replicas), None) => Placement::Replicas(replicas),
                (None, Some(brokers)) => Placement::Onto(brokers),
                _ => return Err(ActionError::usage("a reassignment needs exactly one of `replicas` and `onto`")),
            };
            reassign(Goal::Partitions((topic, chosen(partitions)?), to), throttle)?
        }
        Request::RestoreAssignment { topic, undo_id, throttle } => {
            reassign(Goal::File(undo_file(&undo_id, &Subject::Topic(topic))?), throttle)?
        }
        Request::Rebalance { throttle } => {
            reassign(Goal::Rebalance { replicas: true, leaders: true, tolerance: BALANCE_TOLERANCE_PERCENT }, throttle)?
        }
        Request::UndoRebalance { undo_id, throttle } => {
            reassign(Goal::File(undo_file(&undo_id, &Subject::Cluster)?), throttle)?
        }
        Request::SetPassword { user, mechanism, iterations, password } => {
            Box::new(users::set(user, &mechanism, iterations, password)?)
        }
        Request::DeleteUser { user, mechanism: Some(mechanism) } => Box::new(users::delete(user, &mechanism)?),
        Request::DeleteUser { user, mechanism: None } => Box::new(DeleteUser(user)),
        Request::RegisterSchema(new) => Box::new(RegisterSchema {
            definition: new.definition(),
            file: new.file().to_owned(),
            subject: new.subject,
            normalize: new.normalize,
        }),
        Request::DeleteSchemas { subject, version, permanent } => {
            Box::new(DeleteSchemas { subject, version: version.map(|number| Some(number.cast_signed())), permanent })
        }
        Request::SetCompatibility { subject, level } => Box::new(compatibility(subject, level)?),
        Request::CreateConnector(edit) => Box::new(edit.creation()),
        Request::UpdateConnector(edit) => Box::new(edit.update()),
        Request::Connector { name, connect_cluster, operation } => Box::new(ChangeConnector {
            name,
            connect_cluster,
            change: connector_change(operation),
            timeout: CONNECT_TIMEOUT,
        }),
        Request::RestartTask { name, connect_cluster, task } => Box::new(ChangeConnector {
            name,
            connect_cluster,
            change: ConnectorChange::Restart(Restart::Task(task)),
            timeout: CONNECT_TIMEOUT,
        }),
    })
}

/// Returns the action that declares a group or, without a role, removes its declaration.
pub(crate) fn declare(pattern: String, role: Option<DeclaredRole>, limit: Option<&str>) -> Result<DeclareGroups> {
    if role.is_none() && limit.is_some() {
        return Err(ActionError::usage("a limit needs the role `service` or `job`"));
    }

    let declaration = role.map(|role| Declaration::parse(role, limit)).transpose();
    let declaration = declaration.map_err(|reason| ActionError::usage(format!("invalid limit: {reason}")))?;
    Ok(DeclareGroups { pattern, declaration, is_forced: false })
}

fn compatibility(subject: Option<String>, level: Option<String>) -> Result<ChangeSetting> {
    if let Some(level) = &level {
        level.parse::<Compatibility>().map_err(ActionError::usage)?;
    } else if subject.is_none() {
        return Err(ActionError::usage("the registry's default cannot be removed: choose a level"));
    }
    Ok(ChangeSetting { setting: Setting::Compatibility, subject, value: level, force: false })
}

const fn connector_change(operation: ConnectorOperation) -> ConnectorChange {
    match operation {
        ConnectorOperation::Pause => ConnectorChange::Transition(Transition::Pause),
        ConnectorOperation::Resume => ConnectorChange::Transition(Transition::Resume),
        ConnectorOperation::Stop => ConnectorChange::Transition(Transition::Stop),
        ConnectorOperation::Restart => ConnectorChange::Restart(Restart::All),
        ConnectorOperation::RestartFailed => ConnectorChange::Restart(Restart::Failed),
        ConnectorOperation::Delete => ConnectorChange::Delete,
    }
}

fn select(topic: Option<String>, partition: Option<i32>) -> Result<Partitions> {
    if topic.is_none() && partition.is_some() {
        return Err(ActionError::usage("a partition can be selected only with its topic"));
    }
    Ok(Partitions(topic.map(|topic| vec![(topic, partition)])))
}

/// Checks a list of partitions. `None` selects all.
fn chosen(partitions: Option<Vec<i32>>) -> Result<Option<Vec<i32>>> {
    match partitions.as_deref() {
        Some([]) => Err(ActionError::usage("the list of partitions is empty: omit it to select all partitions")),
        _ => Ok(partitions),
    }
}

fn reassign(goal: Goal, rate: Option<Scalar>) -> Result<Box<dyn AnyAction>> {
    let rate = rate.map_or(Ok(DEFAULT_THROTTLE), |rate| throttle::parse_rate(&rate.0));
    let rate = rate.map_err(|reason| ActionError::usage(format!("invalid throttle: {reason}")))?;
    Ok(Box::new(Reassign::in_batches(goal, Some(rate))))
}

fn scope(topic: Option<String>, partitions: Option<Vec<i32>>) -> Result<Scope> {
    match (topic, partitions) {
        (None, None) => Ok(Scope::Committed),
        (None, Some(_)) => Err(ActionError::usage("partitions can be selected only together with a topic")),
        (Some(topic), partitions) => Ok(Scope::Topics(vec![(topic, chosen(partitions)?)])),
    }
}

fn target(to: ResetTarget, value: Option<Scalar>) -> Result<ResetTo> {
    let number = |text: &str| text.parse::<i64>().map_err(|_| format!("`{text}` is not a whole number"));
    let target = match (to, value.as_ref().map(|value| value.0.trim()).filter(|text| !text.is_empty())) {
        (ResetTarget::Earliest, None) => Ok(ResetTo::Earliest),
        (ResetTarget::Latest, None) => Ok(ResetTo::Latest),
        (ResetTarget::Time, Some(text)) => {
            parse_cutoff_time(text, TimestampMs::now().0).map(TimestampMs).map(ResetTo::Time)
        }
        (ResetTarget::Offset, Some(text)) => number(text).map(ResetTo::Offset),
        (ResetTarget::Shift, Some(text)) => number(text).map(ResetTo::ShiftBy),
        (_, Some(_)) => Err("a reset to the earliest or latest offset takes no value".to_owned()),
        (_, None) => Err("the reset needs a value: a time, an offset or a number of records".to_owned()),
    };
    target.map_err(ActionError::usage)
}

fn trim_target(offset: Option<Scalar>, time: Option<String>, all: bool) -> Result<TrimTo> {
    let target = match (offset, time, all) {
        (Some(Scalar(text)), None, false) => match text.trim().parse() {
            Ok(offset @ 0..) => Ok(TrimTo::Offset(offset)),
            _ => Err(format!("`{text}` is not an offset")),
        },
        (None, Some(text), false) => parse_cutoff_time(&text, TimestampMs::now().0).map(TimestampMs).map(TrimTo::Time),
        (None, None, true) => Ok(TrimTo::End),
        _ => Err("a deletion of records needs exactly one of `offset`, `time` and `all`".to_owned()),
    };
    target.map_err(ActionError::usage)
}

fn quotas(
    user: Option<String>,
    client: Option<String>,
    changes: BTreeMap<String, Option<String>>,
) -> Result<AlterQuotas> {
    let part =
        |(kind, name): (_, Option<String>)| Some(Part { kind, name: Some(name?).filter(|name| name != "<default>") });
    let entity: Vec<Part> =
        [(EntityType::User, user), (EntityType::ClientId, client)].into_iter().filter_map(part).collect();
    if entity.is_empty() {
        return Err(ActionError::usage("a quota needs a user, a client ID or both"));
    }
    let changes = changes.into_iter().map(|(name, value)| {
        let value = value.map(|value| parse_value(&name, &value)).transpose();
        Ok((name.clone(), value.map_err(|reason| ActionError::usage(format!("invalid {name}: {reason}")))?))
    });
    Ok(AlterQuotas { entity, changes: changes.collect::<Result<_>>()? })
}

fn resource(kind: ConfigResource, name: Option<Scalar>) -> Result<Resource> {
    match (kind, name) {
        (ConfigResource::Topic, Some(name)) => Ok(Resource::topic(&name.0)),
        (ConfigResource::Broker, Some(name)) => match name.0.parse() {
            Ok(id @ 0..) => Ok(Resource::broker(Some(id))),
            _ => Err(ActionError::usage(format!("`{}` is not a broker ID", name.0))),
        },
        (ConfigResource::Cluster, None) => Ok(Resource::broker(None)),
        (ConfigResource::Cluster, Some(_)) => {
            Err(ActionError::usage("the cluster-wide defaults have no name: omit it"))
        }
        (_, None) => Err(ActionError::usage("the name of the topic or the ID of the broker is missing")),
    }
}

/// Merges the configs or quotas to set and to delete. `None` deletes.
fn merge_changes(set: BTreeMap<String, Scalar>, delete: Vec<String>) -> Result<BTreeMap<String, Option<String>>> {
    let mut changes: BTreeMap<_, _> = set.into_iter().map(|(name, value)| (name, Some(value.0))).to_map();
    for name in BTreeSet::from_iter(delete) {
        if changes.insert(name.clone(), None).is_some() {
            return Err(ActionError::usage(format!("cannot both set and delete {name}")));
        }
    }
    if changes.is_empty() {
        return Err(ActionError::usage("the action has nothing to set or delete"));
    }
    changes.keys().try_for_each(|name| check_key(name))?;
    Ok(changes)
}

/// Rejects a config or quota name that the equivalent command would parse differently in `NAME=VALUE`.
fn check_key(name: &str) -> Result<()> {
    if name.contains(|c: char| c == '=' || c.is_whitespace()) || name.ends_with(['+', '-']) {
        return Err(ActionError::usage(format!(
            "invalid name `{name}`: it has a space or `=`, or ends with `+` or `-`"
        )));
    }
    Ok(())
}

fn new_acl(binding: &AclBinding) -> Result<Acl> {
    let Acl { pattern, entry } = parse_acl(binding)?;
    parse_principal(&entry.principal).and(pattern.kind.check(entry.operation)).map_err(ActionError::usage)?;
    if pattern.kind == ResourceType::Cluster
        && (pattern.name != CLUSTER_NAME || pattern.pattern != PatternType::Literal)
    {
        return Err(ActionError::usage(format!("an ACL on the cluster must have the literal name {CLUSTER_NAME}")));
    }
    Ok(Acl { pattern, entry })
}

/// Parses an ACL. It rejects the wildcards of filters, with which a deletion could match several ACLs.
fn parse_acl(binding: &AclBinding) -> Result<Acl> {
    Ok(Acl {
        pattern: Pattern {
            kind: parse_word("resource_type", &binding.resource_type, ResourceType::ALL)?,
            name: binding.resource_name.clone(),
            pattern: parse_word("pattern_type", &binding.pattern_type, PatternType::ALL)?,
        },
        entry: Entry {
            principal: binding.principal.clone(),
            host: binding.host.clone(),
            operation: parse_word("operation", &binding.operation, Operation::ALL)?,
            permission: parse_word("permission", &binding.permission, Permission::ALL)?,
        },
    })
}

fn parse_word<T: Copy + ToString>(field: &str, text: &str, all: &[T]) -> Result<T> {
    let valid = || all.iter().filter(|word| !["UNKNOWN", "ANY", "MATCH"].contains(&word.to_string().as_str()));
    valid().find(|word| word.to_string() == text).copied().ok_or_else(|| {
        let names: Vec<String> = valid().map(T::to_string).collect();
        ActionError::usage(format!("invalid {field} `{text}`: expected one of {}", names.join(", ")))
    })
}
