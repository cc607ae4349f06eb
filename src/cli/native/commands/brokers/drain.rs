//! `logbus brokers drain` and `rebalance`.

use super::leaders;
use crate::commands::partitions::execute::{self, ExecuteArgs};
use crate::connection::ConnectionArgs;
use crate::error::{CliError, Exit};
use crate::output::{Output, print_out};
use logbus_actions::partitions::{Goal, Reassign};
use logbus_ops::reassign::leaders::even_leaders;
use logbus_ops::reassign::{Layout, Plan, apply, balance, gather};

/// Move all replicas off a broker
#[derive(Debug, clap::Args)]
pub struct DrainArgs {
    /// Broker ID; the broker may already be down
    #[arg(value_name = "ID")]
    broker: i32,
    #[command(flatten)]
    common: CommonArgs,
}

/// Balance replicas and disk usage across brokers
///
/// The plan copies as little data as possible.
#[derive(Debug, clap::Args)]
pub struct RebalanceArgs {
    /// Allowed deviation of a broker's disk usage from the mean, in percent
    #[arg(long, value_name = "PERCENT", default_value_t = 10, value_parser = clap::value_parser!(u8).range(0..=100))]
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
struct CommonArgs {
    /// Apply the change; without this flag, only show it
    #[arg(short = 'y', long, visible_alias = "yes")]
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

impl DrainArgs {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        self.common.run(Goal::Drain(self.broker))
    }
}

impl RebalanceArgs {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        let common = &self.common;
        let layout = common.layout()?;
        let moves_replicas = self.replicas || !self.leaders;
        let plan = if moves_replicas {
            balance::rebalance(&layout, f64::from(self.tolerance) / 100.0)
        } else {
            Plan::default()
        };
        if !self.leaders {
            return common.run(Goal::Rebalance(plan));
        }
        let plan = even_leaders(&layout, &plan);
        if !common.execute {
            execute::show(&plan, &common.output)?;
            let action =
                Reassign { goal: Goal::Rebalance(plan.clone()), throttle: common.carrying.throttle, undo_file: None };
            crate::actions::print_notes(&common.connect.act(action, true)?.0);
            let elects = leaders::preview(&layout, &plan, &common.output)?;
            if (elects || !plan.moves.is_empty()) && common.output.is_table() {
                print_out("Nothing was changed: add --execute to balance the leaders.\n")?;
            }
            return Ok(Exit::Done);
        }
        let exit = common.run(Goal::Rebalance(plan.clone()))?;
        // Reordering replicas takes effect at once, but a new replica cannot lead until it is in sync.
        if plan.replicas() > 0 && (exit != Exit::Done || !common.carrying.waits()) {
            note!("next: logbus partitions elect --all   once the reassignment has finished");
            return Ok(exit);
        }
        Ok(exit.or(leaders::elect(&common.connect, &layout, &plan, &common.output)?))
    }
}

impl CommonArgs {
    fn layout(&self) -> Result<Layout, CliError> {
        self.connect.run(|cluster| async move {
            apply::nothing_moves(&cluster).await?;
            gather(&cluster, None).await
        })
    }

    fn run(&self, goal: Goal) -> Result<Exit, CliError> {
        self.carrying.run(&self.connect, &self.output, goal, (!self.execute).then_some("add --execute"))
    }
}
