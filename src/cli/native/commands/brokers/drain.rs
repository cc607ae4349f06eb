//! `logbus brokers drain` and `rebalance`.

use super::leaders;
use crate::commands::partitions::execute::ExecuteArgs;
use crate::connection::ConnectionArgs;
use crate::error::{CliError, Exit};
use crate::output::Output;
use logbus_actions::partitions::{BALANCE_TOLERANCE_PERCENT, Goal};

/// Move all replicas off brokers
#[derive(Debug, clap::Args)]
pub(crate) struct DrainArgs {
    /// Broker IDs; the brokers may already be down
    #[arg(value_name = "ID", required = true)]
    brokers: Vec<i32>,
    #[command(flatten)]
    common: CommonArgs,
}

/// Balance racks, disk usage, traffic and replicas across brokers
///
/// The plan copies as little data as it can.
#[derive(Debug, clap::Args)]
pub(crate) struct RebalanceArgs {
    /// Allowed deviation of a broker's disk usage and traffic from the mean, in percent
    #[arg(long, value_name = "PERCENT", default_value_t = BALANCE_TOLERANCE_PERCENT)]
    #[arg(value_parser = clap::value_parser!(u8).range(0..=100))]
    tolerance: u8,
    /// Balance leaders instead, by reordering replicas and electing preferred leaders (copies no data)
    #[arg(long)]
    leaders: bool,
    /// With --leaders, first balance replicas and disk usage (copies data)
    #[arg(long, requires = "leaders")]
    replicas: bool,
    #[command(flatten)]
    common: CommonArgs,
}

#[derive(Debug, clap::Args)]
pub(super) struct CommonArgs {
    /// Apply the change; without this flag, only show it
    #[arg(short = 'y', long, alias = "yes")]
    pub(super) execute: bool,
    /// Only show the change (the default)
    #[arg(long, conflicts_with = "execute")]
    dry_run: bool,
    #[command(flatten)]
    pub(super) carrying: ExecuteArgs,
    #[command(flatten)]
    pub(super) connect: ConnectionArgs,
    #[command(flatten)]
    pub(super) output: Output,
}

impl DrainArgs {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        self.common.run(self.goal())
    }

    fn goal(&self) -> Goal {
        Goal::Drain(distinct(self.brokers.clone()))
    }
}

/// Sorts the IDs, so that an interrupted command resumes whatever their order.
pub(super) fn distinct(brokers: Vec<i32>) -> Vec<i32> {
    std::collections::BTreeSet::from_iter(brokers).into_iter().collect()
}

impl RebalanceArgs {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        let CommonArgs { carrying, connect, output, execute, .. } = &self.common;
        let goal = self.goal();
        if !self.leaders {
            return self.common.run(goal);
        }
        let excluded = carrying.action(goal.clone()).constraints.limits.excluded;
        let ran = if *execute {
            carrying.execute(connect, output, goal)?
        } else {
            carrying.preview(connect, output, goal)?
        };
        leaders::warn_of_imbalance(&ran.plan, &excluded);
        if !execute {
            return leaders::preview(
                &ran,
                if self.replicas { "balance the brokers" } else { "balance the leaders" },
                output,
            );
        }
        // Reordering replicas takes effect at once, but a new replica cannot lead until it is in sync.
        if ran.plan.replicas() > 0 && (ran.exit != Exit::Done || !carrying.waits()) {
            note!("next: logbus partitions elect --all   once the reassignment has finished");
            return Ok(ran.exit);
        }
        leaders::elect(connect, &ran, output)
    }

    const fn goal(&self) -> Goal {
        Goal::Rebalance { replicas: self.replicas || !self.leaders, leaders: self.leaders, tolerance: self.tolerance }
    }
}

impl CommonArgs {
    fn run(&self, goal: Goal) -> Result<Exit, CliError> {
        self.carrying.run(&self.connect, &self.output, goal, (!self.execute).then_some("add --execute"))
    }
}
