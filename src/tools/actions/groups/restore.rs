//! Commits saved offsets, to undo a change or to clone a group.

use std::path::PathBuf;

use super::{OffsetChanges, Selection, check_group_name, check_same_origin, hidden_offsets, offsets_hint, with_topics};
use crate::journal::later_changes::overwritten_by;
use crate::journal::undo_command;
use crate::{Action, ActionError, Context, Purpose, Report, Resources, Result, Role, Undo};
use logbus_client::{Cluster, read_text};
use logbus_grants::Resource;
use logbus_model::{ErrorCode, SuggestedCommand, Warning, plural};
use logbus_ops::groups::origin::Origin;
use logbus_ops::groups::saved::{self, SavedOffset, SavedOffsets};
use logbus_ops::groups::undo_file;
use logbus_ops::workflows::offset_reset;
use logbus_text::style::Style;

/// Commits saved offsets.
pub struct RestoreOffsets {
    /// The offsets.
    pub source: OffsetsSource,
    /// The undo file of the restore itself. The default is a new file in the undo directory.
    pub undo_file: Option<PathBuf>,
    /// Whether to accept an undo file of another origin, and a consumer that still seems to commit.
    pub is_forced: bool,
}

/// The offsets to commit.
pub enum OffsetsSource {
    /// Those in an undo file.
    File(PathBuf),
    /// Those that a group had before its last change from this host.
    LastUndoFile(String),
    /// Those from before the change with this number in the journal.
    Journal(u64, SavedOffsets),
    /// Those of the first group, for the second group. An empty list selects all topics.
    Clone(String, String, Vec<Selection>),
}

/// The offsets to commit, and their effect.
pub struct Plan {
    saved: SavedOffsets,
    changes: OffsetChanges,
    /// The undo file that they come from.
    file: Option<PathBuf>,
    /// Whether that file is for topics with other IDs.
    is_foreign: bool,
    /// Whether that file is the group's last, and was applied before.
    is_undone: bool,
}

impl Action for RestoreOffsets {
    type Plan = Plan;
    type Output = OffsetChanges;

    fn title(&self) -> String {
        match &self.source {
            OffsetsSource::File(_) | OffsetsSource::Journal(..) => "restore the offsets".to_owned(),
            OffsetsSource::LastUndoFile(group) => format!("undo the last offset reset of group {group}"),
            OffsetsSource::Clone(from, to, _) => format!("copy the offsets of group {from} to group {to}"),
        }
    }

    fn role(&self) -> Role {
        Role::Operator
    }

    fn targets<'a>(&'a self, plan: Option<&'a Self::Plan>) -> Vec<Resource<'a>> {
        let group = match &self.source {
            OffsetsSource::File(_) | OffsetsSource::Journal(..) => plan.map(|plan| &plan.saved.group),
            OffsetsSource::LastUndoFile(group) | OffsetsSource::Clone(_, group, _) => Some(group),
        };
        group.into_iter().map(|group| Resource::Group(group)).collect()
    }

    fn commands(&self, _: Option<&Self::Plan>) -> Vec<SuggestedCommand> {
        let command = match &self.source {
            OffsetsSource::File(file) => SuggestedCommand::new("groups undo-reset").arg(file.display()),
            OffsetsSource::Journal(id, _) => return vec![undo_command(*id)],
            OffsetsSource::LastUndoFile(group) => SuggestedCommand::new("groups undo-reset").arg(group),
            OffsetsSource::Clone(from, to, topics) => {
                with_topics(SuggestedCommand::new("groups clone").arg(from).arg(to), topics)
            }
        };
        vec![command.flag(if self.is_forced { "--force --execute" } else { "--execute" })]
    }

    async fn plan(&self, context @ Context { cluster, .. }: &Context, _: Purpose) -> Result<Self::Plan> {
        let (mut saved, file) = self.source.load(cluster).await?;
        let origin = file.as_deref().map(|file| saved.origin(file)).unwrap_or_default();
        let is_last = matches!(self.source, OffsetsSource::LastUndoFile(_));
        // All users of a host share its undo files, and no broker authorizes reading them.
        let topics = Resources::topics(saved.offsets.iter().map(|offset| &offset.topic)).topics;
        cluster.check_not_hidden(&topics).await.map_err(|error| match error.code() {
            // The name would reveal the topic.
            Some(code) => {
                ActionError::failed("the saved offsets include a topic that you may not describe").with_code(code)
            }
            None => error.into(),
        })?;
        let recreated = origin.differences(&Origin::of(cluster, &topics).await?);
        let is_foreign = !recreated.is_empty();
        if let Some(file) = file.as_ref().filter(|_| is_last && is_foreign) {
            let apply = SuggestedCommand::new("groups undo-reset").arg(file.display()).flag("--force");
            return Err(ActionError::blocked(
                format!(
                    "the last reset of group {} was made on another cluster with the same ID, or a topic was recreated \
                     since",
                    saved.group
                ),
                format!("`logbus undo` lists the changes to this cluster; `{apply}` applies those offsets anyway"),
            ));
        }

        let is_undone = is_last && undo_file::was_undone_since(&saved, &origin);
        if is_undone {
            saved.offsets.clear();
        }
        let mut changes = OffsetChanges::read(cluster, &saved.group, saved::diff(cluster, &saved).await?).await;
        if !self.is_forced {
            check_same_origin(&recreated)?;
        }

        changes.is_forced = self.is_forced;
        changes
            .warnings
            .extend(recreated.iter().map(|text| format!("{text}, so the group may skip records")).map(Warning::effect));
        if let Some(file) = file.as_deref().filter(|_| !is_foreign && !is_undone) {
            changes.warnings.extend(overwritten_by(cluster, context.journal.as_ref(), file).await?);
        }
        if let OffsetsSource::Clone(from, _, topics) = &self.source
            && topics.is_empty()
        {
            changes.warnings.extend(hidden_offsets(cluster, from, "the copy").await?.map(Warning::observation));
        }
        Ok(Plan { saved, changes, file, is_foreign, is_undone })
    }

    fn resources(&self, Plan { changes, .. }: &Plan) -> Resources {
        changes.resources()
    }

    fn journal_title(&self, plan: &Plan) -> String {
        if let OffsetsSource::File(_) = self.source {
            format!("restore the offsets of group {}", plan.saved.group)
        } else {
            self.title()
        }
    }

    fn audit_details(&self, Plan { changes, .. }: &Plan) -> Option<String> {
        changes.audit_details()
    }

    async fn preview(&self, context: &Context, plan: &Plan) -> Result<(Report, OffsetChanges)> {
        let changes = &plan.changes;
        let report = changes.preview(context, plan.report("would set"), changes.table(Style::Human)).await?;
        Ok((report, changes.clone()))
    }

    fn difference(&self, previewed: &Plan, current: &Plan) -> Option<String> {
        previewed.changes.difference(&current.changes)
    }

    async fn run(&self, context: &Context, plan: &Plan) -> Result<(Report, OffsetChanges)> {
        let mut report = plan.report("set");
        if report.has_changes {
            plan.changes.check_not_committing(context).await?;
            let of_undo = plan.file.as_ref().map(|_| undo_file::for_undo(&plan.saved.group));
            let file = self.undo_file.clone().or(of_undo);
            let restored = offset_reset::restore(&context.cluster, &plan.saved, file.as_deref()).await?;
            report.undo = Some(Undo::Offsets(restored.undo_file));
            report.applied_file = plan.file.clone().filter(|_| !plan.is_foreign);
        }
        Ok((report, plan.changes.clone()))
    }

    async fn verify(&self, context: &Context, _: &Self::Plan, changes: &OffsetChanges) -> Result<bool> {
        changes.verify(&context.cluster).await
    }
}

impl Plan {
    fn report(&self, verb: &str) -> Report {
        let group = &self.changes.group;
        self.changes.report(match self.changes.changed().count() {
            _ if self.is_undone => format!("the last reset of group {group} was already undone"),
            0 => format!("group {group} already has these offsets"),
            count => format!("{verb} {} of group {group}", plural(count, "offset")),
        })
    }
}

impl OffsetsSource {
    /// Returns the offsets, and their undo file.
    async fn load(&self, cluster: &Cluster) -> Result<(SavedOffsets, Option<PathBuf>)> {
        let failed = |message| {
            ActionError::failed(message).with_hint("`logbus undo` lists the changes that were made from this machine")
        };
        match self {
            OffsetsSource::File(file) => {
                let text = read_text(file).map_err(|error| ActionError::file("read", file, &error))?;
                let saved =
                    SavedOffsets::parse(&text).map_err(|error| failed(format!("{}: {error}", file.display())))?;
                Ok((saved, Some(file.clone())))
            }
            OffsetsSource::LastUndoFile(group) => {
                cluster.check_group_not_hidden(group).await?;
                let missing = || {
                    failed(format!(
                        "{group} is neither a file nor a group in this cluster that was reset from this machine"
                    ))
                };
                let last = undo_file::last_file(cluster, group).await?;
                last.map(|(file, saved)| (saved, Some(file)))
                    .ok_or_else(|| missing().with_code(ErrorCode::ResourceNotFound))
            }
            OffsetsSource::Journal(_, saved) => Ok((saved.clone(), None)),
            OffsetsSource::Clone(from, to, _) if from == to => {
                Err(ActionError::usage("the source and destination groups must be different"))
            }
            OffsetsSource::Clone(from, to, topics) => {
                check_group_name(cluster, to).await?;
                let mut saved = saved::save(cluster, from, None).await?.for_group(to);
                let nothing = |of: String| {
                    let error = ActionError::failed(format!("group {from} has no committed offsets to copy{of}"));
                    error.with_code(ErrorCode::ResourceNotFound).with_hint(offsets_hint(from))
                };
                if saved.offsets.is_empty() {
                    return Err(nothing(String::new()));
                }

                let has = |topic: &str, partition: Option<i32>| {
                    saved.offsets.iter().any(|one| one.topic == topic && partition.is_none_or(|p| p == one.partition))
                };
                for (topic, partitions) in topics {
                    if !has(topic, None) {
                        return Err(nothing(format!(" for topic {topic}")));
                    }
                    if let Some(partition) = partitions.iter().flatten().find(|index| !has(topic, Some(**index))) {
                        return Err(nothing(format!(" for {topic}-{partition}")));
                    }
                }

                let selects = |(topic, partitions): &Selection, offset: &SavedOffset| {
                    *topic == offset.topic && partitions.as_ref().is_none_or(|all| all.contains(&offset.partition))
                };
                saved.offsets.retain(|offset| topics.is_empty() || topics.iter().any(|topic| selects(topic, offset)));
                Ok((saved, None))
            }
        }
    }
}
