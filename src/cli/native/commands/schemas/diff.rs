//! `logbus schemas diff`.

use std::path::PathBuf;

use serde_json::json;

use super::options::{FileOptions, Registry, Version, unknown_subject, wait_for};
use crate::error::{CliError, Exit};
use crate::output::Output;
use crate::table::Table;
use logbus_cli_common::terminal::cell;
use logbus_registry::compare::{Comparison, compare};
use logbus_registry::{Definition, RegistryClient};

/// Show the changes between two versions, or to a file
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Subject
    subject: String,
    /// Old version [default: the one before the new version, or the latest with --file]
    #[arg(value_name = "OLD")]
    old: Option<Version>,
    /// New version [default: latest]
    #[arg(value_name = "NEW", conflicts_with = "file")]
    new: Option<Version>,
    /// Compare with the schema in this file, or on stdin for `-`
    #[arg(short, long, value_name = "FILE")]
    file: Option<PathBuf>,
    #[command(flatten)]
    options: FileOptions,
    #[command(flatten)]
    registry: Registry,
    #[command(flatten)]
    output: Output,
}

impl Args {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        let client = self.registry.client()?;
        let numbers = wait_for(client.version_numbers(&self.subject, false))?;
        let (old, new) = match (&self.file, self.old, &numbers[..]) {
            (.., []) => return Err(unknown_subject(&self.subject)),
            (Some(file), old, _) => (
                self.fetch(&client, old.unwrap_or_default())?,
                (file.display().to_string(), self.options.read(file, &client)?),
            ),
            (None, Some(old), _) => (self.fetch(&client, old)?, self.fetch(&client, self.new.unwrap_or_default())?),
            (None, None, [.., old, new]) => {
                (self.fetch(&client, Version(Some(*old)))?, self.fetch(&client, Version(Some(*new)))?)
            }
            (None, None, [_]) => {
                let message = format!("subject {} has only one version", self.subject);
                return Err(CliError::failed(message).with_hint("compare it with a file: add -f FILE"));
            }
        };
        let comparison = wait_for(compare(&client, &old.1, &new.1))?;
        let Comparison { diff, backward, forward } = &comparison;
        let document = json!({"old": old.0, "new": new.0, "diff": diff, "backward": backward, "forward": forward});
        let table = |_, _| {
            let mut table = Table::new(&["DIRECTION", "REASON"]);
            for (direction, reasons) in [("backward", backward), ("forward", forward)] {
                reasons.iter().for_each(|reason| table.row([direction.to_owned(), reason.clone()]));
            }
            table
        };
        let names = || vec![self.subject.clone()];
        self.output.show_pages("schema-diff", &document, names, |_| page(&old.0, &new.0, &comparison), table)?;
        Ok(Exit::Done)
    }

    fn fetch(&self, client: &RegistryClient, Version(number): Version) -> Result<(String, Definition), CliError> {
        let found = wait_for(client.version(&self.subject, number))?;
        Ok((format!("{} version {} (schema {})", found.subject, found.version, found.id), found.definition))
    }
}

fn page(old: &str, new: &str, Comparison { diff, backward, forward }: &Comparison) -> String {
    if diff.is_empty() {
        return "The schemas are the same.\n".to_owned();
    }
    let mut text = format!("--- {}\n+++ {}\n{diff}\n", cell(old), cell(new));
    for (direction, reasons, reader, data) in [("backward", backward, "new", "old"), ("forward", forward, "old", "new")]
    {
        let (verdict, can) = if reasons.is_empty() { ("compatible", "can") } else { ("INCOMPATIBLE", "cannot") };
        text.push_str(&format!("{direction} {verdict}: the {reader} schema {can} read {data} records\n"));
        reasons.iter().for_each(|reason| text.push_str(&format!("  {}\n", cell(reason))));
    }
    text
}
