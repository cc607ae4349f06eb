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
        let _locks = lock(&dirs).map_err(|error| {
            CliError::failed(error.to_string()).with_hint(match error {
                ReindexError::Locked(_) => "stop the broker first: a running broker maintains its own indexes",
                ReindexError::Log(_) => {
                    "run the command as the broker's user; without this option, it only checks the indexes"
                }
            })
        })?;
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
                        let is_left = |problem: &Problem| {
                            !matches!(problem.kind, ProblemKind::MissingIndex | ProblemKind::WrongIndex)
                                || repair.indexes.iter().any(|index| {
                                    index.file == problem.file && !index.rebuilt && index.state != "unknown"
                                })
                        };
                        problems.extend(repair.report.problems.into_iter().filter(is_left));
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
        let unknown = rows.iter().filter(|row| row.state == "unknown").count();
        if let Some(reason) = rows.iter().find(|row| row.state == "unknown").and_then(|row| row.reason.as_ref()) {
            failures.push(format!("{} can be neither verified nor rebuilt: {reason}", plural(unknown, "index")));
        }
        let count = rows.iter().filter(|row| !matches!(row.state, "ok" | "unknown")).count();
        match (count, args.dry_run) {
            _ if !args.output.is_table() => {}
            (0, _) if failures.is_empty() => {
                writeln!(self.err, "nothing to rebuild: all indexes match their log segments")?
            }
            (0, _) => {}
            (_, true) => writeln!(
                self.err,
                "would rebuild {}. Nothing was changed: leave out --dry-run to rebuild",
                plural(count, "index")
            )?,
            (_, false) => writeln!(self.err, "rebuilt {}", plural(count, "index"))?,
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
