//! `logbus groups undo-reset` and `clone`, which both commit a saved set of offsets.

use std::path::PathBuf;

use serde_json::json;

use crate::actions::print_notes;
use crate::connection::ConnectionArgs;
use crate::error::{CliError, Exit};
use crate::output::{Output, print_out};
use logbus_actions::Mode;
use logbus_actions::groups::{OffsetChanges, OffsetsSource, RestoreOffsets};

/// Restore a group's offsets from before a reset; shows the plan unless --execute is given
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  logbus groups undo-reset billing
  logbus groups undo-reset logbus-undo-reset-billing-1790000000000.json --execute")]
pub(crate) struct UndoArgs {
    /// Group whose last reset from this machine to undo, or the undo file that a reset wrote
    #[arg(id = "group", value_name = "GROUP|FILE")]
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
pub(crate) struct CloneArgs {
    /// Source group
    #[arg(id = "group", value_name = "FROM")]
    from: String,
    /// Destination group; it may be new, and must have no members
    #[arg(value_name = "TO")]
    to: String,
    /// Copy only this topic's offsets, as TOPIC or TOPIC:0,1,2; may be repeated
    #[arg(short = 't', long = "topic", value_name = "TOPIC", value_parser = super::parse_topic)]
    topics: Vec<(String, Option<Vec<i32>>)>,
    #[command(flatten)]
    common: Common,
}

#[derive(Debug, clap::Args)]
struct Common {
    /// Apply the change; without this flag, only show it
    #[arg(short = 'y', long, alias = "yes")]
    execute: bool,
    /// Only show the change (the default)
    #[arg(long, conflicts_with = "execute")]
    dry_run: bool,
    /// Accept an undo file of a recreated topic, and a consumer with assign() that may still commit
    #[arg(long)]
    force: bool,
    /// Path of the undo file [default: a new file in LOGBUS_UNDO_DIR or ~/.local/state/logbus/undo]
    #[arg(long, value_name = "FILE")]
    backup: Option<PathBuf>,
    #[command(flatten)]
    connect: ConnectionArgs,
    #[command(flatten)]
    output: Output,
}

impl UndoArgs {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        let is_file = self.what.exists()
            || self.what.components().count() > 1
            || self.what.extension().is_some_and(|kind| kind == "json");
        let group = self.what.to_string_lossy().into_owned();
        self.common.run(if is_file { OffsetsSource::File(self.what) } else { OffsetsSource::LastUndoFile(group) })
    }
}

impl CloneArgs {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        for group in [&self.from, &self.to] {
            crate::patterns::refuse_group_pattern(&self.common.connect, group)?;
        }
        self.common.run(OffsetsSource::Clone(self.from, self.to, self.topics))
    }
}

impl Common {
    fn run(self, source: OffsetsSource) -> Result<Exit, CliError> {
        self.output.validate(&(), |_, style| OffsetChanges::default().table(style))?;
        let (report, changes) = self.connect.act(
            RestoreOffsets { source, undo_file: self.backup, is_forced: self.force },
            Mode::preview_unless(self.execute),
        )?;
        let moves: Vec<_> = changes.partitions.iter().map(|change| &change.offsets).collect();
        let names = || moves.iter().map(|row| format!("{}-{}", row.topic, row.partition)).collect();
        let shown = json!({ "group": changes.group, "moves": moves });
        self.output.show("restored-offsets", &shown, names, |_, style| changes.table(style))?;
        let exit = print_notes(&report);
        let summary = report.lines.concat();
        if self.output.is_table() {
            print_out(&match (report.has_changes, self.execute) {
                (false, _) => format!("{summary}.\n"),
                (true, true) => format!("done: {summary}.\n"),
                (true, false) => format!("{summary}. Nothing was changed: add --execute to apply.\n"),
            })?;
        }
        Ok(exit)
    }
}
