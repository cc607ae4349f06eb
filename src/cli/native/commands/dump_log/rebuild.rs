//! `--rebuild-indexes`: verifies indexes against their log segments and rebuilds them.

use std::io::Write;
use std::path::PathBuf;

use super::ShowError;
use crate::output::Output;
use crate::style::Style;
use crate::table::Table;
use logbus_cli_common::dump_json::partition_of;
use logbus_model::plural;
use logbus_offline::dump::{cores, in_order, segments};
use logbus_offline::reindex::{Index, lock, reindex};
use logbus_record_io::dump_log::progress::Progress;

/// Verifies the indexes of `partitions`, and rebuilds missing or incorrect ones unless `dry_run` is set.
pub(super) fn run(
    partitions: &[PathBuf],
    interval: u32,
    dry_run: bool,
    output: &Output,
    progress: &Progress,
    out: &mut dyn Write,
    err: &mut dyn Write,
) -> Result<(), ShowError> {
    let _locks = lock(partitions).map_err(|error| ShowError::Message(error.to_string()))?;
    let mut rows: Vec<Index> = Vec::new();
    let mut failed = Vec::new();
    in_order(
        partitions,
        cores(),
        |partition, put| {
            let bytes =
                segments(partition).map_or(0, |logs| logs.iter().map(|(log, _)| super::bytes_to_read(log)).sum());
            let mut file_progress = progress.file(bytes);
            put(reindex(partition, interval, dry_run, &mut |position| file_progress.set_position(position)));
        },
        |partition, done| {
            match done {
                Ok(found) => rows.extend(found),
                Err(error) => failed.push(format!("{}: {error}", partition_of(&partition.join("_")))),
            }
            true
        },
    );
    write(&rows, output, out)?;
    let bad = rows.iter().filter(|row| row.state != "ok").count();
    if output.is_table() {
        match (bad, dry_run) {
            (0, _) => writeln!(err, "nothing to rebuild: all indexes match their log segments")?,
            (bad, true) => writeln!(
                err,
                "would rebuild {}. Nothing was changed: leave out --dry-run to rebuild",
                plural(bad, "index")
            )?,
            (bad, false) => writeln!(err, "rebuilt {}", plural(bad, "index"))?,
        }
    }
    match failed.is_empty() {
        true => Ok(()),
        false => Err(ShowError::Message(failed.join("; "))),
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
        if let Some(at) = row.torn_at {
            state.push_str(&format!(" (the log is torn at position {})", style.grouped(super::segments::signed(at))));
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
