//! `logbus explain`: finds the cause of a symptom and suggests the command that fixes it.

mod group;
mod lso;
mod throttle;

use clap::Subcommand;

use crate::error::{CliError, Exit};

/// Subcommands of `logbus explain`.
#[derive(Debug, Subcommand)]
pub(crate) enum Verb {
    /// Show why a group rebalances or does not advance
    Group(group::Args),
    /// Show the open transactions that block read_committed consumers
    Lso(lso::Args),
    /// Show which quotas apply to a client and whether it is throttled
    Throttle(throttle::Args),
}

impl Verb {
    /// Runs the subcommand.
    pub fn run(self) -> Result<Exit, CliError> {
        match self {
            Verb::Group(args) => args.run(),
            Verb::Lso(args) => args.run(),
            Verb::Throttle(args) => args.run(),
        }
    }
}
