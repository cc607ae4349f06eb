//! `logbus backup prune`.

use std::path::PathBuf;
use std::time::Duration;

use super::BucketArgs;
use crate::connection::with_io_thread;
use crate::error::{CliError, Exit};
use crate::output::{Output, print_out};
use crate::progress::PercentBar;
use crate::style::Style;
use crate::table::Table;
use crate::{display, note};
use logbus_cli_common::interrupt::Interrupt;
use logbus_model::{TimestampMs, plural};
use logbus_ops::topic_patterns::TopicSelection;
use logbus_transfer::backup::{self, PruneOptions, PruneReport};

/// Remove old records from a backup; shows the plan unless --execute is given
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  logbus backup prune nightly --keep 30d
  logbus backup prune nightly --keep 90d --topic 'orders*' --execute

Records expire by their timestamps, from the start of each partition. The backup
also keeps what a topic's own retention.ms kept at its last finished run, and all
records of a compacted topic. Later runs do not add removed records again.")]
pub(crate) struct Args {
    /// Backup directory, or URL such as s3://BUCKET/PATH
    #[arg(value_name = "DIR")]
    path: PathBuf,
    /// Keep the records of this period, such as 30d
    #[arg(long, value_name = "TIME", value_parser = parse_period)]
    keep: Duration,
    /// Only these topics, as names or patterns such as 'orders*' [default: all]
    #[arg(short, long = "topic", value_name = "PATTERN,…", value_delimiter = ',')]
    topics: Vec<String>,
    /// Leave these topics unchanged
    #[arg(long, value_name = "PATTERN,…", value_delimiter = ',')]
    exclude: Vec<String>,
    /// Also remove older records that the topic itself would keep, including those of compacted topics
    #[arg(long)]
    ignore_retention: bool,
    /// Apply the change; without this flag, only show it
    #[arg(short = 'y', long, alias = "yes")]
    execute: bool,
    /// Only show the change (the default)
    #[arg(long, conflicts_with = "execute")]
    dry_run: bool,
    #[command(flatten)]
    bucket: BucketArgs,
    #[command(flatten)]
    output: Output,
}

/// Requires a unit, because a number that is meant as days would remove nearly everything.
fn parse_period(text: &str) -> Result<Duration, String> {
    if !text.contains(char::is_alphabetic) {
        return Err("add a unit, as in 30d or 12h".to_owned());
    }
    display::parse_duration(text)
}

impl Args {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        self.output.validate(&(), |_, style| table(&PruneReport::default(), style))?;
        crate::patterns::refuse_bare_wildcard(&self.topics, "leave out --topic")?;
        let location = self.bucket.location(&self.path)?;
        let keep_ms = i64::try_from(self.keep.as_millis()).unwrap_or(i64::MAX);
        let options = PruneOptions {
            topics: TopicSelection { include: self.topics.clone(), exclude: self.exclude.clone() },
            before_ms: TimestampMs::now().0.saturating_sub(keep_ms).max(0),
            ignore_retention: self.ignore_retention,
            execute: self.execute,
        };
        crate::change::note_run(!self.execute);

        let interrupt = Interrupt::listen()?;
        let report = with_io_thread(|_| {
            let bar = PercentBar::new("pruning");
            backup::prune(&location, &options, interrupt.flag(), &mut |done, total| bar.show(done, total))
        })?
        .map_err(|error| match interrupt.is_set() {
            true => CliError::from(error).with_exit(Exit::Partly),
            false => CliError::from(error),
        })?;

        note::warnings(&report.warnings);
        let names = || report.topics.iter().map(|topic| topic.topic.clone()).collect();
        self.output.show("backup-prune", &report, names, |_, style| table(&report, style))?;
        if self.output.is_table() && !self.output.is_arranged() {
            print_out(&summary(&report))?;
        }
        Ok(Exit::Done)
    }
}

fn table(report: &PruneReport, style: Style) -> Table {
    let mut table = Table::new(&["TOPIC", ">EXPIRED", ">SIZE", ">REMAINING", "EXPIRED BEFORE", "KEPT LONGER BY"]);
    for topic in &report.topics {
        table.row([
            topic.topic.clone(),
            style.grouped(topic.records),
            style.size(topic.bytes),
            style.grouped(topic.remaining_records),
            display::or_empty(topic.before_ms, |ms| style.time(ms)),
            display::or_empty(topic.kept_by.as_ref(), String::clone),
        ]);
    }
    table
}

fn summary(report: &PruneReport) -> String {
    let records: i64 = report.topics.iter().map(|topic| topic.records).sum();
    let size = display::size(report.topics.iter().map(|topic| topic.bytes).sum());
    let expired = format!("{} ({size})", plural(display::grouped(records), "record"));
    match (records, report.executed) {
        (0, _) => "\nno records have expired.\n".to_owned(),
        (_, true) => format!("\ndone: removed {expired}.\n"),
        (_, false) => format!("\nwould remove {expired}.\nNothing was changed: add --execute to apply.\n"),
    }
}
