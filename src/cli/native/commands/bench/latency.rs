//! `logbus bench latency`.

use std::time::Duration;

use super::{BrokerPid, LATENCY_COLUMNS, latency_cells, parse_nonzero_acks, parse_rate, run_with_progress};
use crate::connection::ConnectionArgs;
use crate::display;
use crate::error::{CliError, Exit};
use crate::output::Output;
use crate::table::Table;
use logbus_load_generator as bench;
use logbus_load_generator::LatencyBench;

/// Measure acknowledgment and end-to-end latency at a fixed rate
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Topic to use; records go to its first partition, which must have no other producers
    topic: String,
    /// Records per second
    #[arg(long, value_name = "N", default_value = "1000", value_parser = parse_rate)]
    rate: f64,
    /// Records per batch; they are scheduled together and sent in one request
    #[arg(long, value_name = "N", default_value = "1", value_parser = clap::value_parser!(u64).range(1..=100_000))]
    batch_records: u64,
    /// How long to produce
    #[arg(long, value_name = "TIME", default_value = "10s", value_parser = display::parse_duration)]
    duration: Duration,
    /// Size of each record value
    #[arg(short, long, value_name = "SIZE", default_value = "100", value_parser = display::parse_size)]
    size: u64,
    /// Required acknowledgments: all or 1
    #[arg(long, value_name = "ACKS", default_value = "all", value_parser = parse_nonzero_acks)]
    acks: i16,
    /// Number of consumers; each reads every record over its own connection
    #[arg(long, value_name = "N", default_value = "1", value_parser = clap::value_parser!(u16).range(1..=1000))]
    consumers: u16,
    /// Measure only acknowledgment latency; do not consume the records
    #[arg(long, conflicts_with = "consumers")]
    ack_only: bool,
    #[command(flatten)]
    broker: BrokerPid,
    #[command(flatten)]
    connect: ConnectionArgs,
    #[command(flatten)]
    output: Output,
}

impl Args {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        let consumers = if self.ack_only { 0 } else { self.consumers.into() };
        let bench = LatencyBench {
            topic: self.topic,
            rate: self.rate,
            batch_records: self.batch_records,
            duration: self.duration,
            record_size: self.size as usize,
            acks: self.acks,
            consumers,
            broker_pid: self.broker.broker_pid,
        };
        let total = (self.rate * self.duration.as_secs_f64()) as u64;
        let report = run_with_progress(&self.connect, Some(total), "records", |cluster, progress| async move {
            bench::latency(&cluster, &bench, &progress).await
        })?;
        self.output.show("bench-latency", &report, Vec::new, |_, style| {
            let mut table = Table::new(&[&["WAY", ">RECORDS"][..], &LATENCY_COLUMNS].concat());
            let mut row = |way: &str, records: u64, p| {
                table.row([way.to_owned(), style.grouped(records as i64)].into_iter().chain(latency_cells(p)));
            };
            row("acknowledged", report.sent, &report.ack);
            if !self.ack_only {
                row("end to end", report.received, &report.end_to_end);
            }
            table
        })?;
        let expected = report.sent * consumers as u64;
        if report.received < expected {
            return Err(CliError::failed(format!(
                "{} of {expected} records did not reach a consumer within 10s",
                expected - report.received,
            )));
        }
        Ok(Exit::Done)
    }
}
