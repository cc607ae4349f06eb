//! `--compare`: finds the longest intact replica of a partition, and where the others differ from it.

use std::collections::HashSet;
use std::path::PathBuf;

use serde::Serialize;

use super::Run;
use super::error::ShowError;
use super::paths::{bytes_of, list_with_checkpoints};
use super::segments::signed;
use crate::display::or_empty;
use crate::error::{CliError, Exit};
use crate::style::Style;
use crate::table::Table;
use logbus_cli_common::terminal::line_for_err;
use logbus_log::check::{LogDir, Replica, Unverified};
use logbus_log::files::{META_PROPERTIES_FILE, parse_dir_name, read_partition_metadata};
use logbus_model::Warning;
use logbus_model::{Offset, plural};
use logbus_offline::comparison::{Comparison, have_same_latest_records};
use logbus_offline::dump::DumpError;
use logbus_record_io::dump_log::problem_json;

#[derive(Serialize)]
struct Row {
    replica: PathBuf,
    first_offset: i64,
    last_offset: Option<i64>,
    leader_epoch: Option<i32>,
    records: u64,
    state: State,
    damaged_at: Option<i64>,
    /// The first offset with other records than the longest replica has, or than any other if there is none.
    diverges_at: Option<i64>,
    /// The offset from which it has records that the longest replica lacks.
    only_here_from: Option<i64>,
    /// The first offset at which it has a batch, and the longest replica a gap.
    fills_gap_at: Option<i64>,
    /// For a `sparser` replica, whether each key has the same latest record as in the longest one.
    same_latest_records: Option<bool>,
    problems: Vec<serde_json::Value>,
}

/// How a replica compares with the longest intact one.
#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    Longest,
    Same,
    /// It ends earlier.
    Behind,
    /// One of the two has a gap where the other has a batch, as after compaction.
    Sparser,
    Diverged,
    Damaged,
    /// It has no damage, and no replica is the longest.
    Intact,
}

impl State {
    const fn name(self) -> &'static str {
        match self {
            State::Longest => "longest",
            State::Same => "same",
            State::Behind => "behind",
            State::Sparser => "sparser",
            State::Diverged => "diverged",
            State::Damaged => "damaged",
            State::Intact => "intact",
        }
    }
}

impl Serialize for State {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.name())
    }
}

impl Row {
    /// Returns whether a consumer that reads it to its end has the same result as with the longest replica.
    fn matches_longest(&self) -> bool {
        matches!(self.state, State::Longest | State::Same) || self.same_latest_records == Some(true)
    }
}

impl Run<'_> {
    /// Returns the exit code for replicas that have no damage.
    pub(super) fn compare(&mut self, dirs: &[PathBuf]) -> Result<Exit, ShowError> {
        let replicas = open(dirs)?;
        let progress = parking_lot::Mutex::new((self.progress.file(replicas.iter().map(bytes_of).sum()), 0));
        let comparison = Comparison::of(&replicas, &|bytes| {
            let (bar, read) = &mut *progress.lock();
            *read += bytes;
            bar.set_position(*read);
        });
        let longest = comparison.longest_intact();

        let rows: Vec<Row> = (0..replicas.len()).map(|i| row(&comparison, &replicas, i, longest)).collect();
        let names = || longest.map(|i| dirs[i].display().to_string()).into_iter().collect();
        let text = self.args.output.render("replicas", &rows, names, |_, style| table(&rows, style))?;
        self.out.write_all(text.as_bytes())?;

        for contents in &comparison.replicas {
            self.damage.report(&contents.report.problems, false, self.out, self.err)?;
            // The other replicas show whether one starts late or ends early.
            let is_open = |what: &Unverified| !matches!(what, Unverified::Start | Unverified::End);
            self.damage.add_unverified(contents.report.unverified.iter().copied().filter(is_open));
        }
        self.out.flush()?;
        self.damage.print_limits(rows.len(), true, self.err)?;

        let log_start = longest.and_then(|longest| log_start_warning(&comparison, &replicas, &replicas[longest]));
        for line in verdict(&rows, longest).into_iter().chain(log_start) {
            writeln!(self.err, "{}", line_for_err(&line))?;
        }
        for replica in replicas.iter().filter(|replica| replica.is_outdated()) {
            let dir = line_for_err(&replica.dir.display().to_string()).to_string();
            writeln!(self.err, "error: {dir} changed while it was read, so this result may be wrong")?;
            writeln!(self.err, "hint: stop its broker, and compare again")?;
            self.damage.has_problems = true;
        }

        let are_same = rows.iter().all(Row::matches_longest);
        if !are_same && self.damage.exit() == Exit::Done {
            writeln!(
                self.err,
                "error: the replicas differ\nhint: docs/runbooks/corrupt-partition.md has the next steps"
            )?;
        }
        Ok(if are_same { Exit::Done } else { Exit::ConditionFails })
    }
}

fn open(dirs: &[PathBuf]) -> Result<Vec<Replica>, ShowError> {
    const HINT: &str = "pass the directory of one partition from each broker, such as node-1/orders-0 node-2/orders-0";
    if dirs.len() < 2 {
        return Err(CliError::usage("--compare needs at least two directories").with_hint(HINT).into());
    }

    let mut replicas = Vec::new();
    let mut seen = HashSet::new();
    let mut partitions = HashSet::new();
    let mut topic_ids = HashSet::new();
    for dir in dirs {
        let refuse = |what: &str| CliError::failed(format!("{} {what}", dir.display())).with_hint(HINT);
        let replica = list_with_checkpoints(dir)
            .map_err(|error| CliError::failed(DumpError::from(error).to_string()).with_hint(HINT))?;
        let partition = parse_dir_name(&replica.name).map(|(partition, _)| partition);
        if replica.segments.is_empty() && partition.is_none() {
            return Err(refuse("has no log segments").into());
        }
        if !seen.insert(dir.canonicalize()?) {
            return Err(refuse("is given twice").into());
        }

        // A copy may have any name, but not that of another topic's or partition's replica.
        topic_ids.extend(read_partition_metadata(dir).ok().flatten());
        let is_in_log_dir = LogDir::path_of(dir).join(META_PROPERTIES_FILE).exists();
        if is_in_log_dir {
            partitions.extend(partition);
        }
        if topic_ids.len() > 1 {
            return Err(refuse("has another topic ID in partition.metadata than the directories before it").into());
        }
        if partitions.len() > 1 {
            return Err(refuse("is a replica of another partition than the directories before it").into());
        }

        replicas.push(replica);
    }
    Ok(replicas)
}

fn row(comparison: &Comparison, replicas: &[Replica], i: usize, longest: Option<usize>) -> Row {
    let replica = &replicas[i];
    let contents = &comparison.replicas[i];

    let others = longest.map_or(0..comparison.replicas.len(), |longest| longest..longest + 1);
    let diverges_at = others.filter_map(|other| comparison.diverge_at(i, other)).min();
    let fills_gap_at = longest.and_then(|longest| comparison.fills_gap_at(i, longest));

    let state = match longest {
        _ if contents.damaged_at().is_some() => State::Damaged,
        _ if diverges_at.is_some() => State::Diverged,
        None => State::Intact,
        Some(longest) if longest == i => State::Longest,
        Some(longest) if contents.end < comparison.replicas[longest].end => State::Behind,
        Some(longest) if comparison.fills_gap_at(longest, i).or(fills_gap_at).is_some() => State::Sparser,
        Some(_) => State::Same,
    };
    let same_latest_records = match longest {
        Some(longest) if state == State::Sparser => Some(have_same_latest_records(replica, &replicas[longest])),
        _ => None,
    };

    let number = |offset: Option<Offset>| offset.map(|offset| offset.0);
    Row {
        replica: replica.dir.clone(),
        first_offset: contents.start.0,
        last_offset: if contents.start < contents.end { Some(contents.end.0 - 1) } else { None },
        leader_epoch: Some(contents.epoch.0).filter(|epoch| *epoch >= 0),
        records: contents.report.segments.iter().map(|segment| segment.records).sum(),
        state,
        damaged_at: number(contents.damaged_at()),
        diverges_at: number(diverges_at),
        only_here_from: number(longest.and_then(|longest| comparison.exceeds_from(i, longest))),
        fills_gap_at: number(fills_gap_at),
        same_latest_records,
        problems: contents.report.problems.iter().map(|problem| problem_json(&replica.name, problem)).collect(),
    }
}

fn table(rows: &[Row], style: Style) -> Table {
    let mut table = Table::new(&["REPLICA", ">FIRST", ">LAST", ">EPOCH", ">RECORDS", "STATE"]);
    for row in rows {
        let state = row.state.name();
        let at = if row.state == State::Damaged { row.damaged_at } else { row.diverges_at };
        table.row([
            row.replica.display().to_string(),
            style.grouped(row.first_offset),
            or_empty(row.last_offset, |offset| style.grouped(offset)),
            or_empty(row.leader_epoch, |epoch| epoch.to_string()),
            style.grouped(signed(row.records)),
            at.map_or(state.to_owned(), |at| format!("{state} at {}", style.grouped(at))),
        ]);
    }
    table
}

/// Names the longest replica, and what a copy of it would lose.
fn verdict(rows: &[Row], longest: Option<usize>) -> Vec<String> {
    let Some(longest) = longest.map(|i| &rows[i]) else {
        let cause = if rows.iter().all(|row| row.damaged_at.is_some()) {
            "all are damaged"
        } else {
            "they differ at the same epoch"
        };
        return vec![format!("No replica is the longest intact one: {cause}. Keep all of them.")];
    };

    let name = longest.replica.display();
    let mut lines = vec![format!("The longest intact replica is {name}.")];
    if !longest.problems.is_empty() {
        lines.push(
            Warning::observation(format!("it has {} too; see above", plural(longest.problems.len(), "problem"))).line(),
        );
    }

    for row in rows {
        let other = row.replica.display();
        if let Some(from) = row.only_here_from {
            lines.push(
                Warning::observation(format!(
                    "{other} has records from offset {from} on that {name} lacks; keep a copy of it"
                ))
                .line(),
            );
        }
        match row.same_latest_records {
            Some(true) => lines.push(format!("{other} differs from it only in what compaction has removed.")),
            Some(false) => lines.push(
                Warning::observation(format!(
                    "some keys have another latest record in {other} than in {name}; keep a copy of both"
                ))
                .line(),
            ),
            None => {}
        }
        if let Some(at) = row.fills_gap_at
            && !row.matches_longest()
        {
            lines.push(Warning::observation(format!("{other} has records at offset {at}, where {name} has a gap from compaction or from a loss; keep a copy, but do not replay it"
            )).line());
        }
        if row.first_offset < longest.first_offset && row.last_offset.is_some() {
            lines.push(
                Warning::observation(format!(
                    "{other} has records below offset {}, where {name} starts",
                    longest.first_offset
                ))
                .line(),
            );
        }
    }
    lines
}

/// Warns if the longest replica has deleted records. Only a file outside its directory hides them.
fn log_start_warning(comparison: &Comparison, replicas: &[Replica], longest: &Replica) -> Option<String> {
    let known = replicas.iter().map(Replica::log_start).max()?;
    let start = comparison.replicas.iter().filter_map(|contents| contents.probable_log_start).fold(known, Offset::max);
    if longest.segments.first()?.base >= start {
        return None;
    }

    let certainty = if start == known { "were" } else { "were probably" };
    Some(
        Warning::observation(format!(
            "the records below offset {start} {certainty} deleted, and a copy of the replica serves them unless \
         it gets that log start offset"
        ))
        .line(),
    )
}
