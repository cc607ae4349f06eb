//! `logbus connect offsets --reset`, `--alter` and `--set`.

use std::path::{Path, PathBuf};

use clap::ArgGroup;
use serde::Serialize;
use serde_json::json;

use super::options::{Workers, read_input, wait_for};
use crate::error::{CliError, Exit};
use crate::output::Output;
use crate::style::Style;
use crate::table::Table;
use crate::watch;
use logbus_actions::connectors::{AlterOffsets, NewOffsets, OffsetsChange};
use logbus_actions::{Mode, preview_or_run};
use logbus_cli_common::terminal::cell;
use logbus_connect::{Connector, Offsets, PartitionOffset, State};
use logbus_model::plural;

/// The options that change offsets.
#[derive(Debug, clap::Args)]
#[command(group = ArgGroup::new("change").conflicts_with(watch::OPTION))]
pub(crate) struct Options {
    /// Remove all offsets, so that the connector starts as if it were new
    #[arg(long, group = "change")]
    reset: bool,
    /// Set the offsets in this file, which has Connect's JSON format; - reads stdin
    #[arg(long, value_name = "FILE", group = "change")]
    alter: Option<PathBuf>,
    /// Set a sink's offset in one partition; may be repeated
    #[arg(long, value_name = "TOPIC:PARTITION=OFFSET", value_parser = parse_sink_offset, group = "change")]
    set: Vec<PartitionOffset>,
    /// Apply the change; without this flag, only show it
    #[arg(long, alias = "yes", requires = "change")]
    execute: bool,
    /// Only show the change (the default)
    #[arg(long, conflicts_with = "execute", requires = "change")]
    dry_run: bool,
    /// Path of the undo file, which is written before any change [default: a new file in LOGBUS_UNDO_DIR or
    /// ~/.local/state/logbus/undo]
    #[arg(long, value_name = "FILE", requires = "change")]
    backup: Option<PathBuf>,
}

/// A change of offsets. `before` and `after` have the same partitions in the same order.
#[derive(Default, Serialize)]
struct Plan<'a> {
    connector: &'a str,
    executed: bool,
    undo_file: Option<PathBuf>,
    before: Offsets,
    after: Offsets,
}

fn parse_sink_offset(text: &str) -> Result<PartitionOffset, String> {
    let parse = || {
        let (at, offset) = text.split_once('=')?;
        let (topic, partition) = at.split_once(':').filter(|(topic, _)| !topic.is_empty())?;
        let partition = partition.parse::<i32>().ok().filter(|partition| *partition >= 0)?;
        Some(PartitionOffset::of_sink(topic, partition, offset.parse().ok().filter(|offset| *offset >= 0)?))
    };
    parse().ok_or_else(|| "expected TOPIC:PARTITION=OFFSET, such as orders:0=1200".to_owned())
}

fn load(path: &Path) -> Result<Offsets, CliError> {
    Offsets::parse(&read_input(path)?).map_err(|error| {
        CliError::failed(format!("cannot read {}: {error}", path.display()))
            .with_hint("`logbus connect offsets CONNECTOR -o json` prints a file that you can edit")
    })
}

impl Options {
    /// Returns whether a change is requested.
    pub const fn is_given(&self) -> bool {
        self.reset || self.alter.is_some() || !self.set.is_empty()
    }

    /// Shows the change, and applies it with `--execute`.
    pub fn run(&self, name: &str, workers: &Workers, output: &Output) -> Result<Exit, CliError> {
        let offsets = match &self.alter {
            Some(path) => NewOffsets::Any(load(path)?),
            None if self.reset => NewOffsets::Reset,
            None => NewOffsets::OfSink(Offsets { offsets: self.set.clone() }),
        };
        let empty = Plan { connector: name, ..Plan::default() };
        output.validate(&empty, |_, style| table(&empty, style))?;
        let (context, connect_cluster) = workers.context()?;
        let action = AlterOffsets { name: name.to_owned(), connect_cluster, offsets, undo_file: self.backup.clone() };
        crate::change::note_run(!self.execute);
        let (report, OffsetsChange { connector, before, after, undo_file }) =
            wait_for(preview_or_run(&context, action, Mode::preview_unless(self.execute)))?;
        let plan = Plan { connector: name, executed: undo_file.is_some(), undo_file, before, after };
        let names = || plan.after.offsets.iter().map(partition_text).collect();
        let page = |_| self.page(&plan, &connector, workers);
        output.show_pages("connector-offsets-change", &plan, names, page, |_, style| table(&plan, style))?;
        report.lines.iter().for_each(|line| note!("{line}"));
        Ok(Exit::Done)
    }

    fn page(&self, plan: &Plan, connector: &Connector, workers: &Workers) -> String {
        let name = cell(plan.connector);
        let partitions = plural(plan.after.offsets.len(), "partition");
        if plan.after.offsets.is_empty() {
            return format!("connector {name} has no offsets to reset\n");
        }
        let mut lines = Vec::new();
        if plan.after.offsets.iter().any(|entry| entry.offset.is_none()) {
            lines.push(match connector.kind.as_str() {
                "sink" => "Without an offset, a sink starts at auto.offset.reset (earliest by default).".to_owned(),
                _ => "Without an offset, a source starts as if it were new, and may duplicate or skip data.".to_owned(),
            });
        }
        if plan.executed {
            lines.push(format!("changed the offsets of connector {name} in {partitions}"));
            lines.push(format!("next: {}", workers.suggest("connect resume", plan.connector)));
        } else {
            lines.push(format!("would change the offsets of connector {name} in {partitions}"));
            if connector.state != State::Stopped {
                lines.push(format!("Stop it first: {}", workers.suggest("connect stop", plan.connector)));
            }
            lines.push("Nothing was changed: add --execute to apply.".to_owned());
        }
        format!("{}\n{}\n", table(plan, Style::Human).render(), lines.join("\n"))
    }
}

/// Formats a sink's partition as `topic-0`, and a source's as JSON.
pub(crate) fn partition_text(entry: &PartitionOffset) -> String {
    let sink = entry.topic_partition().map(|(topic, partition)| format!("{topic}-{partition}"));
    sink.unwrap_or_else(|| json!(entry.partition).to_string())
}

/// Formats a sink's offset as a number, and a source's as JSON.
pub(crate) fn offset_text(entry: &PartitionOffset, style: Style) -> String {
    let source = || entry.offset.as_ref().map(|offset| json!(offset).to_string());
    entry.kafka_offset().map(|offset| style.grouped(offset)).or_else(source).unwrap_or_default()
}

fn table(plan: &Plan, style: Style) -> Table {
    let is_sink = plan.after.offsets.iter().all(|entry| entry.topic_partition().is_some());
    let mut table = Table::new(if is_sink {
        &["PARTITION", ">CURRENT", ">NEW", "CHANGE"]
    } else {
        &["PARTITION", "CURRENT", "NEW", "CHANGE"]
    });
    for (before, after) in plan.before.offsets.iter().zip(&plan.after.offsets) {
        let change = match before.kafka_offset().zip(after.kafka_offset()).map(|(old, new)| new.saturating_sub(old)) {
            _ if before.offset == after.offset => "none".to_owned(),
            Some(skipped @ 1..) => format!("skips {}", style.grouped(skipped)),
            Some(repeated) => format!("repeats {}", style.grouped(repeated.saturating_neg())),
            None if after.offset.is_none() => "reset".to_owned(),
            None => "set".to_owned(),
        };
        table.row([partition_text(after), offset_text(before, style), offset_text(after, style), change]);
    }
    table
}
