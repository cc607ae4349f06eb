//! Deletes a group.

use super::{hidden_offsets, members_hint};
use crate::{Action, ActionError, Context, Failure, Report, Resources, Result, Risk, Undo};
use logbus_client::{At, Cluster, ErrorKind};
use logbus_model::{ErrorCode, SuggestedCommand, plural};
use logbus_ops::Refusal;
use logbus_ops::groups::saved::{self, SavedOffset};
use logbus_ops::groups::{self, undo_file};

/// Deletes a group that has no members, and saves its offsets in an undo file.
pub struct DeleteGroup(pub String);

/// The group before its deletion.
pub struct Plan {
    /// The committed offsets, or the reason why they cannot be read.
    offsets: Result<Vec<SavedOffset>, String>,
    /// Whether a preview has promised an undo file. A script deletes the group even if none can be written.
    requires_undo: bool,
    /// The warning that the undo may be incomplete.
    hidden: Option<String>,
}

impl Action for DeleteGroup {
    type Plan = Plan;
    type Output = ();

    fn title(&self) -> String {
        format!("delete group {}", self.0)
    }

    fn commands(&self, _: Option<&Plan>) -> Vec<SuggestedCommand> {
        vec![SuggestedCommand::new("groups delete").arg(&self.0).flag("--yes")]
    }

    async fn plan(&self, context: &Context, for_preview: bool) -> Result<Plan> {
        let offsets = match saved::save(&context.cluster, &self.0, None).await.map_err(ActionError::from) {
            Err(error) if error.failure == Failure::Unreachable => return Err(error),
            saved => saved.map(|saved| saved.offsets).map_err(|error| error.message),
        };
        Ok(Plan { offsets, requires_undo: for_preview, hidden: hidden_offsets(&context.cluster, "the undo").await? })
    }

    fn resources(&self, plan: &Plan) -> Resources {
        let topics = Resources::topics(plan.offsets.iter().flatten().map(|offset| &offset.topic));
        Resources { at_risk: vec![("group", self.0.clone())], ..topics }
    }

    async fn preview(&self, context: &Context, plan: &Plan) -> Result<(Report, ())> {
        let mut report = Report { risk: Risk::Destructive, ..Report::default() };
        let state = self.deletable_state(&context.cluster).await?;
        report.add(&self.0, state.map(|state| format!("would delete group {} ({state}, 0 members)", self.0)));
        match plan.offsets.as_ref().map(Vec::len) {
            _ if !report.has_changes => {}
            Ok(0) => report.warnings.push(no_undo("the group has no committed offsets")),
            Ok(count) => report.lines.push(format!("the undo restores its {}", plural(count, "committed offset"))),
            Err(reason) => report.warnings.push(no_undo(reason)),
        }
        report.confirm_with = (!report.warnings.is_empty()).then(|| self.0.clone());
        report.warnings.extend(plan.hidden.clone().filter(|_| report.has_changes));
        Ok((report, ()))
    }

    fn difference(&self, previewed: &Plan, current: &Plan) -> Option<String> {
        (previewed.offsets != current.offsets).then(|| format!("the offsets of group {} changed", self.0))
    }

    async fn run(&self, Context { cluster, .. }: &Context, plan: &Plan) -> Result<(Report, ())> {
        let (group, mut report) = (&self.0, Report::default());
        let partitions: Vec<At> = plan.offsets.iter().flatten().map(|s| (s.topic.clone(), s.partition)).collect();
        let file = match &plan.offsets {
            Err(reason) => Err(no_undo(reason)),
            Ok(_) if partitions.is_empty() => Ok(None),
            Ok(_) => match undo_file::write(cluster, group, &partitions, None).await {
                Err(_) if !plan.requires_undo => Err(no_undo("the undo file cannot be written; see LOGBUS_UNDO_DIR")),
                file => Ok(Some(file?)),
            },
        };
        let undo = file.clone().ok().flatten();
        match groups::delete(cluster, std::slice::from_ref(group)).await {
            // The group may be gone if only the response was lost.
            Err(error) => return Err(ActionError::from(error).with_undo(undo.map(Undo::Offsets))),
            Ok(outcomes) => {
                let result = outcomes.into_iter().try_for_each(|outcome| outcome.result);
                report.undo = match &result {
                    Err(refusal) if !refusal.code.is_retriable() => undo.and_then(undo_file::discard),
                    _ => undo,
                }
                .map(Undo::Offsets);
                report.warnings.extend(file.err().or(plan.hidden.clone()).filter(|_| result.is_ok()));
                report.add(group, result.map(|()| format!("deleted group {group}")).map_err(|e| self.refused(&e)));
            }
        }
        Ok((report, ()))
    }

    async fn verify(&self, context: &Context, _: &Plan, (): &()) -> Result<bool> {
        match self.deletable_state(&context.cluster).await? {
            Err(error) if error.kind() == ErrorKind::Absent => Ok(true),
            state => state.map(|_| false),
        }
    }
}

impl DeleteGroup {
    /// Returns the group's state, or the error with which its deletion would fail.
    async fn deletable_state(&self, cluster: &Cluster) -> Result<Result<String>> {
        let described = groups::describe_any(cluster, std::slice::from_ref(&self.0)).await?.pop();
        let (_, group) = described.ok_or_else(|| ActionError::failed("the coordinator did not describe the group"))?;
        Ok(group.map_err(ActionError::from).and_then(|group| {
            groups::may_delete(&group).map(|()| group.state).map_err(|refusal| self.refused(&refusal))
        }))
    }

    fn refused(&self, refusal: &Refusal) -> ActionError {
        let error = ActionError::failed(format!("cannot delete group {}: {}", self.0, refusal.text()));
        error.with_code(refusal.code).with_hint(match refusal.code {
            ErrorCode::NonEmptyGroup => members_hint(&self.0),
            _ => "`logbus groups list` shows the existing groups".into(),
        })
    }
}

fn no_undo(reason: &str) -> String {
    format!("there is no undo: {reason}")
}
