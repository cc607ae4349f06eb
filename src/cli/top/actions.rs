//! Runs the actions of `top` with the same checks, messages and undo files as the equivalent commands.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::drain::DrainWatcher;
use crate::brokers::throttle as rates;
use crate::display;
use crate::error::CliError;
use crate::groups::{delete as group, reset_offsets, undo_hint};
use crate::partitions::{elect, execute};
use crate::style::Style;
use crate::table::{Side, Table};
use crate::topics::{delete as topic, topic_error};
use logbus_client::{At, Cluster};
use logbus_model::{SuggestedCommand, TimestampMs, plural};
use logbus_ops::elections::{self, ElectionOutcome, ElectionType};
use logbus_ops::groups::reset::{self, Scope};
use logbus_ops::workflows::drain;
use logbus_ops::workflows::offset_reset::{self, ActiveMembers};
use logbus_ops::workflows::topic_deletion::TopicDeletion;

use logbus_ops::reassign::apply::{self, StartOptions};
use logbus_ops::reassign::throttle::{self, Limits};
use logbus_ops::reassign::{name, requests};
use logbus_ops::topics::busy::busy;
use logbus_ops::{OpsError, groups, topics, undo};
use logbus_tui::operations::{Operation, OperationResult, Operator, Plan, Preview, ResetTo, Sheet};

/// Previews and runs the actions that the user selects in `top`.
pub(super) struct ActionRunner {
    cluster: Cluster,
    /// Connection options to append to suggested commands.
    options: String,
    /// The replication throttle of a drain, in bytes per second.
    throttle: u64,
    drains: Arc<DrainWatcher>,
}

impl ActionRunner {
    pub(super) fn new(cluster: Cluster, options: String, throttle: u64) -> ActionRunner {
        ActionRunner { cluster, options, throttle, drains: Arc::default() }
    }

    pub(super) fn drains(&self) -> Arc<DrainWatcher> {
        Arc::clone(&self.drains)
    }
}

impl Operator for ActionRunner {
    async fn foresee(&self, act: Operation) -> OperationResult<Preview> {
        let ActionPreview { lines, table, plan } =
            preview_action(&self.cluster, &act, self.throttle).await.map_err(|e| e.lines())?;
        let command = with_connection_options(&command(&act, self.throttle), &self.options);
        Ok(Preview { act, says: lines, sheet: table.map(sheet).unwrap_or_default(), command, plan })
    }

    async fn carry_out(&self, preview: Preview) -> OperationResult<Vec<String>> {
        run_action(self, &preview.act, preview.plan).await.map_err(|e| e.lines())
    }
}

fn sheet(table: Table) -> Sheet {
    let (columns, rows) = table.into_parts();
    Sheet { columns: columns.into_iter().map(|(name, side)| (name, side == Side::Right)).collect(), rows }
}

/// Returns the equivalent command, without connection options.
fn command(act: &Operation, throttle: u64) -> SuggestedCommand {
    let new = SuggestedCommand::new;
    match act {
        Operation::Elect(topic, partition) => new("partitions elect").arg(partition_arg(topic, *partition)),
        Operation::DeleteTopic(topic) => new("topics delete").arg(topic).flag("--yes"),
        Operation::ResetOffsets(group, to) => {
            let reset = new("groups reset-offsets").arg(group).flag("--all-topics");
            let reset = match to {
                ResetTo::Earliest => reset.flag("--to-earliest"),
                ResetTo::Latest => reset.flag("--to-latest"),
                ResetTo::Time(time) => reset.option("--to-datetime", time),
            };
            reset.flag("--execute")
        }
        Operation::DeleteGroup(group) => new("groups delete").arg(group).flag("--yes"),
        Operation::Drain(broker) => {
            new("brokers drain").arg(broker).option("--throttle", rate(throttle)).flag("--execute")
        }
        Operation::CancelMoves(None) => new("partitions reassign cancel").flag("--yes"),
        Operation::CancelMoves(Some((topic, partition))) => new("partitions reassign cancel")
            .option("--partition", partition_arg(topic, Some(*partition)))
            .flag("--yes"),
        Operation::ClearThrottles => new("brokers throttle").flag("--clear"),
    }
}

/// Adds the connection options to a command. They go before any `--`, after which they would be parsed as names.
pub(super) fn with_connection_options(command: &SuggestedCommand, options: &str) -> String {
    let line = command.to_string();
    match line.split_once(" -- ").filter(|(before, _)| !before.contains('\'')) {
        Some((before, names)) => format!("{before}{options} -- {names}"),
        None => line + options,
    }
}

/// Formats a rate without rounding, in the syntax of `--throttle`.
fn rate(bytes: u64) -> String {
    if bytes.is_multiple_of(1_000_000) { format!("{}MB", bytes / 1_000_000) } else { bytes.to_string() }
}

/// Formats a topic or partition as a command argument.
fn partition_arg(topic: &str, partition: Option<i32>) -> String {
    partition.map_or_else(|| topic.to_owned(), |partition| format!("{topic}:{partition}"))
}

/// The preview of an action.
struct ActionPreview {
    lines: Vec<String>,
    table: Option<Table>,
    plan: Option<Plan>,
}

async fn preview_action(cluster: &Cluster, act: &Operation, drain_rate: u64) -> Result<ActionPreview, CliError> {
    match act {
        Operation::Elect(topic, partition) => {
            let partitions = elect::expand(cluster, &[partition_arg(topic, *partition)]).await?;
            let planned = elections::preview(cluster, ElectionType::Preferred, Some(&partitions)).await?;
            let elected = planned.iter().filter(|e| e.outcome == ElectionOutcome::WouldElect).count();
            let lines = match elected {
                0 => "no partition would get a new leader".to_owned(),
                n => format!("{n} of {} would get a new leader", plural(planned.len(), "partition")),
            };
            let plan = (elected > 0).then_some(Plan::AsOrdered);
            Ok(ActionPreview { lines: vec![lines], table: Some(elect::table(&planned)), plan })
        }
        Operation::DeleteTopic(name) => {
            let listed = topics::list(cluster, true, true).await?;
            let found = listed.iter().find(|t| t.name == *name).ok_or_else(|| topic::not_found(name))?;
            let written = busy(cluster, std::slice::from_ref(name)).await?;
            let lines = std::iter::once(topic::would_delete(found)).chain(written.iter().map(topic::warning));
            Ok(ActionPreview { lines: lines.collect(), table: None, plan: Some(Plan::AsOrdered) })
        }
        Operation::ResetOffsets(group, to) => {
            let plan = offset_reset::plan(cluster, group, &Scope::Committed, &target(to)?).await?;
            let changes = plan.moves.iter().any(|m| m.change() != Some(0));
            let mut lines = vec![format!("would {}", reset_offsets::describe_effect(&plan))];
            // Show the plan even if the group is active, so that the user can review it before stopping the consumers.
            let blocked = reset::check_inactive(cluster, group).await.err();
            let is_inactive = blocked.is_none();
            lines.extend(blocked.into_iter().flat_map(|error| CliError::from(error).lines()));
            let table = Some(reset_offsets::table(&plan, Style::Human));
            Ok(ActionPreview { lines, table, plan: (changes && is_inactive).then_some(Plan::Offsets(plan)) })
        }
        Operation::DeleteGroup(name) => {
            let previews = group::preview_deletion(cluster, std::slice::from_ref(name)).await?;
            let lines = previews.into_iter().map(|(_, preview)| preview).collect::<Result<_, _>>()?;
            Ok(ActionPreview { lines, table: None, plan: Some(Plan::AsOrdered) })
        }
        Operation::Drain(broker) => {
            let plan = drain::plan(cluster, *broker).await.map_err(OpsError::from)?;
            if plan.moves.is_empty() {
                return Ok(ActionPreview {
                    lines: vec!["No reassignment is needed.".to_owned()],
                    table: None,
                    plan: None,
                });
            }
            let speed = format!("replication is throttled to {}/s per broker (top --throttle)", rate(drain_rate));
            let lines = vec![execute::summary(&plan), speed];
            Ok(ActionPreview {
                lines,
                table: Some(execute::table(&plan, Style::Human)),
                plan: Some(Plan::Replicas(plan)),
            })
        }
        Operation::CancelMoves(partition) => {
            let moving = requests::moving(cluster, partition_filter(partition).as_ref()).await?;
            let lines = match moving.len() {
                0 => "No reassignment is in progress.".to_owned(),
                1 => "would cancel 1 reassignment and keep the original replicas".to_owned(),
                n => format!("would cancel {n} reassignments and keep the original replicas"),
            };
            let mut table = Table::new(&["TOPIC", ">P", "REPLICAS", "ADDING", "REMOVING"]);
            for ((topic, partition), m) in &moving {
                let [replicas, adding, removing] = [&m.replicas, &m.adding, &m.removing].map(|ids| display::ids(ids));
                table.row([topic.clone(), partition.to_string(), replicas, adding, removing]);
            }
            let plan = (!moving.is_empty()).then_some(Plan::AsOrdered);
            Ok(ActionPreview { lines: vec![lines], table: Some(table), plan })
        }
        Operation::ClearThrottles => {
            let (scope, unreachable) = throttle::remove_throttle(cluster, &[], &[], true).await?;
            let is_set = scope != Limits::default();
            let lines = if is_set { rates::removal_summary(&scope, true) } else { "No throttle is set.".to_owned() };
            let errors = rates::unreachable_errors(&unreachable, "did not report its throttle", "--clear");
            let lines = std::iter::once(lines).chain(errors.flat_map(|(_, error)| error.lines())).collect();
            Ok(ActionPreview { lines, table: None, plan: is_set.then_some(Plan::AsOrdered) })
        }
    }
}

fn target(to: &ResetTo) -> Result<reset::ResetTo, CliError> {
    Ok(match to {
        ResetTo::Earliest => reset::ResetTo::Earliest,
        ResetTo::Latest => reset::ResetTo::Latest,
        ResetTo::Time(text) => {
            let time = display::parse_time(text, TimestampMs::now().0).map_err(CliError::usage)?;
            reset::ResetTo::Time(TimestampMs(time))
        }
    })
}

fn partition_filter(partition: &Option<At>) -> Option<BTreeSet<At>> {
    partition.clone().map(|at| BTreeSet::from([at]))
}

/// Runs an action. The first line of the result is the summary.
async fn run_action(runner: &ActionRunner, act: &Operation, plan: Option<Plan>) -> Result<Vec<String>, CliError> {
    let cluster = &runner.cluster;
    match (act, plan) {
        (Operation::Elect(topic, partition), _) => {
            let partitions = elect::expand(cluster, &[partition_arg(topic, *partition)]).await?;
            let elections = elections::elect(cluster, ElectionType::Preferred, Some(&partitions)).await?;
            let elected = elections.iter().filter(|e| e.outcome == ElectionOutcome::Elected).count();
            let mut refused = elections.iter().filter_map(elect::election_error);
            match elected {
                0 => match refused.next() {
                    Some(error) => Err(error),
                    None => Ok(vec![format!(
                        "{} is already led by the preferred replicas",
                        partition_arg(topic, *partition)
                    )]),
                },
                n => {
                    let elected =
                        format!("elected a new leader for {n} of {} of {topic}", plural(elections.len(), "partition"));
                    Ok(std::iter::once(elected).chain(refused.flat_map(|error| error.lines())).collect())
                }
            }
        }
        (Operation::DeleteTopic(name), _) => {
            let deletion = TopicDeletion::run(cluster, std::slice::from_ref(name)).await?;
            for outcome in &deletion.outcomes {
                outcome.result.as_ref().map_err(|refusal| topic_error("delete", name, refusal))?;
            }
            let back = deletion.recreated(cluster).await;
            let back = back.iter().flat_map(|back| topic::recreated_error(back).lines());
            Ok(std::iter::once(format!("deleted topic {name}")).chain(back).collect())
        }
        (Operation::ResetOffsets(group, _), Some(Plan::Offsets(plan))) => {
            let changed = offset_reset::apply(cluster, &plan, ActiveMembers::Reject, None).await?;
            Ok(vec![
                format!("reset group {group}: {}", reset_offsets::describe_effect(&plan)),
                undo_hint(&changed.undo_file),
            ])
        }
        (Operation::DeleteGroup(name), _) => {
            for outcome in groups::delete(cluster, std::slice::from_ref(name)).await? {
                outcome.result.map_err(|refusal| group::delete_error(name, &refusal))?;
            }
            Ok(vec![format!("deleted group {name}")])
        }
        (Operation::Drain(broker), Some(Plan::Replicas(plan))) => {
            let file = undo::file("drain");
            let back = format!("to undo: {}", SuggestedCommand::new("partitions reassign apply").arg(file.display()));
            match apply::start(cluster, &plan, StartOptions { throttle: Some(runner.throttle), undo: &file }).await {
                Ok(throttle) => {
                    let mut lines = vec![format!("draining broker {broker}: {}", execute::summary(&plan)), back];
                    let status = SuggestedCommand::new("partitions reassign status").arg(file.display());
                    let watching = throttle.map(|throttle| runner.drains.watch(cluster, plan, throttle, file));
                    lines.push(match watching {
                        Some(Ok(())) => {
                            format!(
                                "top removes the throttle when the drain finishes; if you quit earlier, run: {status}"
                            )
                        }
                        _ => format!("to remove the throttle when the drain finishes, run: {status}"),
                    });
                    Ok(lines)
                }
                Err(error) if file.exists() => {
                    let error = CliError::from(error);
                    let details = error.lines().into_iter().skip(1).chain([back]).collect();
                    Err(error.with_details(details))
                }
                Err(error) => Err(error.into()),
            }
        }
        (Operation::CancelMoves(partition), _) => {
            let prior = runner.drains.prior_throttles();
            let (stopped, cleared) =
                apply::cancel(cluster, partition_filter(partition).as_ref(), prior.as_ref()).await?;
            let names: Vec<String> = stopped.iter().map(name).collect();
            let summary = match &names[..] {
                [] => "No reassignment is in progress.".to_owned(),
                [one] => format!("cancelled the reassignment of {one}"),
                all => format!("cancelled {} reassignments", all.len()),
            };
            Ok(std::iter::once(summary).chain(execute::cleared_lines(&cleared)).collect())
        }
        (Operation::ClearThrottles, _) => {
            runner.drains.stop();
            let (scope, unreachable) = throttle::remove_throttle(cluster, &[], &[], false).await?;
            let errors = rates::unreachable_errors(&unreachable, "may still be throttled", "--clear");
            let errors = errors.flat_map(|(_, error)| error.lines());
            Ok(std::iter::once(rates::removal_summary(&scope, false)).chain(errors).collect())
        }
        (Operation::ResetOffsets(..) | Operation::Drain(_), _) => {
            Err(CliError::failed("the action has no plan, so nothing was changed"))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_suggested_command_parses() {
        let reset = |to| Operation::ResetOffsets("billing".into(), to);
        let acts = [
            Operation::Elect("clicks".into(), None),
            Operation::Elect("clicks".into(), Some(3)),
            Operation::DeleteTopic("clicks".into()),
            reset(ResetTo::Earliest),
            reset(ResetTo::Latest),
            reset(ResetTo::Time("-2h".into())),
            Operation::DeleteGroup("billing".into()),
            Operation::DeleteGroup("--billing".into()),
            Operation::Drain(3),
            Operation::CancelMoves(None),
            Operation::CancelMoves(Some(("clicks".into(), 3))),
            Operation::ClearThrottles,
        ];
        for act in acts {
            let line = with_connection_options(&command(&act, 50_000_000), " -b localhost:9092");
            let read = crate::app::command().try_get_matches_from(line.split(' '));
            assert!(read.is_ok(), "{line}: {}", read.unwrap_err());
        }
        let line =
            |name: &str| with_connection_options(&command(&Operation::DeleteGroup(name.into()), 1), " -b host:1");
        assert_eq!(line("a -- b"), "logbus groups delete 'a -- b' --yes -b host:1");
        assert_eq!(line("-a"), "logbus groups delete --yes -b host:1 -- -a");
    }
}
