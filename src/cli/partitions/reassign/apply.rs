//! `logbus partitions reassign apply`.

use std::path::PathBuf;

use crate::connect::Connect;
use crate::error::{CliError, Exit};
use crate::output::{Output, print_out};
use crate::partitions::execute::{self, ExecuteArgs};
use logbus_ops::reassign::apply;

/// Execute a reassignment plan
///
/// Partitions that already match the plan are skipped, so it is safe to apply a plan again.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// Plan from `plan --out` or kafka-reassign-partitions, or an undo file
    plan: PathBuf,
    /// Show the plan without executing it
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    carrying: ExecuteArgs,
    #[command(flatten)]
    connect: Connect,
    #[command(flatten)]
    output: Output,
}

impl Args {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        let wanted = execute::read(&self.plan)?;
        let plan = self.connect.run(|cluster| async move { apply::plan_of(&cluster, &wanted).await })?;
        execute::warn_min_isr(&self.connect, &plan)?;
        if self.dry_run {
            execute::show(&plan, &self.output)?;
            if !plan.moves.is_empty() && self.output.is_table() {
                print_out("Nothing was changed: leave out --dry-run to start the reassignment.\n")?;
            }
            return Ok(Exit::Done);
        }
        let mut undo = self.plan.clone().into_os_string();
        undo.push(".undo.json");
        self.carrying.execute(&self.connect, &self.output, &plan, &PathBuf::from(undo))
    }
}
