//! Deletes some of a group's committed offsets.

use std::collections::BTreeMap;

use super::backup::{Backup, no_undo};
use super::{Selection, members_hint, offsets_hint, with_topics};
use crate::{Action, ActionError, Context, Item, Purpose, Report, Resources, Result, Risk, Undo, list};
use logbus_client::At;
use logbus_grants::Resource;
use logbus_model::{ErrorCode, SuggestedCommand, Warning, plural};
use logbus_ops::groups::saved::{self, SavedOffset};
use logbus_ops::groups::{self, undo_file};
use logbus_ops::reassign::name;
use logbus_text::{display, table::Table};

/// Deletes a group's committed offsets for some topics, and saves them in an undo file.
pub struct DeleteOffsets {
    /// The group.
    pub group: String,
    /// The partitions.
    pub topics: Vec<Selection>,
}

/// The selected partitions, and their offsets before the deletion.
pub struct Plan {
    partitions: Vec<At>,
    backup: Backup,
}

impl Action for DeleteOffsets {
    type Plan = Plan;
    /// The partitions whose offsets are deleted.
    type Output = Vec<At>;

    fn title(&self) -> String {
        format!("delete offsets of group {}", self.group)
    }

    fn targets<'a>(&'a self, _: Option<&'a Self::Plan>) -> Vec<Resource<'a>> {
        vec![Resource::Group(&self.group)]
    }

    fn commands(&self, _: Option<&Plan>) -> Vec<SuggestedCommand> {
        vec![
            with_topics(SuggestedCommand::new("groups delete-offsets").arg(&self.group), &self.topics)
                .flag("--execute"),
        ]
    }

    async fn plan(&self, context: &Context, purpose: Purpose) -> Result<Plan> {
        let mut partitions = Vec::new();
        for (topic, selected) in &self.topics {
            let indexes = match selected {
                Some(indexes) => indexes.clone(),
                None => context.cluster.topic(topic, true).await?.partitions.iter().map(|p| p.index).collect(),
            };
            partitions.extend(indexes.into_iter().map(|index| (topic.clone(), index)));
        }
        let backup =
            Backup::read(&context.cluster, &self.group, Some(&partitions), purpose == Purpose::Preview).await?;
        Ok(Plan { partitions, backup })
    }

    fn resources(&self, Plan { partitions, .. }: &Plan) -> Resources {
        Resources {
            at_risk: vec![("group", self.group.clone())],
            ..Resources::topics(partitions.iter().map(|at| &at.0))
        }
        .at_risk()
    }

    fn worst_risk(&self) -> Risk {
        Risk::Irreversible
    }

    async fn preview(&self, context @ Context { cluster, .. }: &Context, plan: &Plan) -> Result<(Report, Vec<At>)> {
        let mut codes = BTreeMap::new();
        let mut has_members = false;
        // An offset fetch for an unknown group returns no offsets rather than an error.
        for (_, group) in groups::describe_any(cluster, std::slice::from_ref(&self.group)).await? {
            let group = group?;
            (codes, has_members) = (groups::may_delete_offsets(&group, &plan.partitions)?, !group.members.is_empty());
        }
        codes.retain(|at, code| !code.is_ok() || plan.may_have_offset(at));
        let (mut report, deleted) = self.report("would delete", plan, codes);
        if report.has_changes {
            report
                .warnings
                .push(Warning::effect("a consumer that reads these partitions again starts at auto.offset.reset"));
            report.warnings.extend(plan.backup.consumer(context, &self.group).await.map(Warning::observation));
            match &plan.backup.offsets {
                Ok(offsets) => report.table = Some(table(offsets)),
                Err(reason) => {
                    report.warnings.push(Warning::effect(no_undo(reason)));
                    report.confirm_with = Some(self.group.clone());
                }
            }
            report.warnings.extend(
                has_members
                    .then(|| "the undo works only while the group has no members".to_owned())
                    .map(Warning::effect),
            );
        }
        Ok((report, deleted))
    }

    fn difference(&self, previewed: &Plan, current: &Plan) -> Option<String> {
        previewed.backup.difference(&current.backup, &self.group)
    }

    async fn run(&self, Context { cluster, .. }: &Context, plan: &Plan) -> Result<(Report, Vec<At>)> {
        let file = plan.backup.write(cluster, &self.group).await?;
        let undo = file.clone().ok().flatten();
        // The offsets may be gone if only the response was lost.
        let undo =
            |may_be_deleted| if may_be_deleted { undo } else { undo.and_then(undo_file::discard) }.map(Undo::Offsets);
        match groups::delete_offsets(cluster, &self.group, &plan.partitions).await {
            Err(error) => {
                let undo = undo(error.is_retriable());
                Err(ActionError::from(error).with_undo(undo))
            }
            Ok(codes) => {
                let (mut report, deleted) = self.report("deleted", plan, codes);
                report.undo = undo(report.has_changes);
                report.warnings.extend(file.err().filter(|_| !deleted.is_empty()).map(Warning::effect));
                Ok((report, deleted))
            }
        }
    }

    async fn verify(&self, context: &Context, _: &Plan, deleted: &Vec<At>) -> Result<bool> {
        Ok(saved::save(&context.cluster, &self.group, Some(deleted)).await?.offsets.iter().all(|s| s.offset.is_none()))
    }
}

impl Plan {
    fn may_have_offset(&self, (topic, partition): &At) -> bool {
        let is_for_partition = |saved: &SavedOffset| saved.partition == *partition && saved.topic == *topic;
        self.backup.offsets.as_ref().map_or(true, |offsets| offsets.iter().any(is_for_partition))
    }
}

impl DeleteOffsets {
    fn report(&self, verb: &str, plan: &Plan, codes: BTreeMap<At, ErrorCode>) -> (Report, Vec<At>) {
        let item = |(at, code): (&At, &ErrorCode)| {
            let error = ActionError::failed(format!("{}: {}", name(at), code.message())).with_code(*code);
            let error = match code {
                ErrorCode::None => None,
                ErrorCode::GroupSubscribedToTopic => Some(error.with_hint(members_hint(&self.group))),
                _ => Some(error.with_hint(offsets_hint(&self.group))),
            };
            Item { name: name(at), error }
        };
        let items: Vec<Item> = codes.iter().map(item).collect();
        let deleted: Vec<At> = codes.into_iter().filter(|(_, code)| code.is_ok()).map(|(at, _)| at).collect();
        let names: Vec<String> = deleted.iter().filter(|at| plan.may_have_offset(at)).map(name).collect();
        let group = &self.group;
        let count = plural(names.len(), "committed offset");
        let report = match names.is_empty() {
            false => Report::new(format!("{verb} {count} of group {group}: {}", list(names))),
            true if deleted.len() < items.len() => Report::default(),
            true => Report::unchanged(format!("group {group} has no committed offsets for these partitions")),
        };
        (Report { risk: Risk::Destructive, items, ..report }, deleted)
    }
}

fn table(offsets: &[SavedOffset]) -> Table {
    let mut table = Table::new(&["TOPIC", ">P", ">COMMITTED"]);
    for SavedOffset { topic, partition, offset, .. } in offsets {
        table.row([topic.clone(), partition.to_string(), display::or_empty(*offset, display::grouped)]);
    }
    table
}
