//! `logbus bench partitions`.

use std::time::Duration;

use super::{BrokerPid, run_with_progress};
use crate::connection::ConnectionArgs;
use crate::display;
use crate::error::{CliError, Exit};
use crate::output::Output;
use crate::style::Style;
use crate::table::Table;
use logbus_load_generator as bench;
use logbus_load_generator::{Growth, PartitionsBench};

/// Measure the broker's memory and CPU usage with idle partitions
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Total number of partitions to create
    #[arg(value_name = "N", default_value = "1000")]
    partitions: u64,
    /// Number of topics to spread the partitions over
    #[arg(long, value_name = "N", default_value = "10")]
    topics: u64,
    /// Topic name prefix; a number is appended
    #[arg(long, value_name = "PREFIX", default_value = "logbus-bench-")]
    prefix: String,
    /// Replication factor of the topics
    #[arg(long, value_name = "N", default_value = "1")]
    replication_factor: i16,
    /// How long to measure the idle broker after the topics are created
    #[arg(long, value_name = "TIME", default_value = "1s", value_parser = display::parse_duration)]
    hold: Duration,
    /// Do not delete the topics afterwards
    #[arg(long)]
    keep: bool,
    #[command(flatten)]
    broker: BrokerPid,
    #[command(flatten)]
    connect: ConnectionArgs,
    #[command(flatten)]
    output: Output,
}

pub(super) const GROWTH_COLUMNS: [&str; 4] = [">RSS BEFORE", ">RSS AFTER", ">BYTES EACH", ">IDLE CPU %"];

pub(super) fn growth_cells(growth: &Growth, bytes_each: Option<f64>, held_seconds: f64, style: Style) -> [String; 4] {
    [
        style.size(growth.rss_before_bytes as i64),
        style.size(growth.rss_after_bytes as i64),
        bytes_each.map_or_else(String::new, |bytes| style.grouped(bytes as i64)),
        if held_seconds > 0.0 { format!("{:.2}", 100.0 * growth.cpu_seconds / held_seconds) } else { String::new() },
    ]
}

impl Args {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        let bench = PartitionsBench {
            partitions: self.partitions,
            topics: self.topics,
            prefix: self.prefix,
            replication_factor: self.replication_factor,
            hold: self.hold,
            keep: self.keep,
            broker_pid: self.broker.broker_pid,
        };
        let total = Some(self.partitions);
        let report = run_with_progress(&self.connect, total, "partitions", |cluster, progress| async move {
            bench::partitions(&cluster, &bench, &progress).await
        })
        .map_err(|e: CliError| {
            if e.has_hint() {
                e
            } else {
                e.with_hint("run `logbus brokers list` to see which brokers are available for replicas")
            }
        })?;
        self.output.show("bench-partitions", &report, Vec::new, |_, style| {
            let mut columns = vec![">PARTITIONS", ">TOPICS", ">SECONDS TO CREATE"];
            columns.extend(report.broker.map(|_| GROWTH_COLUMNS).into_iter().flatten());
            let mut table = Table::new(&columns);
            let head = [
                style.grouped(report.partitions as i64),
                style.grouped(report.topics as i64),
                format!("{:.2}", report.seconds),
            ];
            let growth =
                report.broker.map(|g| growth_cells(&g, report.bytes_per_partition, report.held_seconds, style));
            table.row(head.into_iter().chain(growth.into_iter().flatten()));
            table
        })?;
        Ok(Exit::Done)
    }
}
