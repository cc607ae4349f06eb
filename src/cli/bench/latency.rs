//! `logbus bench latency`.

use std::time::Duration;

use super::{BrokerPid, LATENCY, latencies, parse_answered_acks, parse_rate, with_bar};
use crate::connect::Connect;
use crate::display;
use crate::error::{CliError, Exit};
use crate::output::Output;
use crate::table::Table;
use logbus_ops::bench::{self, LatencyBench};

/// How long a record takes at a fixed rate
#[derive(Debug, clap::Args)]
pub struct Args {
    /// The topic; the records go to its first partition, and nobody else may write there meanwhile
    topic: String,
    /// Records a second
    #[arg(long, value_name = "N", default_value = "1000", value_parser = parse_rate)]
    rate: f64,
    /// Records of a batch, which is a request; they are due together
    #[arg(long, value_name = "N", default_value = "1", value_parser = clap::value_parser!(u64).range(1..=100_000))]
    batch_records: u64,
    /// How long to send
    #[arg(long, value_name = "TIME", default_value = "10s", value_parser = display::parse_duration)]
    duration: Duration,
    /// Bytes of a value
    #[arg(short, long, value_name = "SIZE", default_value = "100", value_parser = display::parse_size)]
    size: u64,
    /// all or 1
    #[arg(long, value_name = "ACKS", default_value = "all", value_parser = parse_answered_acks)]
    acks: i16,
    /// How many read the records back, each all of them, on connections of their own
    #[arg(long, value_name = "N", default_value = "1", value_parser = clap::value_parser!(u16).range(1..=1000))]
    consumers: u16,
    /// Do not read the records back
    #[arg(long, conflicts_with = "consumers")]
    ack_only: bool,
    #[command(flatten)]
    broker: BrokerPid,
    #[command(flatten)]
    connect: Connect,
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
        let report = with_bar(&self.connect, Some(total), "records", |cluster, progress| async move {
            bench::latency(&cluster, &bench, &progress).await
        })?;
        self.output.show("bench-latency", &report, Vec::new, |_, style| {
            let mut table = Table::new(&[&["WAY", ">RECORDS"][..], &LATENCY].concat());
            let mut row = |way: &str, records: u64, p| {
                table.row([way.to_owned(), style.grouped(records as i64)].into_iter().chain(latencies(p)));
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
                "{} of {expected} records did not come back within 10s",
                expected - report.received,
            )));
        }
        Ok(Exit::Done)
    }
}
