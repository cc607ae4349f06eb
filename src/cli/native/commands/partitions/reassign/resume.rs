//! `logbus partitions reassign resume`.

use crate::commands::partitions::execute::{ExecuteArgs, parse_rate};
use crate::commands::partitions::limits::LimitArgs;
use crate::connection::ConnectionArgs;
use crate::error::{CliError, Exit};
use crate::output::Output;
use logbus_actions::partitions::Goal;

/// Continue a reassignment whose process has ended
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Bytes per second that a broker may copy from now on, on top of live traffic
    #[arg(long, value_name = "RATE", value_parser = parse_rate)]
    throttle: Option<u64>,
    /// Show the remaining moves without starting them
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    connect: ConnectionArgs,
    #[command(flatten)]
    output: Output,
}

impl Args {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        let args = ExecuteArgs::new(self.throttle, LimitArgs::excluding(Vec::new()));
        args.run(&self.connect, &self.output, Goal::Resume, self.dry_run.then_some("leave out --dry-run"))
    }
}
