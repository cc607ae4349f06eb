//! `logbus quorum`.

mod change;
mod describe;

use clap::Subcommand;

use crate::error::{CliError, Exit};

/// Subcommands of `logbus quorum`.
#[derive(Debug, Subcommand)]
pub(crate) enum Verb {
    /// Show the metadata quorum's leader, voters, observers and lag
    Describe(describe::Args),
    /// Add a controller to the quorum as a voter
    Add(change::AddArgs),
    /// Remove a voter from the quorum
    Remove(change::RemoveArgs),
}

impl Verb {
    /// Runs the subcommand.
    pub fn run(self) -> Result<Exit, CliError> {
        match self {
            Verb::Describe(args) => args.run(),
            Verb::Add(args) => args.run(),
            Verb::Remove(args) => args.run(),
        }
    }
}
