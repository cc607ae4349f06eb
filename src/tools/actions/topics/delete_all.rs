//! Deletes several topics, or none of them.

use super::delete::{DeleteTopics, Plan};
use crate::{Action, Context, Purpose, Report, Resources, Result, Risk};
use logbus_grants::Resource;
use logbus_model::acl::Operation;
use logbus_model::{SuggestedCommand, plural};

/// Deletes topics like [`DeleteTopics`], but does not start if one of them is missing or ACLs deny its deletion.
pub struct DeleteAllTopics(DeleteTopics);

impl DeleteAllTopics {
    /// Creates the action for these topics.
    pub const fn new(names: Vec<String>) -> DeleteAllTopics {
        DeleteAllTopics(DeleteTopics { names, if_exists: false })
    }
}

impl Action for DeleteAllTopics {
    type Plan = Plan;
    type Output = Vec<String>;

    fn title(&self) -> String {
        format!("delete {}", plural(self.0.names.len(), "topic"))
    }

    fn targets<'a>(&'a self, plan: Option<&'a Plan>) -> Vec<Resource<'a>> {
        self.0.targets(plan)
    }

    fn commands(&self, plan: Option<&Plan>) -> Vec<SuggestedCommand> {
        self.0.commands(plan)
    }

    async fn plan(&self, context: &Context, purpose: Purpose) -> Result<Plan> {
        self.0.plan(context, purpose).await
    }

    fn resources(&self, plan: &Plan) -> Resources {
        Resources { topic_operation: Some(Operation::Delete), ..self.0.resources(plan) }
    }

    fn worst_risk(&self) -> Risk {
        Risk::DeletesRecords
    }

    async fn preview(&self, context: &Context, plan: &Plan) -> Result<(Report, Vec<String>)> {
        let (mut report, output) = self.0.preview(context, plan).await?;
        report.block_unless_complete("topic");
        report.confirm_with = Some(self.title());
        Ok((report, output))
    }

    fn difference(&self, previewed: &Plan, current: &Plan) -> Option<String> {
        self.0.difference(previewed, current)
    }

    async fn run(&self, context: &Context, plan: &Plan) -> Result<(Report, Vec<String>)> {
        let (mut report, deleted) = self.0.run(context, plan).await?;
        report.lines.insert(0, format!("deleted {} of {}", deleted.len(), plural(self.0.names.len(), "topic")));
        Ok((report, deleted))
    }

    async fn verify(&self, context: &Context, plan: &Plan, deleted: &Vec<String>) -> Result<bool> {
        self.0.verify(context, plan, deleted).await
    }
}
