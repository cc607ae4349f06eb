//! `logbus log-dirs`: a hidden alias of `logbus brokers log-dirs`.

use clap::Subcommand;

use super::brokers::log_dirs;
use crate::error::{CliError, Exit};

/// Subcommands of `logbus log-dirs`.
#[derive(Debug, Subcommand)]
pub enum Verb {
    /// Show log directories with their disk usage and state
    Describe(log_dirs::Args),
}

impl Verb {
    /// Runs the subcommand.
    pub fn run(self) -> Result<Exit, CliError> {
        match self {
            Verb::Describe(args) => args.run(),
        }
    }
}
