//! Adds partitions to a topic.

use super::{fetch, refused};
use crate::{Action, Context, Purpose, Report, Resources, Result, Risk, Role};
use logbus_client::Cluster;
use logbus_grants::Resource;
use logbus_model::{SuggestedCommand, Warning, plural};
use logbus_ops::tiering::protection::{self, Damage};
use logbus_ops::topics::{self, NewPartitions};

/// Adds partitions to a topic.
pub struct AddPartitions {
    /// The topic.
    pub topic: String,
    /// The new total.
    pub count: i32,
}

impl Action for AddPartitions {
    /// The current number of partitions. If it is unknown, the request fails with the reason.
    type Plan = Option<usize>;
    type Output = ();

    fn title(&self) -> String {
        format!("add partitions to topic {}", self.topic)
    }

    fn role(&self) -> Role {
        Role::Operator
    }

    fn targets<'a>(&'a self, _: Option<&'a Self::Plan>) -> Vec<Resource<'a>> {
        vec![Resource::Topic(&self.topic)]
    }

    fn commands(&self, _: Option<&Self::Plan>) -> Vec<SuggestedCommand> {
        vec![SuggestedCommand::new("topics alter").arg(&self.topic).option("--partitions", self.count)]
    }

    async fn plan(&self, context: &Context, _: Purpose) -> Result<Self::Plan> {
        protection::check_topic(&context.cluster, &self.topic, Damage::AddPartitions).await?;
        match fetch(&context.cluster, &self.topic).await {
            Err(error) if error.code.is_some() => Ok(None),
            topic => Ok(Some(topic?.partitions.len())),
        }
    }

    fn resources(&self, _: &Self::Plan) -> Resources {
        Resources::topics([&self.topic])
    }

    fn audit_details(&self, current: &Self::Plan) -> Option<String> {
        current.map(|current| format!("from {current} to {}", self.count))
    }

    fn worst_risk(&self) -> Risk {
        Risk::Irreversible
    }

    async fn preview(&self, context: &Context, current: &Self::Plan) -> Result<(Report, ())> {
        let mut report = self.send(&context.cluster, true).await?;
        if report.has_changes {
            report.lines.extend(current.map(|count| format!("it has {} now", plural(count, "partition"))));
        }
        Ok((Report { confirm_with: Some(self.topic.clone()), ..report }, ()))
    }

    fn difference(&self, previewed: &Self::Plan, current: &Self::Plan) -> Option<String> {
        (previewed != current).then(|| format!("topic {} got more partitions", self.topic))
    }

    async fn run(&self, context: &Context, _: &Self::Plan) -> Result<(Report, ())> {
        Ok((self.send(&context.cluster, false).await?, ()))
    }

    async fn verify(&self, context: &Context, _: &Self::Plan, (): &()) -> Result<bool> {
        Ok(fetch(&context.cluster, &self.topic).await?.partitions.iter().any(|p| p.index + 1 == self.count))
    }
}

impl AddPartitions {
    pub(crate) const WARNINGS: [&str; 2] = [
        "adding partitions changes which partition a key maps to; records are ordered only within a partition",
        "partitions cannot be removed again",
    ];

    async fn send(&self, cluster: &Cluster, validate_only: bool) -> Result<Report> {
        let AddPartitions { topic, count } = self;
        let wanted = [NewPartitions { topic: topic.clone(), count: *count, assignment: Vec::new() }];
        let mut report = Report::default();
        let verb = if validate_only { "would have" } else { "now has" };
        for outcome in topics::create_partitions(cluster, &wanted, validate_only).await? {
            let line = outcome.result.map(|()| format!("topic {topic} {verb} {}", plural(count, "partition")));
            report.add(topic, line.map_err(|refusal| refused("alter", topic, &refusal)));
        }
        report.warnings.extend(AddPartitions::WARNINGS.into_iter().filter(|_| report.has_changes).map(Warning::effect));
        Ok(report)
    }
}
