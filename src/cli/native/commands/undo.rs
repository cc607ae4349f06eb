//! `logbus undo`.

pub(super) mod rules;

use serde::Serialize;

use crate::actions::{Actions, print_lines, print_notes, print_warnings};
use crate::commands::partitions::execute::ExecuteArgs;
use crate::confirm;
use crate::connection::{ConnectionArgs, block_on};
use crate::error::{CliError, Exit};
use crate::output::{Output, print_out};
use crate::table::Table;
use logbus_actions::journal::{ClusterIdentity, Entry, Journal, Step, preview_command};
use logbus_actions::partitions::Goal;
use logbus_actions::undo::{self, LaterChanges, Reversal};
use logbus_actions::{AnyAction, Consent, Context, Mode, Report};
use logbus_model::{TimestampMs, Warning};
use logbus_reassignment::AtEnd;

/// List the recent changes to a cluster, and revert one
#[derive(Debug, clap::Args)]
#[command(after_help = "\
The list has the changes that this user made from this machine, but not those of the Kafka-named tools.
Whatever has changed again since is left as it is, and so is a new topic that has received records.
Offsets that have only moved forward are reverted with a warning, because consumers move them after every reset.
An undo that deletes records asks first on a terminal. A script needs --yes for it, and its number instead of `last`.
Undos and the reads of `consume --group` into a pipe are listed too, but only their number selects them.

Examples:
  logbus undo                  list the recent changes
  logbus undo last             preview the undo of the newest one
  logbus undo 7 --execute      revert change 7")]
pub(crate) struct Args {
    /// Number of the change to revert, or `last`
    #[arg(value_name = "CHANGE", value_parser = parse_change)]
    change: Option<Selected>,
    /// Apply the undo; without this flag, only show it
    #[arg(long, requires = "change")]
    execute: bool,
    /// Like --execute, and also confirm an undo that deletes records
    #[arg(short, long, requires = "change")]
    yes: bool,
    /// Only show the undo (the default)
    #[arg(long, conflicts_with_all = ["execute", "yes"], requires = "change")]
    dry_run: bool,
    /// Also revert what has changed again since, such as offsets that were moved back
    #[arg(long, requires = "change")]
    force: bool,
    /// List at most this many changes
    #[arg(short = 'n', long, value_name = "N", default_value_t = 20, conflicts_with = "change")]
    limit: usize,
    #[command(flatten)]
    reassignment: ExecuteArgs,
    #[command(flatten)]
    connect: ConnectionArgs,
    #[command(flatten)]
    output: Output,
}

#[derive(Clone, Copy, Debug)]
enum Selected {
    Last,
    Id(u64),
}

fn parse_change(text: &str) -> Result<Selected, String> {
    let id =
        || text.parse().map(Selected::Id).map_err(|_| "expected a number from `logbus undo`, or `last`".to_owned());
    if text == "last" { Ok(Selected::Last) } else { id() }
}

/// A change in the output.
#[derive(Serialize)]
struct Row<'a> {
    id: u64,
    time_ms: i64,
    change: &'a str,
    /// `possible`, `partial`, `impossible` or `done`.
    undo: &'static str,
}

impl<'a> Row<'a> {
    fn of(entry: &'a Entry) -> Row<'a> {
        let undo = match entry.steps.iter().any(|step| matches!(step, Step::Irreversible { .. })) {
            _ if entry.undone_ms.is_some() => "done",
            _ if !entry.is_revertible() => "impossible",
            true => "partial",
            false => "possible",
        };
        Row { id: entry.id, time_ms: entry.time_ms, change: &entry.title, undo }
    }
}

/// The result of an undo or its preview.
#[derive(Default, Serialize)]
struct Outcome {
    id: u64,
    /// Whether the cluster was changed.
    changed: bool,
    effects: Vec<String>,
    warnings: Vec<Warning>,
    /// The reasons why parts of the change stay.
    left: Vec<String>,
    /// Whether it has, or would have, anything to change.
    #[serde(skip)]
    has_changes: bool,
    /// Whether it deletes, or would delete, records.
    #[serde(skip)]
    deletes_records: bool,
    /// The number of the undo itself.
    #[serde(skip_serializing_if = "Option::is_none")]
    recorded_as: Option<u64>,
}

impl Args {
    /// Runs the command.
    pub fn run(mut self) -> Result<Exit, CliError> {
        self.execute |= self.yes;
        self.output.validate(&[(); 0], |_, _| self.table(&[]))?;
        let context = self.connect.context()?;
        let journal = rules::journal(&context)?;
        let (entries, unreadable) = journal.of_cluster(&block_on(ClusterIdentity::of(&context.cluster))??)?;
        let found = match self.change {
            Some(Selected::Id(id)) => entries.iter().find(|entry| entry.id == id),
            // Repeating `undo last` must not repeat the mistake, and a scheduled job may have read since.
            Some(Selected::Last) | None => entries.iter().find(|entry| !entry.is_undo && !entry.is_read()),
        };
        let is_skipped = |entry: &&Entry| entry.is_read() && entry.undone_ms.is_none() && self.selects_last();
        if let Some(read) = entries.iter().take_while(|entry| Some(*entry) != found).find(is_skipped) {
            note!("note: `last` skips reads into a pipe; `{}` selects the newest", preview_command(read.id));
        }

        // An unreadable file may be the last change, and then another one would be reverted.
        let hidden = unreadable.iter().filter(|(id, _)| match self.change {
            Some(Selected::Id(selected)) => *id == selected,
            Some(Selected::Last) => found.is_none_or(|entry| *id > entry.id),
            None => true,
        });
        let hidden =
            Vec::from_iter(hidden.map(|(_, error)| CliError::from(error.clone()).with_hint("remove the file")));
        hidden.iter().for_each(CliError::print);
        match (self.change, found) {
            (None, _) => self.list(&entries).map(|()| if hidden.is_empty() { Exit::Done } else { Exit::Partly }),
            _ if !hidden.is_empty() => Ok(Exit::Failed),
            (_, Some(entry)) => {
                self.revert(&Context { journal: Some(journal.undoing(entry)), ..context }, &journal, entry)
            }
            (_, None) => Err(rules::unknown_change()),
        }
    }

    fn table(&self, rows: &[Row<'_>]) -> Table {
        let mut table = Table::new(&[">ID", "WHEN", "UNDO", "CHANGE"]);
        let now = TimestampMs::now().0;
        let style = if self.output.is_table() { crate::style::Style::Human } else { crate::style::Style::Exact };
        for row in rows {
            table.row([row.id.to_string(), style.ago(row.time_ms, now), row.undo.to_owned(), row.change.to_owned()]);
        }
        table
    }

    fn list(&self, entries: &[Entry]) -> Result<(), CliError> {
        if entries.is_empty() && self.output.is_table() {
            return print_out("No change to this cluster was made from this machine.\n");
        }

        // Scheduled reads must not crowd out the other changes.
        let mut reads = 0;
        let listed = entries.iter().filter(|entry| {
            reads += usize::from(entry.is_read());
            !entry.is_read() || reads <= self.limit.div_ceil(4)
        });
        let rows = Vec::from_iter(listed.take(self.limit).map(Row::of));
        let ids = || rows.iter().map(|row| row.id.to_string()).collect();
        self.output.show("changes-made", &rows, ids, |_, _| self.table(&rows))
    }

    fn revert(&self, context: &Context, journal: &Journal, entry: &Entry) -> Result<Exit, CliError> {
        crate::change::note_run(!self.execute);
        let mut outcome = Outcome { id: entry.id, ..Outcome::default() };
        let subject = rules::subject(entry);
        if entry.undone_ms.is_some() {
            self.show(&Report::unchanged(format!("{subject} was already undone")), &mut outcome)?;
            return self.finish(entry, &outcome).map(|()| Exit::Done);
        } else if !entry.is_revertible() {
            return Err(rules::irreversible(entry));
        }
        self.show(&Report::unchanged(format!("{subject}:")), &mut Outcome::default())?;
        let later_changes = if self.force { LaterChanges::Overwrite } else { LaterChanges::Keep };
        let reversal = block_on(undo::plan(context, entry, later_changes))??;
        let warnings = rules::warnings(&reversal);
        let Reversal { actions, unused_topics, replicas, changed_since, impossible, left_steps, .. } = reversal;
        self.show(&Report { warnings, ..Report::default() }, &mut outcome)?;
        let may_be_cancelled = replicas.is_some() && !self.reassignment.waits();
        let exit = match replicas {
            Some(goal) => self.move_replicas(context, goal, &mut outcome)?,
            None => self.run_actions(context, actions, unused_topics, &mut outcome)?,
        };
        if self.execute && exit == Exit::Done && !may_be_cancelled {
            journal.mark_undone(entry, left_steps)?;
        }
        impossible.iter().for_each(|reason| CliError::failed(reason).print());
        for fact in &changed_since {
            CliError::failed(fact).with_hint("this part is left as it is; --force reverts it too").print();
        }
        outcome.left = [impossible, changed_since].concat();
        if outcome.has_changes && !self.execute && self.output.is_table() {
            let needs_number = outcome.deletes_records && self.selects_last();
            let number = if needs_number { format!("replace `last` with {}, and ", entry.id) } else { String::new() };
            let flag = if outcome.deletes_records && !confirm::is_interactive() { "--yes" } else { "--execute" };
            print_out(&format!("Nothing was changed: {number}add {flag} to apply.\n"))?;
        } else if !outcome.has_changes && outcome.left.is_empty() {
            self.show(&Report::unchanged("the cluster already is as it was before"), &mut outcome)?;
        }
        self.finish(entry, &outcome)?;
        Ok(match (outcome.left.is_empty(), outcome.has_changes) {
            (true, _) => exit,
            (false, true) => exit.or(Exit::Partly),
            (false, false) => Exit::Failed,
        })
    }

    const fn selects_last(&self) -> bool {
        matches!(self.change, Some(Selected::Last))
    }

    /// Warns that the undo of change `id` deletes records, and fails unless the user has chosen that.
    fn confirm_deletion(&self, id: u64, previews: &[&Report]) -> Result<Consent, CliError> {
        if !self.yes && confirm::is_interactive() {
            previews.iter().copied().for_each(confirm::show);
            return confirm::ask(&format!("Undo change {id}?"));
        }
        previews.iter().copied().for_each(print_warnings);
        // The user may mean a later change that is not listed, such as one of a Kafka-named tool.
        if self.selects_last() {
            let message =
                format!("change {id} was not undone, because `last` cannot select an undo that deletes records");
            let hint = format!("if you mean this change, use its number: `{}`", preview_command(id));
            return Err(CliError::failed(message).with_hint(hint));
        }
        // Every undo needs --execute, so that flag does not say that the user knows of the loss.
        if !self.yes {
            let error = CliError::failed(format!("change {id} was not undone, because that deletes records"));
            return Err(error.with_hint("add --yes to confirm it"));
        }
        Ok(Consent::Given)
    }

    fn run_actions(
        &self,
        context: &Context,
        actions: Vec<Box<dyn AnyAction>>,
        unused_topics: Option<Box<dyn AnyAction>>,
        outcome: &mut Outcome,
    ) -> Result<Exit, CliError> {
        let dialogs = block_on(rules::preview(context, actions, self.execute))??;
        let of_unused_topics = block_on(rules::preview(context, Vec::from_iter(unused_topics), self.execute))??;

        let deleting = Vec::from_iter(dialogs.iter().map(|dialog| &dialog.report).filter(|r| r.deletes_records()));
        outcome.deletes_records = !deleting.is_empty();
        let mut consent = Consent::from_flag(self.execute && !outcome.deletes_records);
        let mut shown = Vec::new();
        if self.execute && outcome.deletes_records {
            consent = self.confirm_deletion(outcome.id, &deleting)?;
            shown.extend(deleting.iter().flat_map(|report| report.warnings.clone()));
            outcome.warnings.extend(shown.clone());
        }

        let mut exit = Exit::Done;
        for dialog in dialogs.into_iter().chain(of_unused_topics) {
            let mut report = match dialog.confirm.filter(|_| self.execute) {
                Some(confirm) => match block_on(confirm(context.clone(), consent))? {
                    Err(error) if outcome.changed => {
                        CliError::from(error).print();
                        return Ok(Exit::Partly);
                    }
                    report => report?,
                },
                None => dialog.report,
            };
            report.warnings.retain(|warning| !shown.contains(warning));
            // `logbus undo` lists the undo, and nobody needs a hint after each of its parts.
            outcome.recorded_as = report.journal_id.or(outcome.recorded_as);
            exit = exit.or(self.show(&Report { undo: None, journal_id: None, ..report }, outcome)?);
        }
        Ok(exit)
    }

    /// Runs the reassignment as the forward one did: throttled, in batches, and to its end.
    fn move_replicas(&self, context: &Context, goal: Goal, outcome: &mut Outcome) -> Result<Exit, CliError> {
        let action = self.reassignment.action(goal);
        let (report, started) = confirm::act(context, action, Mode::preview_unless(self.execute))?;
        if !self.execute {
            return self.show(&report, outcome);
        }
        (outcome.has_changes, outcome.changed) = (report.has_changes, report.has_changes);
        outcome.effects.extend(report.lines.iter().cloned());
        outcome.warnings.extend(report.warnings.iter().cloned());
        outcome.recorded_as = report.journal_id;
        let mut actions = Actions::unchecked(&self.output, "move", "partition", false);
        Ok(self.reassignment.follow(&self.connect, &report, started, AtEnd::Close, &mut actions)?.exit)
    }

    fn show(&self, report: &Report, outcome: &mut Outcome) -> Result<Exit, CliError> {
        outcome.has_changes |= report.has_changes;
        outcome.changed |= self.execute && report.has_changes;
        outcome.effects.extend(report.lines.iter().cloned());
        outcome.warnings.extend(report.warnings.iter().cloned());
        if self.output.is_table() {
            print_lines(report, None)?;
            if let Some(table) = report.table.as_ref().filter(|_| report.has_changes) {
                print_out(&table.render())?;
            }
        }
        Ok(print_notes(report))
    }

    fn finish(&self, entry: &Entry, outcome: &Outcome) -> Result<(), CliError> {
        if self.output.is_table() {
            return Ok(());
        }
        self.output.show("undo", outcome, || vec![entry.id.to_string()], |_, _| self.table(&[Row::of(entry)]))
    }
}
