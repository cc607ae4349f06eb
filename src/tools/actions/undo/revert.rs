//! Turns a recorded change into the actions that revert it. A part that has changed again since is left alone.

use std::collections::BTreeMap;

use super::step::{entity_of, resource_of};
use super::{Entry, Step};
use crate::acls::{AclChange, ChangeAcls};
use crate::configs::{AlterConfigs, AlterConfigsTogether};
use crate::groups::{OffsetsSource, RestoreOffsets};
use crate::partitions::{Goal, Reassign};
use crate::quotas::{AlterQuotas, entity_text};
use crate::resources::TopicIds;
use crate::topics::DeleteTopics;
use crate::{AnyAction, Context, Resources, Result};
use logbus_client::{Cluster, Isolation, OffsetAt};
use logbus_ops::acls::Filter;
use logbus_ops::cluster::Side;
use logbus_ops::configs::Change;
use logbus_ops::groups::origin::Origin;
use logbus_ops::offsets;

/// How to revert a change.
#[derive(Default)]
pub struct Reversal {
    /// The actions, in their order.
    pub actions: Vec<Box<dyn AnyAction>>,
    /// The reasons why parts of the change stay.
    pub left: Vec<String>,
    /// Those parts.
    pub left_steps: Vec<Step>,
}

/// The name of a config or a quota, with its old and new values and its step.
type Values<'a, T> = Vec<(String, Option<T>, Option<T>, &'a Step)>;

/// Reads the cluster, and decides how to revert a change.
pub async fn plan(Context { cluster, .. }: &Context, entry: &Entry) -> Result<Reversal> {
    let topics = Resources::topics(entry.steps.iter().filter_map(Step::topic)).topics;
    let current = TopicIds::read(cluster, &topics).await?.into_text();
    let (mut reversal, mut new_topics, mut added, mut removed) =
        (Reversal::default(), Vec::new(), Vec::new(), Vec::new());
    let (mut configs, mut quotas) = (BTreeMap::<_, Values<'_, String>>::new(), BTreeMap::<_, Values<'_, f64>>::new());
    for step in &entry.steps {
        if let Some(topic) = step.topic().filter(|topic| current.get(*topic) != entry.cluster.topic_ids.get(*topic)) {
            let is_as_wanted = matches!(step, Step::NewTopic { .. }) && !current.contains_key(topic);
            if !is_as_wanted {
                reversal.leave(step, format!("topic {topic} was deleted or recreated since"));
            }
            continue;
        }
        match step.clone() {
            Step::Config { resource_type, resource, name, old, new } => {
                configs.entry((resource_type, resource)).or_default().push((name, old, new, step));
            }
            Step::Quota { entity, name, old, new } => quotas.entry(entity).or_default().push((name, old, new, step)),
            Step::Acl { acl, was_added: true } => added.push(acl.to_acl()),
            Step::Acl { acl, was_added: false } => removed.push(acl.to_acl()),
            Step::NewTopic { name } if has_had_records(cluster, &name).await? => {
                let reason = format!("topic {name} has received records, so only `logbus topics delete` removes it");
                reversal.leave(step, reason);
            }
            Step::NewTopic { name } => new_topics.push(name),
            Step::Offsets { file } if has_other_topics(cluster, &file).await? => {
                reversal
                    .leave(step, "a topic of the group was recreated since, so its old offsets do not apply".into());
            }
            Step::Offsets { file } => {
                reversal.add(RestoreOffsets { source: OffsetsSource::File(file), undo_file: None })
            }
            Step::Replicas { file } => reversal.add(Reassign::at_once(Goal::File(file), None)),
            Step::Irreversible { what } => reversal.leave(step, format!("{what}, which cannot be undone")),
        }
    }
    let mut reverted = Vec::new();
    for ((resource_type, name), values) in configs {
        let Some(resource) = resource_of(resource_type, &name) else { continue };
        let changes = values.iter().map(|(name, ..)| (name.clone(), Change::Unset)).collect();
        let mut action = AlterConfigs { resource, changes, measures_impact: true };
        let now = action.overrides(cluster).await?;
        let is_current = |name: &String, value: &Option<String>| {
            crate::configs::shows(now.get(name), &value.clone().map_or(Change::Unset, Change::Set))
        };
        let old = reversal.unless_changed(&action.resource.to_string(), values, is_current);
        action.changes = old.into_iter().map(|(name, old)| (name, old.map_or(Change::Unset, Change::Set))).collect();
        reverted.extend((!action.changes.is_empty()).then_some(action));
    }
    if reverted.len() > 1 {
        reversal.add(AlterConfigsTogether(reverted));
    } else {
        reverted.into_iter().for_each(|action| reversal.add(action));
    }
    for (entity, values) in quotas {
        let changes = values.iter().map(|(name, ..)| (name.clone(), None)).collect();
        let mut action = AlterQuotas { entity: entity_of(&entity), changes };
        let now = action.read(cluster).await?;
        let is_current = |name: &String, value: &Option<f64>| now.contains(&(name.clone(), *value));
        action.changes = reversal.unless_changed(&entity_text(&action.entity), values, is_current);
        if !action.changes.is_empty() {
            reversal.add(action);
        }
    }
    // Add before removing, so that no principal loses access in between.
    if !removed.is_empty() {
        reversal.add(ChangeAcls(AclChange::Create(removed), Side::Brokers));
    }
    if !added.is_empty() {
        let filters = added.iter().map(|acl| Filter::exactly(&acl.pattern, &acl.entry)).collect();
        reversal.add(ChangeAcls(AclChange::Delete(filters), Side::Brokers));
    }
    if !new_topics.is_empty() {
        reversal.add(DeleteTopics { names: new_topics, if_exists: true });
    }
    reversal.left.dedup();
    Ok(reversal)
}

impl Reversal {
    fn add(&mut self, action: impl AnyAction + 'static) {
        self.actions.push(Box::new(action));
    }

    fn leave(&mut self, step: &Step, reason: String) {
        self.left.push(reason);
        self.left_steps.push(step.clone());
    }

    /// Returns the old values of those settings that still have the new ones.
    fn unless_changed<T>(
        &mut self,
        subject: &str,
        values: Values<'_, T>,
        is_current: impl Fn(&String, &Option<T>) -> bool,
    ) -> Vec<(String, Option<T>)> {
        let mut restored = Vec::new();
        for (name, old, new, step) in values.into_iter().filter(|(name, old, ..)| !is_current(name, old)) {
            if is_current(&name, &new) {
                restored.push((name, old));
            } else {
                self.leave(step, format!("{name} of {subject} has changed again since; undo that change first"));
            }
        }
        restored
    }
}

/// An end offset that is unknown counts as a record.
async fn has_had_records(cluster: &Cluster, topic: &str) -> Result<bool> {
    let ends = offsets::get(cluster, &[topic.to_owned()], None, OffsetAt::Latest, Isolation::ReadUncommitted).await?;
    Ok(ends.iter().any(|end| end.offset != Some(0)))
}

async fn has_other_topics(cluster: &Cluster, undo_file: &std::path::Path) -> Result<bool> {
    let origin = Origin::from_attribute(undo_file);
    Ok(!origin.differences(&Origin::of(cluster, &origin.topics()).await?).is_empty())
}
