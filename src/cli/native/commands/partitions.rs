//! `logbus partitions`.

pub(super) mod elect;
pub(super) mod execute;
pub mod impact;
pub mod limits;
mod move_dir;
mod progress_bar;
pub(super) mod reassign;

use clap::Subcommand;

use crate::error::{CliError, Exit};

/// Subcommands of `logbus partitions`.
#[derive(Debug, Subcommand)]
pub(crate) enum Verb {
    /// Run a preferred or unclean leader election
    Elect(elect::Args),
    /// Move replicas to another log directory on the same broker
    MoveDir(move_dir::Args),
    /// Reassign replicas between brokers
    #[command(subcommand)]
    Reassign(reassign::Verb),
}

impl Verb {
    /// Runs the subcommand.
    pub fn run(self) -> Result<Exit, CliError> {
        match self {
            Verb::Elect(args) => args.run(),
            Verb::MoveDir(args) => args.run(),
            Verb::Reassign(verb) => verb.run(),
        }
    }
}
