//! `logbus brokers load`, and the load in the output of other commands.

use std::time::Duration;

use crate::connection::ConnectionArgs;
use crate::display;
use crate::error::{CliError, Exit};
use crate::output::Listing;
use crate::reporter::Reporter;
use crate::style::Style;
use crate::table::Table;
use logbus_client::shortfall::{Partial, Shortfall};
use logbus_client::{Cluster, ErrorKind};
use logbus_ops::evidence::Evidence;
use logbus_ops::load::{self, BrokerLoad, BrokerLoads, LoadSource};

/// Time between the two samples of an estimate, for a command without `--sample`.
const SHORT_SAMPLE: Duration = Duration::from_secs(1);
/// A shorter sample would mostly measure the requests themselves.
const MIN_SAMPLE: Duration = Duration::from_millis(100);

/// The columns of [`cells`].
pub(super) const COLUMNS: [&str; 4] = [">IN", ">OUT", ">TO FOLLOWERS", ">LATENCY"];

/// Show the traffic and request latency of brokers
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Broker ID [default: all brokers]
    #[arg(value_name = "ID")]
    broker: Option<i32>,
    #[command(flatten)]
    sample: Sample,
    #[command(flatten)]
    connect: ConnectionArgs,
    #[command(flatten)]
    output: Listing,
}

/// The option that sets how long an estimate takes.
#[derive(Debug, clap::Args)]
pub(crate) struct Sample {
    /// Time between the two samples from which rates are estimated, on brokers that do not measure them
    #[arg(long, value_name = "TIME", default_value = "2s", value_parser = parse_sample)]
    sample: Duration,
}

fn parse_sample(text: &str) -> Result<Duration, String> {
    let sample = display::parse_duration(text)?;
    if sample < MIN_SAMPLE {
        Err(format!("a sample must last at least {}", display::duration(MIN_SAMPLE)))
    } else {
        Ok(sample)
    }
}

impl Sample {
    pub(crate) fn source(&self, cluster: &Cluster, connect: &ConnectionArgs) -> LoadSource {
        LoadSource::new(cluster, connect.timeout(), self.sample)
    }
}

impl Args {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        Reporter::new(&self.output).read(self.connect.clone(), |reporter| self.report(reporter))
    }

    fn report(self, reporter: &mut Reporter) -> Result<(), CliError> {
        let (loads, evidence) = self.connect.run_with_evidence("querying all brokers", |cluster| {
            let source = self.sample.source(&cluster, &self.connect);
            let only = self.broker;
            async move { source.brokers(only).await }
        })?;
        let (loads, shortfalls) = loads.into_parts();

        let names = || loads.brokers.iter().map(|load| load.broker_id.to_string()).collect();
        reporter.show("broker-load", &loads, names, |wide, style| table(&loads, wide, style))?;
        report_missing(reporter, &loads.notes, shortfalls, &evidence);
        Ok(())
    }
}

/// Reports the notes and the missing parts of a load. An unreachable broker is named once.
pub(crate) fn report_missing(
    reporter: &mut Reporter,
    notes: &[String],
    shortfalls: Vec<Shortfall>,
    evidence: &Evidence,
) {
    for text in notes {
        note!("note: {text}");
    }
    reporter.add_evidence(evidence);
    let is_new = |shortfall: &Shortfall| evidence.silent().all(|id| shortfall.broker != Some(id));
    shortfalls.into_iter().filter(is_new).for_each(|shortfall| reporter.add(shortfall));
}

/// Fetches the load for a command that is mainly about something else. A failure becomes a shortfall. A denial
/// leaves the load empty, because the command's note about the partial view explains it.
pub(super) async fn alongside(cluster: &Cluster, timeout: Duration, only: Option<i32>) -> Partial<BrokerLoads> {
    match LoadSource::new(cluster, timeout, SHORT_SAMPLE).brokers(only).await {
        Ok(loads) => loads,
        Err(error) if error.kind() == ErrorKind::Denied => Partial::default(),
        Err(error) => {
            let shortfall = Shortfall { broker: only, ..load::shortfall(format!("cannot read the load: {error}")) };
            Partial::new(BrokerLoads::default(), vec![shortfall])
        }
    }
}

/// Returns the cells of a broker's traffic and latency.
pub(super) fn cells(load: Option<&BrokerLoad>, style: Style) -> [String; 4] {
    let Some(load) = load else { return Default::default() };
    let bytes = |rate: Option<f64>| match style {
        Style::Exact => display::or_empty(rate, |rate| format!("{rate:.0}")),
        Style::Human => load.byte_rate(rate),
    };
    [
        bytes(load.bytes_in_per_second),
        bytes(load.bytes_out_per_second),
        bytes(load.replication_out_per_second),
        latency(load, load.latency_ms, style),
    ]
}

fn latency(load: &BrokerLoad, ms: Option<f64>, style: Style) -> String {
    match style {
        Style::Exact => display::or_empty(ms, |ms| format!("{:.6}", ms / 1000.0)),
        Style::Human => load.millis(ms),
    }
}

fn table(loads: &BrokerLoads, wide: bool, style: Style) -> Table {
    let mut columns = [&[">ID"][..], &COLUMNS, &[">REQ/S", ">ERR/S", ">CONNECTIONS"]].concat();
    if wide {
        columns.extend([">PRODUCE P50", ">PRODUCE P99", ">FETCH P50", ">FETCH P99", "SOURCE"]);
    }
    let mut table = Table::new(&columns);
    for load in &loads.brokers {
        let mut row = vec![load.broker_id.to_string()];
        row.extend(cells(Some(load), style));
        let rates = [load.requests_per_second, load.errors_per_second];
        row.extend(rates.map(|rate| display::or_empty(rate, |rate| style.rate(rate))));
        row.push(display::or_empty(load.connections, |count| count.to_string()));
        if wide {
            let times = [load.produce_p50_ms, load.produce_p99_ms, load.fetch_p50_ms, load.fetch_p99_ms];
            row.extend(times.map(|ms| latency(load, ms, style)));
            row.push(if load.is_estimated { "estimated" } else { "measured" }.to_owned());
        }
        table.row(row);
    }
    table
}
