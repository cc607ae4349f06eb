//! Creates topics.

use crate::command::Optional as _;
use crate::configs::impact::min_isr_warning;
use crate::journal::Step;
use crate::metadata::find_topic;
use crate::{Action, Context, Purpose, Report, Result, Role, list};
use logbus_client::{Cluster, Topics};
use logbus_grants::Resource;
use logbus_model::{ErrorCode, SuggestedCommand, Warning, plural};
use logbus_ops::Outcome;
use logbus_ops::configs::no_effect;
use logbus_ops::topics::{self, CreatedTopic, NewTopic};
use logbus_text::display;

/// Creates topics.
pub struct CreateTopics {
    /// The topics.
    pub topics: Vec<NewTopic>,
    /// Whether a topic that exists is left out instead of failing.
    pub if_not_exists: bool,
}

impl Action for CreateTopics {
    type Plan = ();
    type Output = Vec<Outcome<CreatedTopic>>;

    fn title(&self) -> String {
        format!("create topic {}", list(self.topics.iter().map(|topic| topic.name.clone())))
    }

    fn role(&self) -> Role {
        Role::Operator
    }

    fn targets<'a>(&'a self, _: Option<&'a Self::Plan>) -> Vec<Resource<'a>> {
        self.topics.iter().map(|topic| Resource::Topic(&topic.name)).collect()
    }

    fn commands(&self, _: Option<&()>) -> Vec<SuggestedCommand> {
        let command = |topic: &NewTopic| {
            let assignment = topic.assignment.iter().map(|ids| display::ids(ids).replace(',', ":"));
            SuggestedCommand::new("topics create")
                .arg(&topic.name)
                .options("--partitions", topic.partitions)
                .options("--replication-factor", topic.replication_factor)
                .options("--assignment", assignment.reduce(|all, next| format!("{all},{next}")))
                .options("--config", topic.configs.iter().map(|(name, value)| format!("{name}={value}")))
                .flag_if(self.if_not_exists, "--if-not-exists")
        };
        self.topics.iter().map(command).collect()
    }

    async fn plan(&self, _: &Context, _: Purpose) -> Result<()> {
        Ok(())
    }

    fn needs_assessment(&self) -> bool {
        false
    }

    async fn preview(&self, context: &Context, (): &()) -> Result<(Report, Self::Output)> {
        self.send(&context.cluster, true).await
    }

    async fn run(&self, context: &Context, (): &()) -> Result<(Report, Self::Output)> {
        let (mut report, outcomes) = self.send(&context.cluster, false).await?;
        let created = outcomes.iter().filter(|outcome| outcome.result.is_ok());
        report.steps.extend(created.map(|outcome| Step::new_topic(&outcome.name)));
        let layouts = list(outcomes.iter().filter_map(|outcome| layout(outcome.result.as_ref().ok()?)));
        let configs = list(self.topics.iter().flat_map(|topic| &topic.configs).map(|(name, _)| name.clone()));
        let layouts = if report.has_changes { format!("{layouts}, ") } else { String::new() };
        (context.audit)(format!("{} ({layouts}configs: {configs})", self.title()));
        Ok((report, outcomes))
    }

    async fn verify(&self, context: &Context, (): &(), outcomes: &Self::Output) -> Result<bool> {
        let names: Vec<String> = outcomes.iter().filter(|o| o.result.is_ok()).map(|o| o.name.clone()).collect();
        let metadata = context.cluster.metadata(Topics::Named(&names)).await?;
        names.iter().try_for_each(|name| find_topic(&metadata, name).map(drop)).map(|()| true)
    }
}

impl CreateTopics {
    async fn send(&self, cluster: &Cluster, validate_only: bool) -> Result<(Report, Vec<Outcome<CreatedTopic>>)> {
        let wanted = topics::with_safe_defaults(cluster, &self.topics).await?;
        let (mut outcomes, min_isr) = topics::create_checking_min_isr(cluster, &wanted, validate_only).await?;

        let configs: Vec<_> = self.topics.iter().flat_map(|topic| topic.configs.clone()).collect();
        let mut report = Report::default();
        report.warnings.extend(no_effect::of_new_topics(cluster, &configs).await.into_iter().map(Warning::unused));
        report.warnings.extend(min_isr_warning(&min_isr));

        let exists = |o: &Outcome<_>| {
            o.result.as_ref().is_err_and(|e| e.code == ErrorCode::TopicAlreadyExists && !super::is_being_deleted(e))
        };
        let existing = outcomes.extract_if(.., |outcome| self.if_not_exists && exists(outcome));
        report.lines.extend(existing.map(|outcome| format!("topic {} already exists", outcome.name)));

        let verb = if validate_only { "would create" } else { "created" };
        for Outcome { name, result } in &outcomes {
            let layout =
                result.as_ref().map(|topic| layout(topic).map_or_else(String::new, |text| format!(" ({text})")));
            let line = layout.map(|layout| format!("{verb} topic {name}{layout}"));
            report.add(name, line.map_err(|refusal| super::refused("create", name, refusal)));
        }
        Ok((report, outcomes))
    }
}

/// Describes a new topic's partitions, if the broker reported them.
fn layout(CreatedTopic { partitions, replication_factor, .. }: &CreatedTopic) -> Option<String> {
    (*partitions > 0).then(|| format!("{}, replication factor {replication_factor}", plural(partitions, "partition")))
}
