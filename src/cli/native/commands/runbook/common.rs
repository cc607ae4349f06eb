//! The options, the output and the exit code that all runbooks share.

use std::time::Duration;

use crate::connection::{ConnectionArgs, block_on};
use crate::display;
use crate::error::{CliError, Exit};
use crate::output::{Output, print_out};
use crate::table::Table;
use logbus_cli_common::interrupt::Interrupt;
use logbus_model::visible_line;
use logbus_runbooks::hook::Hook;
use logbus_runbooks::runbook::{Line, Outcome, Report, Run, Runbook};

const COLUMNS: [&str; 2] = ["KIND", "TEXT"];

#[derive(Debug, clap::Args)]
pub(crate) struct Common {
    /// Run the steps; without this flag, only show them
    #[arg(short = 'y', long, alias = "yes")]
    execute: bool,
    /// Only show the steps (the default)
    #[arg(long, conflicts_with = "execute")]
    dry_run: bool,
    /// Limit for each of your commands and each wait; --timeout limits only single requests here
    #[arg(long, value_name = "TIME", default_value = "5m", value_parser = display::parse_duration)]
    step_timeout: Duration,
    #[command(flatten)]
    pub(super) connect: ConnectionArgs,
    #[command(flatten)]
    output: Output,
}

impl Common {
    pub(crate) fn run(&self, runbook: &impl Runbook) -> Result<Exit, CliError> {
        self.output.validate(&(), |_, _| Table::new(&COLUMNS))?;
        let context = self.connect.context()?;
        // A failed write must not end the runbook between two steps. The last line fails too, and reports it.
        let mut on_line = |line: &Line| drop(self.print(line.kind.name(), &line.text));
        crate::change::note_run(!self.execute);
        let run = Run::new(context, self.execute, self.step_timeout, &mut on_line);
        let interrupt = Interrupt::listen()?;
        self.finish(block_on(run.follow(runbook, async { _ = interrupt.wait().await }))?)
    }

    fn prints_lines(&self) -> bool {
        self.output.is_table() && !self.output.is_arranged()
    }

    fn print(&self, kind: &str, text: &str) -> Result<(), CliError> {
        // Control characters are escaped even in a pipe, so that a name cannot forge a result.
        let text = crate::follow_up::complete(&format!("{kind}: {}", visible_line(text)));

        let written = if self.prints_lines() { print_out(&format!("{text}\n")) } else { Ok(()) };
        let is_printed = self.prints_lines() && written.is_ok() && !crate::watch::is_out_closed();
        if !is_printed && self.execute {
            note!("{text}");
        }
        written
    }

    fn finish(&self, report: Report) -> Result<Exit, CliError> {
        let outcome = report.conclusion.outcome;
        let summary = &report.conclusion.summary;
        if !self.prints_lines() {
            let ids = || report.findings.iter().map(|finding| finding.id.to_string()).collect();
            self.output.show("runbook", &report, ids, |_, _| table(&report))?;
        } else if outcome != Outcome::Failed {
            let hint = if outcome == Outcome::Preview { "; add --execute to run these steps" } else { "" };
            self.print(outcome.name(), &format!("{summary}{hint}"))?;
        }

        match report.conclusion.error {
            Some(error) => Err((*error).into()),
            None if outcome.is_success() => Ok(Exit::Done),
            None if report.changed => Ok(Exit::Partly),
            None => Ok(Exit::ConditionFails),
        }
    }
}

fn table(Report { lines, conclusion, .. }: &Report) -> Table {
    let mut table = Table::new(&COLUMNS);
    for line in lines {
        table.row([line.kind.name().to_owned(), line.text.clone()]);
    }
    table.row([conclusion.outcome.name().to_owned(), conclusion.summary.clone()]);
    table
}

pub(crate) fn parse_hook(command: &str) -> Result<Hook, &'static str> {
    if command.trim().is_empty() { Err("the command is empty") } else { Ok(Hook::new(command)) }
}
