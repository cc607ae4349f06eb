//! Prints the segments of partition directories as a table.

use std::io::Write;
use std::path::PathBuf;

use serde::Serialize;

use super::ShowError;
use crate::display;
use crate::output::Output;
use crate::style::Style;
use crate::table::Table;
use logbus_cli_common::dump_json::partition_of;
use logbus_model::SuggestedCommand;
use logbus_offline::dump::{DumpError, Fault, SegmentSummary, cores, in_order, segments};
use logbus_record_io::dump_log::progress::Progress;

#[derive(Serialize)]
struct Row {
    partition: String,
    file: PathBuf,
    #[serde(flatten)]
    summary: SegmentSummary,
}

/// Prints the segments of `partitions`. If one is damaged, prints a command to inspect it on stderr.
pub(super) fn table(
    partitions: &[PathBuf],
    output: &Output,
    progress: &Progress,
    out: &mut dyn Write,
    err: &mut dyn Write,
) -> Result<(), ShowError> {
    let mut logs = Vec::new();
    for directory in partitions {
        logs.extend(segments(directory)?);
    }
    let mut rows: Vec<Row> = Vec::with_capacity(logs.len());
    let mut failed: Option<DumpError> = None;
    in_order(
        &logs,
        cores(),
        |(path, base), put| {
            let mut file_progress = progress.file(super::bytes_to_read(path));
            put(SegmentSummary::read(path, *base, &mut |position| file_progress.set_position(position)));
        },
        |(path, _), read| match read {
            Ok(summary) => {
                rows.push(Row { partition: partition_of(path), file: path.clone(), summary });
                true
            }
            Err(error) => {
                failed = Some(error);
                false
            }
        },
    );
    if let Some(error) = failed {
        return Err(error.into());
    }
    let is_several = partitions.len() > 1;
    let names = || rows.iter().map(|row| row.file.display().to_string()).collect();
    let text =
        output.render("segments", &rows, names, |wide, style| segment_table(&rows, is_several || wide, style))?;
    out.write_all(text.as_bytes())?;
    if let Some(damaged) = rows.iter().find(|row| row.summary.fault.is_some()).filter(|_| output.is_table()) {
        out.flush()?;
        let summary = &damaged.summary;
        let from = summary.last_offset.unwrap_or(summary.base_offset).saturating_sub(10).max(summary.base_offset);
        let dump = SuggestedCommand::new("dump-log").arg(damaged.file.display());
        writeln!(err, "next: {}", dump.flag("--print-data-log").option("--from-offset", from))?;
    }
    Ok(())
}

fn segment_table(rows: &[Row], with_partition: bool, style: Style) -> Table {
    let mut columns = vec!["SEGMENT", ">RECORDS", ">BATCHES", ">SIZE", "FIRST", "LAST", "CODEC", "STATE"];
    if with_partition {
        columns.insert(0, "PARTITION");
    }
    let mut table = Table::new(&columns);
    for row in rows {
        let partition = with_partition.then(|| row.partition.clone());
        table.row(partition.into_iter().chain(cells(&row.summary, style)));
    }
    table
}

fn cells(summary: &SegmentSummary, style: Style) -> [String; 8] {
    let time = |at: Option<i64>| display::or_empty(at, |ms| style.time(ms));
    let grouped = |number: u64| style.grouped(signed(number));
    let codecs: Vec<&str> = summary.codecs.iter().copied().collect();
    [
        format!("{:020}", summary.base_offset),
        grouped(summary.records),
        grouped(summary.batches),
        style.size(signed(summary.bytes)),
        time(summary.first_timestamp),
        time(summary.last_timestamp),
        codecs.join(","),
        state(summary, style),
    ]
}

pub(super) fn signed(number: u64) -> i64 {
    i64::try_from(number).unwrap_or(i64::MAX)
}

pub(super) fn state(summary: &SegmentSummary, style: Style) -> String {
    let grouped = |number: &u64| style.grouped(signed(*number));
    match (&summary.fault, summary.last_offset) {
        (None, _) => "ok".to_owned(),
        (Some(Fault::TornTail { bytes }), Some(last)) => {
            format!("torn tail: {} bytes after offset {last}", grouped(bytes))
        }
        (Some(Fault::TornTail { bytes }), None) => format!("torn tail: {} bytes and no batch", grouped(bytes)),
        (Some(Fault::BadChecksum { offset, position }), _) => {
            format!("bad checksum: batch at offset {offset}, position {position}")
        }
        (Some(Fault::OutOfOrder { offset, position }), _) => {
            format!("out of order: batch at offset {offset}, position {position}")
        }
        (Some(Fault::Unreadable { position, reason }), _) => format!("unreadable at position {position}: {reason}"),
    }
}
