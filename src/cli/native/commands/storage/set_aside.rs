//! `logbus storage set-aside`.

use std::ops::Range;
use std::path::{Path, PathBuf};

use serde::Serialize;

use crate::error::{CliError, Exit};
use crate::output::{Listing, print_out};
use crate::table::Table;
use crate::{confirm, display, watch};
use logbus_log::files::META_PROPERTIES_FILE;
use logbus_model::Warning;
use logbus_model::{CollectRows as _, SortRows as _, SuggestedCommand, TimestampMs, TopicPartition, format, plural};
use logbus_removal::{DeleteCause, DiskUsage};
use logbus_set_aside::{Entry, Error, Restored, list, preview_restore, restore};

/// List, restore or discard records that the broker has set aside
///
/// A broker deletes records only by order. What it removes on its own conclusion, such as a torn write or a replica that
/// was reassigned, is set aside for `logbus.log.set.aside.retention.ms`. A loss of committed records is listed too.
#[derive(Debug, clap::Args)]
#[command(group = clap::ArgGroup::new("change"))]
pub(crate) struct Args {
    /// Log directories; with --restore, give all directories of the node
    #[arg(value_name = "DIR", default_value = "./logbus-data")]
    dirs: Vec<PathBuf>,
    /// Put these records back on a stopped node that has the partition's only replica, and set aside what is in their way
    #[arg(long, value_name = "ID", group = "change", conflicts_with = watch::OPTION)]
    restore: Option<String>,
    /// Delete these records, and end the report of their loss; the broker may be running
    #[arg(long, value_name = "ID,…", value_delimiter = ',', group = "change", conflicts_with = watch::OPTION)]
    discard: Vec<String>,
    /// Confirm --discard. A script needs this
    #[arg(short, long, visible_alias = "execute", requires = "discard")]
    yes: bool,
    /// Show what --restore or --discard would do, without changing anything
    #[arg(long, requires = "change")]
    dry_run: bool,
    #[command(flatten)]
    output: Listing,
}

/// A row of the output.
#[derive(Serialize)]
struct Row<'a> {
    id: &'a str,
    topic: &'a str,
    partition: i32,
    topic_id: Option<String>,
    /// `replica` or `tail`.
    kind: &'static str,
    reason: &'static str,
    set_aside_ms: Option<i64>,
    bytes: u64,
    first_offset: Option<i64>,
    first_lost_offset: Option<i64>,
    last_lost_offset: Option<i64>,
    path: String,
}

impl Row<'_> {
    fn of(entry: &Entry) -> Row<'_> {
        let log_start = entry.manifest.as_ref().map_or(0, |manifest| manifest.log_start);
        Row {
            id: &entry.id,
            topic: entry.partition.topic.as_str(),
            partition: entry.partition.partition,
            topic_id: entry.topic_id.map(|id| id.to_string()),
            kind: if entry.is_replica { "replica" } else { "tail" },
            reason: entry.reason(),
            set_aside_ms: entry.manifest.as_ref().map(|manifest| manifest.at_ms),
            bytes: entry.bytes(),
            first_offset: entry.segments.first().map(|first| first.base.max(log_start)),
            first_lost_offset: entry.lost().map(|lost| lost.first),
            last_lost_offset: entry.lost().map(|lost| lost.end.saturating_sub(1)),
            path: entry.path.display().to_string(),
        }
    }
}

/// The result of --restore.
#[derive(Serialize)]
struct RestoreReport<'a> {
    id: &'a str,
    topic: &'a str,
    partition: i32,
    path: String,
    first_offset: i64,
    last_offset: i64,
    first_missing_offset: Option<i64>,
    last_missing_offset: Option<i64>,
    invalid_bytes: u64,
    replaced: &'a [String],
    replaced_bytes: u64,
    dry_run: bool,
}

impl Args {
    pub(super) fn run(mut self) -> Result<Exit, CliError> {
        let mut seen = Vec::new();
        self.dirs.retain(|dir| {
            let real = dir.canonicalize().unwrap_or_else(|_| dir.clone());
            let is_new = !seen.contains(&real);
            seen.push(real);
            is_new
        });
        let entries = self.entries()?;
        match &self.restore {
            Some(id) => self.restore(self.find(&entries, id)?)?,
            _ if !self.discard.is_empty() => self.discard(&entries)?,
            _ if entries.is_empty() && self.output.is_table() => note!("Nothing is set aside."),
            _ => print_out(&self.render(&Vec::from_iter(&entries))?)?,
        }
        Ok(Exit::Done)
    }

    fn entries(&self) -> Result<Vec<Entry>, CliError> {
        let mut entries = Vec::new();
        for dir in &self.dirs {
            check_is_log_dir(dir)?;
            entries.extend(list(dir).map_err(to_cli)?);
        }
        entries.sort_rows_by_key(|entry| (entry.lost().is_none(), entry.partition.clone()));
        Ok(entries)
    }

    fn command(&self) -> SuggestedCommand {
        self.dirs.iter().fold(SuggestedCommand::new("storage set-aside"), |command, dir| command.arg(dir.display()))
    }

    fn find<'a>(&self, entries: &'a [Entry], id: &str) -> Result<&'a Entry, CliError> {
        let mut found = entries.iter().filter(|entry| entry.id == id);
        match (found.next(), found.next()) {
            (Some(entry), None) => Ok(entry),
            (Some(first), Some(second)) => {
                let first = first.path.display();
                let second = second.path.display();
                Err(CliError::failed(format!("both {first} and {second} have the ID {id}"))
                    .with_hint("move one of them away"))
            }
            (None, _) => Err(CliError::failed(format!("nothing is set aside with the ID {id}"))
                .with_hint(format!("`{}` lists the IDs", self.command()))),
        }
    }

    fn render(&self, entries: &[&Entry]) -> Result<String, CliError> {
        let rows = Vec::from_iter(entries.iter().copied().map(Row::of));
        let now = TimestampMs::now().0;
        let names = || rows.iter().map(|row| row.id.to_owned()).collect();
        self.output.render("set-aside", &rows, names, |wide, style| {
            let columns = ["ID", "PARTITION", "REASON", "SET ASIDE", ">SIZE", "LOST OFFSETS", "KIND", ">FROM", "PATH"];
            let shown = if wide { columns.len() } else { 6 };
            let mut table = Table::new(&columns[..shown]);
            for row in &rows {
                let cells = [
                    row.id.to_owned(),
                    format!("{}-{}", row.topic, row.partition),
                    row.reason.to_owned(),
                    display::or_empty(row.set_aside_ms, |at| style.ago(at, now)),
                    style.size(row.bytes as i64),
                    display::or_empty(row.first_lost_offset.zip(row.last_lost_offset), |(first, last)| {
                        if first < 0 { "unknown".to_owned() } else { format!("{first}-{last}") }
                    }),
                    row.kind.to_owned(),
                    display::or_empty(row.first_offset, |offset| offset.to_string()),
                    row.path.clone(),
                ];
                table.row(cells.into_iter().take(shown));
            }
            table
        })
    }

    fn discard(&self, all: &[Entry]) -> Result<(), CliError> {
        let named = self.discard.iter().map(|id| self.find(all, id)).collect::<Result<Vec<_>, _>>()?;
        // A replica takes its tails with it.
        let is_affected = |entry: &&Entry| named.iter().any(|named| entry.path.starts_with(&named.path));
        let affected = Vec::from_iter(all.iter().filter(is_affected));
        crate::change::note_run(self.dry_run);
        let what = describe(&affected);
        if self.dry_run {
            note!("dry run: would discard {what}");
            return print_out(&self.render(&affected)?);
        }
        let report = if self.output.is_table() { format!("Discarded {what}\n") } else { self.render(&affected)? };
        if !self.yes && confirm::is_interactive() {
            confirm::ask(&format!("Permanently delete {what}?"))?;
        } else if !self.yes {
            let error = CliError::failed(format!("refusing to delete {what} permanently without confirmation"));
            return Err(error.with_hint("add --execute to confirm it, or --dry-run to preview it"));
        }
        // An entry is gone already if it is named twice, or after its replica.
        for entry in named.iter().filter(|entry| !matches!(entry.path.try_exists(), Ok(false))) {
            // A running broker may write a manifest into the directory at the same time.
            entry
                .delete(DeleteCause::Requested)
                .or_else(|_| entry.delete(DeleteCause::Requested))
                .map_err(|e| to_cli(e.into()))?;
        }
        print_out(&report)
    }

    fn restore(&self, entry: &Entry) -> Result<(), CliError> {
        crate::change::note_run(self.dry_run);
        let run = if self.dry_run { preview_restore } else { restore };
        let restored = run(entry, &self.dirs, TimestampMs::now()).map_err(|error| match error {
            Error::Refused { .. } => to_cli(error),
            _ if self.dry_run => to_cli(error),
            _ => to_cli(error).with_hint("fix the cause, and run the same command again before you start the broker"),
        })?;
        let Restored { path, offsets, gap, invalid_bytes, replaced, replaced_bytes } = &restored;
        let id = &entry.id;
        let partition = &entry.partition;
        let records = format!("offsets {} to {} of {partition}", offsets.start, offsets.end - 1);
        if self.output.is_table() && self.dry_run {
            print_out(&format!("Would restore {records}\n"))?;
            if *replaced_bytes > 0 {
                print_out(&format!("Would set aside what is in the way ({})\n", format::size(*replaced_bytes)))?;
            }
            print_out("Nothing was changed: leave out --dry-run to restore them.\n")?;
        } else if self.output.is_table() {
            print_out(&format!("Restored {records}\n"))?;
            replaced.iter().try_for_each(|id| print_out(&format!("Set aside what was in the way, as {id}\n")))?;
        } else {
            let report = RestoreReport {
                id,
                topic: partition.topic.as_str(),
                partition: partition.partition,
                path: path.display().to_string(),
                first_offset: offsets.start,
                last_offset: offsets.end - 1,
                first_missing_offset: gap.as_ref().map(|gap| gap.start),
                last_missing_offset: gap.as_ref().map(|gap| gap.end - 1),
                invalid_bytes: *invalid_bytes,
                replaced,
                replaced_bytes: *replaced_bytes,
                dry_run: self.dry_run,
            };
            self.output.document("restored", &report)?;
        }
        if let Some(gap) = gap {
            let text = format!("offsets {} to {} are missing before them", gap.start, gap.end - 1);
            crate::note::warning(&Warning::observation(text));
        }
        if *invalid_bytes > 0 {
            let text = format!("{} of invalid data stays set aside as {id}", format::size(*invalid_bytes));
            crate::note::warning(&Warning::observation(text));
        }
        let is_nearly_full = DiskUsage::of(&entry.log_dir).is_ok_and(|disk| disk.percent() > DiskUsage::ROUTINE_LIMIT);
        if *replaced_bytes > 0 && is_nearly_full {
            crate::note::warning(&Warning::effect("the disk is so full that the broker will delete what is set aside"));
        }
        let source = if self.dry_run { &entry.path } else { path };
        // A whole replica also has the records that its leader has kept.
        let first = entry.lost().filter(|_| entry.is_replica).map_or(offsets.start, |lost| lost.first);
        note!("{}", next_steps(partition, source, first..offsets.end));
        if self.dry_run {
            return Ok(());
        }
        for loss in self.entries()?.iter().filter(|other| other.partition == *partition && other.lost().is_some()) {
            note!("hint: `{}` ends the report of the loss", self.command().option("--discard", &loss.id));
        }
        Ok(())
    }
}

/// Names entries, with their size and their partitions.
fn describe(entries: &[&Entry]) -> String {
    let ids = Vec::from_iter(entries.iter().map(|entry| entry.id.as_str())).join(", ");
    let size = format::size(entries.iter().map(|entry| entry.bytes()).sum::<u64>());
    match Vec::from_iter(entries.iter().map(|entry| &entry.partition).to_set()).as_slice() {
        [partition] => format!("{ids} ({size} of {partition})"),
        partitions => format!("{ids} ({size} of {})", plural(partitions.len(), "partition")),
    }
}

/// Explains when restored records stay, and how to write them back otherwise. The log directories do not show whether
/// the partition has other replicas.
fn next_steps(partition: &TopicPartition, source: &Path, offsets: Range<i64>) -> String {
    let dump = SuggestedCommand::new("dump-log")
        .arg(source.display())
        .flag("-p -o json")
        .option("--from-offset", offsets.start)
        .option("--to-offset", offsets.end - 1);
    let produce = SuggestedCommand::new("produce")
        .arg(&partition.topic)
        .option("--partition", partition.partition)
        .flag("--input-format json -f rescue.jsonl");
    format!(
        "
Restored records stay only if this broker has the only replica of {partition}.
Otherwise it sets them aside again when it starts. In that case, save the offsets
that the leader lacks before you start it, and write them back with new offsets:
  {dump} > rescue.jsonl
  {produce}
In a compacted topic, old records can overwrite newer values or bring back deleted keys."
    )
}

fn check_is_log_dir(dir: &Path) -> Result<(), CliError> {
    let problem = match dir.join(META_PROPERTIES_FILE).try_exists() {
        Ok(true) => return Ok(()),
        _ if !dir.is_dir() => "is not a directory",
        Ok(false) => "is not a log directory: it has no meta.properties",
        Err(error) => return Err(CliError::file("read", dir, &error)),
    };
    let hint =
        "pass a directory from `log.dirs`, on the broker's machine; `logbus broker` uses ./logbus-data by default";
    Err(CliError::failed(format!("{} {problem}", dir.display())).with_hint(hint))
}

fn to_cli(error: Error) -> CliError {
    match error {
        Error::Refused { problem, hint } => CliError::failed(problem).with_hint(hint),
        other => CliError::failed(other.to_string()),
    }
}
