//! `logbus brokers demote`.

use super::drain::distinct;
use super::leaders;
use crate::commands::partitions::execute::ExecuteArgs;
use crate::commands::partitions::limits::LimitArgs;
use crate::connection::ConnectionArgs;
use crate::error::{CliError, Exit};
use crate::output::Output;
use logbus_actions::partitions::Goal;

/// Move all leaders off brokers, without copying data
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Broker IDs
    #[arg(value_name = "ID", required = true)]
    brokers: Vec<i32>,
    /// Give this broker none of the leaders; may be repeated
    #[arg(long = "exclude-broker", value_name = "ID")]
    excluded: Vec<i32>,
    /// Apply the change; without this flag, only show it
    #[arg(short = 'y', long, alias = "yes")]
    execute: bool,
    /// Only show the change (the default)
    #[arg(long, conflicts_with = "execute")]
    dry_run: bool,
    #[command(flatten)]
    connect: ConnectionArgs,
    #[command(flatten)]
    output: Output,
}

impl Args {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        let args = ExecuteArgs::new(None, LimitArgs::excluding(self.excluded));
        let goal = Goal::Demote(distinct(self.brokers));
        match self.execute {
            true => leaders::elect(&self.connect, &args.execute(&self.connect, &self.output, goal)?, &self.output),
            false => leaders::preview(&args.preview(&self.connect, &self.output, goal)?, "demote", &self.output),
        }
    }
}
