//! Prints a result together with what it lacks.
//!
//! A command gives its output and its shortfalls to a [`Reporter`], in any order. The messages, the `shortfalls` of the
//! JSON document and the exit code all come from that one list.

use serde::Serialize;

use super::connection::ConnectionArgs;
use super::error::{CliError, Exit};
use super::output::{Output, Rendered, print_out};
use super::style::Style;
use super::table::Table;
use logbus_cli_common::terminal::line_for_err;
use logbus_client::Visibility;
use logbus_client::shortfall::{Part, Partial, Shortfall, facts};
use logbus_ops::evidence::Evidence;

/// Maximum number of hints under one headline.
const MAX_HINTS: usize = 5;

/// The result of a command, while it is being printed.
#[must_use]
pub(crate) struct Reporter {
    output: Output,
    print: fn(&str) -> Result<(), CliError>,
    /// A document waits for the end of the command, when all shortfalls are known.
    document: Option<Rendered>,
    /// The sentence under which the shortfalls are listed. Without one, each is an error of its own.
    headline: Option<&'static str>,
    shortfalls: Vec<Shortfall>,
    /// What a listing leaves out although nothing has failed. It is reported, but does not change the exit code.
    notes: Vec<Shortfall>,
    /// The exit code of the first request that has failed.
    first_failure: Option<Exit>,
    has_result: bool,
}

impl Reporter {
    /// Creates a reporter that prints to stdout.
    pub(crate) fn new(output: &Output) -> Reporter {
        Reporter {
            output: output.clone(),
            print: print_out,
            document: None,
            headline: None,
            shortfalls: Vec::new(),
            notes: Vec::new(),
            first_failure: None,
            has_result: true,
        }
    }

    /// Prints the result to stderr, because stdout carries data.
    pub(crate) fn on_stderr(self) -> Reporter {
        let print = |text: &str| {
            note!("{}", text.trim_end());
            Ok(())
        };
        Reporter { print, ..self }
    }

    /// Runs a command that inspects a cluster. Unless it has gathered the evidence itself, this then checks that an
    /// active controller and every live broker respond.
    pub(crate) fn read(
        mut self,
        connect: ConnectionArgs,
        command: impl FnOnce(&mut Reporter) -> Result<(), CliError>,
    ) -> Result<Exit, CliError> {
        connect.expect_evidence();
        let evidence = command(&mut self).and_then(|()| connect.remaining_evidence());
        if let Ok(evidence) = &evidence {
            self.add_evidence(evidence);
        }
        let exit = self.finish();
        evidence.and(exit)
    }

    /// Like [`Output::show`].
    pub(crate) fn show<T: Serialize + ?Sized>(
        &mut self,
        kind: &'static str,
        data: &T,
        names: impl FnOnce() -> Vec<String>,
        table: impl Fn(bool, Style) -> Table,
    ) -> Result<(), CliError> {
        match self.output.prepare(kind, data, names, table)? {
            Rendered::Text(text) => self.print(&text),
            document => {
                self.document = Some(document);
                Ok(())
            }
        }
    }

    /// Like [`Output::show_pages`].
    pub(crate) fn show_pages<T: Serialize + ?Sized>(
        &mut self,
        kind: &'static str,
        data: &T,
        names: impl FnOnce() -> Vec<String>,
        page: impl FnOnce(bool) -> String,
        table: impl Fn(bool, Style) -> Table,
    ) -> Result<(), CliError> {
        if self.output.is_table() && !self.output.is_arranged() {
            return self.print(&page(self.output.is_wide()));
        }
        self.show(kind, data, names, table)
    }

    /// Prints text that belongs to a table.
    pub(crate) fn print(&self, text: &str) -> Result<(), CliError> {
        (self.print)(text)
    }

    /// Adds what the result lacks, because a request has failed.
    pub(crate) fn add_error(&mut self, part: Part, error: impl Into<CliError>) {
        let error: CliError = error.into();
        self.first_failure.get_or_insert(error.exit());
        self.shortfalls.push(error.into_shortfall(part));
    }

    /// Adds something that the result lacks.
    pub(crate) fn add(&mut self, shortfall: Shortfall) {
        if let Some(cause) = shortfall.cause.clone() {
            self.first_failure.get_or_insert(CliError::from(*cause).exit());
        }
        self.shortfalls.push(shortfall);
    }

    /// Returns the value of a read, and adds what it lacks.
    pub(crate) fn take<T>(&mut self, read: Partial<T>) -> T {
        let (value, shortfalls) = read.into_parts();
        shortfalls.into_iter().for_each(|shortfall| self.add(shortfall));
        value
    }

    /// Adds shortfalls, which are listed under a headline.
    pub(crate) fn add_all(&mut self, headline: &'static str, shortfalls: &[Shortfall]) {
        self.headline = Some(headline);
        self.shortfalls.extend_from_slice(shortfalls);
    }

    /// Adds the nodes that did not respond.
    pub(crate) fn add_evidence(&mut self, evidence: &Evidence) {
        for shortfall in evidence.shortfalls() {
            self.first_failure.get_or_insert(Exit::Unreachable);
            self.shortfalls.push(shortfall);
        }
    }

    /// Adds what ACLs hide from a verdict. `alternative` is what the user can do instead.
    pub(crate) fn add_hidden(&mut self, part: Part, fact: &str, alternative: &str) {
        let hint = format!("{alternative}, or pass an administrator's credentials with --command-config");
        self.shortfalls.push(Shortfall::new(part, fact, hint));
    }

    /// Notes what a listing leaves out although nothing has failed.
    pub(crate) fn note(&mut self, shortfall: Shortfall) {
        self.notes.push(shortfall);
    }

    /// Notes what ACLs hide from a listing.
    pub(crate) fn note_view(&mut self, view: Visibility) {
        self.notes.extend(view.gap().map(|fact| Shortfall::new(hidden_part(view), fact, "")));
    }

    /// Returns whether no shortfall was added so far.
    pub(crate) const fn is_complete(&self) -> bool {
        self.shortfalls.is_empty()
    }

    /// Says whether there is anything to show. If not, a failed request fails the whole command.
    pub(crate) const fn set_has_result(&mut self, has_result: bool) {
        self.has_result = has_result;
    }

    /// Prints the document and what the result lacks, and returns the exit code.
    pub(crate) fn finish(mut self) -> Result<Exit, CliError> {
        if let Some(document) = self.document.take() {
            self.print(&self.output.complete(document, &[&self.shortfalls[..], &self.notes[..]].concat())?)?;
        }
        self.notes.iter().for_each(|shortfall| note!("note: {}", line_for_err(&shortfall.fact)));
        match self.headline {
            Some(headline) => print_list(headline, &self.shortfalls),
            None => self.shortfalls.chunks(1).for_each(|one| print_error(CliError::failed(&one[0].fact), one)),
        }
        Ok(self.exit())
    }

    const fn exit(&self) -> Exit {
        match self.first_failure {
            _ if self.shortfalls.is_empty() => Exit::Done,
            Some(exit) if !self.has_result => exit,
            _ => Exit::Partly,
        }
    }
}

/// Returns the first part of a result that a partial view affects.
pub(crate) const fn hidden_part(view: Visibility) -> Part {
    match (view.all_topics, view.all_groups) {
        (false, _) => Part::Topics,
        (true, false) => Part::Groups,
        (true, true) => Part::Nodes,
    }
}

fn print_list(headline: &str, shortfalls: &[Shortfall]) {
    if !shortfalls.is_empty() {
        print_error(CliError::failed(headline).with_details(facts(shortfalls)), shortfalls);
    }
}

/// Prints an error with the distinct hints of its shortfalls.
fn print_error(error: CliError, shortfalls: &[Shortfall]) {
    error.print();
    let mut hints: Vec<&str> = Vec::new();
    for hint in shortfalls.iter().map(|shortfall| shortfall.hint.as_str()) {
        if !hint.is_empty() && !hints.contains(&hint) && hints.len() < MAX_HINTS {
            hints.push(hint);
        }
    }
    hints.iter().for_each(|hint| note!("hint: {}", line_for_err(hint)));
}

#[cfg(test)]
mod tests {
    use super::*;
    use logbus_client::ClientError;
    use logbus_model::ErrorCode;
    use logbus_ops::OpsError;

    fn refused(subject: &str) -> OpsError {
        ClientError::refused(subject, ErrorCode::GroupAuthorizationFailed, None).into()
    }

    #[test]
    fn exit_code_depends_on_the_error_and_on_partial_output() {
        let exit = |error: Option<OpsError>, has_result| {
            let mut reporter = Reporter::new(&Output::default());
            reporter.note(Shortfall::new(Part::Topics, "some are hidden", ""));
            error.into_iter().for_each(|error| reporter.add_error(Part::Groups, error));
            reporter.set_has_result(has_result);
            reporter.exit()
        };
        assert_eq!(exit(None, false), Exit::Done);
        assert_eq!(exit(Some(refused("group g")), true), Exit::Partly);
        assert_eq!(exit(Some(refused("group g")), false), Exit::Failed);
        assert_eq!(exit(Some(ClientError::Unreachable { tried: Vec::new() }.into()), false), Exit::Unreachable);
    }

    #[test]
    fn error_names_its_subject_once() {
        let message = |error: OpsError| CliError::from(error).about("group g").to_string();
        assert_eq!(message(refused("cannot describe group g")).matches("group g").count(), 1);
        let silent = ClientError::unreachable("h:1", "refused");
        assert_eq!(message(silent.into()), "group g: cannot reach h:1 (refused)");
    }
}
