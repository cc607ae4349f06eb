//! `logbus partitions reassign move`.

use crate::commands::groups::parse_topic;
use crate::commands::partitions::execute::ExecuteArgs;
use crate::connection::ConnectionArgs;
use crate::error::{CliError, Exit};
use crate::output::Output;
use logbus_actions::groups::Selection;
use logbus_actions::partitions::{Goal, Placement};

/// Reassign some partitions of a topic, without a plan file
#[derive(Debug, clap::Args)]
#[command(group = clap::ArgGroup::new("to").required(true))]
pub(crate) struct Args {
    /// Topic, or some of its partitions as TOPIC:0,1,2
    #[arg(value_name = "TOPIC", value_parser = parse_topic)]
    partitions: Selection,
    /// Spread the replicas over these brokers and their racks, and keep the replication factor
    #[arg(long, value_name = "ID,…", value_delimiter = ',', group = "to")]
    onto: Vec<i32>,
    /// Give each partition exactly these replicas, the preferred leader first
    #[arg(long, value_name = "ID,…", value_delimiter = ',', group = "to")]
    replicas: Vec<i32>,
    /// Apply the change; without this flag, only show it
    #[arg(short = 'y', long, alias = "yes")]
    execute: bool,
    /// Only show the change (the default)
    #[arg(long, conflicts_with = "execute")]
    dry_run: bool,
    #[command(flatten)]
    carrying: ExecuteArgs,
    #[command(flatten)]
    connect: ConnectionArgs,
    #[command(flatten)]
    output: Output,
}

impl Args {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        let to = if self.onto.is_empty() { Placement::Replicas(self.replicas) } else { Placement::Onto(self.onto) };
        let goal = Goal::Partitions(self.partitions, to);
        self.carrying.run(&self.connect, &self.output, goal, (!self.execute).then_some("add --execute"))
    }
}
