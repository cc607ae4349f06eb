//! Reports the changes that a command makes or would make: as sentences for people, or as the `actions` document for
//! programs. The document has the same fields as in the Kafka-named tools.

use std::io::IsTerminal as _;

use serde::Serialize;

use super::error::{CliError, Exit};
use super::follow_up::UNDO_FILE_LABEL;
use super::output::{Output, print_out};
use super::table::Table;
use logbus_actions::{Context, Mode, Report, Undo, preview_or_run};
use logbus_cli_common::terminal::cell;
use logbus_model::Warning;

/// The outcome for one resource.
#[derive(Debug, Serialize)]
struct Action {
    action: String,
    resource: &'static str,
    name: String,
    /// Whether the change was made, which it never is in a preview.
    done: bool,
    /// Expiry time of a delegation token, in milliseconds since the epoch.
    #[serde(skip_serializing_if = "Option::is_none")]
    expires_ms: Option<i64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<String>,
    /// Extra fields that are specific to the action.
    #[serde(flatten)]
    details: serde_json::Map<String, serde_json::Value>,
}

/// Reports each action as it happens, and derives the exit code from all of them.
#[derive(Debug)]
pub(crate) struct Actions<'a> {
    output: &'a Output,
    /// The verb, such as `delete`.
    action: String,
    /// The resource type, such as `topic`.
    resource: &'static str,
    dry_run: bool,
    actions: Vec<Action>,
    /// Whether a change was made, but its result is not the intended one.
    has_problems: bool,
}

impl<'a> Actions<'a> {
    /// Creates a reporter. Call it before making any change, because it rejects invalid output options.
    pub fn new(
        output: &'a Output,
        action: &str,
        resource: &'static str,
        dry_run: bool,
    ) -> Result<Actions<'a>, CliError> {
        output.validate(&[(); 0], |_, _| table(&[]))?;
        Ok(Actions::unchecked(output, action, resource, dry_run))
    }

    /// Like [`Actions::new`], for a command that prints a document of its own.
    pub fn unchecked(output: &'a Output, action: &str, resource: &'static str, dry_run: bool) -> Actions<'a> {
        crate::change::note_run(dry_run);

        let action = if dry_run { format!("{action} (dry run)") } else { action.to_owned() };
        Actions { output, action, resource, dry_run, actions: Vec::new(), has_problems: false }
    }

    /// Returns whether the output is sentences, and not a document or rows.
    pub fn is_human_readable(&self) -> bool {
        self.output.is_table() && !self.output.is_arranged()
    }

    fn record(&mut self, name: &str, expires_ms: Option<i64>, error: Option<String>) {
        let action = self.action.clone();
        let resource = self.resource;
        let name = name.to_owned();
        self.actions.push(Action {
            action,
            resource,
            name,
            done: error.is_none() && !self.dry_run,
            expires_ms,
            error,
            details: Default::default(),
        });
    }

    /// Prints a sentence, unless the output is meant for a program.
    pub fn print(&self, message: &str) -> Result<(), CliError> {
        if self.is_human_readable() { print_out(&format!("{}\n", cell(message))) } else { Ok(()) }
    }

    /// Records that the action succeeded (or would, in a dry run) and prints `sentence`.
    pub fn succeeded(&mut self, name: &str, message: &str) -> Result<(), CliError> {
        self.record(name, None, None);
        self.print(message)
    }

    /// Adds a field to the action at `index` of the document.
    pub fn detail_at(&mut self, index: usize, name: &str, value: serde_json::Value) {
        if let Some(action) = self.actions.get_mut(index) {
            action.details.insert(name.to_owned(), value);
        }
    }

    /// Adds a field to the last action in the document.
    pub fn detail(&mut self, name: &str, value: serde_json::Value) {
        self.detail_at(self.actions.len().saturating_sub(1), name, value);
    }

    /// Like [`Self::succeeded`], for a result that expires at `expires_ms`.
    pub fn succeeded_until(&mut self, name: &str, expires_ms: Option<i64>, message: &str) -> Result<(), CliError> {
        self.record(name, expires_ms, None);
        self.print(message)
    }

    /// Records success for several resources without printing anything.
    pub fn all_succeeded(&mut self, resource: &'static str, names: impl IntoIterator<Item = String>) {
        let previous = std::mem::replace(&mut self.resource, resource);
        names.into_iter().for_each(|name| self.record(&name, None, None));
        self.resource = previous;
    }

    /// Records a failure for several resources without printing anything.
    pub fn all_failed(&mut self, names: impl IntoIterator<Item = String>, reason: &str) {
        names.into_iter().for_each(|name| self.record(&name, None, Some(reason.to_owned())));
    }

    /// Like [`Actions::report`], for a step that has another verb than the command's other actions.
    pub fn report_as(&mut self, action: &str, report: &Report) -> Result<(), CliError> {
        let previous = std::mem::replace(&mut self.action, action.to_owned());
        let reported = self.report(report);
        self.action = previous;
        reported
    }

    /// Marks the following actions as started rather than finished: they continue in the background.
    pub fn mark_in_progress(&mut self) {
        self.action = format!("begin to {}", self.action);
    }

    /// Records that the action failed (or would, in a dry run) and prints the error.
    pub fn failed(&mut self, name: &str, error: &CliError) {
        self.record(name, None, Some(error.to_string()));
        error.print();
    }

    /// Records and prints the report of an action.
    pub fn report(&mut self, report: &Report) -> Result<(), CliError> {
        report.items.iter().for_each(|item| self.record(&item.name, None, item.error.clone().map(|e| e.message)));
        if !report.has_changes && !report.items.is_empty() && report.errors().next().is_none() {
            self.detail("changed", false.into());
        }
        report.lines.iter().try_for_each(|line| self.print(line))?;
        self.has_problems |= !report.problems.is_empty();
        print_notes(report);
        Ok(())
    }

    /// Prints the report of a command's only action, and completes the output.
    pub fn finish_with(mut self, report: &Report, apply_hint: &str) -> Result<Exit, CliError> {
        self.report(report)?;
        self.finish(apply_hint)
    }

    /// Completes the output. `apply_hint` explains how to turn a dry run into a real one, such as `add --execute to
    /// delete`.
    pub fn finish(self, apply_hint: &str) -> Result<Exit, CliError> {
        let refused = self.actions.iter().filter(|action| action.error.is_some()).count();
        let exit =
            Exit::after(refused, self.actions.len()).or(if self.has_problems { Exit::Partly } else { Exit::Done });

        self.show()?;
        if self.is_human_readable() && self.dry_run && exit != Exit::Failed {
            print_out(&format!("Nothing was changed: {apply_hint}.\n"))?;
        }
        Ok(exit)
    }

    /// Prints the document or the rows, if the output is meant for a program.
    pub fn show(&self) -> Result<(), CliError> {
        if self.is_human_readable() {
            return Ok(());
        }

        let accepted = self.actions.iter().filter(|action| action.error.is_none());
        let names = || accepted.map(|action| action.name.clone()).collect();
        self.output.show("actions", &self.actions, names, |_, _| table(&self.actions))
    }
}

/// Like [`preview_or_run`], but an action that has nothing to change also succeeds with a read-only profile.
pub(crate) async fn ensure<A: logbus_actions::Action>(
    context: &Context,
    action: A,
    mode: Mode,
) -> Result<(Report, A::Output), CliError> {
    let is_read_only = context.cluster.config().guard.is_read_only();
    let (report, output) = preview_or_run(context, action, if is_read_only { Mode::Preview } else { mode }).await?;
    match report.denied {
        Some(denied) if report.has_changes && mode != Mode::Preview => Err(denied.into()),
        _ => Ok((report, output)),
    }
}

/// Prints a report's warnings to stderr.
pub(crate) fn print_warnings(report: &Report) {
    let obstacles = report.blocked.iter().chain(&report.denied).filter(|_| report.has_changes);
    crate::note::warnings(&report.warnings);
    obstacles.for_each(|error| crate::note::warning(&Warning::observation(&error.message)));
}

/// Prints the command that applies an undo file, for a script that keeps the file.
pub(crate) fn print_undo_file(undo: &Undo) {
    if let Some(command) = undo.command().filter(|_| !std::io::stderr().is_terminal()) {
        note!("{UNDO_FILE_LABEL}{command}");
    }
}

/// Prints a report's warnings, errors and undo to stderr, and returns its exit code.
pub(crate) fn print_notes(report: &Report) -> Exit {
    print_warnings(report);
    // The items of one request may all have the same error.
    let mut printed = std::collections::BTreeSet::new();
    report
        .errors()
        .filter(|error| printed.insert(&error.message))
        .for_each(|error| CliError::from(error.clone()).print());
    // A script gets the hint only for offsets and replicas, whose old values are hard to recover.
    let is_wanted = report.undo.as_ref().and_then(Undo::file).is_some() || std::io::stderr().is_terminal();
    report.undo_hint().filter(|_| is_wanted).into_iter().for_each(|hint| note!("{hint}"));
    if report.journal_id.is_some() {
        report.undo.iter().for_each(print_undo_file);
    }
    match report.errors().next() {
        None => Exit::Done,
        Some(_) if report.failure().is_some() => Exit::Failed,
        Some(_) => Exit::Partly,
    }
}

/// Prints a report's sentences. In a dry run with changes, `apply_hint` then says how to make them.
pub(crate) fn print_lines(report: &Report, apply_hint: Option<&str>) -> Result<(), CliError> {
    let hint = apply_hint.filter(|_| report.has_changes).map(|hint| format!("Nothing was changed: {hint}."));
    report.lines.iter().chain(&hint).try_for_each(|line| print_out(&format!("{}\n", cell(line))))
}

fn table(actions: &[Action]) -> Table {
    let mut table = Table::new(&["ACTION", "RESOURCE", "NAME", "DONE", "ERROR"]);
    for actions in actions {
        let done = if actions.done { "yes" } else { "no" };
        let error = actions.error.clone().unwrap_or_default();
        table.row([actions.action.clone(), actions.resource.to_owned(), actions.name.clone(), done.to_owned(), error]);
    }
    table
}
