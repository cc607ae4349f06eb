//! `logbus topics trim`.

use crate::actions::print_notes;
use crate::connection::ConnectionArgs;
use crate::error::{CliError, Exit};
use crate::output::{Output, print_out};
use logbus_actions::Mode;
use logbus_actions::topics::trim::{TrimTopic, table};
use logbus_model::TimestampMs;
use logbus_ops::records::TrimTo;
use logbus_text::times::parse_cutoff_time;

/// Delete a topic's oldest records, up to an offset or a time
#[derive(Debug, clap::Args)]
#[command(group = clap::ArgGroup::new("to").required(true))]
pub(crate) struct Args {
    /// Topic to trim
    topic: String,
    /// Only these partitions
    #[arg(short, long, value_name = "PARTITION,…", value_delimiter = ',')]
    partitions: Vec<i32>,
    /// Delete records before this offset
    #[arg(long, value_name = "OFFSET", group = "to", value_parser = clap::value_parser!(i64).range(0..))]
    offset: Option<i64>,
    /// Delete records before the first one at or after this time, such as `yesterday 14:00` or -1h; UTC unless it has
    /// a zone, which a time in the future needs
    #[arg(long, value_name = "TIME", group = "to", allow_hyphen_values = true, value_parser = parse_time)]
    time: Option<TimestampMs>,
    /// Delete all current records
    #[arg(long, group = "to")]
    all: bool,
    /// Apply the change; without this flag, only show it
    #[arg(short = 'y', long, alias = "yes")]
    execute: bool,
    /// Only show the change (the default)
    #[arg(long, conflicts_with = "execute")]
    dry_run: bool,
    #[command(flatten)]
    connect: ConnectionArgs,
    #[command(flatten)]
    output: Output,
}

fn parse_time(text: &str) -> Result<TimestampMs, String> {
    parse_cutoff_time(text, TimestampMs::now().0).map(TimestampMs)
}

impl Args {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        self.output.validate(&[(); 0], |_, style| table(&[], style))?;
        let (report, trims) = self.connect.act(self.action(), Mode::preview_unless(self.execute))?;
        let names = || trims.iter().map(|t| format!("{}-{}", t.topic, t.partition)).collect();
        self.output.show("trim", &trims, names, |_, style| table(&trims, style))?;
        if let Some((summary, remarks)) = report.lines.split_first().filter(|_| self.output.is_table()) {
            remarks.iter().try_for_each(|line| print_out(&format!("{line}\n")))?;
            let hint = if self.execute { "" } else { " Nothing was changed: add --execute to delete." };
            print_out(&format!("{summary}.{hint}\n"))?;
        }
        Ok(print_notes(&report))
    }

    fn action(&self) -> TrimTopic {
        let to = match (self.offset, self.time) {
            (Some(offset), _) => TrimTo::Offset(offset),
            (_, Some(time)) => TrimTo::Time(time),
            _ => TrimTo::End,
        };
        let partitions = (!self.partitions.is_empty()).then(|| self.partitions.clone());
        TrimTopic { topic: self.topic.clone(), partitions, to }
    }
}
