//! `logbus explain`: why something is as it is, and the command that changes it.

mod lso;
mod throttle;

use clap::Subcommand;

use super::error::{CliError, Exit};

/// What is to be explained.
#[derive(Debug, Subcommand)]
pub enum Verb {
    /// Show which transaction holds readers of committed records back, and what ends it
    Lso(lso::Args),
    /// Show which quotas hold for a client, what stands behind them, and whether they slow it down now
    Throttle(throttle::Args),
}

impl Verb {
    /// Runs the verb.
    pub fn run(self) -> Result<Exit, CliError> {
        match self {
            Verb::Lso(args) => args.run(),
            Verb::Throttle(args) => args.run(),
        }
    }
}
