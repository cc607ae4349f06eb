//! Resets and restores a group's offsets, and deletes groups.

use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::path::PathBuf;
use std::sync::Arc;

use super::text::ON_DAEMON_HOST;
use super::topics::TopicIds;
use super::undo_files::Subject;
use super::{ClusterState, block, blocked_by, check_unchanged, outcome, preview};
use crate::display;
use crate::error::CliError;
use crate::groups::restore;
use crate::interactive::{self, Report, commands};
use crate::style::Style;
use logbus_admin::actions::{Action, ActionContext, Outcome, Preview, ResetTarget, Scalar};
use logbus_client::{At, ClientError, Cluster, read_text};
use logbus_model::{SuggestedCommand, TimestampMs, plural};
use logbus_ops::OpsError;
use logbus_ops::groups::reset::{self, ResetTo, Scope};
use logbus_ops::groups::saved::{self, SavedOffsets};
use logbus_ops::groups::undo_file;
use logbus_ops::workflows::offset_reset;
use logbus_wire::messages::delete_groups::DeleteGroupsRequest;

const SKIP_WARNING: &str = "the group's consumers will not process the skipped records";

/// A hash of all committed offsets of a group, which a pending plan keeps instead of the offsets.
#[derive(Clone, Copy, PartialEq, Eq)]
struct OffsetsHash(u64);

impl OffsetsHash {
    fn of(saved: &SavedOffsets) -> OffsetsHash {
        let mut hasher = DefaultHasher::new();
        saved.offsets.iter().for_each(|s| (&s.topic, s.partition, s.offset).hash(&mut hasher));
        OffsetsHash(hasher.finish())
    }

    async fn read(cluster: &Cluster, group: &str) -> Result<OffsetsHash, CliError> {
        Ok(OffsetsHash::of(&saved::save(cluster, group, None).await?))
    }

    /// Returns the group's offsets, and fails if they have changed.
    async fn check(self, cluster: &Cluster, group: &str) -> Result<SavedOffsets, CliError> {
        let current = saved::save(cluster, group, None).await?;
        check_unchanged(OffsetsHash::of(&current) == self, &format!("the offsets of group {group} changed"))?;
        Ok(current)
    }
}

pub(super) async fn reset(
    context: &ActionContext,
    state: Arc<ClusterState>,
    group: String,
    (topic, partitions): (Option<String>, Option<Vec<i32>>),
    (to, value): (ResetTarget, Option<Scalar>),
) -> Result<Preview, CliError> {
    let cluster = &context.cluster;
    let (scope, command) = scope(SuggestedCommand::new("groups reset-offsets").arg(&group), topic, partitions)?;
    let (to, command) = target(command, to, value)?;
    // Read the hash first, so that it also reveals a commit during the planning.
    let offsets = OffsetsHash::read(cluster, &group).await?;
    let plan = offset_reset::plan(cluster, &group, &scope, &to).await?;
    let topics: BTreeSet<&String> = plan.moves.iter().map(|m| &m.topic).collect();
    let allowed = check_guard(cluster, &group, &topics);
    let ids = TopicIds::read(cluster, topics).await?;

    let mut report = interactive::preview_reset(cluster, &plan).await;
    // The details list the members, which the group's page already shows.
    report.problems = report.problems.into_iter().map(|problem| problem.with_details(Vec::new())).collect();
    let skips = plan.moves.iter().any(|m| m.change().is_some_and(|records| records > 0));
    report.warnings.extend(skips.then(|| SKIP_WARNING.to_owned()));
    if plan.moves.is_empty() {
        report.warnings.push(format!("group {group} has no committed offsets: select a topic"));
    }
    let mut preview = preview(context, report, &[command.flag("--execute")], async move |context| {
        ids.check(&context.cluster).await?;
        offsets.check(&context.cluster, &group).await?;
        let (report, file) = interactive::reset_offsets(&context.cluster, &plan).await?;
        Ok(undoable(&state, report, group, file))
    });
    if let Err(error) = allowed {
        block(&mut preview, &error.into());
    }
    Ok(Preview { is_destructive: skips, ..preview })
}

/// Returns the partitions to reset, and adds them to the command.
fn scope(
    command: SuggestedCommand,
    topic: Option<String>,
    partitions: Option<Vec<i32>>,
) -> Result<(Scope, SuggestedCommand), CliError> {
    let Some(topic) = topic else {
        return match partitions {
            None => Ok((Scope::Committed, command.flag("--all-topics"))),
            Some(_) => Err(CliError::usage("partitions can be selected only together with a topic")),
        };
    };
    let argument = match partitions.as_deref() {
        None => topic.clone(),
        Some([]) => return Err(CliError::usage("the list of partitions is empty: omit it to reset all partitions")),
        Some(partitions) => format!("{topic}:{}", partitions.iter().map(i32::to_string).collect::<Vec<_>>().join(",")),
    };
    Ok((Scope::Topics(vec![(topic, partitions)]), command.option("--topic", argument)))
}

/// Returns the target of a reset, and adds it to the command.
fn target(
    command: SuggestedCommand,
    to: ResetTarget,
    value: Option<Scalar>,
) -> Result<(ResetTo, SuggestedCommand), CliError> {
    let number =
        |text: &str| text.parse::<i64>().map_err(|_| CliError::usage(format!("`{text}` is not a whole number")));
    Ok(match (to, value.as_ref().map(|value| value.0.trim()).filter(|text| !text.is_empty())) {
        (ResetTarget::Earliest, None) => (ResetTo::Earliest, command.flag("--to-earliest")),
        (ResetTarget::Latest, None) => (ResetTo::Latest, command.flag("--to-latest")),
        (ResetTarget::Time, Some(text)) => {
            let time = display::parse_time(text, TimestampMs::now().0).map_err(CliError::usage)?;
            (ResetTo::Time(TimestampMs(time)), command.option("--to-datetime", text))
        }
        (ResetTarget::Offset, Some(text)) => (ResetTo::Offset(number(text)?), command.option("--to-offset", text)),
        (ResetTarget::Shift, Some(text)) => (ResetTo::ShiftBy(number(text)?), command.option("--shift-by", text)),
        (_, Some(_)) => return Err(CliError::usage("a reset to the earliest or latest offset takes no value")),
        (_, None) => return Err(CliError::usage("the reset needs a value: a time, an offset or a number of records")),
    })
}

fn check_guard(cluster: &Cluster, group: &str, topics: &BTreeSet<&String>) -> Result<(), ClientError> {
    topics.iter().try_for_each(|topic| cluster.config().guard.check_commit(group, topic))
}

/// Returns the outcome of a change whose previous offsets are in an undo file.
fn undoable(state: &ClusterState, mut report: Report, group: String, file: PathBuf) -> Outcome {
    report.lines.push(format!("the previous offsets are saved in {} {ON_DAEMON_HOST}", file.display()));
    let undo_id = state.undo_files.register(Subject::Group(group.clone()), file);
    outcome(report, Some(Action::RestoreOffsets { group, undo_id }))
}

pub(super) async fn restore(
    context: &ActionContext,
    state: Arc<ClusterState>,
    group: String,
    undo_id: String,
) -> Result<Preview, CliError> {
    let cluster = &context.cluster;
    let file = state.undo_files.find(&undo_id, &Subject::Group(group.clone()))?;
    let saved = SavedOffsets::parse(&read_text(&file).map_err(|e| CliError::file("read", &file, &e))?)?;
    let offsets = OffsetsHash::read(cluster, &group).await?;
    let rows = saved::diff(cluster, &saved).await?;
    let ids = TopicIds::read(cluster, rows.iter().map(|row| &row.topic).collect()).await?;

    let changed = rows.iter().filter(|row| row.committed != row.new).count();
    let effect = format!("set {} of group {group}", plural(changed, "offset"));
    let mut report = Report::new(match changed {
        0 => format!("group {group} already has these offsets"),
        _ => format!("would {effect}"),
    });
    report.lines.push(format!("the command's undo file is {ON_DAEMON_HOST}"));
    let skips = rows.iter().any(|row| row.committed.is_some() && row.new > row.committed);
    report.warnings.extend(skips.then(|| SKIP_WARNING.to_owned()));
    report.problems.extend(reset::check_inactive(cluster, &group).await.err().map(CliError::from));
    report.can_run = changed > 0 && report.problems.is_empty();
    report.table = Some(restore::table(&rows, Style::Human));
    let command = SuggestedCommand::new("groups undo-reset").arg(file.display()).flag("--execute");
    let preview = preview(context, report, &[command], async move |ActionContext { cluster, .. }| {
        ids.check(&cluster).await?;
        offsets.check(&cluster, &group).await?;
        let restored = offset_reset::restore(&cluster, &saved, None).await?;
        Ok(undoable(&state, Report::new(effect), group, restored.undo_file))
    });
    Ok(Preview { is_destructive: skips, ..preview })
}

pub(super) async fn delete(
    context: &ActionContext,
    state: Arc<ClusterState>,
    group: String,
) -> Result<Preview, CliError> {
    let (cluster, command) = (&context.cluster, commands::delete_group(&group));
    let mut report = match interactive::preview_group_deletion(cluster, &group).await {
        Ok(report) => report,
        Err(error) => return blocked_by(context, error, command),
    };
    let saved = saved::save(cluster, &group, None).await;
    let count = saved.as_ref().map_or(0, |saved| saved.offsets.len());
    match &saved {
        Ok(_) if count > 0 => report.lines.push(format!("the undo restores its {}", plural(count, "committed offset"))),
        Ok(_) => report.warnings.push("the group has no committed offsets to save, so there is no undo".to_owned()),
        Err(error) => report.warnings.push(format!("the offsets cannot be saved, so there is no undo: {error}")),
    }
    let offsets = saved.as_ref().ok().map(OffsetsHash::of);
    let confirm_with = (count == 0).then(|| group.clone());
    let request = DeleteGroupsRequest { groups_names: vec![group.clone()] };
    let mut preview = preview(context, report, &[command], async move |ActionContext { cluster, .. }| {
        let saved = match offsets {
            Some(offsets) => offsets.check(&cluster, &group).await?.offsets,
            None => Vec::new(),
        };
        let partitions: Vec<At> = saved.into_iter().map(|s| (s.topic, s.partition)).collect();
        if partitions.is_empty() {
            return Ok(outcome(interactive::delete_group(&cluster, &group).await?, None));
        }
        let file = undo_file::write(&cluster, &group, &partitions, None).await?;
        match interactive::delete_group(&cluster, &group).await {
            Ok(report) => Ok(undoable(&state, report, group, file)),
            // The group may be gone if the coordinator's response was lost.
            Err(error) if error.cause().is_none_or(OpsError::is_retriable) => {
                Err(error.with_extra_detail(crate::groups::undo_hint(&file)))
            }
            Err(error) => {
                // The file of a rejected change would hide the last real reset from `groups undo-reset GROUP`.
                let _ = std::fs::remove_file(&file);
                Err(error)
            }
        }
    });
    if let Err(error) = cluster.config().guard.check(&request) {
        block(&mut preview, &error.into());
    }
    Ok(Preview { confirm_with, is_destructive: true, ..preview })
}
