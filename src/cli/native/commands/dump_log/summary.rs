//! `--summary`: the producers that wrote to a partition, and the outcomes of their transactions.

use std::io::Write;

use clap::ValueEnum;
use serde::Serialize;

use super::paths::Segments;
use super::segments::signed;
use super::{Run, ShowError};
use crate::display;
use crate::output::Output;
use crate::style::Style;
use crate::table::Table;
use logbus_model::SortRows as _;
use logbus_offline::dump::{Activity, ProducerActivity, TransactionActivity, TransactionEnd, cores, in_order};
use logbus_record_io::dump_log::transactions::{self, UNKNOWN};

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

/// A transaction, and the name of its outcome.
struct Transaction {
    activity: TransactionActivity,
    state: &'static str,
}

impl Serialize for Transaction {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut fields = serde_json::to_value(&self.activity).map_err(serde::ser::Error::custom)?;
        fields["state"] = self.state.into();
        fields.serialize(serializer)
    }
}

impl Run<'_> {
    /// Prints a summary of each run of segments.
    pub(super) fn summarize(&mut self, summary: Summary, all: &[Segments]) -> Result<(), ShowError> {
        let filter = self.filter;
        let progress = self.progress;
        let mut read = Vec::new();
        let mut problems = Vec::new();
        in_order(
            all,
            cores(),
            |Segments { replica, range }, put| _ = put(transactions::read(replica, range.clone(), filter, progress)),
            |segments, (activity, found)| {
                read.push((segments.replica.name.clone(), activity));
                problems.extend(found);
                true
            },
        );

        write(summary, read, &self.args.output, self.out)?;
        Ok(self.damage.report(&problems, false, self.out, self.err)?)
    }
}

/// Returns the transactions: open ones first, then those with an unknown outcome.
fn transactions_of(mut activity: Activity) -> Vec<Transaction> {
    let unknown = activity.take_interrupted().into_iter().map(|activity| Transaction { activity, state: UNKNOWN });
    let known =
        activity.transactions().into_iter().map(|activity| Transaction { state: activity.state.name(), activity });

    let (mut all, ended): (Vec<_>, Vec<_>) = known.partition(|txn| txn.activity.state == TransactionEnd::Open);
    all.extend(unknown.chain(ended));
    all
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
            let rows = rows(read, Activity::producers, |producer| producer.transaction_start.is_some());
            let names = || rows.iter().map(|row| row.row.producer_id.to_string()).collect();
            output.render("producers", &rows, names, |wide, style| producers(&rows, several || wide, wide, style))?
        }
        Summary::Transactions => {
            let rows = rows(read, transactions_of, |txn| txn.activity.state == TransactionEnd::Open);
            let name =
                |t: &TransactionActivity| format!("{}@{}", t.producer_id, t.first_offset.unwrap_or(t.last_offset));
            let names = || rows.iter().map(|row| name(&row.row.activity)).collect();
            output.render("transactions", &rows, names, |wide, style| {
                transaction_table(&rows, several || wide, wide, style)
            })?
        }
    };
    Ok(out.write_all(text.as_bytes())?)
}

/// Returns the rows of all partitions, with open transactions first.
fn rows<T>(
    read: Vec<(String, Activity)>,
    extract: impl Fn(Activity) -> Vec<T>,
    is_open: impl Fn(&T) -> bool,
) -> Vec<PartitionRow<T>> {
    let mut rows = Vec::new();
    for (partition, activity) in read {
        rows.extend(extract(activity).into_iter().map(|row| PartitionRow { partition: partition.clone(), row }));
    }

    // The sort is stable, which keeps the order within a partition.
    rows.sort_rows_by_key(|row| !is_open(&row.row));
    rows
}

fn build_table<T>(
    columns: &[&str],
    rows: &[PartitionRow<T>],
    with_partition: bool,
    cells: impl Fn(&T) -> Vec<String>,
) -> Table {
    let mut columns = columns.to_vec();
    if with_partition {
        columns.insert(0, "PARTITION");
    }

    let mut table = Table::new(&columns);
    for PartitionRow { partition, row } in rows {
        let mut cells = cells(row);
        if with_partition {
            cells.insert(0, partition.clone());
        }
        table.row(cells);
    }
    table
}

fn time(ms: i64, style: Style) -> String {
    if ms < 0 { display::EMPTY.to_owned() } else { style.time(ms) }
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
    if wide {
        columns.extend([">LAST SEQ", "LAST RECORD"]);
    }

    build_table(&columns, rows, with_partition, |p| {
        let known = |id: i64| if id < 0 { display::EMPTY.to_owned() } else { id.to_string() };
        let mut cells = vec![
            known(p.producer_id),
            known(i64::from(p.epoch)),
            style.grouped(p.first_offset),
            style.grouped(p.last_offset),
            style.grouped(signed(p.records)),
            style.grouped(signed(p.batches)),
            style.grouped(signed(p.committed)),
            style.grouped(signed(p.aborted)),
            display::or_empty(p.transaction_start, |n| style.grouped(n)),
        ];
        if wide {
            cells.extend([known(i64::from(p.last_sequence)), time(p.last_timestamp_ms, style)]);
        }
        cells
    })
}

fn transaction_table(rows: &[PartitionRow<Transaction>], with_partition: bool, wide: bool, style: Style) -> Table {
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
    if wide {
        columns.push(">COORD EPOCH");
    }

    build_table(&columns, rows, with_partition, |Transaction { activity: t, state }| {
        let mut cells = vec![
            (*state).to_owned(),
            t.producer_id.to_string(),
            t.epoch.to_string(),
            display::or_empty(t.first_offset, |n| style.grouped(n)),
            style.grouped(t.last_offset),
            style.grouped(signed(t.records)),
            style.grouped(signed(t.batches)),
            display::or_empty(t.first_timestamp_ms.filter(|&ms| ms >= 0), |ms| style.time(ms)),
            time(t.last_timestamp_ms, style),
        ];
        if wide {
            cells.push(display::or_empty(t.coordinator_epoch, |epoch| epoch.to_string()));
        }
        cells
    })
}
