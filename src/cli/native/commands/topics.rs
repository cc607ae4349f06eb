//! `logbus topics`.

pub(super) mod alter;
pub(super) mod create;
mod delete;
mod describe;
mod list;
mod skew;
pub(super) mod trim;

use clap::Subcommand;

use crate::error::{CliError, Exit};

/// The `topics` subcommands.
#[derive(Debug, Subcommand)]
pub(crate) enum Verb {
    /// List topics with their size and state
    List(list::Args),
    /// Show a topic's partitions, configs and problems
    Describe(describe::Args),
    /// Show hot partitions and hot keys
    Skew(skew::Args),
    /// Create topics
    Create(create::Args),
    /// Change a topic's partition count, replication factor or configs
    Alter(alter::Args),
    /// Delete topics and their records
    Delete(delete::Args),
    /// Delete a topic's oldest records, up to an offset or a time
    Trim(trim::Args),
}

impl Verb {
    /// Runs the subcommand.
    pub fn run(self) -> Result<Exit, CliError> {
        match self {
            Verb::List(args) => args.run(),
            Verb::Describe(args) => args.run(),
            Verb::Skew(args) => args.run(),
            Verb::Create(args) => args.run(),
            Verb::Alter(args) => args.run(),
            Verb::Delete(args) => args.run(),
            Verb::Trim(args) => args.run(),
        }
    }
}
