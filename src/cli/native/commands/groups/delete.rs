//! `logbus groups delete` and `delete-offsets`.

use crate::actions::Actions;
use crate::connection::{ConnectionArgs, block_on};
use crate::error::{CliError, Exit};
use crate::output::Output;
use logbus_actions::groups::{DeleteGroup, DeleteOffsets};
use logbus_actions::{Mode, preview_or_run};

/// Delete groups that have no members
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Groups to delete
    #[arg(required = true, value_name = "GROUP")]
    groups: Vec<String>,
    /// Apply the change; without this flag, only show it
    #[arg(short = 'y', long, alias = "yes")]
    execute: bool,
    /// Only show the change (the default)
    #[arg(long, conflicts_with = "execute")]
    dry_run: bool,
    #[command(flatten)]
    connect: ConnectionArgs,
    #[command(flatten)]
    output: Output,
}

/// Delete a group's committed offsets for some topics
#[derive(Debug, clap::Args)]
pub(crate) struct OffsetsArgs {
    /// Consumer group
    group: String,
    /// Topic whose offsets to delete, as TOPIC or TOPIC:0,1,2; may be repeated
    #[arg(short = 't', long = "topic", required = true, value_name = "TOPIC", value_parser = super::parse_topic)]
    topics: Vec<(String, Option<Vec<i32>>)>,
    /// Apply the change; without this flag, only show it
    #[arg(short = 'y', long, alias = "yes")]
    execute: bool,
    /// Only show the change (the default)
    #[arg(long, conflicts_with = "execute")]
    dry_run: bool,
    #[command(flatten)]
    connect: ConnectionArgs,
    #[command(flatten)]
    output: Output,
}

impl Args {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        let mut actions = Actions::new(&self.output, "delete", "group", !self.execute)?;
        // One at a time, so that earlier deletions are still reported if a coordinator does not respond.
        let context = self.connect.context()?;
        let results = block_on(async {
            let mut results = Vec::new();
            for group in &self.groups {
                results.push(
                    preview_or_run(&context, DeleteGroup(group.clone()), Mode::preview_unless(self.execute)).await,
                );
            }
            match &results[..] {
                [Err(error), rest @ ..] if rest.iter().all(Result::is_err) => Err(error.clone()),
                _ => Ok(results),
            }
        })??;
        for (group, result) in self.groups.iter().zip(results) {
            match result {
                Ok((report, ())) => actions.report(&report)?,
                Err(error) => actions.failed(group, &error.into()),
            }
        }
        actions.finish("add --execute to delete")
    }
}

impl OffsetsArgs {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        let actions = Actions::new(&self.output, "delete", "offset", !self.execute)?;
        actions.finish_with(
            &self.connect.act(self.action(), Mode::preview_unless(self.execute))?.0,
            "add --execute to delete",
        )
    }

    fn action(&self) -> DeleteOffsets {
        DeleteOffsets { group: self.group.clone(), topics: self.topics.clone() }
    }
}
