//! `logbus partitions reassign throttle`.

use crate::actions::Actions;
use crate::commands::partitions::execute::parse_rate;
use crate::connection::ConnectionArgs;
use crate::error::{CliError, Exit};
use crate::output::Output;
use logbus_actions::Mode;
use logbus_actions::partitions::ThrottlePlan;

/// Change the rate of the running plan
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Bytes per second that a broker may copy from now on, on top of live traffic, such as 5MB
    #[arg(long, value_name = "RATE", value_parser = parse_rate)]
    rate: u64,
    /// Show the change without applying it
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    connect: ConnectionArgs,
    #[command(flatten)]
    output: Output,
}

impl Args {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        let mut actions = Actions::new(&self.output, "throttle", "broker", self.dry_run)?;
        let (report, throttled) = self.connect.act(self.action(), Mode::run_unless(self.dry_run))?;
        actions.report(&report)?;
        actions.all_succeeded("topic", throttled.moved_topics);
        actions.finish("leave out --dry-run to set the throttle")
    }

    const fn action(&self) -> ThrottlePlan {
        ThrottlePlan { rate: self.rate }
    }
}
