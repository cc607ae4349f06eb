//! `logbus metadata`.

mod shell;

use clap::Subcommand;

use crate::error::{CliError, Exit};

/// Subcommands of `logbus metadata`.
#[derive(Debug, Subcommand)]
pub(crate) enum Verb {
    /// Browse a metadata log or snapshot offline
    Shell(shell::Args),
}

impl Verb {
    /// Runs the subcommand.
    pub fn run(self) -> Result<Exit, CliError> {
        match self {
            Verb::Shell(args) => args.run(),
        }
    }
}
