//! `logbus partitions reassign`.

mod apply;
mod cancel;
mod chosen;
mod plan;
pub(crate) mod resume;
mod status;
pub(crate) mod throttle;

use clap::Subcommand;

use crate::error::{CliError, Exit};

/// Subcommands of `logbus partitions reassign`.
#[derive(Debug, Subcommand)]
pub(crate) enum Verb {
    /// Generate a reassignment plan (exit code 5 if replicas need to move)
    Plan(plan::Args),
    /// Execute a reassignment plan
    Apply(apply::Args),
    /// Reassign some partitions of a topic (dry run without --execute)
    Move(chosen::Args),
    /// Show reassignment progress, and remove the throttle when finished
    Status(status::Args),
    /// Change the rate of the running plan
    ///
    /// The throttle applies only to the plan's moves, and ends with it. If no plan is running, nothing is throttled.
    Throttle(throttle::Args),
    /// Continue a reassignment whose process has ended
    ///
    /// Any machine can resume a plan. Its pace and its limits stay as they were.
    Resume(resume::Args),
    /// Cancel reassignments (dry run without --execute)
    Cancel(cancel::Args),
}

impl Verb {
    /// Runs the subcommand.
    pub fn run(self) -> Result<Exit, CliError> {
        match self {
            Verb::Plan(args) => args.run(),
            Verb::Apply(args) => args.run(),
            Verb::Move(args) => args.run(),
            Verb::Status(args) => args.run(),
            Verb::Throttle(args) => args.run(),
            Verb::Resume(args) => args.run(),
            Verb::Cancel(args) => args.run(),
        }
    }
}
