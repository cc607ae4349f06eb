//! `logbus report`.

mod capacity;
mod failures;
mod stale;

use clap::Subcommand;

use crate::error::{CliError, Exit};

/// Subcommands of `logbus report`.
#[derive(Debug, Subcommand)]
pub(crate) enum Verb {
    /// Find topics and groups that appear to be unused
    Stale(stale::Args),
    /// Estimate the disk space and network bandwidth that topics need
    Capacity(capacity::Args),
    /// Show what the loss of each broker or rack would do (exit code 5 if it causes an outage)
    Failures(failures::Args),
}

impl Verb {
    /// Runs the subcommand.
    pub fn run(self) -> Result<Exit, CliError> {
        match self {
            Verb::Stale(args) => args.run(),
            Verb::Capacity(args) => args.run(),
            Verb::Failures(args) => args.run(),
        }
    }
}
