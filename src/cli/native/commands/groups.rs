//! `logbus groups`.

mod application;
pub(super) mod declare;
pub(super) mod delete;
mod describe;
mod list;
pub(super) mod reset_offsets;
mod restore;
pub(super) mod translated;
pub(crate) mod unreadable;

use clap::Subcommand;

use crate::error::{CliError, Exit};
use logbus_model::SuggestedCommand;

/// The `groups` subcommands.
#[derive(Debug, Subcommand)]
pub(crate) enum Verb {
    /// List groups with their state, coordinator and lag
    List(list::Args),
    /// Show a group's offsets, lag and members
    Describe(describe::Args),
    /// Declare a group a service or a job, or ignore it; without a name, list the roles
    Declare(declare::Args),
    /// Reset a group's offsets; shows the plan unless --execute is given
    ResetOffsets(reset_offsets::Args),
    /// Restore a group's offsets from an undo file; shows the plan unless --execute is given
    UndoReset(restore::UndoArgs),
    /// Copy committed offsets to another group; shows the plan unless --execute is given
    Clone(restore::CloneArgs),
    /// Delete groups that have no members
    Delete(delete::Args),
    /// Delete a group's committed offsets for some topics
    DeleteOffsets(delete::OffsetsArgs),
}

impl Verb {
    /// Runs the subcommand.
    pub fn run(self) -> Result<Exit, CliError> {
        match self {
            Verb::List(args) => args.run(),
            Verb::Describe(args) => args.run(),
            Verb::Declare(args) => args.run(),
            Verb::ResetOffsets(args) => args.run(),
            Verb::UndoReset(args) => args.run(),
            Verb::Clone(args) => args.run(),
            Verb::Delete(args) => args.run(),
            Verb::DeleteOffsets(args) => args.run(),
        }
    }
}

/// Parses `topic` or `topic:0,1,2`.
pub(crate) fn parse_topic(text: &str) -> Result<(String, Option<Vec<i32>>), String> {
    let Some((topic, partitions)) = text.split_once(':') else { return Ok((text.to_owned(), None)) };
    let ids: Result<Vec<i32>, _> = partitions.split(',').map(|p| p.trim().parse::<i32>()).collect();
    match ids {
        Ok(ids) if !topic.is_empty() => Ok((topic.to_owned(), Some(ids))),
        _ => Err(format!("`{text}` is not TOPIC or TOPIC:0,1,2")),
    }
}

/// Returns the command that describes a group.
fn describe_command(group: &str) -> SuggestedCommand {
    SuggestedCommand::new("groups describe").arg(group)
}
