//! `logbus bench consume`.

use super::{BrokerPid, USAGE_COLUMNS, per_second, run_with_progress, usage_cells};
use crate::connection::ConnectionArgs;
use crate::display;
use crate::error::{CliError, Exit};
use crate::output::Output;
use crate::table::Table;
use logbus_load_generator as bench;
use logbus_load_generator::ConsumeBench;

/// Measure consume throughput
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Topic to consume from the beginning
    topic: String,
    /// Stop after this many records [default: stop at the current log end offset]
    #[arg(short = 'n', long, value_name = "N")]
    records: Option<u64>,
    /// Maximum bytes per partition in a fetch response
    #[arg(long, value_name = "SIZE", default_value = "1MiB", value_parser = display::parse_size)]
    partition_bytes: u64,
    /// Maximum number of connections; each has its own thread and partitions
    #[arg(long, value_name = "N", default_value = "1")]
    connections: usize,
    #[command(flatten)]
    broker: BrokerPid,
    #[command(flatten)]
    connect: ConnectionArgs,
    #[command(flatten)]
    output: Output,
}

impl Args {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        let bench = ConsumeBench {
            topic: self.topic,
            records: self.records,
            partition_bytes: i32::try_from(self.partition_bytes).unwrap_or(i32::MAX),
            connections: self.connections,
            broker_pid: self.broker.broker_pid,
        };
        let report = run_with_progress(&self.connect, bench.records, "records", |cluster, progress| async move {
            bench::consume(&cluster, &bench, &progress).await
        })?;
        self.output.show("bench-consume", &report, Vec::new, |_, style| {
            let mut columns = vec![">RECORDS", ">WIRE", ">SECONDS", ">RECORDS/S", ">WIRE RATE"];
            columns.extend(report.broker.map(|_| USAGE_COLUMNS).into_iter().flatten());
            let mut table = Table::new(&columns);
            let head = [
                style.grouped(report.records as i64),
                style.size(report.wire_bytes as i64),
                format!("{:.2}", report.seconds),
                style.grouped(report.records_per_second as i64),
                per_second(report.bytes_per_second, style),
            ];
            table.row(
                head.into_iter()
                    .chain(report.broker.as_ref().map(|b| usage_cells(Some(b), style)).into_iter().flatten()),
            );
            table
        })?;
        Ok(Exit::Done)
    }
}
