//! `logbus topics delete`.

use crate::actions::Actions;
use crate::connection::ConnectionArgs;
use crate::error::{CliError, Exit};
use crate::output::Output;
use logbus_actions::topics::DeleteTopics;

/// Delete topics and their records
#[derive(Debug, clap::Args)]
pub struct Args {
    /// Topics to delete
    #[arg(required = true, value_name = "TOPIC")]
    names: Vec<String>,
    /// Apply the change; without this flag, only show it
    #[arg(short = 'y', long, alias = "yes")]
    execute: bool,
    /// Only show the change (the default)
    #[arg(long, conflicts_with = "execute")]
    dry_run: bool,
    /// Do not fail if a topic does not exist
    #[arg(long)]
    if_exists: bool,
    #[command(flatten)]
    connect: ConnectionArgs,
    #[command(flatten)]
    output: Output,
}

impl Args {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        let actions = Actions::new(&self.output, "delete", "topic", !self.execute)?;
        let action = DeleteTopics { names: self.names, if_exists: self.if_exists };
        actions.finish_with(&self.connect.act(action, !self.execute)?.0, "add --execute to delete")
    }
}
