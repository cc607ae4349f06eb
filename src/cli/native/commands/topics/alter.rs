//! `logbus topics alter`.

use crate::actions::Actions;
use crate::commands::configs;
use crate::commands::configs::set;
use crate::commands::partitions::execute::ExecuteArgs;
use crate::confirm::{self, Confirmation};
use crate::connection::ConnectionArgs;
use crate::error::{CliError, Exit};
use crate::output::Output;
use logbus_actions::Mode;
use logbus_actions::configs::AlterConfigs;
use logbus_actions::partitions::Goal;
use logbus_actions::topics::AddPartitions;
use logbus_ops::cluster::Side;
use logbus_ops::configs::{Change, Resource};

/// Change a topic's partition count, replication factor or configs
#[derive(Debug, clap::Args)]
#[command(group = clap::ArgGroup::new("what").required(true).multiple(true))]
pub(crate) struct Args {
    /// Topic to change
    topic: String,
    /// New total number of partitions
    #[arg(short, long, value_name = "N", group = "what", value_parser = clap::value_parser!(i32).range(1..))]
    partitions: Option<i32>,
    /// New replication factor; only missing replicas are copied
    #[arg(short, long, value_name = "N", group = "what", value_parser = clap::value_parser!(u16).range(1..))]
    #[arg(conflicts_with_all = ["partitions", "configs"])]
    replication_factor: Option<u16>,
    /// Set a topic config; may be repeated
    #[arg(short, long = "config", value_name = "NAME=VALUE", group = "what", value_parser = configs::parse_pair)]
    configs: Vec<(String, String)>,
    /// Validate the change without applying it
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    confirmation: Confirmation,
    #[command(flatten)]
    carrying: ExecuteArgs,
    #[command(flatten)]
    connect: ConnectionArgs,
    #[command(flatten)]
    output: Output,
}

impl Args {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        if let Some(goal) = self.goal() {
            return self.carrying.asking_unless(self.confirmation.yes).run(
                &self.connect,
                &self.output,
                goal,
                self.dry_run.then_some("leave out --dry-run"),
            );
        }
        let mut actions = Actions::new(&self.output, "alter", "topic", self.dry_run)?;
        let resource = Resource::topic(&self.topic);
        let mut mode = self.confirmation.mode(self.dry_run);
        let changes = self.config_changes();
        // The partitions come first, because they always need consent, and `undo last` can revert only the configs.
        if let Some(action) = self.add_partitions() {
            if !changes.is_empty() && !self.dry_run {
                let configs = AlterConfigs {
                    resource: resource.clone(),
                    changes: changes.clone(),
                    measures_impact: false,
                    side: Side::Brokers,
                };
                let (preview, _) = self.connect.act(configs, Mode::Preview)?;
                preview.errors().next().cloned().map_or(Ok(()), Err)?;
                if preview.is_risky() && !self.confirmation.yes {
                    let partitions = AddPartitions { topic: self.topic.clone(), count: action.count };
                    mode = Mode::Run(confirm::together(&[self.connect.act(partitions, Mode::Preview)?.0, preview])?);
                }
            }
            let (report, _) = self.connect.act(action, mode)?;
            actions.report(&report)?;
            if report.errors().next().is_some() {
                return actions.finish("leave out --dry-run to apply the change");
            }
        }
        if !changes.is_empty() {
            set::change(&self.connect.context()?, &self.output, &mut actions, set::action(resource, changes), mode)?;
        }
        actions.finish("leave out --dry-run to apply the change")
    }

    fn goal(&self) -> Option<Goal> {
        self.replication_factor.map(|factor| Goal::ReplicationFactor(self.topic.clone(), factor.into()))
    }

    fn add_partitions(&self) -> Option<AddPartitions> {
        self.partitions.map(|count| AddPartitions { topic: self.topic.clone(), count })
    }

    fn config_changes(&self) -> Vec<(String, Change)> {
        self.configs.iter().cloned().map(set::parse_change).collect()
    }
}
