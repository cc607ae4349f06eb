//! Commits saved offsets, to undo a change or to clone a group.

use std::path::PathBuf;

use super::{OffsetChanges, Selection, hidden_offsets, offsets_hint, with_topics};
use crate::{Action, ActionError, Context, Purpose, Report, Resources, Result, Role, Undo};
use logbus_client::{Cluster, read_text};
use logbus_grants::Resource;
use logbus_model::{ErrorCode, SuggestedCommand, plural};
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
}

/// The offsets to commit.
pub enum OffsetsSource {
    /// Those in an undo file.
    File(PathBuf),
    /// Those that a group had before its last change from this host.
    LastUndoFile(String),
    /// Those of the first group, for the second group. An empty list selects all topics.
    Clone(String, String, Vec<Selection>),
}

impl Action for RestoreOffsets {
    type Plan = (SavedOffsets, OffsetChanges);
    type Output = OffsetChanges;

    fn title(&self) -> String {
        match &self.source {
            OffsetsSource::File(_) => "restore the offsets".to_owned(),
            OffsetsSource::LastUndoFile(group) => format!("undo the last offset reset of group {group}"),
            OffsetsSource::Clone(from, to, _) => format!("copy the offsets of group {from} to group {to}"),
        }
    }

    fn role(&self) -> Role {
        Role::Operator
    }

    fn targets<'a>(&'a self, plan: Option<&'a Self::Plan>) -> Vec<Resource<'a>> {
        let group = match &self.source {
            OffsetsSource::File(_) => plan.map(|(saved, _)| &saved.group),
            OffsetsSource::LastUndoFile(group) | OffsetsSource::Clone(_, group, _) => Some(group),
        };
        group.into_iter().map(|group| Resource::Group(group)).collect()
    }

    fn commands(&self, _: Option<&Self::Plan>) -> Vec<SuggestedCommand> {
        let command = match &self.source {
            OffsetsSource::File(file) => SuggestedCommand::new("groups undo-reset").arg(file.display()),
            OffsetsSource::LastUndoFile(group) => SuggestedCommand::new("groups undo-reset").arg(group),
            OffsetsSource::Clone(from, to, topics) => {
                with_topics(SuggestedCommand::new("groups clone").arg(from).arg(to), topics)
            }
        };
        vec![command.flag("--execute")]
    }

    async fn plan(&self, Context { cluster, .. }: &Context, _: Purpose) -> Result<Self::Plan> {
        let (saved, origin) = self.source.load(cluster).await?;
        // All users of a host share its undo files, and no broker authorizes reading them.
        let topics = Resources::topics(saved.offsets.iter().map(|offset| &offset.topic)).topics;
        cluster.check_not_hidden(&topics).await.map_err(|error| match error.code() {
            // The name would reveal the topic.
            Some(code) => {
                ActionError::failed("the saved offsets include a topic that you may not describe").with_code(code)
            }
            None => error.into(),
        })?;
        let mut changes = OffsetChanges::read(cluster, &saved.group, saved::diff(cluster, &saved).await?).await;
        let recreated = origin.differences(&Origin::of(cluster, &topics).await?).into_iter();
        changes.warnings.extend(recreated.map(|text| format!("{text}, so the group may skip records")));
        if let OffsetsSource::Clone(from, _, topics) = &self.source
            && topics.is_empty()
        {
            changes.warnings.extend(hidden_offsets(cluster, from, "the copy").await?);
        }
        Ok((saved, changes))
    }

    fn resources(&self, (_, changes): &Self::Plan) -> Resources {
        changes.resources()
    }

    fn audit_details(&self, (_, changes): &Self::Plan) -> Option<String> {
        changes.audit_details()
    }

    async fn preview(&self, context: &Context, (_, changes): &Self::Plan) -> Result<(Report, OffsetChanges)> {
        let report =
            changes.preview(&context.cluster, report("would set", changes), changes.table(Style::Human)).await?;
        Ok((report, changes.clone()))
    }

    fn difference(&self, previewed: &Self::Plan, current: &Self::Plan) -> Option<String> {
        previewed.1.difference(&current.1)
    }

    async fn run(&self, context: &Context, (saved, changes): &Self::Plan) -> Result<(Report, OffsetChanges)> {
        let mut report = report("set", changes);
        if report.has_changes {
            let restored = offset_reset::restore(&context.cluster, saved, self.undo_file.as_deref()).await?;
            report.undo = Some(Undo::Offsets(restored.undo_file));
        }
        Ok((report, changes.clone()))
    }

    async fn verify(&self, context: &Context, _: &Self::Plan, changes: &OffsetChanges) -> Result<bool> {
        changes.verify(&context.cluster).await
    }
}

fn report(verb: &str, changes: &OffsetChanges) -> Report {
    changes.report(match changes.changed().count() {
        0 => format!("group {} already has these offsets", changes.group),
        count => format!("{verb} {} of group {}", plural(count, "offset"), changes.group),
    })
}

impl OffsetsSource {
    async fn load(&self, cluster: &Cluster) -> Result<(SavedOffsets, Origin)> {
        let failed = |message| {
            ActionError::failed(message)
                .with_hint("pass the undo file that `logbus groups reset-offsets … --execute` printed")
        };
        match self {
            OffsetsSource::File(file) => {
                let text = read_text(file).map_err(|error| ActionError::file("read", file, &error))?;
                let saved =
                    SavedOffsets::parse(&text).map_err(|error| failed(format!("{}: {error}", file.display())))?;
                Ok((saved, Origin::from_attribute(file)))
            }
            OffsetsSource::LastUndoFile(group) => {
                cluster.check_group_not_hidden(group).await?;
                let missing = || {
                    failed(format!(
                        "{group} is neither a file nor a group in this cluster that was reset from this machine"
                    ))
                };
                let last = undo_file::last_file(cluster, group).await?;
                last.map(|(file, saved)| (saved, Origin::from_attribute(&file)))
                    .ok_or_else(|| missing().with_code(ErrorCode::ResourceNotFound))
            }
            OffsetsSource::Clone(from, to, _) if from == to => {
                Err(ActionError::usage("the source and destination groups must be different"))
            }
            OffsetsSource::Clone(from, to, topics) => {
                let mut saved = saved::save(cluster, from, None).await?.for_group(to);
                let selects = |(topic, partitions): &Selection, offset: &SavedOffset| {
                    *topic == offset.topic && partitions.as_ref().is_none_or(|all| all.contains(&offset.partition))
                };
                saved.offsets.retain(|offset| topics.is_empty() || topics.iter().any(|topic| selects(topic, offset)));
                let error = ActionError::failed(format!("group {from} has no committed offsets to copy"));
                if saved.offsets.is_empty() {
                    Err(error.with_hint(offsets_hint(from)))
                } else {
                    Ok((saved, Origin::default()))
                }
            }
        }
    }
}
