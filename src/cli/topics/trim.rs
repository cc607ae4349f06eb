//! `logbus topics trim`.

use crate::connect::Connect;
use crate::display;
use crate::error::{CliError, Exit};
use crate::output::{Output, print_out};
use crate::style::Style;
use crate::table::Table;
use logbus_model::{TimestampMs, plural};
use logbus_ops::records::{self, Trim, TrimTo};

/// Delete a topic's oldest records, up to an offset or a time
#[derive(Debug, clap::Args)]
#[command(group = clap::ArgGroup::new("to").required(true))]
pub struct Args {
    /// Topic to trim
    topic: String,
    /// Only these partitions
    #[arg(short, long, value_name = "PARTITION,…", value_delimiter = ',')]
    partitions: Vec<i32>,
    /// Delete records before this offset
    #[arg(long, value_name = "OFFSET", group = "to", value_parser = clap::value_parser!(i64).range(0..))]
    offset: Option<i64>,
    /// Delete records before the first one at or after this time, such as `yesterday 14:00Z` or -1h
    #[arg(long, value_name = "TIME", group = "to", allow_hyphen_values = true, value_parser = parse_time)]
    time: Option<TimestampMs>,
    /// Delete all current records
    #[arg(long, group = "to")]
    all: bool,
    /// Apply the change; without this flag, only show it
    #[arg(short, long, alias = "execute")]
    yes: bool,
    /// Only show the change (the default)
    #[arg(long, conflicts_with = "yes")]
    dry_run: bool,
    #[command(flatten)]
    connect: Connect,
    #[command(flatten)]
    output: Output,
}

fn parse_time(text: &str) -> Result<TimestampMs, String> {
    display::parse_time(text, TimestampMs::now().0).map(TimestampMs)
}

impl Args {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        let to = match (self.offset, self.time) {
            (Some(offset), _) => TrimTo::Offset(offset),
            (_, Some(time)) => TrimTo::Time(time),
            _ => TrimTo::End,
        };
        self.output.validate(&[(); 0], |_, style| table(&[], style))?;
        let (topic, execute) = (self.topic, self.yes);
        let partitions = (!self.partitions.is_empty()).then_some(self.partitions);
        let trims = self.connect.run(|cluster| async move {
            let plan = records::plan(&cluster, &topic, partitions.as_deref(), to).await?;
            if execute { records::trim(&cluster, plan).await } else { Ok(plan) }
        })?;
        let names = || trims.iter().map(|t| format!("{}-{}", t.topic, t.partition)).collect();
        self.output.show("trim", &trims, names, |_, style| table(&trims, style))?;
        let mut refused = 0;
        for trim in &trims {
            if let Some(code) = trim.error {
                refused += 1;
                CliError::failed(format!("cannot trim {}-{}: {}", trim.topic, trim.partition, code.message())).print();
            }
        }
        if self.output.is_table() && !self.yes {
            let records: i64 = trims.iter().map(Trim::records).sum();
            print_out(&format!(
                "would delete {} in {}. Nothing was changed: add --yes to delete.\n",
                plural(display::grouped(records), "record"),
                plural(trims.iter().filter(|t| t.records() > 0).count(), "partition")
            ))?;
        }
        Ok(match refused {
            0 => Exit::Done,
            n if n == trims.len() => Exit::Failed,
            _ => Exit::Partly,
        })
    }
}

fn table(trims: &[Trim], style: Style) -> Table {
    let mut table = Table::new(&["TOPIC", ">P", ">START", ">END", ">NEW START", ">RECORDS"]);
    for t in trims {
        table.row([
            t.topic.clone(),
            t.partition.to_string(),
            style.grouped(t.start),
            style.grouped(t.end),
            style.grouped(t.to),
            style.grouped(t.records()),
        ]);
    }
    table
}
