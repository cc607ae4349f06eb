//! `logbus partitions reassign apply`.

use std::path::PathBuf;

use crate::commands::partitions::execute::ExecuteArgs;
use crate::confirm::Confirmation;
use crate::connection::ConnectionArgs;
use crate::error::{CliError, Exit};
use crate::output::Output;
use logbus_actions::partitions::Goal;

/// Execute a reassignment plan
///
/// Partitions that already match the plan are skipped, so it is safe to apply a plan again.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Plan from `plan --out` or kafka-reassign-partitions, or an undo file
    plan: PathBuf,
    /// Show the plan without executing it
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
        self.carrying.asking_unless(self.confirmation.yes).run(
            &self.connect,
            &self.output,
            Goal::File(self.plan),
            self.dry_run.then_some("leave out --dry-run"),
        )
    }
}
