//! Dynamic configuration.

use std::collections::{BTreeMap, BTreeSet};

use super::decision::{Context, Decision, Refusal};
use super::default_replication::{
    self, CLUSTER_MIN_ISR, MIN_ISR, as_chosen, default_min_isr, hides_cluster_min_isr, stored_min_isr,
};
use super::min_isr::{applied, partition_changes};
use crate::metadata::{ConfigKind, ConfigResource, ELR_FEATURE};
use logbus_model::{BrokerId, CollectRows as _, ErrorCode, TopicName};
use logbus_wire::records::metadata::{ClearElrRecord, ConfigRecord, MetadataRecord};

const MAX_VALUE_BYTES: usize = 32_767;

/// Operation on one config key (`AlterConfigOp.OpType`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConfigOp {
    /// Sets the value.
    Set,
    /// Removes the override, so that the default applies.
    Delete,
    /// Adds values to a list.
    Append,
    /// Removes values from a list.
    Subtract,
}

impl ConfigOp {
    /// Returns the operation for a wire code.
    pub const fn from_code(code: i8) -> Option<ConfigOp> {
        match code {
            0 => Some(ConfigOp::Set),
            1 => Some(ConfigOp::Delete),
            2 => Some(ConfigOp::Append),
            3 => Some(ConfigOp::Subtract),
            _ => None,
        }
    }

    const fn name(self) -> &'static str {
        match self {
            ConfigOp::Set => "SET",
            ConfigOp::Delete => "DELETE",
            ConfigOp::Append => "APPEND",
            ConfigOp::Subtract => "SUBTRACT",
        }
    }
}

/// A change to one config key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfigEdit {
    /// Config key.
    pub name: String,
    /// Operation to apply.
    pub op: ConfigOp,
    /// The value. `Delete` does not use it.
    pub value: Option<String>,
}

/// Config changes for one resource.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AlterConfigs {
    /// The resource.
    pub resource: ConfigResource,
    /// Changes to apply.
    pub edits: Vec<ConfigEdit>,
    /// Whether to delete the keys that are not listed, as the legacy AlterConfigs API does.
    pub replace_all: bool,
}

/// Alters configs and returns one result per resource, in request order.
pub fn alter_configs(
    ctx: &Context<'_>,
    changes: &[AlterConfigs],
    validate_only: bool,
) -> Decision<Vec<Result<(), Refusal>>> {
    let mut records = Vec::new();
    let response = changes
        .iter()
        .map(|change| {
            let edits = if change.replace_all { legacy_edits(ctx, change) } else { change.edits.clone() };
            records.append(&mut resource_records(ctx, &change.resource, &edits, false)?);
            Ok(())
        })
        .collect();

    records.extend(default_min_isr_changes(ctx, &records));
    records.extend(partition_changes(ctx, &records));
    Decision { records, answer: response }.dry(validate_only)
}

/// Returns the records that add or remove the default minimum of all topics, if `records` change the cluster-wide one.
fn default_min_isr_changes(ctx: &Context<'_>, records: &[MetadataRecord]) -> Vec<MetadataRecord> {
    let is_cluster_wide = |record: &MetadataRecord| matches!(record, MetadataRecord::ConfigRecord(config) if config.name == MIN_ISR && config.resource_name.is_empty());
    if !records.iter().any(is_cluster_wide) {
        return Vec::new();
    }

    let Some(image) = applied(ctx.image, records) else { return Vec::new() };
    // Only a new value comes with the `ClearElrRecord` that these records need.
    let cluster = ConfigResource::all_brokers();
    if stored_min_isr(&image, &cluster) == stored_min_isr(ctx.image, &cluster) {
        return Vec::new();
    }

    image.topics().filter_map(|topic| default_replication::update(&image, topic)).collect()
}

fn legacy_edits(ctx: &Context<'_>, change: &AlterConfigs) -> Vec<ConfigEdit> {
    let named: BTreeSet<&str> = change.edits.iter().map(|edit| edit.name.as_str()).to_set();
    let current = ctx.image.config(&change.resource).into_iter().flat_map(|values| values.keys());
    let deletions = current.filter(|name| !named.contains(name.as_str())).map(|name| ConfigEdit {
        name: name.clone(),
        op: ConfigOp::Delete,
        value: None,
    });
    change.edits.iter().cloned().chain(deletions).collect()
}

/// Returns the records that apply `edits` to one resource, after validating the resulting config.
pub(super) fn resource_records(
    ctx: &Context<'_>,
    resource: &ConfigResource,
    edits: &[ConfigEdit],
    newly_created: bool,
) -> Result<Vec<MetadataRecord>, Refusal> {
    check_name(resource)?;

    let current = ctx.image.config(resource).map_or_else(BTreeMap::new, |values| (**values).clone());
    let mut next = current.clone();
    let mut records = Vec::new();
    for edit in edits {
        let before = current.get(&edit.name);
        let mut after = apply_edit(ctx, resource, edit, before)?;
        if edit.name == MIN_ISR {
            after = match after {
                Some(value) => Some(as_chosen(value)),
                None => unset_min_isr(ctx, resource)?,
            };
        }
        match &after {
            Some(value) => next.insert(edit.name.clone(), value.clone()),
            None => next.remove(&edit.name),
        };

        // A broker reloads the files named in its config when a record arrives, even if the value is unchanged
        // (KAFKA-14136).
        if before != after.as_ref() || resource.kind == ConfigKind::Broker {
            records.push(MetadataRecord::ConfigRecord(ConfigRecord {
                resource_type: resource.kind.code(),
                resource_name: resource.name.to_string(),
                name: edit.name.clone(),
                value: after.clone(),
            }));
        }
        if edit.name == MIN_ISR && before != after.as_ref() {
            min_isr_changes(ctx, resource, newly_created, &mut records)?;
        }
    }

    ctx.rules.validate(ctx.image, resource, &next)?;
    if !newly_created {
        check_exists(ctx, resource)?;
    }
    Ok(records)
}

/// Returns the `min.insync.replicas` to store for a resource whose own value is removed.
fn unset_min_isr(ctx: &Context<'_>, resource: &ConfigResource) -> Result<Option<String>, Refusal> {
    if resource.kind == ConfigKind::Topic {
        let default = ctx.image.topic(&resource.name).and_then(|topic| default_min_isr(ctx.image, topic));
        return Ok(default.map(str::to_owned));
    }
    if *resource != ConfigResource::all_brokers() || ctx.image.features().level(ELR_FEATURE) == 0 {
        return Ok(None);
    }

    // ELR requires a cluster-wide value. Kafka refuses every removal, and logbus one after which clients would still
    // see the same value.
    let default = ctx.defaults.cluster_min_isr();
    let is_hidden = default == CLUSTER_MIN_ISR && hides_cluster_min_isr(ctx.image);
    if !is_hidden && stored_min_isr(ctx.image, resource) == Some(default.as_str()) {
        let text = "Cluster-level min.insync.replicas cannot be removed while ELR is enabled.";
        return Err(Refusal::new(ErrorCode::InvalidConfig, text));
    }
    Ok(Some(default))
}

fn apply_edit(
    ctx: &Context<'_>,
    resource: &ConfigResource,
    edit: &ConfigEdit,
    before: Option<&String>,
) -> Result<Option<String>, Refusal> {
    let given = edit.value.as_deref().unwrap_or_default();
    let after = match edit.op {
        ConfigOp::Set => given.to_owned(),
        ConfigOp::Delete => return Ok(None),
        ConfigOp::Append | ConfigOp::Subtract => {
            if !ctx.rules.is_list(resource.kind, &edit.name) {
                let text = format!("Can't {} to key {} because its type is not LIST.", edit.op.name(), edit.name);
                return Err(Refusal::new(ErrorCode::InvalidConfig, text));
            }
            let start =
                before.cloned().or_else(|| ctx.rules.default_value(resource.kind, &edit.name)).unwrap_or_default();
            let mut parts: Vec<&str> = start.split(',').map(str::trim).filter(|part| !part.is_empty()).collect();
            for value in given.split(',').map(str::trim) {
                if edit.op == ConfigOp::Subtract {
                    parts.retain(|part| *part != value);
                } else if !parts.contains(&value) {
                    parts.push(value);
                }
            }
            parts.join(",")
        }
    };
    if after.len() > MAX_VALUE_BYTES {
        let text = "The configuration value cannot be added because it exceeds the maximum value size of 32767 bytes.";
        return Err(Refusal::new(ErrorCode::InvalidConfig, text));
    }
    Ok(Some(after))
}

/// Clears the ELR when `min.insync.replicas` changes, because it was computed for the old value. While ELR is enabled,
/// broker-level overrides are rejected.
fn min_isr_changes(
    ctx: &Context<'_>,
    resource: &ConfigResource,
    newly_created: bool,
    records: &mut Vec<MetadataRecord>,
) -> Result<(), Refusal> {
    if ctx.image.features().level(ELR_FEATURE) == 0 || newly_created {
        return Ok(());
    }

    match (resource.kind, resource.name.is_empty()) {
        (ConfigKind::Topic, _) => {
            let topic_name = resource.name.to_string();
            records.push(MetadataRecord::ClearElrRecord(ClearElrRecord { topic_name }));
        }
        (ConfigKind::Broker, false) => {
            let text = "Broker-level min.insync.replicas cannot be altered while ELR is enabled.";
            return Err(Refusal::new(ErrorCode::InvalidConfig, text));
        }
        (ConfigKind::Broker, true) => records.push(MetadataRecord::ClearElrRecord(ClearElrRecord::default())),
        _ => {}
    }
    Ok(())
}

fn check_name(resource: &ConfigResource) -> Result<(), Refusal> {
    let invalid = |text: &str| Err(Refusal::new(ErrorCode::InvalidRequest, text));
    match resource.kind {
        ConfigKind::Topic if resource.name.is_empty() => invalid("Default topic resources are not allowed."),
        ConfigKind::Topic => TopicName::new(&resource.name).map(drop).map_err(|reason| {
            Refusal::new(ErrorCode::InvalidTopicException, format!("Topic name is invalid: {reason}"))
        }),
        ConfigKind::Broker if resource.name.is_empty() => Ok(()),
        ConfigKind::Broker => match resource.name.parse::<i32>() {
            Err(_) => invalid("Unable to parse broker name as a base 10 number."),
            Ok(id) if id < 0 => invalid("Invalid negative broker ID."),
            Ok(_) => Ok(()),
        },
        ConfigKind::Group if resource.name.is_empty() => invalid("Default group resources are not allowed."),
        ConfigKind::ClientMetrics if resource.name.is_empty() => invalid("Subscription name can't be empty"),
        ConfigKind::Group | ConfigKind::ClientMetrics => Ok(()),
    }
}

fn check_exists(ctx: &Context<'_>, resource: &ConfigResource) -> Result<(), Refusal> {
    match resource.kind {
        ConfigKind::Topic if ctx.image.topic(&resource.name).is_none() => {
            let text = format!("The topic '{}' does not exist.", resource.name);
            Err(Refusal::new(ErrorCode::UnknownTopicOrPartition, text))
        }
        ConfigKind::Broker if !resource.name.is_empty() => {
            let id = resource.name.parse().map_or(BrokerId::NONE, BrokerId);
            if ctx.image.broker(id).is_none() && ctx.image.controller(id).is_none() {
                let text = format!("No node with id {id} found.");
                return Err(Refusal::new(ErrorCode::BrokerIdNotRegistered, text));
            }
            Ok(())
        }
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::*;
    use super::*;

    fn edit(name: &str, op: ConfigOp, value: &str) -> ConfigEdit {
        ConfigEdit { name: name.into(), op, value: (op != ConfigOp::Delete).then(|| value.into()) }
    }

    fn alter(
        cluster: &mut Cluster,
        resource: ConfigResource,
        edits: Vec<ConfigEdit>,
        replace_all: bool,
    ) -> Result<(), Refusal> {
        let change = AlterConfigs { resource, edits, replace_all };
        let decision = alter_configs(&cluster.ctx(), &[change], false);
        cluster.apply(&decision.records);
        decision.answer.into_iter().next().unwrap()
    }

    fn value(cluster: &Cluster, name: &str) -> Option<String> {
        cluster.image.config(&ConfigResource::topic("t"))?.get(name).cloned()
    }

    #[test]
    fn applies_set_append_subtract_and_delete() {
        let mut cluster = Cluster::with_brokers(1);
        cluster.create("t", 1, 1);
        let topic = || ConfigResource::topic("t");
        alter(&mut cluster, topic(), vec![edit("retention.ms", ConfigOp::Set, "5")], false).unwrap();
        assert_eq!(value(&cluster, "retention.ms").as_deref(), Some("5"));
        alter(&mut cluster, topic(), vec![edit("cleanup.policy", ConfigOp::Append, "compact")], false).unwrap();
        assert_eq!(value(&cluster, "cleanup.policy").as_deref(), Some("delete,compact"));
        alter(&mut cluster, topic(), vec![edit("cleanup.policy", ConfigOp::Subtract, "delete")], false).unwrap();
        assert_eq!(value(&cluster, "cleanup.policy").as_deref(), Some("compact"));
        alter(&mut cluster, topic(), vec![edit("retention.ms", ConfigOp::Delete, "")], false).unwrap();
        assert_eq!(value(&cluster, "retention.ms"), None);
        let refused = alter(&mut cluster, topic(), vec![edit("retention.ms", ConfigOp::Append, "1")], false);
        assert_eq!(
            refused.unwrap_err(),
            Refusal::new(ErrorCode::InvalidConfig, "Can't APPEND to key retention.ms because its type is not LIST.")
        );
    }

    #[test]
    fn legacy_api_deletes_unlisted_keys() {
        let mut cluster = Cluster::with_brokers(1);
        cluster.create("t", 1, 1);
        let both = vec![edit("retention.ms", ConfigOp::Set, "5"), edit("cleanup.policy", ConfigOp::Set, "compact")];
        alter(&mut cluster, ConfigResource::topic("t"), both, true).unwrap();
        alter(&mut cluster, ConfigResource::topic("t"), vec![edit("retention.ms", ConfigOp::Set, "6")], true).unwrap();
        assert_eq!(value(&cluster, "retention.ms").as_deref(), Some("6"));
        assert_eq!(value(&cluster, "cleanup.policy"), None);
    }

    #[test]
    fn rejects_configs_for_unknown_resources() {
        let mut cluster = Cluster::with_brokers(1);
        let set = || vec![edit("retention.ms", ConfigOp::Set, "5")];
        let code = |result: Result<(), Refusal>| result.unwrap_err().code;
        assert_eq!(
            alter(&mut cluster, ConfigResource::topic("t"), set(), false).unwrap_err(),
            Refusal::new(ErrorCode::UnknownTopicOrPartition, "The topic 't' does not exist.")
        );
        assert_eq!(code(alter(&mut cluster, ConfigResource::topic(""), set(), false)), ErrorCode::InvalidRequest);
        assert_eq!(
            code(alter(&mut cluster, ConfigResource::broker(BrokerId(9)), set(), false)),
            ErrorCode::BrokerIdNotRegistered
        );
        assert!(alter(&mut cluster, ConfigResource::all_brokers(), set(), false).is_ok());
    }

    #[test]
    fn changing_min_isr_clears_the_elr() {
        let mut cluster = Cluster::with_brokers(1);
        cluster.create("t", 1, 1);
        let change = |resource, edits| AlterConfigs { resource, edits, replace_all: false };
        let topic = change(ConfigResource::topic("t"), vec![edit(MIN_ISR, ConfigOp::Set, "2")]);
        let decision = alter_configs(&cluster.ctx(), &[topic], false);
        assert!(matches!(&decision.records[1], MetadataRecord::ClearElrRecord(r) if r.topic_name == "t"));
        let broker = change(ConfigResource::broker(BrokerId(1)), vec![edit(MIN_ISR, ConfigOp::Set, "2")]);
        let refused = alter_configs(&cluster.ctx(), &[broker], false).answer.remove(0).unwrap_err();
        assert_eq!(refused.code, ErrorCode::InvalidConfig);
    }
}
