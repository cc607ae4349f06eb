//! `logbus groups undo-reset` and `clone`: committing offsets that were saved.

use std::path::PathBuf;

use serde::Serialize;

use super::{describe_command, undo_hint};
use crate::connect::Connect;
use crate::display;
use crate::error::{CliError, Exit};
use crate::output::{Output, say};
use crate::style::Style;
use crate::table::Table;
use logbus_client::read_text;
use logbus_ops::groups::saved::{self, Restored, SavedOffsets};
use logbus_ops::groups::way_back;
use logbus_ops::workflows::offset_reset;

/// Put a group back to where it stood before a reset; shows the plan, needs --execute to change anything
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  logbus groups undo-reset billing
  logbus groups undo-reset logbus-undo-reset-billing-1790000000000.json --execute")]
pub struct UndoArgs {
    /// The group, whose last reset from this machine is undone, or the file that a reset wrote
    #[arg(value_name = "GROUP|FILE")]
    what: PathBuf,
    #[command(flatten)]
    common: Common,
}

/// Give a group what another one has committed; shows the plan, needs --execute to change anything
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  logbus groups clone billing billing-v2
  logbus groups clone billing billing-v2 --topic orders --execute")]
pub struct CloneArgs {
    /// The group that has committed
    #[arg(value_name = "FROM")]
    from: String,
    /// The group that shall stand where it stands; it must have no members, and need not be there
    #[arg(value_name = "TO")]
    to: String,
    /// TOPIC, or TOPIC:0,1,2; all that FROM has committed without it; may be repeated
    #[arg(long = "topic", value_name = "TOPIC", value_parser = super::parse_topic)]
    topics: Vec<(String, Option<Vec<i32>>)>,
    #[command(flatten)]
    common: Common,
}

#[derive(Debug, clap::Args)]
struct Common {
    /// Do it
    #[arg(short = 'y', long, visible_alias = "yes")]
    execute: bool,
    /// Show what would be done; this is the default
    #[arg(long, conflicts_with = "execute")]
    dry_run: bool,
    /// Where the way back is written [default: a new file in LOGBUS_UNDO_DIR, or in
    /// ~/.local/state/logbus/undo]
    #[arg(long, value_name = "FILE")]
    backup: Option<PathBuf>,
    #[command(flatten)]
    connect: Connect,
    #[command(flatten)]
    output: Output,
}

#[derive(Serialize)]
struct Shown<'a> {
    group: &'a str,
    moves: &'a [Restored],
}

impl UndoArgs {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        let is_file = self.what.exists()
            || self.what.components().count() > 1
            || self.what.extension().is_some_and(|kind| kind == "json");
        let saved = if is_file { self.in_file() } else { self.last_of_group() }?;
        self.common.run(&saved)
    }

    fn in_file(&self) -> Result<SavedOffsets, CliError> {
        let file = &self.what;
        let text = read_text(file).map_err(|e| CliError::file("read", file, &e))?;
        SavedOffsets::parse(&text).map_err(|e| {
            CliError::failed(format!("{}: {e}", file.display()))
                .with_hint("`logbus groups reset-offsets … --execute` says which file it wrote")
        })
    }

    fn last_of_group(&self) -> Result<SavedOffsets, CliError> {
        let group = &*self.what.to_string_lossy();
        self.common.connect.run(|cluster| async move { way_back::last(&cluster, group).await })?.ok_or_else(|| {
            CliError::failed(format!("{group} is no file, and no group of this cluster that was reset from here"))
                .with_hint("`logbus groups reset-offsets … --execute` says which file it wrote; name that")
        })
    }
}

impl CloneArgs {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        if self.from == self.to {
            return Err(CliError::usage("a group stands where it stands: name two groups"));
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
            return Err(CliError::failed(format!("group {} has committed nothing there", self.from))
                .with_hint(format!("`{}` shows what it has", describe_command(&self.from))));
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
        let shown = Shown { group: &saved.group, moves: &rows };
        self.output.show("restored-offsets", &shown, names, |_, style| table(&rows, style))?;
        if self.output.is_table() {
            say(&match (changed, written) {
                (0, _) => format!("group {} stands there already.\n", saved.group),
                (n, true) => format!("done: set {n} offsets of group {}.\n", saved.group),
                (n, false) => format!(
                    "would set {n} offsets of group {}. Nothing was changed: add --execute to apply.\n",
                    saved.group
                ),
            })?;
        }
        Ok(Exit::Done)
    }
}

fn table(rows: &[Restored], style: Style) -> Table {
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
