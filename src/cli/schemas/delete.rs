//! `logbus schemas delete`.

use super::options::{Registry, Version, unknown_subject, wait_for};
use crate::actions::Actions;
use crate::error::{CliError, Exit};
use crate::output::Output;
use logbus_model::plural;

/// Delete a subject or a version; shows it unless --yes is given
#[derive(Debug, clap::Args)]
#[command(disable_version_flag = true)]
pub struct Args {
    /// Subject
    subject: String,
    /// Delete only this version
    #[arg(long, value_name = "VERSION")]
    version: Option<Version>,
    /// Also remove the schemas, so that records with their IDs can no longer be read
    #[arg(long)]
    permanent: bool,
    /// Apply the change; without this flag, only show it
    #[arg(short, long, alias = "execute")]
    yes: bool,
    /// Only show the change (the default)
    #[arg(long, conflicts_with = "yes")]
    dry_run: bool,
    #[command(flatten)]
    registry: Registry,
    #[command(flatten)]
    output: Output,
}

impl Args {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        let mut actions = Actions::new(&self.output, "delete", "subject", !self.yes)?;
        let (client, subject) = (self.registry.client()?, &self.subject);
        client.check_may_delete(subject)?;
        let live = wait_for(client.version_numbers(subject, false))?;
        let known = wait_for(client.version_numbers(subject, self.permanent))?;
        if known.is_empty() && !wait_for(client.version_numbers(subject, true))?.is_empty() {
            let error = CliError::failed(format!("subject {subject} is already soft-deleted"));
            return Err(error.with_hint("--permanent removes it"));
        }
        if known.is_empty() {
            return Err(unknown_subject(subject, &self.registry));
        }
        let version = self.version.map(|version| wait_for(client.version(subject, version.0))).transpose()?;
        let (number, what) = match version {
            Some(found) if !known.contains(&found.version) => {
                let message = format!("version {} of {subject} is already soft-deleted", found.version);
                return Err(CliError::failed(message).with_hint("--permanent removes it"));
            }
            Some(found) => {
                (Some(found.version), format!("version {} of {subject} (schema {})", found.version, found.id))
            }
            None => (None, format!("subject {subject} with {}", plural(known.len(), "version"))),
        };
        for version in live.iter().filter(|version| number.is_none_or(|number| number == **version)) {
            if let Some(id) = wait_for(client.referenced_by(subject, *version))?.first() {
                let error = CliError::failed(format!("version {version} of {subject} is referenced by schema {id}"));
                return Err(
                    error.with_hint("delete that one first; `logbus schemas list -o wide` shows the references")
                );
            }
        }
        if self.yes {
            if number.map_or(!live.is_empty(), |number| live.contains(&number)) {
                wait_for(client.delete(subject, number, false))?;
            }
            if self.permanent {
                wait_for(client.delete(subject, number, true))?;
            }
        }
        let message = match (self.yes, self.permanent) {
            (false, false) => format!("would soft-delete {what}; existing records stay readable"),
            (true, false) => format!("soft-deleted {what}; existing records stay readable"),
            (false, true) => {
                format!("would permanently delete {what}; records with these IDs can then no longer be read")
            }
            (true, true) => format!("permanently deleted {what}"),
        };
        actions.succeeded(subject, &message)?;
        actions.finish("add --yes to delete")
    }
}
