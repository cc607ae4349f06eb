//! Decides how a reassignment relates to the plan that is open.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::Reassign;
use crate::partitions::Goal;
use crate::{Context, Result};
use logbus_client::{Cluster, Topics};
use logbus_model::CollectRows as _;
use logbus_ops::OpsError;
use logbus_ops::reassign::requests;
use logbus_planner::Plan;
use logbus_reassignment::{Job, MoveState, OpenPlan, Plans, Session, Unread};

/// The time that a process may take to notice that its last move has ended, and to remove its throttle.
const END_TIMEOUT: Duration = Duration::from_secs(25);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// How a reassignment starts.
pub(super) enum Start {
    /// With a new plan.
    Fresh,
    /// With the unfinished moves of this plan.
    Resume(Box<OpenPlan>),
    /// With a new plan, after these have been given up.
    Replace(Vec<OpenPlan>),
    /// As the next round of the drain that this process runs.
    NextRound(Session),
}

impl Start {
    /// Returns the ID of the plan that it resumes.
    pub(crate) fn resumed_id(&self) -> Option<&str> {
        if let Start::Resume(plan) = self { Some(&plan.record.job.id) } else { None }
    }
}

/// Reads the open plans, once those that are about to end have ended. Fails if one is running.
pub(super) async fn stopped_plans(cluster: &Cluster, goal: &Goal) -> Result<Plans> {
    let deadline = Instant::now() + END_TIMEOUT;
    loop {
        let mut plans = match goal {
            // Any reader may preview the remaining moves.
            Goal::Resume => Plans::read(cluster, Plans::LONG_WAIT).await?,
            _ => Plans::read_for_change(cluster).await?,
        };
        // A new plan would remove the throttles that are the only trace of a plan in another machine's file.
        plans.check_throttles(cluster).await?;

        match &plans.unread {
            // A plan that cannot be read still counts as running for a few seconds after its process has ended.
            Some(Unread::Running) if Instant::now() < deadline && requests::moving(cluster, None).await?.is_empty() => {
                sleep(POLL_INTERVAL).await;
                continue;
            }
            Some(unread @ (Unread::Running | Unread::Announced(_) | Unread::Invalid(_))) => {
                return Err(unread.error().into());
            }
            Some(unread @ Unread::Idle) if matches!(goal, Goal::Resume) && plans.open.is_empty() => {
                return Err(unread.error().into());
            }
            _ => {}
        }
        let Some(running) = plans.open.iter().find(|plan| plan.record.state.live_runner().is_some()) else {
            return Ok(plans);
        };
        if Instant::now() >= deadline || !running.record.unfinished(&requests::moving(cluster, None).await?).is_empty()
        {
            return Err(running.is_in_progress().into());
        }
        sleep(POLL_INTERVAL).await;
    }
}

impl Reassign {
    /// Returns how to start, and the remaining moves if that is by resuming.
    pub(super) async fn choose_start(
        &self,
        context: &Context,
        stopped: Vec<OpenPlan>,
    ) -> Result<(Start, Option<Plan>)> {
        if stopped.is_empty() {
            return Ok((Start::Fresh, None));
        }
        let cluster = &context.cluster;
        let moving = requests::moving(&context.cluster, None).await?;
        for plan in &stopped {
            let job = &plan.record.job;
            let unfinished = plan.record.unfinished(&moving);
            let states = plan.states(cluster, &moving).await?;
            let is_same = self.is_same_as(job) && self.asks_for_no_more(cluster, job).await?;
            let is_moving = states.contains(&MoveState::Running);
            // Such a plan has finished, or another tool has taken its moves back. It blocks no command.
            if plan.has_started_all() && !is_moving && !matches!(self.goal, Goal::Resume) {
                continue;
            }
            let remains = |position: &usize| match states[*position] {
                MoveState::Running => true,
                MoveState::NotStarted => unfinished.contains(position) || !matches!(self.goal, Goal::Resume),
                _ => false,
            };
            let moves = (0..states.len()).filter(remains).map(|position| &job.moves[position]);
            let moves = Vec::from_iter(moves.map(|planned| (planned.change.clone(), planned.bytes)));
            // A plan that only this machine knows may be old. If nothing moves, a new one is better.
            let is_fixed = matches!(self.goal, Goal::Resume | Goal::File(_) | Goal::Undo(..));
            let is_open = is_moving || !unfinished.is_empty() && plan.is_shared();
            if is_same && !moves.is_empty() && (is_open || is_fixed) {
                return Ok((Start::Resume(Box::new(plan.clone())), Some(Plan { moves, ..Plan::default() })));
            }
            if is_open && is_same && !is_moving {
                let message = format!(
                    "cannot resume the plan to {}: its remaining partitions have other replicas by now",
                    job.title
                );
                let hint =
                    format!("give it up with `logbus partitions reassign cancel`, and run `{}` again", job.command);
                return Err(OpsError::blocked(message, hint).into());
            }
            if is_open {
                return Err(plan.is_in_progress().into());
            }
        }
        Ok((Start::Replace(stopped), None))
    }

    /// Returns whether the partitions that a file names, and the job does not, already have their replicas.
    async fn asks_for_no_more(&self, cluster: &Cluster, job: &Job) -> Result<bool> {
        let mut others = self.goal.assignment().unwrap_or_default();
        job.changes().for_each(|m| drop(others.remove(&m.at())));
        if others.is_empty() {
            return Ok(true);
        }
        let topics = others.keys().map(|(topic, _)| topic.clone()).to_set();
        let metadata = cluster.metadata(Topics::Named(&Vec::from_iter(topics))).await?;
        Ok(others.iter().all(|((topic, index), replicas)| {
            let mut partitions = metadata.topics.get(topic).into_iter().flat_map(|topic| &topic.partitions);
            // A plan leaves out a partition without a leader.
            partitions.find(|p| p.index == *index).is_none_or(|p| p.replicas == *replicas || p.leader < 0)
        }))
    }

    /// Returns whether a job is what this action would do, within the same limits.
    pub(super) fn is_same_as(&self, job: &Job) -> bool {
        let limits = &self.constraints.limits;
        let keeps_limits = !job.changes().flat_map(|m| m.adding()).any(|id| limits.excluded.contains(&id))
            && (job.disk_limit, job.disk_size) == (limits.disk_percent, self.constraints.disk_size);
        match (&self.goal, self.goal.assignment()) {
            (Goal::Resume, _) => true,
            (_, Some(wanted)) => keeps_limits && job.changes().all(|m| wanted.get(&m.at()) == Some(&m.to)),
            (Goal::Drain(brokers), _) if !job.drained.is_empty() => keeps_limits && job.drained == *brokers,
            _ => job.command == self.command(None).to_string(),
        }
    }
}
