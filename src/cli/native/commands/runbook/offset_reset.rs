//! `logbus runbook offset-reset`.

use std::path::PathBuf;
use std::time::Duration;

use super::{Common, ago, parse_hook};
use crate::error::{CliError, Exit};
use logbus_actions::groups::Selection;
use logbus_model::TimestampMs;
use logbus_ops::groups::reset::{ResetTo, Scope};
use logbus_ops::times;
use logbus_runbooks::hook::Hook;
use logbus_runbooks::runbook::offset_reset::OffsetReset;

#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:
  logbus runbook offset-reset billing
  logbus runbook offset-reset billing --topic orders --to-earliest

Without a target, only offsets below the log start offset are reset.")]
pub(super) struct Args {
    /// Consumer group
    #[arg(value_parser = clap::builder::NonEmptyStringValueParser::new())]
    group: String,
    /// Topic to reset, as TOPIC or TOPIC:0,1,2; may be repeated [default: all with committed offsets]
    #[arg(long = "topic", value_name = "TOPIC", value_parser = crate::commands::groups::parse_topic)]
    topics: Vec<Selection>,
    /// Reset to the earliest offset
    #[arg(long, group = "target")]
    to_earliest: bool,
    /// Reset to the latest offset, which skips all unread records
    #[arg(long, group = "target")]
    to_latest: bool,
    /// Reset every partition to this offset
    #[arg(long, value_name = "OFFSET", group = "target")]
    to_offset: Option<i64>,
    /// Shift offsets by N records, backward if N is negative
    #[arg(long, value_name = "N", group = "target", allow_negative_numbers = true)]
    shift_by: Option<i64>,
    /// Reset to the first record at or after this time (UTC unless it has a time zone)
    #[arg(long, value_name = "TIME", group = "target", allow_hyphen_values = true, value_parser = parse_time)]
    to_datetime: Option<TimestampMs>,
    /// Reset to this long ago, such as 2h or, in ISO 8601, P1DT2H
    #[arg(long, value_name = "DURATION", group = "target", value_parser = times::parse_lookback)]
    by_duration: Option<Duration>,
    /// Shell command that stops the consumers of $GROUP
    #[arg(long, value_name = "COMMAND", value_parser = parse_hook)]
    stop_with: Option<Hook>,
    /// Shell command that starts them after the reset
    #[arg(long, value_name = "COMMAND", value_parser = parse_hook)]
    start_with: Option<Hook>,
    /// Path of the undo file [default: a new file in LOGBUS_UNDO_DIR or ~/.local/state/logbus/undo]
    #[arg(long, value_name = "FILE")]
    backup: Option<PathBuf>,
    /// Create the group if it does not exist
    #[arg(long)]
    create: bool,
    #[command(flatten)]
    common: Common,
}

impl Args {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        let targets = [
            self.to_earliest.then_some(ResetTo::Earliest),
            self.to_latest.then_some(ResetTo::Latest),
            self.to_offset.map(ResetTo::Offset),
            self.shift_by.map(ResetTo::ShiftBy),
            self.to_datetime.or(self.by_duration.map(ago)).map(ResetTo::Time),
        ];
        self.common.run(&OffsetReset {
            group: self.group,
            scope: if self.topics.is_empty() { Scope::Committed } else { Scope::Topics(self.topics) },
            to: targets.into_iter().flatten().next(),
            stop_with: self.stop_with,
            start_with: self.start_with,
            undo_file: self.backup,
            creates: self.create,
        })
    }
}

fn parse_time(text: &str) -> Result<TimestampMs, String> {
    times::parse_cutoff_time(text, TimestampMs::now().0).map(TimestampMs)
}
