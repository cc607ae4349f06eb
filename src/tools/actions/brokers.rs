//! Unregisters brokers, and gives up the partitions that only they had.

mod give_up;

pub use self::give_up::{GiveUpPartitions, Restarts};

use crate::journal::Step;
use crate::partitions::reassign::named;
use crate::{Action, ActionError, Context, Purpose, Report, Result, Risk};
use logbus_client::Topics;
use logbus_model::{SuggestedCommand, plural};
use logbus_ops::cluster::{self, Side};

/// Unregisters brokers that are stopped and have no replicas.
pub struct UnregisterBrokers(pub Vec<i32>);

impl Action for UnregisterBrokers {
    type Plan = ();
    type Output = ();

    fn title(&self) -> String {
        format!("unregister {}", named(&self.0))
    }

    fn commands(&self, _: Option<&()>) -> Vec<SuggestedCommand> {
        vec![self.0.iter().fold(SuggestedCommand::new("brokers decommission"), |all, id| all.arg(id)).flag("--execute")]
    }

    async fn plan(&self, Context { cluster, .. }: &Context, _: Purpose) -> Result<()> {
        cluster.visibility().await?.ignoring_groups().require("cannot verify that the brokers are empty")?;
        let metadata = cluster.metadata(Topics::All).await?;
        for id in &self.0 {
            let partitions = metadata.topics.values().flat_map(|topic| &topic.partitions);
            let reason = match partitions.filter(|partition| partition.replicas.contains(id)).count() {
                0 if metadata.brokers.contains_key(id) => "is still running".to_owned(),
                0 => continue,
                replicas => format!("still has {}", plural(replicas, "replica")),
            };
            return Err(ActionError::blocked(format!("broker {id} {reason}"), "run the command again"));
        }
        Ok(())
    }

    fn needs_assessment(&self) -> bool {
        false
    }

    fn worst_risk(&self) -> Risk {
        Risk::Irreversible
    }

    async fn preview(&self, _: &Context, (): &()) -> Result<(Report, ())> {
        Ok((Report { risk: Risk::Irreversible, ..Report::new(format!("would {}", self.title())) }, ()))
    }

    async fn run(&self, context: &Context, (): &()) -> Result<(Report, ())> {
        let mut report = Report::default();
        for id in &self.0 {
            let result = cluster::unregister(&context.cluster, Side::Brokers, Side::Brokers, *id).await;
            let what = format!("broker {id} was unregistered");
            report.steps.extend(result.is_ok().then_some(Step::Irreversible { what }));
            report
                .add(&id.to_string(), result.map(|()| format!("unregistered broker {id}")).map_err(ActionError::from));
        }
        Ok((report, ()))
    }

    async fn verify(&self, context: &Context, (): &(), (): &()) -> Result<bool> {
        Ok(!cluster::listed_brokers(&context.cluster).await?.nodes.iter().any(|node| self.0.contains(&node.id)))
    }
}
