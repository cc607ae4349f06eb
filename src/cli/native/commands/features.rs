//! `logbus features`.

mod change;
mod describe;

use clap::Subcommand;

use crate::error::{CliError, Exit};

/// Subcommands of `logbus features`.
#[derive(Debug, Subcommand)]
pub(crate) enum Verb {
    /// Show supported and finalized feature versions
    Describe(describe::Args),
    /// Upgrade features, individually or to a Kafka release
    Upgrade(change::UpgradeArgs),
    /// Downgrade features, individually or to a Kafka release
    Downgrade(change::DowngradeArgs),
}

impl Verb {
    /// Runs the subcommand.
    pub fn run(self) -> Result<Exit, CliError> {
        match self {
            Verb::Describe(args) => args.run(),
            Verb::Upgrade(args) => args.run(),
            Verb::Downgrade(args) => args.run(),
        }
    }
}
