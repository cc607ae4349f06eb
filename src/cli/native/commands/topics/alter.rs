//! `logbus topics alter`.

use crate::actions::Actions;
use crate::commands::configs::set::{self, Mode};
use crate::commands::configs::{self, ConfigResourceArgs};
use crate::commands::partitions::execute::ExecuteArgs;
use crate::confirm::Confirmation;
use crate::connection::ConnectionArgs;
use crate::error::{CliError, Exit};
use crate::output::Output;
use logbus_actions::partitions::Goal;
use logbus_actions::topics::AddPartitions;

/// Change a topic's partition count, replication factor or configs
#[derive(Debug, clap::Args)]
#[command(group = clap::ArgGroup::new("what").required(true))]
pub struct Args {
    /// Topic to change
    topic: String,
    /// New total number of partitions
    #[arg(short, long, value_name = "N", group = "what", value_parser = clap::value_parser!(i32).range(1..))]
    partitions: Option<i32>,
    /// New replication factor; only missing replicas are copied
    #[arg(short, long, value_name = "N", group = "what", value_parser = clap::value_parser!(u16).range(1..))]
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
        if !self.configs.is_empty() {
            let mode = Mode { dry_run: self.dry_run, yes: self.confirmation.yes };
            return set::apply_pairs(
                &self.connect,
                &self.output,
                &ConfigResourceArgs::topic(self.topic),
                self.configs,
                mode,
            );
        }
        if let Some(factor) = self.replication_factor {
            let goal = Goal::ReplicationFactor(self.topic, factor.into());
            return self.carrying.asking_unless(self.confirmation.yes).run(
                &self.connect,
                &self.output,
                goal,
                self.dry_run.then_some("leave out --dry-run"),
            );
        }
        let actions = Actions::new(&self.output, "alter", "topic", self.dry_run)?;
        let action = AddPartitions { topic: self.topic, count: self.partitions.unwrap_or_default() };
        let (report, ()) = self.connect.act_or_ask(action, self.dry_run, self.confirmation.yes)?;
        actions.finish_with(&report, "leave out --dry-run to add the partitions")
    }
}
