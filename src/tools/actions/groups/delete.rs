//! Deletes a group.

use super::backup::{Backup, no_undo};
use super::{hidden_offsets, members_hint};
use crate::{Action, ActionError, Context, Purpose, Report, Resources, Result, Risk, Undo, list};
use logbus_client::{Cluster, ErrorKind};
use logbus_grants::Resource;
use logbus_model::{ErrorCode, SuggestedCommand, Warning, plural};
use logbus_ops::Refusal;
use logbus_ops::groups::{self, undo_file};

/// Deletes a group that has no members, and saves its offsets in an undo file.
pub struct DeleteGroup(pub String);

/// The group before its deletion.
pub struct Plan {
    backup: Backup,
    /// The warning that the undo may be incomplete.
    hidden: Option<String>,
}

impl Plan {
    /// Describes the committed offsets that the deletion removes.
    pub(super) fn describe_offsets(&self) -> String {
        match &self.backup.offsets {
            Err(_) => "its offsets cannot be read, so there is no undo".to_owned(),
            Ok(offsets) if offsets.is_empty() => "no visible offsets, so there is no undo".to_owned(),
            Ok(offsets) => {
                let topics = Resources::topics(offsets.iter().map(|offset| &offset.topic)).topics;
                format!("{} for {}", plural(offsets.len(), "committed offset"), list(topics))
            }
        }
    }
}

impl Action for DeleteGroup {
    type Plan = Plan;
    type Output = ();

    fn title(&self) -> String {
        format!("delete group {}", self.0)
    }

    fn targets<'a>(&'a self, _: Option<&'a Self::Plan>) -> Vec<Resource<'a>> {
        vec![Resource::Group(&self.0)]
    }

    fn commands(&self, _: Option<&Plan>) -> Vec<SuggestedCommand> {
        vec![SuggestedCommand::new("groups delete").arg(&self.0).flag("--execute")]
    }

    async fn plan(&self, context: &Context, purpose: Purpose) -> Result<Plan> {
        let backup = Backup::read(&context.cluster, &self.0, None, purpose == Purpose::Preview).await?;
        if context.cluster.has_hidden_offsets(&self.0).await? == Some(true) {
            let message = format!("group {} has offsets for topics that your grants do not cover", self.0);
            return Err(ActionError::blocked(message, "delete its offsets for your own topics instead"));
        }
        Ok(Plan { backup, hidden: hidden_offsets(&context.cluster, &self.0, "the undo").await? })
    }

    fn resources(&self, plan: &Plan) -> Resources {
        let topics = Resources::topics(plan.backup.offsets.iter().flatten().map(|offset| &offset.topic));
        Resources { at_risk: vec![("group", self.0.clone())], ..topics }
    }

    fn worst_risk(&self) -> Risk {
        Risk::Irreversible
    }

    async fn preview(&self, context: &Context, plan: &Plan) -> Result<(Report, ())> {
        let mut report = Report { risk: Risk::Destructive, ..Report::default() };
        let state = self.deletable_state(&context.cluster).await?;
        report.add(&self.0, state.map(|state| format!("would delete group {} ({state}, 0 members)", self.0)));
        match plan.backup.offsets.as_ref().map(Vec::len) {
            _ if !report.has_changes => {}
            Ok(0) if plan.hidden.is_some() => {
                report.warnings.push(Warning::effect(no_undo("none of the group's offsets are visible")))
            }
            Ok(0) => report.warnings.push(Warning::effect(no_undo("the group has no committed offsets"))),
            Ok(count) => report.lines.push(format!("the undo restores its {}", plural(count, "committed offset"))),
            Err(reason) => report.warnings.push(Warning::effect(no_undo(reason))),
        }
        if report.has_changes {
            report.warnings.extend(plan.backup.consumer(context, &self.0).await.map(Warning::observation));
        }
        report.confirm_with = (!report.warnings.is_empty()).then(|| self.0.clone());
        report.warnings.extend(plan.hidden.clone().filter(|_| report.has_changes).map(Warning::effect));
        if report.has_changes && plan.backup.offsets.as_ref().is_ok_and(|offsets| !offsets.is_empty()) {
            report.warnings.push(Warning::effect("a consumer that uses this group again starts at auto.offset.reset"));
        }
        Ok((report, ()))
    }

    fn difference(&self, previewed: &Plan, current: &Plan) -> Option<String> {
        previewed.backup.difference(&current.backup, &self.0)
    }

    async fn run(&self, Context { cluster, .. }: &Context, plan: &Plan) -> Result<(Report, ())> {
        let group = &self.0;
        let mut report = Report::default();
        let file = plan.backup.write(cluster, group).await?;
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
                report
                    .warnings
                    .extend(file.err().or(plan.hidden.clone()).filter(|_| result.is_ok()).map(Warning::effect));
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
    pub(super) async fn deletable_state(&self, cluster: &Cluster) -> Result<Result<String>> {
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
