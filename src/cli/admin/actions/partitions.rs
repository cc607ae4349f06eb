//! Elects leaders, drains brokers, cancels reassignments and removes throttles.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;

use super::text::ON_DAEMON_HOST;
use super::topics::{self, TopicIds};
use super::undo_files::Subject;
use super::{ClusterState, blocked_by, check_unchanged, outcome, preview};
use crate::error::CliError;
use crate::interactive::commands::{self, with_connection_options};
use crate::interactive::{self, Report};
use crate::partitions::execute;
use logbus_admin::actions::{Action, ActionContext, Preview, Scalar};
use logbus_client::{At, Cluster, Topic};
use logbus_model::{ErrorCode, SuggestedCommand, plural};
use logbus_ops::OpsError;
use logbus_ops::elections::{self, ElectionOutcome, ElectionType};
use logbus_ops::reassign::throttle::Limits;
use logbus_ops::reassign::{Plan, apply, name, requests};
use logbus_ops::workflows::drain;

/// The default replication throttle of a drain, in bytes per second, as in `top`.
const DEFAULT_THROTTLE: u64 = 50_000_000;

/// Returns the selected partitions, or `None` for all partitions of the cluster.
async fn select(cluster: &Cluster, topic: Option<&str>, partition: Option<i32>) -> Result<Option<Vec<At>>, CliError> {
    let Some(topic) = topic else {
        return partition.map_or(Ok(None), |_| Err(CliError::usage("a partition can be selected only with its topic")));
    };
    let found = topics::fetch(cluster, topic).await?;
    partition.map_or(Ok(()), |partition| check_exists(&found, partition))?;
    let indexes = found.partitions.iter().map(|p| p.index).filter(|index| partition.is_none_or(|p| p == *index));
    Ok(Some(indexes.map(|index| (topic.to_owned(), index)).collect()))
}

/// Fails if a topic has no such partition.
pub(super) fn check_exists(topic: &Topic, partition: i32) -> Result<(), CliError> {
    if topic.partitions.iter().any(|p| p.index == partition) {
        return Ok(());
    }
    let count = plural(topic.partitions.len(), "partition");
    let message = format!("partition {partition} does not exist: topic {} has {count}", topic.name);
    Err(CliError::failed(message).with_code(ErrorCode::UnknownTopicOrPartition))
}

pub(super) async fn elect(
    context: &ActionContext,
    topic: Option<String>,
    partition: Option<i32>,
) -> Result<Preview, CliError> {
    let selected = select(&context.cluster, topic.as_deref(), partition).await?;
    let planned = elections::preview(&context.cluster, ElectionType::Preferred, selected.as_deref()).await?;
    let mut report = interactive::preview_election(&planned);
    let refused = planned.iter().filter(|e| matches!(e.outcome, ElectionOutcome::Refused(_))).count();
    if refused > 0 {
        let partitions = plural(refused, "partition");
        report.warnings.push(format!("the preferred replica of {partitions} is offline or out of sync"));
    }
    let elected = planned.into_iter().filter(|e| e.outcome == ElectionOutcome::WouldElect);
    let elected: Vec<At> = elected.map(|e| (e.topic, e.partition)).collect();
    let ids = TopicIds::read(&context.cluster, elected.iter().map(|(topic, _)| topic).collect()).await?;
    let command = commands::elect(topic.as_deref(), partition);
    Ok(preview(context, report, &[command], async move |ActionContext { cluster, .. }| {
        ids.check(&cluster).await?;
        Ok(outcome(interactive::elect(&cluster, &elected, topic.as_deref(), partition).await?, None))
    }))
}

fn parse_throttle(throttle: Option<&Scalar>) -> Result<u64, CliError> {
    let rate = throttle.map_or(Ok(DEFAULT_THROTTLE), |text| execute::parse_rate(&text.0));
    rate.map_err(|reason| CliError::usage(format!("invalid throttle: {reason}")))
}

pub(super) async fn drain(
    context: &ActionContext,
    state: Arc<ClusterState>,
    broker: i32,
    throttle: Option<Scalar>,
) -> Result<Preview, CliError> {
    let rate = parse_throttle(throttle.as_ref())?;
    let command = commands::drain(broker, rate);
    let plan = match drain::plan(&context.cluster, broker).await {
        Ok(plan) => plan,
        Err(error) => return blocked_by(context, OpsError::from(error).into(), command),
    };
    let report = interactive::preview_reassignment(&plan, rate, "");
    let reassignment = Reassignment::new(&context.cluster, plan, rate).await?;
    Ok(preview(context, report, &[command], async move |context| {
        // A replica that was added since would stay on a broker that the user takes for empty.
        let current = drain::plan(&context.cluster, broker).await.map_err(OpsError::from)?;
        let change = format!("the replicas of broker {broker} changed");
        check_unchanged(current.undo() == reassignment.plan.undo(), &change)?;
        let (report, file) = reassignment.start(&context, &state, &format!("draining broker {broker}")).await?;
        let undo_id = state.undo_files.register(Subject::Broker(broker), file);
        Ok(outcome(report, Some(Action::RestoreReplicas { broker, undo_id, throttle })))
    }))
}

pub(super) async fn restore(
    context: &ActionContext,
    state: Arc<ClusterState>,
    broker: i32,
    undo_id: String,
    throttle: Option<Scalar>,
) -> Result<Preview, CliError> {
    let rate = parse_throttle(throttle.as_ref())?;
    let file = state.undo_files.find(&undo_id, &Subject::Broker(broker))?;
    let wanted = execute::read(&file)?;
    let command = SuggestedCommand::new("partitions reassign apply").arg(file.display());
    let command = command.option("--throttle", commands::rate(rate));
    if let Err(error) = apply::nothing_moves(&context.cluster).await {
        let mut error = CliError::from(error);
        if matches!(error.cause(), Some(OpsError::Blocked { .. })) {
            error = error.with_hint("wait until it finishes, or cancel it, which keeps the original replicas");
        }
        return blocked_by(context, error, command);
    }
    let plan = match apply::plan_of(&context.cluster, &wanted).await {
        Ok(plan) => plan,
        Err(error) => return blocked_by(context, error.into(), command),
    };
    let mut report = interactive::preview_reassignment(&plan, rate, "");
    report.lines.push(format!("the command's undo file is {ON_DAEMON_HOST}"));
    if plan.moves.iter().any(|m| m.to.len() < m.from.len()) {
        report.warnings.push("this removes replicas that were added after the drain".to_owned());
    }
    let reassignment = Reassignment::new(&context.cluster, plan, rate).await?;
    Ok(preview(context, report, &[command], async move |context| {
        let activity = format!("moving the replicas back to broker {broker}");
        Ok(outcome(reassignment.start(&context, &state, &activity).await?.0, None))
    }))
}

/// A previewed reassignment.
struct Reassignment {
    plan: Plan,
    throttle: u64,
    ids: TopicIds,
}

impl Reassignment {
    async fn new(cluster: &Cluster, plan: Plan, throttle: u64) -> Result<Reassignment, CliError> {
        let ids = TopicIds::read(cluster, plan.moves.iter().map(|m| &m.topic).collect()).await?;
        Ok(Reassignment { plan, throttle, ids })
    }

    /// Starts the reassignment. Also returns its undo file.
    async fn start(
        self,
        context: &ActionContext,
        state: &ClusterState,
        activity: &str,
    ) -> Result<(Report, PathBuf), CliError> {
        let cluster = &context.cluster;
        self.ids.check(cluster).await?;
        // This also fails if a target broker has gone down.
        let current = apply::plan_of(cluster, &self.plan.target()).await?;
        check_unchanged(current.undo() == self.plan.undo(), "the replica assignment changed")?;
        let mut report = Report::new(format!("{activity}: {}", execute::summary(&self.plan)));
        let started = interactive::start_reassignment(cluster, &state.drains, self.plan, self.throttle).await?;
        let status = with_connection_options(&started.status_command(), &context.command_options);
        report.lines.push(if started.is_watched {
            format!(
                "the admin daemon removes the throttle when the reassignment finishes; if the daemon stops earlier, \
                 run this on its host: {status}"
            )
        } else {
            format!("to remove the throttle when the reassignment finishes, run this {ON_DAEMON_HOST}: {status}")
        });
        Ok((report, started.undo_file))
    }
}

pub(super) async fn cancel(
    context: &ActionContext,
    state: Arc<ClusterState>,
    topic: Option<String>,
    partition: Option<i32>,
) -> Result<Preview, CliError> {
    let selected = select(&context.cluster, topic.as_deref(), partition).await?.map(BTreeSet::from_iter);
    let moving = requests::moving(&context.cluster, selected.as_ref()).await?;
    let command = match &selected {
        Some(_) if !moving.is_empty() => commands::cancel_reassignments(moving.keys()),
        // Without partitions, the command would cancel the reassignments of every topic.
        selected => commands::cancel_reassignments(selected.iter().flatten()),
    };
    let report = interactive::preview_cancellation(&moving);
    Ok(preview(context, report, &[command], async move |ActionContext { cluster, .. }| {
        let previewed: BTreeSet<At> = moving.keys().cloned().collect();
        for (at, current) in requests::moving(&cluster, Some(&previewed)).await? {
            check_unchanged(moving.get(&at) == Some(&current), &format!("the reassignment of {} changed", name(&at)))?;
        }
        Ok(outcome(interactive::cancel_reassignments(&cluster, &state.drains, Some(&previewed)).await?, None))
    }))
}

pub(super) async fn clear_throttles(context: &ActionContext, state: Arc<ClusterState>) -> Result<Preview, CliError> {
    let (mut report, previewed) = interactive::preview_throttle_removal(&context.cluster).await?;
    if report.can_run && !requests::moving(&context.cluster, None).await?.is_empty() {
        let warning = "a reassignment is in progress, and copying without a throttle can slow down clients";
        report.warnings.push(warning.to_owned());
    }
    Ok(preview(context, report, &[commands::remove_throttles()], async move |ActionContext { cluster, .. }| {
        let (_, current) = interactive::preview_throttle_removal(&cluster).await?;
        check_unchanged(is_within(&current, &previewed), "more throttles were set")?;
        Ok(outcome(interactive::remove_throttles(&cluster, &state.drains).await?, None))
    }))
}

/// Returns whether everything that is throttled was also previewed. Rates are ignored, because a drain adapts its own.
fn is_within(current: &Limits, previewed: &Limits) -> bool {
    current.brokers.keys().all(|id| previewed.brokers.contains_key(id))
        && current.moved_topics.is_subset(&previewed.moved_topics)
        && current.whole_topics.is_subset(&previewed.whole_topics)
}
