//! Deletes several groups, or none of them.

use std::collections::BTreeSet;
use std::future::poll_fn;
use std::task::Poll;

use super::delete::{DeleteGroup, Plan};
use crate::report::without_repeats;
use crate::resources::authorized_group_operations;
use crate::{
    Action, ActionError, Context, Purpose, Report, Resources, Result, Risk, Undo, list, with_connection_options,
};
use logbus_client::BoxFuture;
use logbus_grants::Resource;
use logbus_model::acl::Operation;
use logbus_model::{SuggestedCommand, Warning, plural};

/// Deletes groups like [`DeleteGroup`], but does not start if one of them is missing, has members or is denied by ACLs.
pub struct DeleteAllGroups(Vec<DeleteGroup>);

/// One group before its deletion.
pub struct GroupPlan {
    deletion: Plan,
    /// The reason why its coordinator would refuse the deletion.
    obstacle: Option<ActionError>,
    /// Whether the cluster has reported what ACLs allow on the group.
    are_acls_known: bool,
}

impl DeleteAllGroups {
    /// Creates the action for these groups.
    pub fn new(names: Vec<String>) -> DeleteAllGroups {
        DeleteAllGroups(names.into_iter().map(DeleteGroup).collect())
    }
}

impl Action for DeleteAllGroups {
    type Plan = Vec<GroupPlan>;
    /// The groups that were deleted.
    type Output = BTreeSet<String>;

    fn title(&self) -> String {
        format!("delete {}", plural(self.0.len(), "group"))
    }

    fn targets<'a>(&'a self, _: Option<&'a Self::Plan>) -> Vec<Resource<'a>> {
        self.0.iter().map(|group| Resource::Group(&group.0)).collect()
    }

    fn commands(&self, _: Option<&Self::Plan>) -> Vec<SuggestedCommand> {
        let names = self.0.iter().map(|group| &group.0);
        vec![names.fold(SuggestedCommand::new("groups delete"), SuggestedCommand::arg).flag("--execute")]
    }

    async fn plan(&self, context: &Context, purpose: Purpose) -> Result<Self::Plan> {
        let mut plans: Vec<BoxFuture<'_, _>> = Vec::new();
        for group in &self.0 {
            plans.push(Box::pin(plan_group(context, group, purpose)));
        }
        join_all(plans).await.into_iter().collect()
    }

    fn resources(&self, plans: &Self::Plan) -> Resources {
        let mut topics = Vec::new();
        let mut at_risk = Vec::new();
        for (group, plan) in self.0.iter().zip(plans) {
            let resources = group.resources(&plan.deletion);
            topics.extend(resources.topics);
            at_risk.extend(resources.at_risk);
        }
        Resources { at_risk, ..Resources::topics(&topics) }
    }

    fn worst_risk(&self) -> Risk {
        Risk::Irreversible
    }

    async fn preview(&self, context: &Context, plans: &Self::Plan) -> Result<(Report, Self::Output)> {
        // The previews run concurrently, because each may wait for its group's next commit.
        let mut previews: Vec<BoxFuture<'_, _>> = Vec::new();
        for (group, plan) in self.0.iter().zip(plans) {
            previews.push(Box::pin(group.preview(context, &plan.deletion)));
        }
        let previews = join_all(previews).await;

        let mut report = Report { risk: Risk::Destructive, confirm_with: Some(self.title()), ..Report::default() };
        let mut unchecked = Vec::new();
        for ((group, plan), preview) in self.0.iter().zip(plans).zip(previews) {
            let name = &group.0;
            let (own, ()) = preview?;
            if let Some(error) = plan.obstacle.as_ref().or(own.failure()) {
                report.add(name, Err(error.clone()));
                continue;
            }

            report.add(name, Ok(format!("would delete group {name} ({})", plan.deletion.describe_offsets())));
            report.warnings.extend(own.warnings);
            if !plan.are_acls_known {
                unchecked.push(name.clone());
            }
        }

        report.warnings = without_repeats(std::mem::take(&mut report.warnings));
        if !unchecked.is_empty() {
            let groups = list(unchecked);
            report.warnings.push(Warning::observation(format!(
                "the cluster does not report whether ACLs allow deleting {groups}"
            )));
        }
        report.block_unless_complete("group");
        Ok((report, BTreeSet::new()))
    }

    fn difference(&self, previewed: &Self::Plan, current: &Self::Plan) -> Option<String> {
        self.0.iter().zip(previewed.iter().zip(current)).find_map(|(group, (previewed, current))| {
            if current.obstacle.is_some() {
                return Some(format!("the state or the ACLs of group {} changed", group.0));
            }
            group.difference(&previewed.deletion, &current.deletion)
        })
    }

    async fn run(&self, context: &Context, plans: &Self::Plan) -> Result<(Report, Self::Output)> {
        let mut report = Report::default();
        let mut deleted = BTreeSet::new();
        for (group, plan) in self.0.iter().zip(plans) {
            let name = &group.0;
            // An error must not hide the undo files of the groups that are already deleted.
            let (own, ()) = match group.run(context, &plan.deletion).await {
                Ok(outcome) => outcome,
                Err(error) => {
                    report.add(name, Err(error));
                    continue;
                }
            };

            if own.has_changes {
                deleted.insert(name.clone());
            }
            if let Some(command) = own.undo.as_ref().and_then(Undo::command) {
                let command = with_connection_options(&command, &context.command_options);
                report.lines.push(format!("to restore group {name}: {command}"));
            }
            report.items.extend(own.items);
            report.warnings.extend(own.warnings);
        }

        report.has_changes = !deleted.is_empty();
        report.lines.insert(0, format!("deleted {} of {}", deleted.len(), plural(self.0.len(), "group")));
        Ok((report, deleted))
    }

    async fn verify(&self, context: &Context, plans: &Self::Plan, deleted: &Self::Output) -> Result<bool> {
        for (group, plan) in self.0.iter().zip(plans) {
            if deleted.contains(&group.0) && !group.verify(context, &plan.deletion, &()).await? {
                return Ok(false);
            }
        }
        Ok(true)
    }
}

async fn plan_group(context: &Context, group: &DeleteGroup, purpose: Purpose) -> Result<GroupPlan> {
    let name = &group.0;
    let deletion = group.plan(context, purpose).await?;
    if let Err(error) = group.deletable_state(&context.cluster).await? {
        return Ok(GroupPlan { deletion, obstacle: Some(error), are_acls_known: false });
    }

    let allowed = authorized_group_operations(&context.cluster, name).await?;
    let is_denied = allowed.as_ref().is_some_and(|allowed| !allowed.contains(&Operation::Delete));
    let obstacle = is_denied.then(|| {
        let message = format!("cannot delete group {name}: this principal is not authorized");
        ActionError::blocked(message, "it needs an ACL that allows Delete on the group")
    });
    Ok(GroupPlan { deletion, obstacle, are_acls_known: allowed.is_some() })
}

/// Runs futures concurrently, and returns their results in order. Unlike the tasks of a `JoinSet`, they may borrow.
async fn join_all<T>(mut futures: Vec<BoxFuture<'_, T>>) -> Vec<T> {
    let mut results = Vec::from_iter(futures.iter().map(|_| None));
    poll_fn(|context| {
        for (future, result) in futures.iter_mut().zip(&mut results) {
            if result.is_none()
                && let Poll::Ready(value) = future.as_mut().poll(context)
            {
                *result = Some(value);
            }
        }
        if results.iter().all(Option::is_some) { Poll::Ready(()) } else { Poll::Pending }
    })
    .await;
    results.into_iter().flatten().collect()
}
