//! `logbus schemas delete`.

use super::options::{Registry, Version, wait_for};
use crate::actions::Actions;
use crate::error::{CliError, Exit};
use crate::output::Output;
use logbus_actions::schemas::DeleteSchemas;
use logbus_actions::{Mode, preview_or_run};

/// Delete a subject or a version; shows it unless --execute is given
#[derive(Debug, clap::Args)]
#[command(disable_version_flag = true)]
pub(crate) struct Args {
    /// Subject
    subject: String,
    /// Delete only this version
    #[arg(long, value_name = "VERSION")]
    version: Option<Version>,
    /// Also remove the schemas, so that records with their IDs can no longer be read
    #[arg(long)]
    permanent: bool,
    /// Apply the change; without this flag, only show it
    #[arg(short = 'y', long, alias = "yes")]
    execute: bool,
    /// Only show the change (the default)
    #[arg(long, conflicts_with = "execute")]
    dry_run: bool,
    #[command(flatten)]
    registry: Registry,
    #[command(flatten)]
    output: Output,
}

impl Args {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        let mut actions = Actions::new(&self.output, "delete", "subject", !self.execute)?;
        let version = self.version.map(|version| version.0);
        let action = DeleteSchemas { subject: self.subject.clone(), version, permanent: self.permanent };
        let (report, ()) =
            wait_for(preview_or_run(&self.registry.context()?, action, Mode::preview_unless(self.execute)))?;
        actions.report(&report)?;
        actions.all_succeeded("subject", [self.subject]);
        actions.finish("add --execute to delete")
    }
}
