//! A rolling restart of any Kafka cluster, with the user's command for each node.
//!
//! `plan` and `proof` decide, `survey` and `witness` gather their facts, `roll` runs the steps, and `progress` lets an
//! interrupted run resume.

mod leaders;
mod plan;
mod progress;
mod proof;
mod report;
mod roll;
mod survey;
mod witness;

use std::path::PathBuf;
use std::time::Duration;

use crate::hook::Hook;
use logbus_client::Cluster;
use progress::{Progress, ProgressFile};
use roll::Roll;
use survey::Survey;

pub(crate) use progress::exclude_other_restarts;
pub use proof::{Proof, Status};
pub use report::{Cause, Event, Failure, Report, State, Step};
pub use witness::Witness;

/// The parameters of a rolling restart.
#[derive(Clone, Debug)]
pub struct Options {
    /// The nodes to restart. An empty list means all brokers and dedicated controllers.
    pub brokers: Vec<i32>,
    /// The command that restarts the node `$ID` at `$HOST` and `$PORT`.
    pub hook: Hook,
    /// The limit for each step: the safety check, the command, the return and the recovery.
    pub timeout: Duration,
    /// Whether to accept an outage that no waiting can avoid, as for a partition with one replica.
    pub allow_downtime: bool,
    /// The directory of the progress file. Without one, a run cannot be resumed.
    pub progress_dir: Option<PathBuf>,
    /// The handling of an unfinished run.
    pub start: Start,
}

/// The handling of an unfinished run. Resuming is explicit, so that an old run cannot make an upgrade skip brokers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Start {
    /// Fails if there is one.
    New,
    /// Continues it. A command that has not failed does not run again, because it may still take effect.
    Resume,
    /// Continues it, and runs the command again for the unfinished node.
    Retry,
    /// Discards it.
    Over,
}

impl Options {
    /// Creates the options for a run that accepts no downtime and saves no progress.
    pub fn new(brokers: Vec<i32>, hook: Hook, timeout: Duration) -> Options {
        Options { brokers, hook, timeout, allow_downtime: false, progress_dir: None, start: Start::New }
    }
}

/// Returns the reasons why a node cannot be restarted now.
pub(crate) async fn blockers(cluster: &Cluster, id: i32) -> Result<Vec<String>, Failure> {
    let blockers = Survey::take(cluster).await?.blockers(cluster, id, false).await?;
    Ok(blockers.into_iter().map(|blocker| blocker.text).collect())
}

/// Returns the order of the restarts and what blocks each of them now. Changes nothing.
pub async fn preview(cluster: &Cluster, options: &Options) -> Result<Report, Failure> {
    let survey = Survey::take(cluster).await?;
    let saved = ProgressFile::of(options.progress_dir.as_deref(), cluster, &survey.metadata).load(options)?;
    let (progress, mut report) = prepare(cluster, options, &survey, saved).await?;
    report.brokers = progress.steps;
    let first = report.brokers.iter().find(|step| step.state != State::Restarted);
    if let Some(step) = first.filter(|step| !step.blockers.is_empty()) {
        report.failure.get_or_insert_with(|| plan::blocked(step));
    }
    Ok(report)
}

/// Restarts the nodes one at a time, until one fails or `stop` completes.
///
/// # Errors
/// A [`Failure`] if the run is refused before it has a plan. Later failures are in the report.
pub async fn run(
    cluster: &Cluster,
    options: &Options,
    on_event: &mut dyn FnMut(i32, &Event),
    stop: impl Future<Output = ()>,
) -> Result<Report, Failure> {
    // The survey shows whose cluster this is.
    let survey = Survey::take(cluster).await?;
    cluster.config().guard.check_change("restarting a broker")?;

    let file = ProgressFile::of(options.progress_dir.as_deref(), cluster, &survey.metadata);
    let _lock = file.lock()?;
    let (mut progress, mut report) = prepare(cluster, options, &survey, file.load(options)?).await?;
    if report.failure.is_none() {
        let mut roll = Roll::new(cluster, options, &file, &mut progress, &mut report.warnings, on_event);
        report.failure = tokio::select! {
            biased;
            () = stop => Some(Failure { hint: None, ..Failure::new(Cause::Interrupted, "the restart was interrupted", "") }),
            result = Box::pin(roll.run()) => result.err(),
        };
    }
    Ok(Report { executed: true, brokers: progress.steps, ..report })
}

/// Checks every node before the first is restarted, so that a run that cannot finish does not begin.
async fn prepare(
    cluster: &Cluster,
    options: &Options,
    survey: &Survey,
    saved: Option<Progress>,
) -> Result<(Progress, Report), Failure> {
    if survey.has_controller {
        cluster.visibility().await?.ignoring_groups().require("cannot tell whether a restart is safe")?;
    }
    let mut report = Report::default();
    let mut progress = match saved {
        Some(progress) => progress,
        None => Progress::new(options, plan::select(&survey.nodes, &options.brokers, &mut report.warnings)?),
    };
    plan::order(&mut progress.steps, &survey.nodes);
    let mut unavoidable = Vec::new();
    for step in progress.steps.iter_mut().filter(|step| step.state == State::Pending) {
        plan::check_host(step, &options.hook)?;
        survey.check_observable(cluster, step.id).await?;
        let blockers = survey.blockers(cluster, step.id, options.allow_downtime).await?;
        let permanent = blockers.iter().filter(|blocker| blocker.is_permanent);
        unavoidable.extend(permanent.map(|blocker| format!("broker {}: {}", step.id, blocker.text)));
        step.blockers = blockers.into_iter().map(|blocker| blocker.text).collect();
    }
    if !unavoidable.is_empty() {
        let hint = "add replicas or voters, or accept the outage with `logbus brokers restart --allow-downtime`";
        let failure = Failure::new(Cause::Blocked, "a restart would cause an outage", hint);
        report.failure = Some(failure.with_details(unavoidable));
    }
    Ok((progress, report))
}
