//! `--summary`: the producers that wrote to a partition, and the outcomes of their transactions.

use std::io::Write;
use std::path::PathBuf;

use clap::ValueEnum;
use serde::Serialize;

use super::ShowError;
use super::segments::signed;
use crate::display;
use crate::output::Output;
use crate::style::Style;
use crate::table::Table;
use logbus_cli_common::dump_json::partition_of;
use logbus_model::SortRows as _;
use logbus_offline::dump::{
    Activity, DumpError, Filter, ProducerActivity, TransactionActivity, TransactionEnd, cores, in_order,
};
use logbus_record_io::dump_log::progress::Progress;

/// Kind of summary.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum Summary {
    /// One row per producer ID
    Producers,
    /// One row per transaction, open transactions first
    Transactions,
}

#[derive(Serialize)]
struct PartitionRow<T> {
    partition: String,
    #[serde(flatten)]
    row: T,
}

/// Prints a summary of each partition's segments.
pub(super) fn print(
    summary: Summary,
    partitions: &[Vec<PathBuf>],
    filter: &Filter,
    output: &Output,
    progress: &Progress,
    out: &mut dyn Write,
) -> Result<(), ShowError> {
    let mut read = Vec::new();
    let mut failed = None;
    in_order(
        partitions,
        cores(),
        |logs, put| {
            let mut activity = Activity::default();
            let all = logs.iter().try_for_each(|path| {
                let mut file_progress = progress.file(super::bytes_to_read(path));
                activity.read(path, filter, &mut |position| file_progress.set_position(position))
            });
            put(all.map(|()| activity));
        },
        |logs, activity: Result<Activity, DumpError>| {
            let partition = logs.first().map(|log| partition_of(log)).unwrap_or_default();
            match activity {
                Ok(activity) => read.push((partition, activity)),
                Err(error) => failed = Some(ShowError::Message(format!("{partition}: {error}"))),
            }
            failed.is_none()
        },
    );
    if let Some(error) = failed {
        return Err(error);
    }
    write(summary, read, output, out)
}

/// Prints the activity that was read from each of the named partitions.
pub(super) fn write(
    summary: Summary,
    read: Vec<(String, Activity)>,
    output: &Output,
    out: &mut dyn Write,
) -> Result<(), ShowError> {
    let several = read.len() > 1;
    let text = match summary {
        Summary::Producers => {
            let rows = rows(read, Activity::producers, |p| (p.open_since.is_none(), 0));
            let names = || rows.iter().map(|row| row.row.producer_id.to_string()).collect();
            output.render("producers", &rows, names, |wide, style| producers(&rows, several || wide, wide, style))?
        }
        Summary::Transactions => {
            let rows = rows(read, Activity::transactions, |t| (t.state != TransactionEnd::Open, 0));
            let name =
                |t: &TransactionActivity| format!("{}@{}", t.producer_id, t.first_offset.unwrap_or(t.last_offset));
            let names = || rows.iter().map(|row| name(&row.row)).collect();
            output
                .render("transactions", &rows, names, |wide, style| transactions(&rows, several || wide, wide, style))?
        }
    };
    Ok(out.write_all(text.as_bytes())?)
}

/// Returns the rows of all partitions, with open transactions first.
fn rows<T>(
    read: Vec<(String, Activity)>,
    extract: impl Fn(Activity) -> Vec<T>,
    order: impl Fn(&T) -> (bool, i64),
) -> Vec<PartitionRow<T>> {
    let mut rows = Vec::new();
    for (partition, activity) in read {
        rows.extend(extract(activity).into_iter().map(|row| PartitionRow { partition: partition.clone(), row }));
    }
    // The sort is stable, which keeps the order within a partition.
    rows.sort_rows_by_key(|row| order(&row.row));
    rows
}

fn build_table<T>(
    columns: &[&str],
    rows: &[PartitionRow<T>],
    with_partition: bool,
    cells: impl Fn(&T) -> Vec<String>,
) -> Table {
    let mut table = Table::new(
        &with_partition.then_some("PARTITION").into_iter().chain(columns.iter().copied()).collect::<Vec<_>>(),
    );
    for row in rows {
        table.row(with_partition.then(|| row.partition.clone()).into_iter().chain(cells(&row.row)));
    }
    table
}

fn time(ms: i64, style: Style) -> String {
    display::or_empty((ms >= 0).then_some(ms), |ms| style.time(ms))
}

fn producers(rows: &[PartitionRow<ProducerActivity>], with_partition: bool, wide: bool, style: Style) -> Table {
    let mut columns = vec![
        ">PRODUCER",
        ">EPOCH",
        ">FIRST OFFSET",
        ">LAST OFFSET",
        ">RECORDS",
        ">BATCHES",
        ">COMMITTED",
        ">ABORTED",
        ">OPEN SINCE OFFSET",
    ];
    columns.extend(wide.then_some([">LAST SEQ", "LAST RECORD"]).into_iter().flatten());
    build_table(&columns, rows, with_partition, |p| {
        let known = |id: i64| display::or_empty((id >= 0).then_some(id), |id| id.to_string());
        let mut cells = vec![
            known(p.producer_id),
            known(i64::from(p.epoch)),
            style.grouped(p.first_offset),
            style.grouped(p.last_offset),
            style.grouped(signed(p.records)),
            style.grouped(signed(p.batches)),
            style.grouped(signed(p.committed)),
            style.grouped(signed(p.aborted)),
            display::or_empty(p.open_since, |n| style.grouped(n)),
        ];
        if wide {
            cells.extend([known(i64::from(p.last_sequence)), time(p.last_timestamp, style)]);
        }
        cells
    })
}

fn transactions(rows: &[PartitionRow<TransactionActivity>], with_partition: bool, wide: bool, style: Style) -> Table {
    let mut columns = vec![
        "STATE",
        ">PRODUCER",
        ">EPOCH",
        ">FIRST OFFSET",
        ">LAST OFFSET",
        ">RECORDS",
        ">BATCHES",
        "BEGAN",
        "LAST RECORD",
    ];
    columns.extend(wide.then_some(">COORD EPOCH"));
    build_table(&columns, rows, with_partition, |t| {
        let mut cells = vec![
            t.state.name().to_owned(),
            t.producer_id.to_string(),
            t.epoch.to_string(),
            display::or_empty(t.first_offset, |n| style.grouped(n)),
            style.grouped(t.last_offset),
            style.grouped(signed(t.records)),
            style.grouped(signed(t.batches)),
            display::or_empty(t.first_timestamp.filter(|&ms| ms >= 0), |ms| style.time(ms)),
            time(t.last_timestamp, style),
        ];
        if wide {
            cells.push(display::or_empty(t.coordinator_epoch, |epoch| epoch.to_string()));
        }
        cells
    })
}
