//! `logbus undo`.

use serde::Serialize;

use crate::actions::{print_lines, print_notes};
use crate::connection::{ConnectionArgs, block_on};
use crate::error::{CliError, Exit};
use crate::output::{Output, print_out};
use crate::table::Table;
use logbus_actions::undo::{self, ClusterIdentity, Entry, Journal, Step};
use logbus_actions::{Context, Report};
use logbus_model::{SuggestedCommand, TimestampMs};

/// List the recent changes to a cluster, and revert one
#[derive(Debug, clap::Args)]
#[command(after_help = "\
The list has the changes that this user made from this machine, but not those of the Kafka-named tools.
A setting that has changed again since is left as it is, and so is a new topic that has received records.

Examples:
  logbus undo                  list the recent changes
  logbus undo last             preview the undo of the newest one
  logbus undo last --yes       revert it; a number from the list selects another")]
pub struct Args {
    /// Number of the change to revert, or `last`
    #[arg(value_name = "CHANGE", value_parser = parse_change)]
    change: Option<Selected>,
    /// Apply the undo; without this flag, only show it
    #[arg(short, long, alias = "execute", requires = "change")]
    yes: bool,
    /// Only show the undo (the default)
    #[arg(long, conflicts_with = "yes", requires = "change")]
    dry_run: bool,
    /// List at most this many changes
    #[arg(short = 'n', long, value_name = "N", default_value_t = 20, conflicts_with = "change")]
    limit: usize,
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
    warnings: Vec<String>,
    /// The reasons why parts of the change stay.
    left: Vec<String>,
}

impl Args {
    /// Runs the command.
    pub fn run(self) -> Result<Exit, CliError> {
        self.output.validate(&[(); 0], |_, _| self.table(&[]))?;
        // The undo is not recorded, so that repeating `undo last` does not repeat the mistake.
        let (context, journal) = (Context { journal: None, ..self.connect.context()? }, Journal::of_user());
        let (entries, unreadable) = journal.of_cluster(&block_on(ClusterIdentity::of(&context.cluster))??)?;
        let found = match self.change {
            Some(Selected::Id(id)) => entries.iter().find(|entry| entry.id == id),
            // An unreadable file may be the last change, and then another one would be reverted.
            Some(Selected::Last) | None => entries.first(),
        };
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
            (_, Some(entry)) => self.revert(&context, &journal, entry),
            (_, None) => Err(CliError::failed("there is no such change on this cluster")
                .with_hint("`logbus undo` lists the changes")),
        }
    }

    fn table(&self, rows: &[Row<'_>]) -> Table {
        let (mut table, now) = (Table::new(&[">ID", "WHEN", "UNDO", "CHANGE"]), TimestampMs::now().0);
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
        let rows = Vec::from_iter(entries.iter().take(self.limit).map(Row::of));
        let ids = || rows.iter().map(|row| row.id.to_string()).collect();
        self.output.show("changes-made", &rows, ids, |_, _| self.table(&rows))
    }

    fn revert(&self, context: &Context, journal: &Journal, entry: &Entry) -> Result<Exit, CliError> {
        let mut outcome = Outcome { id: entry.id, ..Outcome::default() };
        let subject = format!("change {} ({})", entry.id, entry.title);
        if entry.undone_ms.is_some() {
            self.show(&Report::unchanged(format!("{subject} was already undone")), &mut outcome)?;
            return self.finish(entry, &outcome).map(|()| Exit::Done);
        } else if !entry.is_revertible() {
            return Err(
                CliError::failed(format!("{subject} cannot be undone")).with_hint("`logbus undo` lists those that can")
            );
        }
        self.show(&Report::unchanged(format!("{subject}:")), &mut Outcome::default())?;
        let reversal = block_on(undo::plan(context, entry))??;
        // All parts are previewed first, so that an obstacle does not stop the undo halfway.
        let mut dialogs = Vec::new();
        for action in reversal.actions {
            let dialog = block_on(action.dialog(context))??;
            let is_needed = dialog.report.has_changes || dialog.report.blocked.is_some();
            let obstacle = dialog.obstacles().next().filter(|_| is_needed).cloned();
            match obstacle {
                Some(obstacle) if self.yes || !dialog.report.has_changes => return Err(obstacle.into()),
                _ => dialogs.push(dialog),
            }
        }
        let (mut exit, has_changes) = (Exit::Done, dialogs.iter().any(|dialog| dialog.report.has_changes));
        for dialog in dialogs {
            let report = match dialog.confirm.filter(|_| self.yes) {
                Some(confirm) => match block_on(confirm(context.clone()))? {
                    Err(error) if outcome.changed => {
                        CliError::from(error).print();
                        exit = Exit::Partly;
                        break;
                    }
                    report => Report { undo: None, ..report? },
                },
                None => dialog.report,
            };
            outcome.changed |= self.yes && report.has_changes;
            exit = exit.or(self.show(&report, &mut outcome)?);
        }
        if self.yes && exit == Exit::Done {
            journal.mark_undone(entry, reversal.left_steps)?;
        }
        outcome.left = reversal.left;
        outcome.left.iter().for_each(|reason| CliError::failed(reason).print());
        if has_changes && !self.yes && self.output.is_table() {
            let command = SuggestedCommand::new("undo").arg(entry.id).flag("--yes");
            print_out(&format!("Nothing was changed: run `{}`.\n", crate::follow_up::with_options(command)))?;
        } else if !has_changes && outcome.left.is_empty() {
            self.show(&Report::unchanged("the cluster already is as it was before"), &mut outcome)?;
        }
        self.finish(entry, &outcome)?;
        Ok(if outcome.left.is_empty() { exit } else { exit.or(if has_changes { Exit::Partly } else { Exit::Failed }) })
    }

    fn show(&self, report: &Report, outcome: &mut Outcome) -> Result<Exit, CliError> {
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
