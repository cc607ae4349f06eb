//! `logbus bench produce`.

use std::time::Duration;

use super::{
    BrokerPid, LATENCY_COLUMNS, USAGE_COLUMNS, latency_cells, parse_acks, parse_codec, parse_rate, per_second,
    run_with_progress, usage_cells,
};
use crate::connection::ConnectionArgs;
use crate::display;
use crate::error::{CliError, Exit};
use crate::output::Output;
use crate::table::Table;
use logbus_load_generator as bench;
use logbus_load_generator::ProduceBench;
use logbus_wire::compression::Compression;

/// Measure produce throughput
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Topic to produce to; batches go to its partitions round-robin
    topic: String,
    /// Total number of records
    #[arg(short = 'n', long, value_name = "N", default_value = "1000000")]
    records: u64,
    /// Stop after this time, even if fewer records were sent
    #[arg(long, value_name = "TIME", value_parser = display::parse_duration)]
    duration: Option<Duration>,
    /// Size of each record value
    #[arg(short, long, value_name = "SIZE", default_value = "100", value_parser = display::parse_size)]
    size: u64,
    /// Records per batch; each batch is one request
    #[arg(long, value_name = "N", default_value = "500")]
    batch_records: usize,
    /// Compression codec: none, gzip, snappy, lz4 or zstd
    #[arg(short = 'z', long, value_name = "CODEC", default_value = "none", value_parser = parse_codec)]
    compression: Compression,
    /// Required acknowledgments: all, 1 or 0
    #[arg(long, value_name = "ACKS", default_value = "all", value_parser = parse_acks)]
    acks: i16,
    /// Maximum number of in-flight requests per connection
    #[arg(long, value_name = "N", default_value = "5")]
    in_flight: usize,
    /// Number of connections; each has its own thread
    #[arg(long, value_name = "N", default_value = "1")]
    connections: usize,
    /// Total records per second; latency is then measured from each request's scheduled time [default: unlimited]
    #[arg(long, value_name = "N", value_parser = parse_rate)]
    rate: Option<f64>,
    #[command(flatten)]
    broker: BrokerPid,
    #[command(flatten)]
    connect: ConnectionArgs,
    #[command(flatten)]
    output: Output,
}

impl Args {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        let bench = ProduceBench {
            topic: self.topic,
            records: self.records,
            duration: self.duration,
            record_size: self.size as usize,
            batch_records: self.batch_records,
            compression: self.compression,
            acks: self.acks,
            in_flight: self.in_flight,
            connections: self.connections,
            rate: self.rate,
            broker_pid: self.broker.broker_pid,
        };
        let total = bench.duration.is_none().then_some(bench.records);
        let report = run_with_progress(&self.connect, total, "records", |cluster, progress| async move {
            bench::produce(&cluster, &bench, &progress).await
        })?;
        self.output.show("bench-produce", &report, Vec::new, |_, style| {
            let mut columns = vec![">RECORDS", ">SECONDS", ">RECORDS/S", ">VALUES"];
            columns.extend(LATENCY_COLUMNS);
            columns.extend(report.broker.map(|_| USAGE_COLUMNS).into_iter().flatten());
            let mut table = Table::new(&columns);
            let head = [
                style.grouped(report.records as i64),
                format!("{:.2}", report.seconds),
                style.grouped(report.records_per_second as i64),
                per_second(report.bytes_per_second, style),
            ];
            let broker = report.broker.as_ref().map(|b| usage_cells(Some(b), style)).into_iter().flatten();
            table.row(head.into_iter().chain(latency_cells(&report.latency)).chain(broker));
            table
        })?;
        Ok(Exit::Done)
    }
}
