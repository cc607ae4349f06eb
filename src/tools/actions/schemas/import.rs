//! Imports an export of a Schema Registry, with its IDs.

use super::client;
use crate::{Action, ActionError, Context, Purpose, Report, Result};
use logbus_model::{SuggestedCommand, plural};
use logbus_registry::backup::{Backup, Import};

/// Maximum number of conflicts that an error lists.
const MAX_LISTED: usize = 20;

/// Imports what a registry lacks of an export.
pub struct ImportSchemas(pub Backup);

impl Action for ImportSchemas {
    /// An [`Import`] borrows from the export, so the preview and the run each make their own.
    type Plan = ();
    type Output = ();

    fn title(&self) -> String {
        format!("import {}", plural(self.0.subjects.len(), "subject"))
    }

    fn commands(&self, _: Option<&()>) -> Vec<SuggestedCommand> {
        vec![SuggestedCommand::new("schemas import").flag("-f FILE --execute")]
    }

    async fn plan(&self, _: &Context, _: Purpose) -> Result<()> {
        Ok(())
    }

    fn needs_assessment(&self) -> bool {
        false
    }

    async fn preview(&self, context: &Context, (): &()) -> Result<(Report, ())> {
        Ok((report(&self.compare(context).await?, "would import", "would set"), ()))
    }

    async fn run(&self, context: &Context, (): &()) -> Result<(Report, ())> {
        let import = self.compare(context).await?;
        import.run(client(context)?).await.map_err(|error| {
            ActionError::from(error).with_details(vec!["fix the cause, then run the command again to continue".into()])
        })?;
        Ok((report(&import, "imported", "set"), ()))
    }

    /// The registry has confirmed the ID and the version of each schema.
    async fn verify(&self, _: &Context, (): &(), (): &()) -> Result<bool> {
        Ok(true)
    }
}

impl ImportSchemas {
    async fn compare(&self, context: &Context) -> Result<Import<'_>> {
        let import = Import::plan(client(context)?, &self.0).await?;
        if import.conflicts.is_empty() {
            return Ok(import);
        }
        let conflicts = plural(import.conflicts.len(), "conflict");
        Err(ActionError::failed(format!("the registry has {conflicts} with the file; nothing was changed"))
            .with_details(import.conflicts.into_iter().take(MAX_LISTED).collect())
            .with_hint("import into an empty registry, because records would be decoded with the wrong schemas"))
    }
}

fn report(import: &Import<'_>, imports: &str, sets: &str) -> Report {
    if import.is_empty() {
        return Report::unchanged("the registry already has everything in the file");
    }
    let mut report = Report { has_changes: true, ..Report::default() };
    for (subject, count) in import.versions_by_subject() {
        report.add(subject, Ok(format!("{imports} {} of {subject}", plural(count, "version"))));
    }
    for (subject, setting, value) in &import.settings {
        let line = format!("{sets} the {setting} of {} to {value}", subject.unwrap_or("the registry"));
        report.add(subject.unwrap_or_default(), Ok(line));
    }
    report
}
