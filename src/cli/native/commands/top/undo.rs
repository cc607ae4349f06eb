//! Shows the undo of a change as one dialog, however many actions it takes.

use crate::commands::undo::rules;
use crate::error::CliError;
use logbus_actions::journal::{ClusterIdentity, Entry, Journal, Step, preview_command, undo_command};
use logbus_actions::undo::{self, LaterChanges};
use logbus_actions::{ActionError, Confirm, Consent, Context, Dialog, Report, Risk, with_connection_options};
use logbus_model::Warning;

/// Previews the undo of the change with this number in the journal.
///
/// The report of its run has no `journal_id`, so that undoing again goes further back, as `logbus undo last` does.
pub(super) async fn preview(context: &Context, id: u64) -> Result<Dialog, CliError> {
    let journal = rules::journal(context)?;
    let entry = find(context, &journal, id).await?.ok_or_else(rules::unknown_change)?;
    let subject = rules::subject(&entry);
    let command = with_connection_options(&undo_command(id), &context.command_options);

    if entry.undone_ms.is_some() {
        let report = Report::unchanged(format!("{subject} was already undone"));
        return Ok(Dialog { report, command, confirm: None });
    }
    if !entry.is_revertible() {
        return Err(rules::irreversible(&entry));
    }

    let reversal = undo::plan(context, &entry, LaterChanges::Keep).await?;
    // The change counts as undone only when the last move has finished, and a dialog cannot wait for that.
    if reversal.replicas.is_some() {
        let preview = with_connection_options(&preview_command(id), &context.command_options);
        let error = CliError::failed(format!("top cannot undo {subject}, because that moves replicas"));
        return Err(error.with_hint(format!("run `{preview}`")));
    }

    let mut report = Report { warnings: rules::warnings(&reversal), ..Report::unchanged(format!("undo {subject}:")) };
    let mut left_reasons = reversal.impossible;
    left_reasons.extend(reversal.changed_since.iter().map(|fact| format!("{fact}, so this part is left as it is")));

    let mut dialogs = rules::preview(context, reversal.actions, false).await?;
    for mut dialog in rules::preview(context, Vec::from_iter(reversal.unused_topics), false).await? {
        // These topics have never had a record.
        dialog.report.risk = Risk::Destructive;
        dialog.report.confirm_with = None;
        dialogs.push(dialog);
    }

    let mut parts = Vec::new();
    for dialog in dialogs {
        report.blocked = report.blocked.or_else(|| rules::obstacle(&dialog));
        append(&mut report, dialog.report);
        parts.extend(dialog.confirm);
    }

    report.warnings.extend(left_reasons.iter().map(Warning::effect));
    if !report.has_changes {
        let outcome =
            if left_reasons.is_empty() { "the cluster already is as it was before" } else { "nothing can be reverted" };
        report.lines.push(outcome.to_owned());
    }
    if report.deletes_records() && report.confirm_with.is_none() {
        report.confirm_with = Some(id.to_string());
    }
    if !report.has_changes || report.blocked.is_some() {
        return Ok(Dialog { report, command, confirm: None });
    }

    let previewed = PreviewedUndo { journal, entry, parts, left_steps: reversal.left_steps, left_reasons };
    let confirm: Confirm = Box::new(|context, consent| Box::pin(previewed.run(context, consent)));
    Ok(Dialog { report, command, confirm: Some(confirm) })
}

/// Reads a change of the context's cluster from the journal.
async fn find(context: &Context, journal: &Journal, id: u64) -> Result<Option<Entry>, ActionError> {
    let (entries, unreadable) = journal.of_cluster(&ClusterIdentity::of(&context.cluster).await?)?;
    if let Some((_, error)) = unreadable.into_iter().find(|(unreadable_id, _)| *unreadable_id == id) {
        return Err(error);
    }
    Ok(entries.into_iter().find(|entry| entry.id == id))
}

/// Adds the report of one action to that of the whole undo.
fn append(whole: &mut Report, part: Report) {
    whole.has_changes |= part.has_changes;
    whole.lines.extend(part.lines);
    whole.warnings.extend(part.warnings);
    if !part.has_changes {
        return;
    }

    whole.risk = whole.risk.max(part.risk);
    if whole.confirm_with.is_none() {
        whole.confirm_with = part.confirm_with;
    }

    // A report has only one table, so any further one becomes text.
    match part.table {
        Some(table) if whole.table.is_some() => whole.lines.extend(table.render().lines().map(str::to_owned)),
        Some(table) => whole.table = Some(table),
        None => {}
    }
}

/// An undo that waits for the user's confirmation.
struct PreviewedUndo {
    journal: Journal,
    entry: Entry,
    /// The runs of its actions, in their order.
    parts: Vec<Confirm>,
    /// The steps that it does not revert.
    left_steps: Vec<Step>,
    /// The reasons why it does not revert them.
    left_reasons: Vec<String>,
}

impl PreviewedUndo {
    async fn run(self, context: Context, consent: Consent) -> Result<Report, ActionError> {
        check_unchanged(&context, &self.journal, &self.entry, &self.left_steps).await?;

        let context = Context { journal: Some(self.journal.undoing(&self.entry)), ..context };
        let mut report = Report::unchanged(format!("undid {}", rules::subject(&self.entry)));
        for confirm in self.parts {
            match confirm(context.clone(), consent).await {
                Ok(part) => {
                    report.problems.extend(part.errors().cloned());
                    append(&mut report, part);
                }
                // The user has to see the parts that were already reverted.
                Err(error) if report.has_changes => {
                    report.problems.push(error);
                    break;
                }
                Err(error) => return Err(error),
            }
        }

        if report.problems.is_empty() {
            report.problems.extend(self.journal.mark_undone(&self.entry, self.left_steps).err());
        }
        report.warnings.extend(self.left_reasons.into_iter().map(Warning::effect));
        Ok(report)
    }
}

/// Fails if the undo would now leave other steps than its preview did. A dialog may stay open for a long time, in which
/// a new topic can receive its first records.
async fn check_unchanged(
    context: &Context,
    journal: &Journal,
    entry: &Entry,
    left_steps: &[Step],
) -> Result<(), ActionError> {
    let is_same_entry = find(context, journal, entry.id).await?.as_ref() == Some(entry);
    if is_same_entry && undo::plan(context, entry, LaterChanges::Keep).await?.left_steps == left_steps {
        return Ok(());
    }

    let message = format!("the cluster changed after the preview, so change {} was not undone", entry.id);
    Err(ActionError::blocked(message, "preview it again"))
}
