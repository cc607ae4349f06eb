//! `logbus groups undo-reset` and `clone`, which both commit a saved set of offsets.

use std::path::PathBuf;

use serde::Serialize;

use super::{describe_command, undo_hint};
use crate::connect::Connect;
use crate::display;
use crate::error::{CliError, Exit};
use crate::output::{Output, print_out};
use crate::style::Style;
use crate::table::Table;
use logbus_client::read_text;
use logbus_model::plural;
use logbus_ops::groups::saved::{self, Restored, SavedOffsets};
use logbus_ops::groups::undo_file;
use logbus_ops::workflows::offset_reset;

/// Restore a group's offsets from before a reset; shows the plan unless --execute is given
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  logbus groups undo-reset billing
  logbus groups undo-reset logbus-undo-reset-billing-1790000000000.json --execute")]
pub struct UndoArgs {
    /// Group whose last reset from this machine to undo, or the undo file that a reset wrote
    #[arg(value_name = "GROUP|FILE")]
    what: PathBuf,
    #[command(flatten)]
    common: Common,
}

/// Copy committed offsets to another group; shows the plan unless --execute is given
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  logbus groups clone billing billing-v2
  logbus groups clone billing billing-v2 --topic orders --execute")]
pub struct CloneArgs {
    /// Source group
    #[arg(value_name = "FROM")]
    from: String,
    /// Destination group; it may be new, and must have no members
    #[arg(value_name = "TO")]
    to: String,
    /// Copy only this topic's offsets, as TOPIC or TOPIC:0,1,2; may be repeated
    #[arg(long = "topic", value_name = "TOPIC", value_parser = super::parse_topic)]
    topics: Vec<(String, Option<Vec<i32>>)>,
    #[command(flatten)]
    common: Common,
}

#[derive(Debug, clap::Args)]
struct Common {
    /// Apply the change; without this flag, only show it
    #[arg(short = 'y', long, visible_alias = "yes")]
    execute: bool,
    /// Only show the change (the default)
    #[arg(long, conflicts_with = "execute")]
    dry_run: bool,
    /// Path of the undo file [default: a new file in LOGBUS_UNDO_DIR or ~/.local/state/logbus/undo]
    #[arg(long, value_name = "FILE")]
    backup: Option<PathBuf>,
    #[command(flatten)]
    connect: Connect,
    #[command(flatten)]
    output: Output,
}

#[derive(Serialize)]
struct RestoreView<'a> {
    group: &'a str,
    moves: &'a [Restored],
}

impl UndoArgs {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        let is_file = self.what.exists()
            || self.what.components().count() > 1
            || self.what.extension().is_some_and(|kind| kind == "json");
        let saved = if is_file { self.load_file() } else { self.load_last_reset() }?;
        self.common.run(&saved)
    }

    fn load_file(&self) -> Result<SavedOffsets, CliError> {
        let file = &self.what;
        let text = read_text(file).map_err(|e| CliError::file("read", file, &e))?;
        SavedOffsets::parse(&text).map_err(|e| {
            CliError::failed(format!("{}: {e}", file.display()))
                .with_hint("pass the undo file that `logbus groups reset-offsets … --execute` printed")
        })
    }

    fn load_last_reset(&self) -> Result<SavedOffsets, CliError> {
        let group = &*self.what.to_string_lossy();
        self.common.connect.run(|cluster| async move { undo_file::last(&cluster, group).await })?.ok_or_else(|| {
            CliError::failed(format!(
                "{group} is neither a file nor a group in this cluster that was reset from this machine"
            ))
            .with_hint("pass the undo file that `logbus groups reset-offsets … --execute` printed")
        })
    }
}

impl CloneArgs {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        if self.from == self.to {
            return Err(CliError::usage("the source and destination groups must be different"));
        }
        let (from, topics) = (self.from.clone(), self.topics.clone());
        let mut found = self.common.connect.run(|cluster| async move { saved::save(&cluster, &from, None).await })?;
        let wanted = |at: &saved::SavedOffset| {
            topics
                .iter()
                .any(|(topic, ps)| *topic == at.topic && ps.as_ref().is_none_or(|ps| ps.contains(&at.partition)))
        };
        if !topics.is_empty() {
            found.offsets.retain(wanted);
        }
        let saved = found.for_group(&self.to);
        if saved.offsets.is_empty() {
            return Err(CliError::failed(format!("group {} has no committed offsets to copy", self.from))
                .with_hint(format!("`{}` shows the group's committed offsets", describe_command(&self.from))));
        }
        self.common.run(&saved)
    }
}

impl Common {
    fn run(&self, saved: &SavedOffsets) -> Result<Exit, CliError> {
        self.output.validate(&(), |_, style| table(&[], style))?;
        let rows = self.connect.run(|cluster| async move { saved::diff(&cluster, saved).await })?;
        let changed = rows.iter().filter(|row| row.committed != row.new).count();
        let written = self.execute && changed > 0;
        if written {
            let backup = self.backup.as_deref();
            let restored =
                self.connect.run(|cluster| async move { offset_reset::restore(&cluster, saved, backup).await })?;
            note!("{}", undo_hint(&restored.undo_file));
        }
        let names = || rows.iter().map(|row| format!("{}-{}", row.topic, row.partition)).collect();
        let shown = RestoreView { group: &saved.group, moves: &rows };
        self.output.show("restored-offsets", &shown, names, |_, style| table(&rows, style))?;
        if self.output.is_table() {
            print_out(&match (changed, written) {
                (0, _) => format!("group {} already has these offsets.\n", saved.group),
                (n, true) => format!("done: set {} of group {}.\n", plural(n, "offset"), saved.group),
                (n, false) => format!(
                    "would set {} of group {}. Nothing was changed: add --execute to apply.\n",
                    plural(n, "offset"),
                    saved.group
                ),
            })?;
        }
        Ok(Exit::Done)
    }
}

/// Returns a table of current and restored offsets, with one row per partition.
pub fn table(rows: &[Restored], style: Style) -> Table {
    let mut table = Table::new(&["TOPIC", ">P", ">COMMITTED", ">NEW", ">CHANGE"]);
    for row in rows {
        let change = match (row.committed, row.new) {
            (Some(now), Some(new)) if now == new => "0".to_owned(),
            (Some(now), Some(new)) if new > now => format!("+{} skipped", style.grouped(new - now)),
            (Some(now), Some(new)) => format!("{} replayed", style.grouped(new - now)),
            (Some(_), None) => "commit deleted".to_owned(),
            (None, Some(_)) => "first commit".to_owned(),
            (None, None) => String::new(),
        };
        table.row([
            row.topic.clone(),
            row.partition.to_string(),
            display::or_empty(row.committed, |n| style.grouped(n)),
            display::or_empty(row.new, |n| style.grouped(n)),
            change,
        ]);
    }
    table
}
