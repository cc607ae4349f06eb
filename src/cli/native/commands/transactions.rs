//! `logbus transactions`.

pub(super) mod abort;
mod describe;
mod find_hanging;
mod list;

use clap::Subcommand;

use crate::error::{CliError, Exit};

/// Subcommands of `logbus transactions`.
#[derive(Debug, Subcommand)]
pub(crate) enum Verb {
    /// List transactional IDs and their states
    List(list::Args),
    /// Show the state and partitions of transactions
    Describe(describe::Args),
    /// Find hanging transactions, which no coordinator will complete
    FindHanging(find_hanging::Args),
    /// Abort an open transaction (dry run without --execute)
    Abort(abort::Args),
}

impl Verb {
    /// Runs the subcommand.
    pub fn run(self) -> Result<Exit, CliError> {
        match self {
            Verb::List(args) => args.run(),
            Verb::Describe(args) => args.run(),
            Verb::FindHanging(args) => args.run(),
            Verb::Abort(args) => args.run(),
        }
    }
}
