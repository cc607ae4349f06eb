//! `logbus health`.

mod page;

use std::time::Duration;

use serde::Serialize;

use super::connectors::ConnectUrl;
use crate::connection::ConnectionArgs;
use crate::display;
use crate::error::{CliError, Exit};
use crate::output::Listing;
use crate::reporter::Reporter;
use crate::style::Style;
use crate::table::Table;
use logbus_client::shortfall::{Part, Shortfall};
use logbus_findings::group_lag::Reach;
use logbus_findings::probe::Probing;
use logbus_findings::survey::LatencyLimit;
use logbus_findings::{
    Check, CheckId, Evidence, Finding, Groups, Options, Report, Severity, Unknown, UnknownKind, is_command,
};
use logbus_ops::health::{Level, Limits, Sampling, Unit};

/// Check cluster health; exit code 5 if a check fails
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  logbus health                              each problem with its effects
  logbus health -o wide                      one line for every check
  logbus health --cluster-only               before a deployment: ignore groups and connectors
  logbus health --lag 1000000 --disk 90      use custom limits
  logbus health --strict -o json             fail on warnings too, for monitoring

The exit code is 5 if a check fails, 4 if an error leaves one unanswered, and otherwise 0.

Request latency is measured from this machine, without the shortest round trip. Network usage is estimated
from log growth, and is checked only if --network is given. Connectors are checked if --connect-url or the
profile names Kafka Connect.")]
pub(crate) struct Args {
    /// Fail if more than this many partitions have no leader
    #[arg(long, value_name = "N", default_value_t = Limits::default().offline, help_heading = "Limits")]
    offline: u64,
    /// Fail if more than this many partitions are under-replicated
    #[arg(long, value_name = "N", default_value_t = Limits::default().under_replicated, help_heading = "Limits")]
    under_replicated: u64,
    /// Fail if more than this many partitions are below min.insync.replicas
    #[arg(long, value_name = "N", default_value_t = Limits::default().under_min_isr, help_heading = "Limits")]
    under_min_isr: u64,
    /// Fail if a group lags by more than this many records on a topic [default: 100000, if it should be running and does not keep up]
    #[arg(long, value_name = "RECORDS", help_heading = "Limits")]
    lag: Option<u64>,
    /// Warn if a group lags by more than this many records on a topic [default: 1000, with --strict or --lag]
    #[arg(long, value_name = "RECORDS", help_heading = "Limits")]
    lag_warn: Option<u64>,
    /// Warn if an open transaction blocks read_committed consumers for longer than this
    #[arg(long, value_name = "TIME", default_value = "1m", value_parser = display::parse_duration, help_heading = "Limits")]
    transaction: Duration,
    /// Fail if the 99th percentile of request latency is above this [default: warn if most responses take over 100ms]
    #[arg(long, value_name = "TIME", value_parser = display::parse_duration, help_heading = "Limits")]
    p99: Option<Duration>,
    /// Fail if there are more than this many ISR changes per minute
    #[arg(long, value_name = "N", default_value_t = Limits::default().isr_changes, help_heading = "Limits")]
    isr_changes: u64,
    /// Warn if other brokers lead more than this percentage of a broker's preferred partitions
    #[arg(long, value_name = "PERCENT", default_value_t = 10, value_parser = clap::value_parser!(u8).range(0..=100), help_heading = "Limits")]
    leader_imbalance: u8,
    /// Fail if disk usage is above this percentage
    #[arg(long, value_name = "PERCENT", default_value_t = 85, value_parser = clap::value_parser!(u8).range(0..=100), help_heading = "Limits")]
    disk: u8,
    /// Fail if network usage is above this percentage
    #[arg(long, value_name = "PERCENT", default_value_t = 80, value_parser = clap::value_parser!(u8).range(0..=100), help_heading = "Limits")]
    network_use: u8,
    /// Warn if a broker's certificate expires within this time, or within a quarter of its lifetime if that is shorter
    #[arg(long, value_name = "TIME", default_value = "14d", value_parser = display::parse_duration, help_heading = "Limits")]
    certificate: Duration,
    /// Network capacity of each broker in bytes per second, such as 125MB
    #[arg(long, value_name = "RATE", value_parser = super::partitions::execute::parse_rate)]
    network: Option<u64>,
    /// How long to sample ISRs, latency and traffic; 0 skips the checks that need a sample
    #[arg(long, value_name = "TIME", default_value = "500ms", value_parser = display::parse_duration)]
    sample: Duration,
    /// Treat warnings as failures, and apply the lag limits to inactive groups too; exit code 4 if a group may be a
    /// dead service, or is running and has no verdict yet
    #[arg(long)]
    strict: bool,
    /// Check only the cluster, and not its consumer groups and connectors
    #[arg(long, conflicts_with_all = ["lag", "lag_warn"])]
    cluster_only: bool,
    /// Also write one record through each broker and read it back; this creates the topic logbus-probe
    #[arg(long)]
    probe: bool,
    #[command(flatten)]
    connect: ConnectionArgs,
    #[command(flatten)]
    connect_url: ConnectUrl,
    #[command(flatten)]
    output: Listing,
}

impl Args {
    fn limits(&self) -> Limits {
        let lag = self.lag.unwrap_or(Limits::default().lag);
        Limits {
            offline: self.offline,
            under_replicated: self.under_replicated,
            under_min_isr: self.under_min_isr,
            lag,
            lag_warn: self.lag_warn.unwrap_or(Limits::default().lag_warn).min(lag),
            p99_ms: self.p99.map_or(Limits::default().p99_ms, |limit| limit.as_secs_f64() * 1e3),
            isr_changes: self.isr_changes,
            imbalance_percent: f64::from(self.leader_imbalance),
            transaction: self.transaction,
            disk_percent: f64::from(self.disk),
            network_percent: f64::from(self.network_use),
            certificate: self.certificate,
        }
    }

    /// Runs the command.
    pub fn run(self) -> Result<Exit, CliError> {
        Reporter::new(&self.output).read(self.connect.clone(), |reporter| self.report(reporter))
    }

    fn report(self, reporter: &mut Reporter) -> Result<(), CliError> {
        let limits = self.limits();
        let sampling = Sampling { sample: self.sample, network: self.network };
        let activity = format!("sampling the cluster for {}", display::duration(self.sample));
        let connect = if self.cluster_only { None } else { self.connect_url.clusters(&self.connect)? };
        // Connect gets the same share of the timeout as a slow broker.
        let connect = connect.map(|all| all.with_timeout(self.connect.timeout() / 4));
        let groups = if self.cluster_only { Groups::Exclude } else { Groups::Measure };
        let latency_limit = if self.p99.is_some() { LatencyLimit::Chosen } else { LatencyLimit::Default };
        let lag_reach = match self.lag.or(self.lag_warn) {
            Some(_) => Reach::All,
            None if self.strict => Reach::Strict,
            None => Reach::Default,
        };
        let probing = if self.probe { Probing::Once } else { Probing::Off };
        let policy = self.connect.lag_policy()?;
        let options = Options { sampling, limits, latency_limit, lag_reach, policy, groups, probing };

        let report = self.connect.run_verified(&activity, |cluster| async move {
            if matches!(options.probing, Probing::Once) {
                cluster.config().guard.check_change("writing a test record")?;
            }
            logbus_findings::inspect(&cluster, connect.as_ref(), &options).await
        })?;

        reporter.add_evidence(&report.facts.evidence);
        let checks = &report.checks;
        let rows: Vec<Row<'_>> =
            checks.iter().map(|check| Row { check, findings: report.of_check(check).collect() }).collect();
        let failed: Vec<&Check> = checks.iter().filter(|check| check.is_failure(self.strict)).collect();
        let overall = report.overall(self.strict);
        reporter.show_pages(
            "health",
            &rows,
            || failed.iter().map(|check| check.title().to_owned()).collect(),
            |wide| page::render(&report, wide, self.cluster_only),
            |_, style| table(checks, style),
        )?;
        report.connect_errors.iter().for_each(|error| reporter.add_error(Part::Connectors, error.clone()));

        match overall.level {
            Level::Fail => return Err(unhealthy(&report, &failed)),
            Level::Unknown => overall.unknown.into_iter().for_each(|unknown| add_unknown(reporter, unknown)),
            Level::Warn | Level::Ok => {}
        }
        Ok(())
    }
}

/// Returns the error for a cluster whose checks have failed.
fn unhealthy(report: &Report, failed: &[&Check]) -> CliError {
    let names: Vec<&str> = failed.iter().map(|check| check.title()).collect();
    let error = CliError::failed(format!("the cluster is unhealthy: {}", names.join(", ")));

    // A finding knows the cause, where a check may only know the symptom.
    let worst = report.findings.iter().find(|finding| finding.severity == Severity::Fail);
    let of_checks = || failed.iter().find_map(|check| check.next.as_deref());
    let mut hint = match worst.map(|finding| finding.next.as_str()).or_else(of_checks) {
        Some(next) => next_step(next),
        None => "`logbus brokers list` shows the brokers and their state".to_owned(),
    };
    if report.findings.iter().any(keeps_partitions_offline) {
        hint += ". If offline partitions wait for a broker that will not return, see docs/broker/replace-a-node.md";
    }
    error.with_exit(Exit::ConditionFails).with_hint(hint)
}

fn next_step(next: &str) -> String {
    if is_command(next) { format!("the next step is `{next}`") } else { next.to_owned() }
}

/// Reports a reason why the cluster is not known to be healthy, which makes the exit code 4.
fn add_unknown(reporter: &mut Reporter, Unknown { kind, check, text, next }: Unknown) {
    let hint = match kind {
        UnknownKind::Hidden => {
            return reporter.add_hidden(
                Part::Topics,
                &text,
                "check your own topics with `logbus isr` and `logbus lag`",
            );
        }
        UnknownKind::Error if is_command(&next) => format!("`{next}` shows more"),
        UnknownKind::Pending => format!("`{next}` waits for its verdict"),
        UnknownKind::Error | UnknownKind::Guess => next,
    };
    let part = match check {
        // The errors of Connect have their own hints, and are reported at any level.
        Some(CheckId::Connectors) => return,
        Some(CheckId::Groups | CheckId::Lag) => Part::Groups,
        Some(CheckId::LostRecords) => Part::Records,
        Some(CheckId::HeldBack) => Part::Transactions,
        Some(CheckId::Reassignments | CheckId::StoppedPlan) => Part::Reassignments,
        _ => Part::Nodes,
    };
    reporter.add(Shortfall::new(part, text, hint));
}

/// Returns whether a finding is about a broker that is down, and that partitions need as their leader.
const fn keeps_partitions_offline(finding: &Finding) -> bool {
    matches!(finding.evidence, Evidence::Broker { impact, .. } if impact.offline > 0)
}

/// A row of the JSON output.
#[derive(Serialize)]
struct Row<'a> {
    #[serde(flatten)]
    check: &'a Check,
    findings: Vec<&'a Finding>,
}

fn table(checks: &[Check], style: Style) -> Table {
    let mut table = Table::new(&["LEVEL", "CHECK", ">VALUE", ">LIMIT", "DETAIL"]);
    for check in checks {
        let limit = format_value(check.limit, check.unit, style);
        table.row([
            match check.level {
                Level::Fail => "FAIL",
                Level::Warn => "WARN",
                Level::Ok => "ok",
                Level::Unknown => "",
            }
            .to_owned(),
            check.title().to_owned(),
            display::or_empty(check.value, |found| format_value(found, check.unit, style)),
            if style.is_exact() { limit } else { format!("({limit})") },
            check.detail.clone(),
        ]);
    }
    table
}

fn format_value(value: f64, unit: Unit, style: Style) -> String {
    let exact = style.is_exact();
    match unit {
        Unit::Count => style.count(value as i64),
        _ if exact => format!("{value:.3}"),
        Unit::Ms => format!("{value:.1} ms"),
        Unit::Percent => format!("{value:.0} %"),
        Unit::PerMinute => format!("{value:.0}/min"),
    }
}
