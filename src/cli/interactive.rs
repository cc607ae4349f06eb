//! The changes that both `top` and the web console offer. They use the same checks, messages and undo files as the
//! equivalent commands, but return their text instead of printing it.

pub mod commands;
mod drain;

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

pub use drain::DrainWatcher;

use crate::brokers::throttle as rates;
use crate::display;
use crate::error::CliError;
use crate::groups::{delete as group, reset_offsets};
use crate::partitions::{elect, execute};
use crate::style::Style;
use crate::table::Table;
use crate::topics::{delete as topic, topic_error};
use logbus_client::{At, Cluster};
use logbus_model::{SuggestedCommand, plural};
use logbus_ops::elections::{self, Election, ElectionOutcome, ElectionType};
use logbus_ops::groups::reset::{self, ResetPlan};
use logbus_ops::reassign::apply::{self, StartOptions};
use logbus_ops::reassign::requests::Moving;
use logbus_ops::reassign::throttle::{self, Limits};
use logbus_ops::reassign::{self, name};
use logbus_ops::topics::busy::busy;
use logbus_ops::workflows::offset_reset::{self, ActiveMembers};
use logbus_ops::workflows::topic_deletion::TopicDeletion;
use logbus_ops::{groups, topics, undo};

/// The description of a change, before or after it is made.
#[derive(Default)]
pub struct Report {
    /// The effect, the summary first.
    pub lines: Vec<String>,
    /// Risks of the change.
    pub warnings: Vec<String>,
    /// Errors that block the change, or that affect only a part of it.
    pub problems: Vec<CliError>,
    /// The affected resources.
    pub table: Option<Table>,
    /// In a preview, whether there is something to change and nothing blocks it.
    pub can_run: bool,
}

impl Report {
    /// Creates a report that has only a summary.
    pub fn new(summary: impl Into<String>) -> Report {
        Report { lines: vec![summary.into()], ..Report::default() }
    }
}

/// Describes the predicted result of a preferred leader election.
pub fn preview_election(planned: &[Election]) -> Report {
    let elected = planned.iter().filter(|e| e.outcome == ElectionOutcome::WouldElect).count();
    let summary = match elected {
        0 => "no partition would get a new leader".to_owned(),
        n => format!("{n} of {} would get a new leader", plural(planned.len(), "partition")),
    };
    Report { table: Some(elect::table(planned)), can_run: elected > 0, ..Report::new(summary) }
}

/// Elects the preferred leaders of `partitions`, which the user selected as a topic, one of its partitions, or all.
pub async fn elect(
    cluster: &Cluster,
    partitions: &[At],
    topic: Option<&str>,
    partition: Option<i32>,
) -> Result<Report, CliError> {
    let elections = elections::elect(cluster, ElectionType::Preferred, Some(partitions)).await?;
    let elected = elections.iter().filter(|e| e.outcome == ElectionOutcome::Elected).count();
    let mut refused = elections.iter().filter_map(elect::election_error);
    if elected == 0 {
        let subject = topic.map_or_else(|| "the cluster".to_owned(), |topic| commands::partition_arg(topic, partition));
        let unchanged = Report::new(format!("{subject} is already led by the preferred replicas"));
        return refused.next().map_or(Ok(unchanged), Err);
    }
    let of_topic = topic.map(|topic| format!(" of {topic}")).unwrap_or_default();
    let summary = format!("elected a new leader for {elected} of {}{of_topic}", plural(elections.len(), "partition"));
    Ok(Report { problems: refused.collect(), ..Report::new(summary) })
}

/// Describes what deleting a topic would remove.
pub async fn preview_topic_deletion(cluster: &Cluster, name: &str) -> Result<Report, CliError> {
    let listed = topics::list_with_tiers(cluster, true, true).await?;
    let found = listed.iter().find(|t| t.topic.name == name).ok_or_else(|| topic::not_found(name))?;
    let warnings = busy(cluster, &[name.to_owned()]).await?.iter().map(topic::warning).collect();
    Ok(Report { warnings, can_run: true, ..Report::new(topic::would_delete(found)) })
}

/// Deletes a topic, and reports if a producer creates it again.
pub async fn delete_topic(cluster: &Cluster, name: &str) -> Result<Report, CliError> {
    let deletion = TopicDeletion::run(cluster, &[name.to_owned()]).await?;
    for outcome in &deletion.outcomes {
        outcome.result.as_ref().map_err(|refusal| topic_error("delete", name, refusal))?;
    }
    let problems = deletion.recreated(cluster).await.iter().map(topic::recreated_error).collect();
    Ok(Report { problems, ..Report::new(format!("deleted topic {name}")) })
}

/// Describes an offset reset.
pub async fn preview_reset(cluster: &Cluster, plan: &ResetPlan) -> Report {
    // Show the plan even if the group is active, so that the user can review it before stopping the consumers.
    let blocked = reset::check_inactive(cluster, &plan.group).await.err();
    Report {
        can_run: blocked.is_none() && plan.moves.iter().any(|m| m.change() != Some(0)),
        problems: blocked.into_iter().map(CliError::from).collect(),
        table: Some(reset_offsets::table(plan, Style::Human)),
        ..Report::new(format!("would {}", reset_offsets::describe_effect(plan)))
    }
}

/// Resets offsets. Also returns the undo file.
pub async fn reset_offsets(cluster: &Cluster, plan: &ResetPlan) -> Result<(Report, PathBuf), CliError> {
    let changed = offset_reset::apply(cluster, plan, ActiveMembers::Reject, None).await?;
    let summary = format!("reset group {}: {}", plan.group, reset_offsets::describe_effect(plan));
    Ok((Report::new(summary), changed.undo_file))
}

/// Describes the deletion of a group. Fails if the group has members.
pub async fn preview_group_deletion(cluster: &Cluster, name: &str) -> Result<Report, CliError> {
    let previews = group::preview_deletion(cluster, &[name.to_owned()]).await?;
    let lines = previews.into_iter().map(|(_, preview)| preview).collect::<Result<_, _>>()?;
    Ok(Report { lines, can_run: true, ..Report::default() })
}

/// Deletes a group.
pub async fn delete_group(cluster: &Cluster, name: &str) -> Result<Report, CliError> {
    for outcome in groups::delete(cluster, &[name.to_owned()]).await? {
        outcome.result.map_err(|refusal| group::delete_error(name, &refusal))?;
    }
    Ok(Report::new(format!("deleted group {name}")))
}

/// Describes a throttled reassignment. `origin` follows the rate, and says where it was configured.
pub fn preview_reassignment(plan: &reassign::Plan, throttle: u64, origin: &str) -> Report {
    if plan.moves.is_empty() {
        return Report::new("No reassignment is needed.");
    }
    let speed = format!("replication is throttled to {}/s per broker{origin}", commands::rate(throttle));
    Report {
        lines: vec![execute::summary(plan), speed],
        table: Some(execute::table(plan, Style::Human)),
        can_run: true,
        ..Report::default()
    }
}

/// A reassignment that has started.
pub struct StartedReassignment {
    /// The plan that restores the previous replicas.
    pub undo_file: PathBuf,
    /// Whether this process removes the throttle at the end.
    pub is_watched: bool,
}

impl StartedReassignment {
    /// Returns the line that shows how to undo the reassignment.
    pub fn undo_hint(&self) -> String {
        format!("to undo: {}", SuggestedCommand::new("partitions reassign apply").arg(self.undo_file.display()))
    }

    /// Returns the command that removes the throttle once the reassignment has finished.
    pub fn status_command(&self) -> SuggestedCommand {
        SuggestedCommand::new("partitions reassign status").arg(self.undo_file.display())
    }
}

/// Starts a drain or its undo, and watches it in the background.
pub async fn start_reassignment(
    cluster: &Cluster,
    drains: &DrainWatcher,
    plan: reassign::Plan,
    throttle: u64,
) -> Result<StartedReassignment, CliError> {
    // The previous drain may have ended a moment ago. Its watcher would then remove the new throttle.
    if let Some(prior) = drains.prior_throttles() {
        apply::nothing_moves(cluster).await?;
        apply::settle(cluster, Some(&prior)).await?;
        drains.stop();
    }
    let mut started = StartedReassignment { undo_file: undo::file("drain"), is_watched: false };
    match apply::start(cluster, &plan, StartOptions { throttle: Some(throttle), undo: &started.undo_file }).await {
        Ok(throttle) => {
            let file = started.undo_file.clone();
            started.is_watched = throttle.is_some_and(|throttle| drains.watch(cluster, plan, throttle, file).is_ok());
            Ok(started)
        }
        Err(error) if started.undo_file.exists() => Err(CliError::from(error).with_extra_detail(started.undo_hint())),
        Err(error) => Err(error.into()),
    }
}

/// Describes the cancellation of reassignments that are in progress.
pub fn preview_cancellation(moving: &BTreeMap<At, Moving>) -> Report {
    let summary = match moving.len() {
        0 => "No reassignment is in progress.".to_owned(),
        n => format!("would cancel {} and keep the original replicas", plural(n, "reassignment")),
    };
    let mut table = Table::new(&["TOPIC", ">P", "REPLICAS", "ADDING", "REMOVING"]);
    for ((topic, partition), m) in moving {
        let [replicas, adding, removing] = [&m.replicas, &m.adding, &m.removing].map(|ids| display::ids(ids));
        table.row([topic.clone(), partition.to_string(), replicas, adding, removing]);
    }
    Report { table: Some(table), can_run: !moving.is_empty(), ..Report::new(summary) }
}

/// Cancels the reassignments of some or all partitions.
pub async fn cancel_reassignments(
    cluster: &Cluster,
    drains: &DrainWatcher,
    only: Option<&BTreeSet<At>>,
) -> Result<Report, CliError> {
    let (stopped, cleared) = apply::cancel(cluster, only, drains.prior_throttles().as_ref()).await?;
    let mut report = Report::new(match &stopped[..] {
        [] => "No reassignment is in progress.".to_owned(),
        [one] => format!("cancelled the reassignment of {}", name(one)),
        all => format!("cancelled {} reassignments", all.len()),
    });
    report.lines.extend(execute::cleared_lines(&cleared));
    Ok(report)
}

/// Describes the removal of all throttles. Also returns the throttles.
pub async fn preview_throttle_removal(cluster: &Cluster) -> Result<(Report, Limits), CliError> {
    let (scope, unreachable) = throttle::remove_throttle(cluster, &[], &[], true).await?;
    let is_set = scope != Limits::default();
    let summary = if is_set { rates::removal_summary(&scope, true) } else { "No throttle is set.".to_owned() };
    let errors = rates::unreachable_errors(&unreachable, "did not report its throttle", "--clear");
    Ok((Report { problems: errors.map(|(_, error)| error).collect(), can_run: is_set, ..Report::new(summary) }, scope))
}

/// Removes all throttles.
pub async fn remove_throttles(cluster: &Cluster, drains: &DrainWatcher) -> Result<Report, CliError> {
    let (scope, unreachable) = throttle::remove_throttle(cluster, &[], &[], false).await?;
    // Stop only now: if the removal is refused, the watcher must still remove the drain's throttle at its end.
    drains.stop();
    let errors = rates::unreachable_errors(&unreachable, "may still be throttled", "--clear");
    let problems = errors.map(|(_, error)| error).collect();
    Ok(Report { problems, ..Report::new(rates::removal_summary(&scope, false)) })
}
