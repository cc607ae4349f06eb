//! `logbus wait`.

mod no_moves;

use std::time::{Duration, Instant};

use indicatif::ProgressBar;
use serde::Serialize;

use crate::connection::{ConnectionArgs, block_on};
use crate::display;
use crate::error::{CliError, Exit};
use crate::output::{Output, print_out};
use crate::patterns;
use crate::table::Table;
use crate::thresholds::ThresholdArgs;
use logbus_cli_common::terminal::{line_for_err, supports_progress_bar};
use logbus_client::Cluster;
use logbus_findings::Thresholds;
use logbus_ops::OpsError;
use logbus_runbooks::restart::{Failure, Status, Witness};
use logbus_watch::diagnosis::Request;
use logbus_watch::wait::{self, Condition, HealthPoller};

/// Wait for a condition; exit code 5 on timeout
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Conditions:
  healthy                `logbus health` passes, and every running group has
                         a verdict
  topic-ready TOPIC…     the topics exist and every partition has a leader
  topic-gone TOPIC…      the topics no longer exist
  in-sync [TOPIC…]       every replica is in sync
  group-empty GROUP…     the groups have no members
  group-stable GROUP…    the groups have members and are not rebalancing
  lag-below=N GROUP…     each group lags by at most N records
  brokers=N              at least N brokers are available
  no-moves               no reassignment is in progress; this ends a finished
                         plan, and removes its throttle
  can-restart=ID         broker ID can be restarted safely
  recovered=ID           broker ID is available and in sync, restarted or not
  restarted=ID           broker ID has a new process since the wait began, and
                         has recovered; start this wait before the restart

Examples:
  logbus wait --until brokers=1 --timeout 30s          also waits for a broker that is starting
  logbus wait --until healthy --cluster-only           does not wait for consumer groups
  logbus wait --until in-sync clicks --timeout 10m
  logbus wait --until lag-below=1000 billing && echo caught up")]
pub(crate) struct Args {
    /// Condition to wait for; see the list below
    #[arg(long, value_name = "CONDITION")]
    until: String,
    /// Topics or groups that the condition applies to, by name or by a pattern with * and ?
    #[arg(value_name = "NAME")]
    names: Vec<String>,
    /// With --until healthy, check only the cluster and not its consumer groups
    #[arg(long)]
    cluster_only: bool,
    /// Time between checks
    #[arg(long, value_name = "TIME", default_value = "1s", value_parser = display::parse_duration)]
    interval: Duration,
    /// Print nothing on success
    #[arg(short, long)]
    quiet: bool,
    #[command(flatten)]
    thresholds: ThresholdArgs,
    #[command(flatten)]
    connect: ConnectionArgs,
    #[command(flatten)]
    output: Output,
}

/// The result of a wait.
#[derive(Serialize)]
struct Waited<'a> {
    condition: &'a str,
    names: &'a [String],
    met: bool,
    waited_ms: u128,
    /// Why the condition was not met.
    reason: Option<&'a str>,
}

impl Waited<'_> {
    fn table(&self) -> Table {
        let mut table = Table::new(&["CONDITION", "MET", ">WAITED MS", "REASON"]);
        table.row([
            self.condition.to_owned(),
            if self.met { "yes" } else { "no" }.to_owned(),
            self.waited_ms.to_string(),
            self.reason.unwrap_or_default().to_owned(),
        ]);
        table
    }
}

/// Minimum timeout for the last poll.
const LAST_POLL_TIMEOUT: Duration = Duration::from_millis(200);

/// Parses a condition and its names.
fn parse(until: &str, names: &[String]) -> Result<Condition, CliError> {
    let (word, number) = match until.split_once('=') {
        Some((word, number)) => (word, Some(number)),
        None => (until, None),
    };
    let with_names = |make: fn(Vec<String>) -> Condition, what: &str| {
        if names.is_empty() {
            Err(CliError::usage(format!("condition {word} requires {what} name")))
        } else {
            Ok(make(names.to_vec()))
        }
    };
    let n = || -> Result<u64, CliError> {
        let parsed = number.and_then(|n| n.trim().replace(['_', ','], "").parse().ok());
        parsed.ok_or_else(|| CliError::usage(format!("condition `{until}` requires a number: use {word}=N")))
    };
    let small = || n().and_then(|n| i32::try_from(n).map_err(|_| CliError::usage(format!("{n} is too large"))));
    let condition = match word {
        "healthy" => Condition::Healthy,
        "topic-ready" => with_names(Condition::TopicReady, "a topic")?,
        "topic-gone" => with_names(Condition::TopicGone, "a topic")?,
        "in-sync" => Condition::InSync(names.to_vec()),
        "group-empty" => with_names(Condition::GroupEmpty, "a group")?,
        "group-stable" => with_names(Condition::GroupStable, "a group")?,
        "lag-below" => {
            let limit = n()?;
            with_names(|names| Condition::LagBelow(names, 0), "a group")?;
            Condition::LagBelow(names.to_vec(), limit)
        }
        "brokers" => Condition::Brokers(usize::try_from(n()?).unwrap_or(usize::MAX)),
        "no-moves" => Condition::NoMoves,
        "can-restart" => Condition::CanRestart(small()?),
        "recovered" | "restarted" => Condition::Recovered(small()?),
        _ => return Err(CliError::usage(format!("unknown condition `{until}`"))),
    };
    let takes_number = matches!(word, "lag-below" | "brokers" | "can-restart" | "recovered" | "restarted");
    let takes_names = matches!(
        condition,
        Condition::TopicReady(_)
            | Condition::TopicGone(_)
            | Condition::InSync(_)
            | Condition::GroupEmpty(_)
            | Condition::GroupStable(_)
            | Condition::LagBelow(..)
    );
    if number.is_some() && !takes_number {
        return Err(CliError::usage(format!("condition {word} does not take a number")));
    }
    if !names.is_empty() && !takes_names {
        return Err(CliError::usage(format!("condition {word} does not take names: remove {}", names.join(" "))));
    }
    Ok(condition)
}

/// Returns the hint to show when a condition is not met in time.
fn timeout_hint(condition: &Condition) -> &'static str {
    match condition {
        Condition::Healthy => "`logbus health` shows all checks",
        Condition::TopicReady(_) | Condition::TopicGone(_) => "`logbus topics list` shows the existing topics",
        Condition::InSync(_) => "`logbus isr` shows which replicas are behind, and why",
        Condition::GroupEmpty(_) | Condition::GroupStable(_) => {
            "`logbus groups describe GROUP --members` shows the members"
        }
        Condition::LagBelow(..) => "`logbus lag GROUP` shows whether and when the group will catch up",
        Condition::Brokers(_) => "`logbus brokers list` shows the brokers and their state",
        Condition::NoMoves => "`logbus partitions reassign status --keep-throttle` shows the progress of reassignments",
        Condition::Recovered(_) => {
            "`logbus brokers list` shows the broker's state, and `logbus isr` shows which replicas are behind"
        }
        Condition::CanRestart(_) => "`logbus brokers can-restart ID` shows the reasons",
    }
}

/// A status line that is drawn only on a terminal.
struct StatusLine(Option<ProgressBar>);

impl StatusLine {
    fn show(&self, started: Instant, reason: &str) {
        if let Some(bar) = &self.0 {
            bar.set_message(format!(
                "{}  {}",
                display::duration(Duration::from_secs(started.elapsed().as_secs())),
                line_for_err(reason)
            ));
            bar.tick();
        }
    }
}

impl Drop for StatusLine {
    fn drop(&mut self) {
        if let Some(bar) = &self.0 {
            bar.finish_and_clear();
        }
    }
}

impl Args {
    /// Runs the command.
    pub fn run(self) -> Result<Exit, CliError> {
        let condition = parse(&self.until, &self.names)?;
        if self.cluster_only && condition != Condition::Healthy {
            let error = CliError::usage(format!("--cluster-only does not apply to condition {}", self.until));
            return Err(error.with_hint("remove it, or use --until healthy"));
        }

        let thresholds = self.thresholds.thresholds();
        if thresholds != Thresholds::default() && condition != Condition::Healthy {
            let error = CliError::usage(format!("limits do not apply to condition {}", self.until));
            return Err(error.with_hint("remove them, or use --until healthy"));
        }
        self.output.validate(&(), |_, _| self.result(Duration::ZERO, None).table())?;

        let cluster = self.connect.cluster()?;
        let checks_groups = condition == Condition::Healthy && !self.cluster_only;
        let policy = if checks_groups { self.connect.lag_policy_with_connect()? } else { self.connect.lag_policy()? };
        let request = Request { thresholds, policy, is_cluster_only: self.cluster_only, ..Request::default() };

        let started = Instant::now();
        let outcome = block_on(self.wait(&cluster, &condition, request, started))?;
        let elapsed = started.elapsed();
        let waited = display::duration(elapsed);

        match outcome {
            Ok(()) => {
                if condition == Condition::NoMoves {
                    no_moves::end_finished_plans(&self.connect, self.quiet);
                }
                if !self.is_for_people() {
                    self.show(&self.result(elapsed, None))?;
                } else if !self.quiet {
                    print_out(&format!("{} after {waited}\n", self.until))?;
                }

                if !self.quiet {
                    if self.cluster_only {
                        note!("note: consumer groups and connectors were not checked");
                    }
                    if let (Condition::Recovered(id), false) = (&condition, self.needs_new_process()) {
                        note!("note: this does not prove a restart; --until restarted={id} does");
                    }
                }
                Ok(Exit::Done)
            }
            Err(WaitError::NotMet(reason)) => {
                if !self.is_for_people() {
                    self.show(&self.result(elapsed, Some(&reason)))?;
                }

                let error = CliError::failed(format!("timed out waiting for {} after {waited}: {reason}", self.until));
                let hint = if self.cluster_only {
                    "`logbus health --cluster-only` shows all checks"
                } else {
                    timeout_hint(&condition)
                };
                Err(error.with_exit(Exit::ConditionFails).with_hint(hint))
            }
            Err(WaitError::Error(e)) => Err(e.into()),
        }
    }

    fn is_for_people(&self) -> bool {
        self.output.is_table() && !self.output.is_arranged()
    }

    fn result<'a>(&'a self, waited: Duration, reason: Option<&'a str>) -> Waited<'a> {
        Waited {
            condition: &self.until,
            names: &self.names,
            met: reason.is_none(),
            waited_ms: waited.as_millis(),
            reason,
        }
    }

    fn show(&self, waited: &Waited<'_>) -> Result<(), CliError> {
        self.output.show("wait", waited, || self.names.clone(), |_, _| waited.table())
    }

    fn needs_new_process(&self) -> bool {
        self.until.starts_with("restarted=")
    }

    /// Checks the condition once. For `restarted`, the first check records the broker's process in `witness`.
    async fn check(
        &self,
        cluster: &Cluster,
        condition: &Condition,
        witness: &mut Option<Witness>,
        health: Option<&mut HealthPoller>,
    ) -> Result<Result<(), String>, OpsError> {
        if let (Condition::Recovered(id), true) = (condition, self.needs_new_process()) {
            let witness = match witness {
                Some(witness) => witness,
                None => {
                    let started = Witness::start(cluster, *id).await.map_err(ops_error)?;
                    if !self.quiet {
                        note!("waiting for a new process of broker {id}");
                    }
                    witness.insert(started)
                }
            };
            match witness.poll().await {
                Status::New(_) => {}
                Status::Down => return Ok(Err(format!("broker {id} does not respond"))),
                Status::Same | Status::Unproven => {
                    return Ok(Err(format!("broker {id} shows no new process since the wait began")));
                }
            }
        }

        match condition {
            _ if let Some(health) = health => health.poll().await,
            Condition::NoMoves => no_moves::check(cluster).await,
            _ if patterns::has_pattern(&self.names) => check_matches(cluster, condition.clone()).await,
            _ => wait::holds(cluster, condition).await,
        }
    }

    /// Polls until the condition is met or the timeout expires. An unreachable cluster may still be starting, so that
    /// is an error only at the deadline.
    async fn wait(
        &self,
        cluster: &Cluster,
        condition: &Condition,
        request: Request,
        started: Instant,
    ) -> Result<(), WaitError> {
        let bar = supports_progress_bar().then(ProgressBar::new_spinner);
        let line = StatusLine(bar);
        let deadline = started + self.connect.timeout();
        let mut last: Option<WaitError> = None;
        let mut witness = None;
        let mut health = (*condition == Condition::Healthy).then(|| HealthPoller::new(cluster, request));
        loop {
            // Give the last poll, at the deadline, some time to complete.
            let left = deadline.saturating_duration_since(Instant::now()).max(LAST_POLL_TIMEOUT);
            let check = self.check(cluster, condition, &mut witness, health.as_mut());
            let polled = tokio::time::timeout(left, check).await;
            match polled {
                Ok(Ok(Ok(()))) => return Ok(()),
                Ok(Ok(Err(reason))) => {
                    line.show(started, &reason);
                    last = Some(WaitError::NotMet(reason));
                }
                Ok(Err(e)) if e.is_retriable() => {
                    line.show(started, &e.to_string());
                    last = Some(WaitError::Error(e));
                }
                Ok(Err(e)) => return Err(WaitError::Error(e)),
                Err(_) => return Err(last.unwrap_or_else(|| WaitError::Error(self.timeout_error(cluster)))),
            }
            let left = deadline.saturating_duration_since(Instant::now());
            if left.is_zero() {
                return Err(last.unwrap_or_else(|| WaitError::Error(self.timeout_error(cluster))));
            }
            let pause = self.interval.max(Duration::from_millis(50)).min(left);
            match &witness {
                Some(witness) => witness.pause(pause).await,
                None => tokio::time::sleep(pause).await,
            }
        }
    }

    fn timeout_error(&self, cluster: &Cluster) -> OpsError {
        let broker = cluster.config().bootstrap.join(",");
        logbus_client::ClientError::TimedOut { what: "the status check", broker, after: self.connect.timeout() }.into()
    }
}

/// Checks a condition for the topics or groups that its patterns match now, because they may appear during the wait.
async fn check_matches(cluster: &Cluster, mut condition: Condition) -> Result<Result<(), String>, OpsError> {
    let needs_matches = !matches!(condition, Condition::TopicGone(_));
    let (noun, selection, names) = match &mut condition {
        Condition::TopicReady(names) | Condition::TopicGone(names) | Condition::InSync(names) => {
            ("topic", patterns::select_topics(cluster, names.clone()).await?, names)
        }
        Condition::GroupEmpty(names) | Condition::GroupStable(names) | Condition::LagBelow(names, _) => {
            ("group", patterns::select_groups(cluster, names.clone()).await?, names)
        }
        _ => return wait::holds(cluster, &condition).await,
    };

    match selection.unmatched {
        Some(pattern) if needs_matches => Ok(Err(format!("no {noun} matches {pattern}"))),
        _ if selection.names.is_empty() => Ok(Ok(())),
        _ => {
            *names = selection.names;
            wait::holds(cluster, &condition).await
        }
    }
}

fn ops_error(failure: Failure) -> OpsError {
    let Failure { message, details, hint, error, .. } = failure;
    error.map_or_else(|| OpsError::Blocked { message, details, hint: hint.unwrap_or_default() }, |error| *error)
}

enum WaitError {
    NotMet(String),
    Error(OpsError),
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parsed(until: &str, names: &[&str]) -> Result<Condition, CliError> {
        parse(until, &names.iter().map(|name| (*name).to_owned()).collect::<Vec<_>>())
    }

    #[test]
    fn parses_conditions_with_numbers_and_names() {
        assert_eq!(parsed("healthy", &[]).unwrap(), Condition::Healthy);
        assert_eq!(parsed("lag-below=1000", &["g"]).unwrap(), Condition::LagBelow(vec!["g".into()], 1_000));
        assert_eq!(parsed("in-sync", &[]).unwrap(), Condition::InSync(vec![]));
        for (until, names) in [
            ("healthy", &["x"][..]),
            ("healthy=3", &[]),
            ("topic-ready", &[]),
            ("lag-below", &["g"]),
            ("lag-below=1", &[]),
            ("brokers=many", &[]),
            ("frob", &[]),
        ] {
            assert_eq!(parsed(until, names).unwrap_err().exit(), Exit::Usage, "{until}");
        }
    }
}
