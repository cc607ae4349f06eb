//! `--rebuild-indexes`: verifies indexes against their log segments and rebuilds them.

use std::io::Write;
use std::path::PathBuf;

use super::paths::{Segments, bytes_of};
use super::{Run, ShowError};
use crate::error::CliError;
use crate::output::Output;
use crate::style::Style;
use crate::table::Table;
use logbus_cli_common::terminal::line_for_err;
use logbus_log::check::{Problem, ProblemKind};
use logbus_model::plural;
use logbus_offline::dump::{cores, in_order};
use logbus_offline::reindex::{Index, ReindexError, lock, repair};

impl Run<'_> {
    /// Verifies the indexes of these segments, and rebuilds missing or incorrect ones unless this is a dry run.
    pub(super) fn rebuild(&mut self, all: &[Segments]) -> Result<(), ShowError> {
        let args = self.args;
        let progress = self.progress;
        let dirs: Vec<PathBuf> = all.iter().map(|segments| segments.replica.dir.clone()).collect();
        let _locks = lock(&dirs).map_err(|error| lock_error(&error))?;

        let mut rows = Vec::new();
        let mut problems = Vec::new();
        let mut set_aside = Vec::new();
        let mut failures = Vec::new();
        in_order(
            all,
            cores(),
            |Segments { replica, range }, put| {
                let mut bar = progress.file(bytes_of(replica));
                let on_progress = &mut |position| bar.set_position(position);
                put(repair(replica, range.clone(), args.index_interval_bytes, args.dry_run, on_progress));
            },
            |_, done| {
                match done {
                    Ok(repair) => {
                        let found = repair.report.problems.into_iter();
                        problems.extend(found.filter(|problem| remains(problem, &repair.indexes)));
                        rows.extend(repair.indexes);
                        set_aside.extend(repair.set_aside);
                    }
                    Err(error) => failures.push(error.to_string()),
                }
                true
            },
        );

        write(&rows, &args.output, self.out)?;
        self.damage.report(&problems, false, self.out, self.err)?;

        let unknown: Vec<&Index> = rows.iter().filter(|row| row.state == "unknown").collect();
        if let Some(reason) = unknown.first().and_then(|row| row.reason.as_ref()) {
            failures.push(format!("{} can be neither verified nor rebuilt: {reason}", plural(unknown.len(), "index")));
        }

        if args.output.is_table() {
            let count = rows.iter().filter(|row| !matches!(row.state, "ok" | "unknown")).count();
            let indexes = plural(count, "index");
            if count > 0 && args.dry_run {
                writeln!(self.err, "would rebuild {indexes}. Nothing was changed: leave out --dry-run to rebuild")?;
            } else if count > 0 {
                writeln!(self.err, "rebuilt {indexes}")?;
            } else if failures.is_empty() {
                writeln!(self.err, "nothing to rebuild: all indexes match their log segments")?;
            }
        }
        for dir in set_aside {
            writeln!(self.err, "note: the old indexes are set aside in {}", line_for_err(&dir.display().to_string()))?;
        }

        for failure in &failures {
            writeln!(self.err, "error: {}", line_for_err(failure))?;
            writeln!(
                self.err,
                "hint: these indexes are unchanged; docs/runbooks/corrupt-partition.md has the next steps"
            )?;
        }
        self.damage.has_failed |= !failures.is_empty();
        Ok(())
    }
}

fn lock_error(error: &ReindexError) -> CliError {
    let hint = match error {
        ReindexError::Locked(_) => "stop the broker first: a running broker maintains its own indexes",
        ReindexError::Log(_) => "run the command as the broker's user; without this option, it only checks the indexes",
    };
    CliError::failed(error.to_string()).with_hint(hint)
}

/// Returns whether a problem still needs to be reported. An index that cannot be verified has an error of its own.
fn remains(problem: &Problem, indexes: &[Index]) -> bool {
    let is_in_index = matches!(problem.kind, ProblemKind::MissingIndex | ProblemKind::WrongIndex);
    !is_in_index || indexes.iter().any(|index| index.file == problem.file && !index.rebuilt && index.state != "unknown")
}

/// Prints one row for each index.
pub(super) fn write(rows: &[Index], output: &Output, out: &mut dyn Write) -> Result<(), ShowError> {
    let names = || rows.iter().filter(|row| row.state != "ok").map(|row| row.file.display().to_string()).collect();
    let text = output.render("indexes", rows, names, |_, style| table(rows, style))?;
    out.write_all(text.as_bytes())?;
    Ok(out.flush()?)
}

fn table(rows: &[Index], style: Style) -> Table {
    let mut table = Table::new(&["PARTITION", "SEGMENT", "INDEX", ">FOUND", ">ENTRIES", "STATE", "DONE"]);
    for row in rows {
        let grouped = |n: usize| style.grouped(i64::try_from(n).unwrap_or(i64::MAX));
        let mut state = row.state.to_owned();
        if let Some(reason) = &row.reason {
            state.push_str(&format!(": {reason}"));
        }
        let done = if row.rebuilt { "rebuilt" } else { "" };
        table.row([
            row.partition.clone(),
            format!("{:020}", row.segment),
            row.index.to_owned(),
            grouped(row.found),
            grouped(row.entries),
            state,
            done.to_owned(),
        ]);
    }
    table
}
