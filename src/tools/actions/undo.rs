//! Turns a recorded change into the actions that revert it. A part that has changed again since is left alone.

use std::collections::BTreeMap;
use std::path::Path;

use crate::acls::{AclChange, ChangeAcls};
use crate::configs::{AlterConfigs, AlterConfigsTogether};
use crate::groups::{DeclareGroups, OffsetsSource, RestoreOffsets};
use crate::journal::step::{entity_of, resource_of};
use crate::journal::{Entry, Step, TopicState, later_changes};
use crate::partitions::{self, Goal};
use crate::quotas::{AlterQuotas, entity_text};
use crate::resources::TopicIds;
use crate::topics::{CreateTopics, DeleteTopics, readers};
use crate::{AnyAction, Context, Result};
use logbus_client::{Cluster, Isolation, OffsetAt};
use logbus_findings::declarations;
use logbus_model::Warning;
use logbus_ops::acls::Filter;
use logbus_ops::cluster::Side;
use logbus_ops::configs::{Change, ResourceType};
use logbus_ops::groups::origin::Origin;
use logbus_ops::groups::undo_file;
use logbus_ops::offsets;

/// What an undo does with a part that has changed again since.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum LaterChanges {
    /// It leaves the part alone.
    #[default]
    Keep,
    /// It reverts the part too.
    Overwrite,
}

/// How to revert a change.
#[derive(Default)]
pub struct Reversal {
    /// The actions, in their order.
    pub actions: Vec<Box<dyn AnyAction>>,
    /// The deletion of new topics that have never had a record. It follows the other actions.
    pub unused_topics: Option<Box<dyn AnyAction>>,
    /// The assignment to restore. The caller chooses the throttle and the batches.
    pub replicas: Option<Goal>,
    /// The parts that stay, because they have changed again since.
    pub changed_since: Vec<String>,
    /// A warning for each later change that it overwrites.
    pub overwritten: Vec<Warning>,
    /// The reasons why other parts cannot be reverted.
    pub impossible: Vec<String>,
    /// The parts that stay.
    pub left_steps: Vec<Step>,
    /// Whether it applies a file of logbus 0.5.0, which did not record what the change had left.
    pub is_unchecked: bool,
    later_changes: LaterChanges,
}

/// The name of a config or a quota, with its old and new values and its step.
type Values<'a, T> = Vec<(String, Option<T>, Option<T>, &'a Step)>;

/// Reads the cluster, and decides how to revert a change.
pub async fn plan(Context { cluster, .. }: &Context, entry: &Entry, later_changes: LaterChanges) -> Result<Reversal> {
    let replaced = later_changes::replaced_topics(cluster, entry).await?;
    let mut reversal = Reversal { later_changes, ..Reversal::default() };
    let mut steps = Vec::new();
    for step in &entry.steps {
        match (step, step.topic().and_then(|topic| replaced.get_key_value(topic))) {
            // The topic that the change created is gone already.
            (Step::NewTopic { .. }, Some((_, false))) => {}
            (_, Some((topic, _))) => reversal.leave(step, format!("topic {topic} was deleted or recreated since")),
            (Step::Irreversible { what }, _) => reversal.leave(step, format!("{what}, which cannot be undone")),
            _ => steps.push(step),
        }
    }

    reversal.create_topics(cluster, &steps).await?;
    reversal.restore_offsets(cluster, entry, &steps).await?;
    reversal.restore_replicas(cluster, entry, &steps).await?;
    reversal.restore_configs(cluster, &steps).await?;
    reversal.restore_quotas(cluster, &steps).await?;
    reversal.restore_declarations(cluster, &steps).await?;
    reversal.restore_acls(&steps);
    reversal.delete_topics(cluster, &steps).await?;
    reversal.impossible.dedup();
    Ok(reversal)
}

impl Reversal {
    fn add(&mut self, action: impl AnyAction + 'static) {
        self.actions.push(Box::new(action));
    }

    fn leave(&mut self, step: &Step, reason: String) {
        self.impossible.push(reason);
        self.left_steps.push(step.clone());
    }

    /// Records that steps have changed again since, and returns whether they are reverted anyway.
    fn overwrites(&mut self, steps: impl IntoIterator<Item = Step>, fact: String) -> bool {
        if self.later_changes == LaterChanges::Keep {
            self.changed_since.push(fact);
            self.left_steps.extend(steps);
        } else {
            self.warn_of_overwriting(&fact);
        }
        self.later_changes == LaterChanges::Overwrite
    }

    fn warn_of_overwriting(&mut self, fact: &str) {
        self.overwritten.push(later_changes::overwrite_warning(fact));
    }

    async fn create_topics(&mut self, cluster: &Cluster, steps: &[&Step]) -> Result<()> {
        let mut topics = Vec::new();
        for step in steps {
            let Step::DeletedTopic { name, state } = step else { continue };
            if TopicIds::read(cluster, std::slice::from_ref(name)).await?.into_text().is_empty() {
                topics.push(state.to_new_topic(name));
            } else {
                self.leave(step, format!("topic {name} was created again since"));
            }
        }
        if !topics.is_empty() {
            self.add(CreateTopics { topics, if_not_exists: false });
        }
        Ok(())
    }

    async fn delete_topics(&mut self, cluster: &Cluster, steps: &[&Step]) -> Result<()> {
        let mut names = Vec::new();
        for step in steps {
            let Step::NewTopic { name, state } = step else { continue };
            let now = TopicState::read(cluster, std::slice::from_ref(name)).await?.remove(name);
            // The topic is only deleted if it is empty, and the deletion warns of groups that could not be checked.
            let (readers, _) = readers::find(cluster, std::slice::from_ref(name)).await;
            let later_use = match readers.first() {
                Some((group, _)) => Some(format!("group {group} has begun to read topic {name} since")),
                None if state.is_none() || *state == now => None,
                None => Some(format!("the partitions or configs of topic {name} have changed since")),
            };
            if let Some(reason) = reason_to_keep(cluster, name).await? {
                self.leave(step, format!("topic {name} {reason}, so only `logbus topics delete` removes it"));
            } else if later_use.is_none_or(|fact| self.overwrites([(*step).clone()], fact)) {
                names.push(name.clone());
            }
        }
        if !names.is_empty() {
            self.unused_topics = Some(Box::new(DeleteTopics { names, if_exists: true }));
        }
        Ok(())
    }

    /// A group's offsets count as one value: restoring only some would mix two positions of its consumers.
    ///
    /// Consumers move offsets forward after every reset, so that does not prevent its undo. An offset that has moved
    /// back is another user's replay, which the undo would skip.
    async fn restore_offsets(&mut self, cluster: &Cluster, entry: &Entry, steps: &[&Step]) -> Result<()> {
        for step in steps {
            if let Step::Offsets { file } = step {
                self.restore_offset_file(cluster, step, file).await?;
            }
        }

        for group in later_changes::offsets(cluster, steps).await? {
            match group.later_change {
                Some(fact) if group.has_moved_back => {
                    let steps = group.steps.iter().map(|&offset| Step::Offset(offset.clone()));
                    if !self.overwrites(steps, fact) {
                        continue;
                    }
                }
                Some(fact) => self.warn_of_overwriting(&fact),
                None => {}
            }

            let mut saved = group.current;
            saved.offsets = group.steps.iter().map(|offset| offset.saved()).collect();
            let undo_file = (!entry.is_undo).then(|| undo_file::for_undo(&saved.group));
            self.add(RestoreOffsets { source: OffsetsSource::Journal(entry.id, saved), undo_file, is_forced: false });
        }
        Ok(())
    }

    async fn restore_offset_file(&mut self, cluster: &Cluster, step: &Step, file: &Path) -> Result<()> {
        let origin = Origin::from_attribute(file);
        if origin.differences(&Origin::of(cluster, &origin.topics()).await?).is_empty() {
            self.is_unchecked = true;
            self.add(RestoreOffsets {
                source: OffsetsSource::File(file.to_owned()),
                undo_file: None,
                is_forced: false,
            });
        } else {
            self.leave(step, "a topic of the group was recreated since, so its old offsets do not apply".to_owned());
        }
        Ok(())
    }

    async fn restore_replicas(&mut self, cluster: &Cluster, entry: &Entry, steps: &[&Step]) -> Result<()> {
        let mut wanted = BTreeMap::new();
        for step in steps {
            match step {
                Step::Assignment { topic, partition, old, .. } => {
                    wanted.insert((topic.clone(), *partition), old.clone());
                }
                Step::Replicas { file } => {
                    self.is_unchecked = true;
                    wanted.extend(partitions::read_assignment(cluster, file).await?);
                }
                _ => {}
            }
        }

        if let Some(moved) = later_changes::replicas(cluster, steps).await? {
            let has_moved = |step: &&Step| match step {
                Step::Assignment { topic, partition, .. } => moved.partitions.contains(&(topic.clone(), *partition)),
                _ => false,
            };
            if !self.overwrites(steps.iter().copied().filter(has_moved).cloned(), moved.later_change) {
                wanted.retain(|partition, _| !moved.partitions.contains(partition));
            }
        }

        self.replicas = (!wanted.is_empty()).then_some(Goal::Undo(entry.id, wanted));
        Ok(())
    }

    async fn restore_configs(&mut self, cluster: &Cluster, steps: &[&Step]) -> Result<()> {
        let mut by_resource = BTreeMap::<_, Values<'_, String>>::new();
        for step in steps {
            let Step::Config { resource_type, resource, name, old, new } = step else { continue };
            by_resource.entry((*resource_type, resource)).or_default().push((
                name.clone(),
                old.clone(),
                new.clone(),
                step,
            ));
        }
        let mut reverted = Vec::new();
        for ((resource_type, name), values) in by_resource {
            let Some(resource) = resource_of(resource_type, name) else { continue };
            let changes = values.iter().map(|(name, ..)| (name.clone(), Change::Unset)).collect();
            let mut action = AlterConfigs { resource, changes, measures_impact: true, side: Side::Brokers };
            let now = action.overrides(cluster).await?;
            let is_current = |name: &String, value: &Option<String>| {
                // A logger still has a level after it is unset.
                let is_unset_logger = action.resource.kind == ResourceType::BrokerLogger && value.is_none();
                is_unset_logger
                    || crate::configs::shows(now.get(name), &value.clone().map_or(Change::Unset, Change::Set))
            };
            let old = self.unless_changed(&action.resource.to_string(), values, is_current);
            action.changes =
                old.into_iter().map(|(name, old)| (name, old.map_or(Change::Unset, Change::Set))).collect();
            reverted.extend((!action.changes.is_empty()).then_some(action));
        }
        if reverted.len() > 1 {
            self.add(AlterConfigsTogether(reverted));
        } else {
            reverted.into_iter().for_each(|action| self.add(action));
        }
        Ok(())
    }

    async fn restore_quotas(&mut self, cluster: &Cluster, steps: &[&Step]) -> Result<()> {
        let mut by_entity = BTreeMap::<_, Values<'_, f64>>::new();
        for step in steps {
            let Step::Quota { entity, name, old, new } = step else { continue };
            by_entity.entry(entity).or_default().push((name.clone(), *old, *new, step));
        }
        for (entity, values) in by_entity {
            let changes = values.iter().map(|(name, ..)| (name.clone(), None)).collect();
            let mut action = AlterQuotas { entity: entity_of(entity), changes };
            let now = action.read(cluster).await?;
            let is_current = |name: &String, value: &Option<f64>| now.contains(&(name.clone(), *value));
            action.changes = self.unless_changed(&entity_text(&action.entity), values, is_current);
            if !action.changes.is_empty() {
                self.add(action);
            }
        }
        Ok(())
    }

    async fn restore_declarations(&mut self, cluster: &Cluster, steps: &[&Step]) -> Result<()> {
        for step in steps {
            let Step::Declaration { pattern, old, new } = step else { continue };
            let stored = declarations::read(cluster).await?;
            let now = stored.declarations.get(pattern).copied();
            // If ACLs hide the topic, the action reports the denial.
            if now == *old && !stored.is_hidden {
                continue;
            }

            let is_unchanged = now == *new && !stored.invalid.contains_key(pattern);
            let fact = format!("the declaration of {pattern} has changed again since");
            if is_unchanged || stored.is_hidden || self.overwrites([(*step).clone()], fact) {
                self.add(DeclareGroups { pattern: pattern.clone(), declaration: *old, is_forced: true });
            }
        }
        Ok(())
    }

    fn restore_acls(&mut self, steps: &[&Step]) {
        let acls = |wanted: bool| {
            let of_step = |step: &&Step| match step {
                Step::Acl { acl, was_added } if *was_added == wanted => Some(acl.to_acl()),
                _ => None,
            };
            Vec::from_iter(steps.iter().filter_map(of_step))
        };
        let added = acls(true);
        let removed = acls(false);
        // Add before removing, so that no principal loses access in between.
        if !removed.is_empty() {
            self.add(ChangeAcls(AclChange::Create(removed), Side::Brokers));
        }
        if !added.is_empty() {
            let filters = added.iter().map(|acl| Filter::exactly(&acl.pattern, &acl.entry)).collect();
            self.add(ChangeAcls(AclChange::Delete(filters), Side::Brokers));
        }
    }

    /// Returns the old values of the settings to restore.
    fn unless_changed<T>(
        &mut self,
        subject: &str,
        values: Values<'_, T>,
        is_current: impl Fn(&String, &Option<T>) -> bool,
    ) -> Vec<(String, Option<T>)> {
        let mut restored = Vec::new();
        for (name, old, new, step) in values.into_iter().filter(|(name, old, ..)| !is_current(name, old)) {
            if is_current(&name, &new)
                || self.overwrites([step.clone()], format!("{name} of {subject} has changed again since"))
            {
                restored.push((name, old));
            }
        }
        restored
    }
}

async fn reason_to_keep(cluster: &Cluster, topic: &str) -> Result<Option<&'static str>> {
    let ends = offsets::get(cluster, &[topic.to_owned()], None, OffsetAt::Latest, Isolation::ReadUncommitted).await?;
    let has_records = ends.iter().any(|end| end.offset > Some(0)).then_some("has received records");
    Ok(has_records.or(ends.iter().any(|end| end.offset != Some(0)).then_some("has a partition that cannot be checked")))
}
