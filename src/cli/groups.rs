//! `logbus groups`.

pub(super) mod delete;
mod describe;
mod list;
pub(super) mod put_back;
pub(super) mod reset_offsets;

use clap::Subcommand;

use super::error::{CliError, Exit};
use logbus_model::SuggestedCommand;
use logbus_ops::workflows::offset_reset::OffsetsError;

/// The verbs.
#[derive(Debug, Subcommand)]
pub enum Verb {
    /// List groups with state and coordinator
    List(list::Args),
    /// Show where a group stands in each partition, and its members
    Describe(describe::Args),
    /// Show consumer lag (same as `logbus lag`)
    Lag(crate::lag::Args),
    /// Move where a group stands; shows the plan, needs --execute to change anything
    ResetOffsets(reset_offsets::Args),
    /// Put a group back to where it stood before a reset
    UndoReset(put_back::UndoArgs),
    /// Give a group what another one has committed
    Clone(put_back::CloneArgs),
    /// Delete groups without members
    Delete(delete::Args),
    /// Delete what a group has committed for topics
    DeleteOffsets(delete::OffsetsArgs),
}

impl Verb {
    /// Runs the verb.
    pub fn run(self) -> Result<Exit, CliError> {
        match self {
            Verb::List(args) => args.run(),
            Verb::Describe(args) => args.run(),
            Verb::Lag(args) => args.run(),
            Verb::ResetOffsets(args) => args.run(),
            Verb::UndoReset(args) => args.run(),
            Verb::Clone(args) => args.run(),
            Verb::Delete(args) => args.run(),
            Verb::DeleteOffsets(args) => args.run(),
        }
    }
}

/// Reads `topic`, `topic:0,1,2`.
fn parse_topic(text: &str) -> Result<(String, Option<Vec<i32>>), String> {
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

/// Returns the line that shows how to restore the offsets in an undo file.
pub fn undo_hint(file: &std::path::Path) -> String {
    format!("to undo: {}", SuggestedCommand::new("groups undo-reset").arg(file.display()).flag("--execute"))
}

impl From<OffsetsError> for CliError {
    fn from(OffsetsError { cause, undo_file }: OffsetsError) -> CliError {
        let error = CliError::from(cause);
        match undo_file {
            Some(file) => error.with_extra_detail(undo_hint(&file)),
            None => error,
        }
    }
}
