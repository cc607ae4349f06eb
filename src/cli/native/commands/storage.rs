//! `logbus storage`.

pub(crate) mod format;
mod info;
mod set_aside;

use clap::Subcommand;

use crate::error::{CliError, Exit};
use crate::output::print_out;
use logbus_model::Uuid;

/// Subcommands of `logbus storage`.
#[derive(Debug, Subcommand)]
pub(crate) enum Verb {
    /// Generate a random cluster ID
    RandomUuid,
    /// Format a node's log directories
    Format(format::Args),
    /// Show the cluster, node and size of log directories
    Info(info::Args),
    /// List, restore or discard records that the broker has set aside
    SetAside(set_aside::Args),
}

impl Verb {
    /// Runs the subcommand.
    pub fn run(self) -> Result<Exit, CliError> {
        match self {
            Verb::RandomUuid => {
                print_out(&format!("{}\n", Uuid::random()))?;
                Ok(Exit::Done)
            }
            Verb::Format(args) => args.run(),
            Verb::Info(args) => args.run(),
            Verb::SetAside(args) => args.run(),
        }
    }
}
