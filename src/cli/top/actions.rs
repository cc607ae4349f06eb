//! Runs the actions of `top` with the same checks, messages and undo files as the equivalent commands.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::display;
use crate::error::CliError;
use crate::groups::undo_hint;
use crate::interactive::commands::{self, partition_arg, with_connection_options};
use crate::interactive::{self, DrainWatcher, Report};
use crate::partitions::{elect, execute};
use crate::table::{Side, Table};
use logbus_client::{At, Cluster};
use logbus_model::{SuggestedCommand, TimestampMs};
use logbus_ops::OpsError;
use logbus_ops::elections::{self, ElectionType};
use logbus_ops::groups::reset::{self, Scope};
use logbus_ops::reassign::requests;
use logbus_ops::workflows::{drain, offset_reset};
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
        let (mut report, plan) = preview_action(&self.cluster, &act, self.throttle).await.map_err(|e| e.lines())?;
        let command = with_connection_options(&command(&act, self.throttle), &self.options);
        let (sheet, plan) = (report.table.take().map(sheet).unwrap_or_default(), report.can_run.then_some(plan));
        Ok(Preview { act, says: lines(report), sheet, command, plan })
    }

    async fn carry_out(&self, preview: Preview) -> OperationResult<Vec<String>> {
        run_action(self, &preview.act, preview.plan).await.map(lines).map_err(|e| e.lines())
    }
}

fn lines(report: Report) -> Vec<String> {
    let problems = report.problems.iter().flat_map(CliError::lines);
    report.lines.into_iter().chain(report.warnings).chain(problems).collect()
}

fn sheet(table: Table) -> Sheet {
    let (columns, rows) = table.into_parts();
    Sheet { columns: columns.into_iter().map(|(name, side)| (name, side == Side::Right)).collect(), rows }
}

/// Returns the equivalent command, without connection options.
fn command(act: &Operation, throttle: u64) -> SuggestedCommand {
    match act {
        Operation::Elect(topic, partition) => commands::elect(Some(topic), *partition),
        Operation::DeleteTopic(topic) => commands::delete_topic(topic),
        Operation::ResetOffsets(group, to) => {
            let reset = SuggestedCommand::new("groups reset-offsets").arg(group).flag("--all-topics");
            let reset = match to {
                ResetTo::Earliest => reset.flag("--to-earliest"),
                ResetTo::Latest => reset.flag("--to-latest"),
                ResetTo::Time(time) => reset.option("--to-datetime", time),
            };
            reset.flag("--execute")
        }
        Operation::DeleteGroup(group) => commands::delete_group(group),
        Operation::Drain(broker) => commands::drain(*broker, throttle),
        Operation::CancelMoves(partition) => commands::cancel_reassignments(partition),
        Operation::ClearThrottles => commands::remove_throttles(),
    }
}

async fn preview_action(cluster: &Cluster, act: &Operation, drain_rate: u64) -> Result<(Report, Plan), CliError> {
    let report = match act {
        Operation::Elect(topic, partition) => {
            let partitions = elect::expand(cluster, &[partition_arg(topic, *partition)]).await?;
            let planned = elections::preview(cluster, ElectionType::Preferred, Some(&partitions)).await?;
            interactive::preview_election(&planned)
        }
        Operation::DeleteTopic(name) => interactive::preview_topic_deletion(cluster, name).await?,
        Operation::ResetOffsets(group, to) => {
            let plan = offset_reset::plan(cluster, group, &Scope::Committed, &target(to)?).await?;
            return Ok((interactive::preview_reset(cluster, &plan).await, Plan::Offsets(plan)));
        }
        Operation::DeleteGroup(name) => interactive::preview_group_deletion(cluster, name).await?,
        Operation::Drain(broker) => {
            let plan = drain::plan(cluster, *broker).await.map_err(OpsError::from)?;
            let report = interactive::preview_reassignment(&plan, drain_rate, " (top --throttle)");
            return Ok((report, Plan::Replicas(plan)));
        }
        Operation::CancelMoves(partition) => {
            interactive::preview_cancellation(&requests::moving(cluster, partition_filter(partition).as_ref()).await?)
        }
        Operation::ClearThrottles => interactive::preview_throttle_removal(cluster).await?.0,
    };
    Ok((report, Plan::AsOrdered))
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

async fn run_action(runner: &ActionRunner, act: &Operation, plan: Option<Plan>) -> Result<Report, CliError> {
    let ActionRunner { cluster, drains, .. } = runner;
    match (act, plan) {
        (Operation::Elect(topic, partition), _) => {
            let partitions = elect::expand(cluster, &[partition_arg(topic, *partition)]).await?;
            interactive::elect(cluster, &partitions, Some(topic), *partition).await
        }
        (Operation::DeleteTopic(name), _) => interactive::delete_topic(cluster, name).await,
        (Operation::ResetOffsets(..), Some(Plan::Offsets(plan))) => {
            let (mut report, undo_file) = interactive::reset_offsets(cluster, &plan).await?;
            report.lines.push(undo_hint(&undo_file));
            Ok(report)
        }
        (Operation::DeleteGroup(name), _) => interactive::delete_group(cluster, name).await,
        (Operation::Drain(broker), Some(Plan::Replicas(plan))) => {
            let summary = format!("draining broker {broker}: {}", execute::summary(&plan));
            let started = interactive::start_reassignment(cluster, drains, plan, runner.throttle).await?;
            let status = started.status_command();
            let throttle = if started.is_watched {
                format!("top removes the throttle when the drain finishes; if you quit earlier, run: {status}")
            } else {
                format!("to remove the throttle when the drain finishes, run: {status}")
            };
            Ok(Report { lines: vec![summary, started.undo_hint(), throttle], ..Report::default() })
        }
        (Operation::CancelMoves(partition), _) => {
            interactive::cancel_reassignments(cluster, drains, partition_filter(partition).as_ref()).await
        }
        (Operation::ClearThrottles, _) => interactive::remove_throttles(cluster, drains).await,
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
