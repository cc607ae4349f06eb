//! Checks replicas, and prints their segments as a table.

use std::path::PathBuf;
use std::sync::Arc;

use serde::Serialize;
use serde_json::Value;

use super::paths::{Segments, bytes_of, bytes_to_read, list_with_checkpoints};
use super::{Run, ShowError};
use crate::display;
use crate::style::Style;
use crate::table::Table;
use logbus_log::check::{Problem, Replica, Report, Unverified, ValidBatch};
use logbus_model::SortRows as _;
use logbus_offline::dump::{SegmentSummary, cores, in_order};
use logbus_record_io::dump_log::problem_json;
use logbus_record_io::dump_log::progress::Progress;

#[derive(Serialize)]
struct Row {
    partition: String,
    file: PathBuf,
    #[serde(flatten)]
    summary: SegmentSummary,
    /// The damage in the segment and its other files, and the offsets that are missing up to the next segment.
    problems: Vec<Value>,
    /// What could not be verified in the whole replica.
    not_examined: Vec<&'static str>,
    #[serde(skip)]
    state: String,
}

impl Run<'_> {
    /// Checks all files of these replicas, and prints one row for each segment.
    pub(super) fn check(&mut self, all: &[Segments]) -> Result<(), ShowError> {
        let progress = self.progress;
        let mut checked = Vec::new();
        in_order(
            all,
            cores(),
            |segments, put| _ = put(check_until_settled(&segments.replica, progress)),
            |_, result| {
                checked.push(result);
                true
            },
        );

        let rows: Vec<Row> = checked.iter().flat_map(|(replica, report)| rows(replica, report)).collect();
        let names = || rows.iter().map(|row| row.file.display().to_string()).collect();
        let table = |wide, style| segment_table(&rows, all.len() > 1, wide, style);
        self.out.write_all(self.args.output.render("segments", &rows, names, table)?.as_bytes())?;

        // Take the problems of the log directories, so that a later table does not repeat them.
        let log_dirs = self.resolver.log_dirs.iter_mut().flat_map(|log_dir| std::mem::take(&mut log_dir.problems));
        self.damage.report(&log_dirs.collect::<Vec<_>>(), false, self.out, self.err)?;
        for (_, report) in checked {
            self.damage.report(&report.problems, false, self.out, self.err)?;
            self.damage.add_unverified(report.unverified);
        }

        self.out.flush()?;
        if !all.is_empty() {
            self.damage.print_limits(all.len(), false, self.err)?;
        }
        Ok(())
    }
}

/// Checks a replica, and again if a running broker may have caused the problems by replacing or deleting files. If the
/// files never stop changing, only the problems that every check has found count.
fn check_until_settled(replica: &Arc<Replica>, progress: &Progress) -> (Arc<Replica>, Report) {
    const MAX_REPEATS: usize = 3;

    let mut replica = Arc::clone(replica);
    let mut report = check(&replica, progress);
    let mut persistent = report.problems.clone();
    let mut repeats = 0;
    while !report.problems.is_empty() && replica.is_outdated() {
        if repeats == MAX_REPEATS {
            report.problems = persistent;
            report.unverified.insert(Unverified::Changing);
            break;
        }

        let Ok(relisted) = list_with_checkpoints(&replica.dir) else { break };
        replica = Arc::new(relisted);
        report = check(&replica, &Progress::none());
        persistent.retain(|problem| report.problems.contains(problem));
        repeats += 1;
    }
    (replica, report)
}

fn check(replica: &Replica, progress: &Progress) -> Report {
    let mut bar = progress.file(bytes_of(replica));
    let mut current = 0;
    let mut earlier_bytes = 0;

    replica.check(&mut |index, batch: &ValidBatch| {
        if index > current {
            earlier_bytes += replica.segments[current..index].iter().map(|done| bytes_to_read(&done.path)).sum::<u64>();
            current = index;
        }
        bar.set_position(earlier_bytes + batch.entry.position);
    })
}

fn rows(replica: &Replica, report: &Report) -> Vec<Row> {
    let mut by_segment: Vec<Vec<&Problem>> = vec![Vec::new(); replica.segments.len()];
    for problem in &report.problems {
        if let Some(problems) = by_segment.get_mut(segment_index(replica, problem)) {
            problems.push(problem);
        }
    }

    let mut rows = Vec::new();
    for ((segment, check), problems) in replica.segments.iter().zip(&report.segments).zip(by_segment) {
        let mut kinds: Vec<String> = problems.iter().map(|problem| problem.kind.name().replace('_', " ")).collect();
        kinds.sort_rows();
        kinds.dedup();

        rows.push(Row {
            partition: replica.name.clone(),
            file: segment.path.clone(),
            summary: SegmentSummary::of(segment.base, check),
            problems: problems.iter().map(|problem| problem_json(&replica.name, problem)).collect(),
            not_examined: report.unverified.iter().map(|what| what.name()).collect(),
            state: if kinds.is_empty() { "ok".to_owned() } else { kinds.join(", ") },
        });
    }
    rows
}

/// Returns the index of the segment whose row shows a problem.
fn segment_index(replica: &Replica, problem: &Problem) -> usize {
    let by_offset = replica.segments.partition_point(|segment| segment.base <= problem.offset).saturating_sub(1);

    // Bytes after a segment's last batch are at the base offset of the next one.
    match by_offset.checked_sub(1) {
        Some(previous) if replica.segments[previous].path == problem.file => previous,
        _ => by_offset,
    }
}

fn segment_table(rows: &[Row], is_several: bool, wide: bool, style: Style) -> Table {
    const COLUMNS: [&str; 10] =
        ["PARTITION", "SEGMENT", ">RECORDS", ">BATCHES", ">SIZE", "FIRST", "LAST", "CODEC", "STATE", ">LAST OFFSET"];
    let mut table = Table::new(&COLUMNS);
    for row in rows {
        table.row(cells(row, style));
    }

    match (wide, is_several) {
        // Programs may read the columns of CSV by position.
        (true, _) => table,
        (false, true) => table.with_columns(&[0, 1, 9, 2, 4, 8]),
        (false, false) => table.with_columns(&[1, 9, 2, 4, 8]),
    }
}

fn cells(Row { partition, summary, state, .. }: &Row, style: Style) -> [String; 10] {
    let time = |at: Option<i64>| display::or_empty(at, |ms| style.time(ms));
    let grouped = |number: u64| style.grouped(signed(number));
    let codecs: Vec<&str> = summary.codecs.iter().copied().collect();
    [
        partition.clone(),
        format!("{:020}", summary.base_offset),
        grouped(summary.records),
        grouped(summary.batches),
        style.size(signed(summary.bytes)),
        time(summary.first_timestamp_ms),
        time(summary.last_timestamp_ms),
        codecs.join(","),
        state.clone(),
        display::or_empty(summary.last_offset, |offset| style.grouped(offset)),
    ]
}

pub(super) fn signed(number: u64) -> i64 {
    i64::try_from(number).unwrap_or(i64::MAX)
}
