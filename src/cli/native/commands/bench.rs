//! `logbus bench`: throughput, latency and resource usage benchmarks. Each subcommand has its own file; shared code is
//! here.

mod connections;
mod consume;
mod floor;
mod latency;
mod null_broker;
mod partitions;
mod produce;

use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use clap::Subcommand;
use indicatif::{ProgressBar, ProgressStyle};

use crate::connection::ConnectionArgs;
use crate::error::{CliError, Exit};
use crate::style::Style;
use logbus_cli_common::terminal::supports_progress_bar;
use logbus_client::Cluster;
use logbus_load_generator::{Percentiles, Progress, ResourceUsage};
use logbus_wire::compression::{Codec, Compression};

/// Subcommands of `logbus bench`.
#[derive(Debug, Subcommand)]
pub(crate) enum Verb {
    /// Measure produce throughput
    Produce(produce::Args),
    /// Measure consume throughput
    Consume(consume::Args),
    /// Measure acknowledgment and end-to-end latency at a fixed rate
    Latency(latency::Args),
    /// Measure the broker's memory and CPU usage with idle connections
    Connections(connections::Args),
    /// Measure the broker's memory and CPU usage with idle partitions
    Partitions(partitions::Args),
    /// Measure the kernel's own cost of receiving, storing and sending data
    #[command(hide = true)]
    Floor(floor::Args),
    /// Run a broker that responds immediately and stores nothing, to benchmark clients
    #[command(hide = true)]
    NullBroker(null_broker::Args),
}

impl Verb {
    /// Runs the subcommand.
    pub fn run(self) -> Result<Exit, CliError> {
        match self {
            Verb::Produce(args) => args.run(),
            Verb::Consume(args) => args.run(),
            Verb::Latency(args) => args.run(),
            Verb::Connections(args) => args.run(),
            Verb::Partitions(args) => args.run(),
            Verb::Floor(args) => args.run(),
            Verb::NullBroker(args) => args.run(),
        }
    }
}

/// The `--broker-pid` option.
#[derive(Clone, Copy, Debug, clap::Args)]
struct BrokerPid {
    /// Process ID of a broker on this machine, to report its CPU and memory usage
    #[arg(long, value_name = "PID")]
    broker_pid: Option<u32>,
}

fn parse_acks(text: &str) -> Result<i16, String> {
    match text {
        "all" | "-1" => Ok(-1),
        "0" => Ok(0),
        "1" => Ok(1),
        _ => Err("expected all, 1 or 0".into()),
    }
}

fn parse_nonzero_acks(text: &str) -> Result<i16, String> {
    match parse_acks(text) {
        Ok(0) | Err(_) => Err("expected all or 1: latency cannot be measured without acknowledgements".into()),
        acks => acks,
    }
}

fn parse_codec(text: &str) -> Result<Compression, String> {
    Codec::from_name(text).map(Compression::of).ok_or_else(|| "expected none, gzip, snappy, lz4 or zstd".into())
}

fn parse_rate(text: &str) -> Result<f64, String> {
    let rate = text.parse().ok().filter(|rate: &f64| *rate > 0.0 && rate.is_finite());
    rate.ok_or_else(|| "expected a number greater than 0".into())
}

fn millis(ms: f64) -> String {
    match ms {
        ms if ms < 1.0 => format!("{ms:.3}"),
        ms if ms < 10.0 => format!("{ms:.2}"),
        ms => format!("{ms:.0}"),
    }
}

const LATENCY_COLUMNS: [&str; 6] = [">P50 MS", ">P90 MS", ">P99 MS", ">P99.9 MS", ">MAX MS", ">MEAN MS"];

fn latency_cells(p: &Percentiles) -> impl Iterator<Item = String> {
    [p.p50_ms, p.p90_ms, p.p99_ms, p.p999_ms, p.max_ms, p.mean_ms].map(millis).into_iter()
}

fn per_second(bytes: f64, style: Style) -> String {
    format!("{}/s", style.size(bytes as i64))
}

const USAGE_COLUMNS: [&str; 3] = [">BROKER CPU S/GB", ">CPU S/M RECORDS", ">RSS"];

fn usage_cells(broker: Option<&ResourceUsage>, style: Style) -> [String; 3] {
    broker.map_or_else(Default::default, |s| {
        let cpu = |seconds: f64| format!("{seconds:.3}");
        [cpu(s.cpu_seconds_per_gb), cpu(s.cpu_seconds_per_million), style.size(s.rss_bytes as i64)]
    })
}

/// Runs a cluster operation, with a progress bar if stderr is a terminal.
fn run_with_progress<T, E, F>(
    connect: &ConnectionArgs,
    total: Option<u64>,
    unit: &str,
    operation: impl FnOnce(Cluster, Arc<Progress>) -> F,
) -> Result<T, CliError>
where
    F: Future<Output = Result<T, E>>,
    CliError: From<E>,
{
    with_progress(total, unit, |progress| connect.run(|cluster| operation(cluster, progress)))
}

/// Runs a closure while another thread draws its progress.
fn with_progress<T>(total: Option<u64>, unit: &str, run: impl FnOnce(Arc<Progress>) -> T) -> T {
    let progress = Arc::new(Progress::default());
    if !supports_progress_bar() {
        return run(progress);
    }
    let template = if total.is_some() {
        format!("{{bar:40}} {{human_pos}}/{{human_len}} {unit}  {{per_sec}}  {{eta}} left")
    } else {
        format!("{{spinner}} {{human_pos}} {unit}  {{per_sec}}  {{elapsed}}")
    };
    let bar = total.map_or_else(ProgressBar::new_spinner, ProgressBar::new);
    bar.set_style(ProgressStyle::with_template(&template).unwrap_or_else(|_| ProgressStyle::default_bar()));
    let (done, finished) = std::sync::mpsc::channel::<()>();
    std::thread::scope(|scope| {
        let counter = Arc::clone(&progress);
        let thread_bar = bar.clone();
        scope.spawn(move || {
            // Ten redraws per second are too cheap to affect the measurement.
            while finished.recv_timeout(Duration::from_millis(100)) == Err(std::sync::mpsc::RecvTimeoutError::Timeout) {
                thread_bar.set_position(counter.done());
            }
            thread_bar.finish_and_clear();
        });
        let result = run(progress);
        drop(done);
        result
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rejects_acks_0_for_latency_and_non_positive_rates() {
        assert_eq!((parse_nonzero_acks("all"), parse_nonzero_acks("1")), (Ok(-1), Ok(1)));
        assert!(parse_nonzero_acks("0").is_err());
        assert_eq!(parse_acks("0"), Ok(0));
        assert!(parse_rate("0").is_err() && parse_rate("inf").is_err() && parse_rate("2.5") == Ok(2.5));
    }
}
