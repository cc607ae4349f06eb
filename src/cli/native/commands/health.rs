//! `logbus health`.

mod page;
mod subjects;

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
use crate::thresholds::ThresholdArgs;
use logbus_client::shortfall::{Part, Shortfall};
use logbus_findings::probe::Probing;
use logbus_findings::{Check, CheckId, Evaluation, Evidence, Finding, Next, Reach, Severity, Unknown, UnknownKind};
use logbus_ops::health::{Level, Unit};
use logbus_watch::diagnosis::{Request, diagnose};

/// Check the cluster, or find out what is wrong with a group, topic or broker; exit code 5 if a check fails
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  logbus health                              each problem with its effects
  logbus health billing                      why a group is behind, or what is wrong with a topic
  logbus health 3                            what is wrong with broker 3
  logbus health -o wide                      one line for every check
  logbus health --cluster-only               before a deployment: ignore groups and connectors
  logbus health --lag 1000000 --disk 90      use custom limits
  logbus health --strict -o json             fail on warnings too, for monitoring

The exit code is 5 if a check fails, 4 if an error leaves one unanswered, and otherwise 0.

Request latency is measured from this machine, without the shortest round trip. Network usage is estimated
from log growth, and is checked only if --network is given. Connectors are checked if --connect-url or the
profile names Kafka Connect.")]
pub(crate) struct Args {
    /// Groups or topics, by name or by a pattern with * and ?, or a broker ID [default: the whole cluster]
    #[arg(value_name = "SUBJECT")]
    subjects: Vec<String>,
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
    thresholds: ThresholdArgs,
    #[command(flatten)]
    connect: ConnectionArgs,
    #[command(flatten)]
    connect_url: ConnectUrl,
    #[command(flatten)]
    output: Listing,
}

impl Args {
    /// Runs the command.
    pub fn run(self) -> Result<Exit, CliError> {
        Reporter::new(&self.output).read(self.connect.clone(), |reporter| self.report(reporter))
    }

    fn request(&self) -> Result<Request, CliError> {
        let mut thresholds = self.thresholds.thresholds();
        if self.strict && thresholds.lag_reach == Reach::Default {
            thresholds.lag_reach = Reach::Strict;
        }

        let connect = if self.cluster_only { None } else { self.connect_url.clusters(&self.connect)? };
        Ok(Request {
            thresholds,
            sample: self.sample,
            policy: self.connect.lag_policy()?,
            is_cluster_only: self.cluster_only,
            probing: if self.probe { Probing::Once } else { Probing::Off },
            // Connect gets the same share of the timeout as a slow broker.
            connect: connect.map(|all| all.with_timeout(self.connect.timeout() / 4)),
            ..Request::default()
        })
    }

    fn report(self, reporter: &mut Reporter) -> Result<(), CliError> {
        let mut request = self.request()?;
        let scope = subjects::resolve(&self.connect, &self.subjects)?;
        if let Some(scope) = &scope {
            subjects::narrow(&mut request, scope);
        }

        let activity = format!("sampling the cluster for {}", display::duration(self.sample));
        let request = &request;
        let mut report = self.connect.run_verified(&activity, |cluster| async move {
            if matches!(request.probing, Probing::Once) {
                cluster.config().guard.check_change("writing a test record")?;
            }
            diagnose(&cluster, request).await
        })?;
        if let Some(scope) = &scope {
            report.evaluation.restrict_to(scope, &subjects::dependencies(scope, &report.cluster));
        }
        reporter.add_evidence(&report.evidence);

        let evaluation = &report.evaluation;
        let row = |check| Row { check, findings: evaluation.of_check(check.id).collect() };
        let rows = Vec::from_iter(evaluation.checks.iter().map(row));
        let failed = Vec::from_iter(evaluation.checks.iter().filter(|check| check.is_failure(self.strict)));
        reporter.show_pages(
            "health",
            &rows,
            || failed.iter().map(|check| check.title().to_owned()).collect(),
            |wide| page::render(&report, request, scope.as_ref(), wide),
            |_, style| table(&evaluation.checks, style),
        )?;

        report.connect_errors.iter().for_each(|error| reporter.add_error(Part::Connectors, error.clone()));
        let overall = evaluation.overall(self.strict);
        match overall.level {
            Level::Fail => return Err(unhealthy(&self.subjects, evaluation, &failed)),
            Level::Unknown => overall.unknown.into_iter().for_each(|unknown| add_unknown(reporter, unknown)),
            Level::Warn | Level::Ok => {}
        }
        Ok(())
    }
}

/// Returns the error for a run whose checks have failed.
fn unhealthy(subjects: &[String], evaluation: &Evaluation, failed: &[&Check]) -> CliError {
    let names = Vec::from_iter(failed.iter().map(|check| check.title())).join(", ");
    let error = CliError::failed(match subjects {
        [] => format!("the cluster is unhealthy: {names}"),
        _ => format!("checks have failed for {}: {names}", subjects.join(", ")),
    });

    // A finding knows the cause, where a check may only know the symptom.
    let worst = evaluation.findings.iter().find(|finding| finding.severity == Severity::Fail);
    let next = worst.map(|finding| &finding.next).or_else(|| failed.iter().find_map(|check| check.next.as_ref()));
    let mut hint = next.map(next_step).unwrap_or_default();
    if evaluation.findings.iter().any(keeps_partitions_offline) {
        hint += ". If offline partitions wait for a broker that will not return, see docs/broker/replace-a-node.md";
    }

    error.with_exit(Exit::ConditionFails).with_hint(hint)
}

fn next_step(next: &Next) -> String {
    if next.is_command() { format!("the next step is `{next}`") } else { next.to_string() }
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
        UnknownKind::Undecided => "`logbus wait --until healthy` waits for its verdict".to_owned(),
        UnknownKind::Error | UnknownKind::Pending if next.is_command() => format!("`{next}` shows more"),
        UnknownKind::Error | UnknownKind::Pending | UnknownKind::Guess => next.to_string(),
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
