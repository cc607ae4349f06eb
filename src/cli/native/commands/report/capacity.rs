//! `logbus report capacity`.

use std::time::Duration;

use serde::Serialize;

use crate::connection::ConnectionArgs;
use crate::display;
use crate::error::{CliError, Exit};
use crate::output::Listing;
use crate::reporter::Reporter;
use crate::style::Style;
use crate::table::Table;
use logbus_ops::report::capacity::{self, Load, Measured, Needs, Storage};

/// Estimate the disk space and network bandwidth that topics need
#[derive(Debug, clap::Args)]
#[command(after_help = "Disk space is estimated as rate × record size × retention × replication factor.
Rates are measured from record timestamps over the last --window, or over a shorter period if the
topic's records do not go back that far (column OVER). A topic with less than a minute of records
gets no disk estimate. A tiered topic needs disk space only for its local retention. `~` marks a
record size from a sample, which is used if the brokers report no size.
With --rate, the command does not connect to a cluster.

Examples:
  logbus report capacity
  logbus report capacity orders --window 24h --growth 2
  logbus report capacity --rate 50000 --record-size 1kB --retention 7d --replication-factor 3 --readers 4")]
pub(crate) struct Args {
    /// Topics to include, by name or by a pattern with * and ? [default: all]
    #[arg(value_name = "TOPIC", conflicts_with = "rate")]
    topics: Vec<String>,
    /// Period over which rates are measured
    #[arg(long, value_name = "TIME", default_value = "1h", value_parser = display::parse_duration)]
    window: Duration,
    /// Multiply the record rates by this factor
    #[arg(long, value_name = "FACTOR", default_value_t = 1.0)]
    growth: f64,
    /// Estimate a hypothetical topic with this many records per second
    #[arg(long, value_name = "N", requires = "record_size")]
    rate: Option<f64>,
    /// Record size of the hypothetical topic, after compression
    #[arg(long, value_name = "SIZE", value_parser = display::parse_size, requires = "rate")]
    record_size: Option<u64>,
    /// Retention time of the hypothetical topic
    #[arg(long, value_name = "TIME", default_value = "7d", value_parser = display::parse_duration)]
    retention: Duration,
    /// Replication factor of the hypothetical topic
    #[arg(short, long, value_name = "N", default_value_t = 3)]
    replication_factor: usize,
    /// Number of consumer groups that read the hypothetical topic
    #[arg(long, value_name = "N", default_value_t = 1)]
    readers: usize,
    #[command(flatten)]
    connect: ConnectionArgs,
    #[command(flatten)]
    output: Listing,
}

#[derive(Serialize)]
struct Row {
    #[serde(flatten)]
    load: Load,
    needs: Needs,
    #[serde(flatten)]
    storage: Storage,
    /// The bytes in remote storage at full retention, for a tiered topic.
    #[serde(skip_serializing_if = "Option::is_none")]
    remote_bytes_needed: Option<f64>,
}

#[derive(Serialize)]
struct CapacityReport {
    topics: Vec<Row>,
    total: Needs,
    disk_total_bytes: Option<i64>,
    disk_free_bytes: Option<i64>,
}

impl Args {
    pub(super) fn run(mut self) -> Result<Exit, CliError> {
        self.topics = crate::patterns::topics(&self.connect, self.topics)?;
        Reporter::new(&self.output).read(self.connect.clone(), |reporter| self.report(reporter))
    }

    fn report(self, reporter: &mut Reporter) -> Result<(), CliError> {
        if !(self.growth.is_finite() && self.growth > 0.0) {
            return Err(CliError::usage(format!("invalid --growth {}: expected a factor greater than 0", self.growth)));
        }
        let measured = match (self.rate, self.record_size) {
            (Some(rate), Some(size)) => {
                Measured { loads: vec![self.hypothetical_load(rate, size)], ..Measured::default() }
            }
            _ => {
                let names = (!self.topics.is_empty()).then(|| self.topics.clone());
                let window = self.window;
                self.connect.run(async |cluster| {
                    if names.is_none() {
                        reporter.note_view(cluster.visibility().await?.ignoring_cluster().ignoring_groups());
                    }
                    capacity::measure(&cluster, names.as_deref(), window).await.map(|measured| reporter.take(measured))
                })?
            }
        };

        let report = estimate(measured, self.growth);
        let names = || report.topics.iter().map(|row| row.load.topic.clone()).collect();
        let page = |_| format!("{}{}", table(&report, Style::Human).render(), total_line(&report));
        reporter.show_pages("capacity", &report, names, page, |_, style| table(&report, style))
    }

    fn hypothetical_load(&self, rate: f64, size: u64) -> Load {
        Load {
            topic: "(given)".to_owned(),
            records_per_second: rate,
            measured_ms: None,
            record_bytes: size as f64,
            retention_ms: i64::try_from(self.retention.as_millis()).ok(),
            retention_bytes: None,
            compacted: false,
            replication_factor: self.replication_factor,
            readers: self.readers,
            disk_bytes: None,
        }
    }
}

fn estimate(measured: Measured, growth: f64) -> CapacityReport {
    let mut total = Needs { disk_bytes: Some(0.0), bytes_in_per_second: 0.0, bytes_out_per_second: 0.0 };
    let mut topics = Vec::new();
    for mut load in measured.loads {
        load.records_per_second *= growth;
        let storage = measured.storage.get(&load.topic).copied().unwrap_or_default();
        let (needs, remote_bytes_needed) = storage.tiering.map_or((load.needs(), None), |tiering| tiering.needs(&load));
        // A topic without a retention limit needs at least its current size.
        let disk = needs.disk_bytes.or(load.disk_bytes.map(|bytes| bytes as f64)).unwrap_or(0.0);
        total.disk_bytes = total.disk_bytes.map(|sum| sum + disk);
        total.bytes_in_per_second += needs.bytes_in_per_second;
        total.bytes_out_per_second += needs.bytes_out_per_second;
        topics.push(Row { load, needs, storage, remote_bytes_needed });
    }
    CapacityReport {
        topics,
        total,
        disk_total_bytes: measured.disk_total_bytes,
        disk_free_bytes: measured.disk_free_bytes,
    }
}

/// Formats a number of bytes, which is NaN if it is unknown.
fn bytes(n: f64, style: Style) -> String {
    if n.is_nan() { display::EMPTY.into() } else { style.size(n as i64) }
}

fn table(report: &CapacityReport, style: Style) -> Table {
    let mut columns = vec![
        "TOPIC",
        ">IN REC/S",
        ">RECORD",
        "RETENTION",
        ">RF",
        ">READERS",
        ">DISK NOW",
        ">DISK NEEDED",
        ">NET IN/S",
        ">NET OUT/S",
        ">OVER",
    ];
    let has_tiers = report.topics.iter().any(|row| row.storage.tiering.is_some());
    if has_tiers {
        columns.extend([">REMOTE NOW", ">REMOTE NEEDED"]);
    }
    let mark = if style.is_exact() { "" } else { "~" };
    let mut table = Table::new(&columns);
    for Row { load, needs, storage, remote_bytes_needed } in &report.topics {
        let retention = match (load.compacted, load.retention_ms, load.retention_bytes) {
            (true, ..) => "compacted".to_owned(),
            (_, Some(ms), None) => style.millis(ms),
            (_, Some(ms), Some(n)) => format!("{} or {}", style.millis(ms), style.size(n)),
            (_, None, Some(n)) => style.size(n),
            (_, None, None) => "unlimited".to_owned(),
        };
        let mut row = vec![
            load.topic.clone(),
            display::or_empty(Some(load.records_per_second).filter(|rate| !rate.is_nan()), |rate| style.rate(rate)),
            format!("{}{}", if storage.record_bytes_sampled { mark } else { "" }, bytes(load.record_bytes, style)),
            retention,
            load.replication_factor.to_string(),
            load.readers.to_string(),
            display::or_empty(load.disk_bytes, |bytes| style.size(bytes)),
            display::or_empty(needs.disk_bytes, |item| bytes(item, style)),
            bytes(needs.bytes_in_per_second, style),
            bytes(needs.bytes_out_per_second, style),
            display::or_empty(load.measured_ms, |ms| style.duration(Duration::from_millis(ms))),
        ];
        if has_tiers {
            let now = storage.tiering.and_then(|tiering| tiering.remote_bytes);
            let mark = if storage.tiering.is_some_and(|tiering| tiering.remote_bytes_estimated) { mark } else { "" };
            row.push(display::or_empty(now, |bytes| format!("{mark}{}", style.size(bytes))));
            row.push(display::or_empty(*remote_bytes_needed, |needed| bytes(needed, style)));
        }
        table.row(row);
    }
    table
}

/// Formats the total of the estimates, compared with the available disk space.
fn total_line(report: &CapacityReport) -> String {
    let needed = report.total.disk_bytes.unwrap_or(0.0);
    // Topics without an estimate count with their current size only.
    let unestimated = report.topics.iter().filter(|row| row.needs.disk_bytes.is_none()).count();
    let at_least = if unestimated > 0 { "at least " } else { "" };
    let young: Vec<&str> =
        report.topics.iter().filter(|row| row.load.is_too_young()).map(|row| row.load.topic.as_str()).collect();
    let young = match young[..] {
        [] => String::new(),
        [name] => format!("{name} has less than a minute of records: try again later\n"),
        [name, ref more @ ..] => {
            format!("{name} and {} more have less than a minute of records: try again later\n", more.len())
        }
    };
    let disks = match report.disk_total_bytes {
        Some(total) if total > 0 => {
            let percent = needed / total as f64 * 100.0;
            format!(" of {} on all disks ({percent:.0} %)", display::size(total))
        }
        _ => String::new(),
    };
    let into = bytes(report.total.bytes_in_per_second, Style::Human);
    let out = bytes(report.total.bytes_out_per_second, Style::Human);
    let network = if report.total.bytes_in_per_second.is_nan() {
        "unknown".to_owned()
    } else {
        format!("{into}/s in, {out}/s out")
    };
    let is_unknown = |row: &Row| row.needs.disk_bytes.is_none() && row.load.disk_bytes.is_none();
    let disk = match needed == 0.0 && report.topics.iter().any(is_unknown) {
        true => "unknown".to_owned(),
        false => format!("{at_least}{}{disks}", bytes(needed, Style::Human)),
    };
    format!("total: disk {disk}, network {network}\n{young}")
}
