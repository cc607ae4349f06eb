//! Stores a plan, writes its undo file, sets its throttle and starts its first moves.

use std::collections::BTreeMap;

use super::start::Start;
use super::{Planned, Reassign, Reassignment, files};
use crate::partitions::Goal;
use crate::{Action as _, ActionError, Context, Report, Resources, Result, Undo};
use logbus_client::Cluster;
use logbus_model::{Uuid, Warning};
use logbus_ops::reassign::apply;
use logbus_ops::undo;
use logbus_planner::Move;
use logbus_reassignment::{self as reassignment, Execution, Job, OpenPlan, PlannedMove, Record, Session, Throttle};

/// The replication factor of the topic that holds the plan.
const PLAN_REPLICAS: usize = 3;

impl Reassign {
    pub(super) async fn launch(
        &self,
        context: &Context,
        planned: &Planned,
        output: &mut Reassignment,
        report: &mut Report,
    ) -> Result<Execution> {
        let cluster = &context.cluster;
        let mut record = Record::new(self.job(context, planned, output).await?, self.pace);
        let session = match &planned.start {
            Start::NextRound(session) => {
                let id = session.job().id.clone();
                let round = session.job().round + 1;
                record.job = Job { id, round, ..(*record.job).clone() }.into();
                session.continue_with(cluster, &record).await?
            }
            _ => {
                let brokers = planned.unusable_topic.clone().map_or_else(|| Ok(self.brokers_for_plan(planned)), Err);
                let (session, unshared) = Session::create(cluster, record, brokers).await?;
                report.warnings.extend(unshared.map(|reason| {
                    format!("other machines cannot see, cancel or resume this plan, only the moves that have started: {reason}")
                }).map(Warning::convenience));
                session
            }
        };
        let job = session.job().clone();
        let prepared = async {
            // Another process may have started and left moves since the plan was made.
            apply::nothing_moves(cluster).await?;
            let throttle = self.prepare_throttle(cluster, &job, output.throttle, report).await?;
            output.throttle = throttle.as_ref().map(|throttle| throttle.rate);
            files::write_undo_file(&job, throttle.as_ref().map(|throttle| &throttle.prior))?;
            Ok(throttle)
        };
        let throttle = match session.renewing(cluster, prepared).await {
            Ok(throttle) => throttle,
            Err(error) => {
                // The reason why nothing has started matters more. `status` reports a plan that remains.
                let _ = session.end(cluster).await;
                return Err(error);
            }
        };
        let remove_undo_file = |_: &_| drop(std::fs::remove_file(&job.undo_file));
        let mut execution = Execution::new(cluster, session, throttle).await.inspect_err(remove_undo_file)?;
        match execution.start(cluster).await {
            Ok(()) => Ok(execution),
            Err(error) if execution.has_started() => {
                Err(ActionError::from(error).with_undo(Some(Undo::Replicas(job.undo_file.clone()))))
            }
            Err(error) => {
                remove_undo_file(&error);
                Err(error.into())
            }
        }
    }

    pub(super) async fn resume(&self, context: &Context, plan: &OpenPlan) -> Result<Execution> {
        let cluster = &context.cluster;
        let runner = context.runner_name();
        let mut execution = match self.goal {
            Goal::Resume => Execution::resume(cluster, plan, &runner, self.throttle).await?,
            _ => Execution::repeat(cluster, plan, &runner, self.throttle, self.pace).await?,
        };
        execution.start(cluster).await?;
        Ok(execution)
    }

    async fn job(&self, context: &Context, planned: &Planned, output: &Reassignment) -> Result<Job> {
        let with_size = |(change, bytes): &(Move, u64)| PlannedMove { change: change.clone(), bytes: *bytes };
        let topics = Resources::topics(planned.plan.changes().map(|m| &m.topic)).topics;
        let undo_file = self.undo_file.clone().unwrap_or_else(|| undo::file(self.goal.label()));
        let plain = |text: String| text.replace(char::is_control, "?");
        Ok(Job {
            id: Uuid::random().to_string(),
            round: 0,
            title: plain(self.title()),
            command: plain(self.command(None).to_string()),
            started_by: context.runner_name(),
            undo_file: std::path::absolute(&undo_file).unwrap_or(undo_file),
            moves: planned.plan.moves.iter().map(with_size).collect(),
            topic_ids: apply::topic_ids(&context.cluster, topics.iter()).await?,
            disk_limit: self.constraints.limits.disk_percent,
            disk_size: self.constraints.disk_size,
            drained: self.goal.drained().to_vec(),
            elections: output.elections.clone(),
        })
    }

    /// Chooses the brokers for the topic that holds the plan: from different racks, and none that the plan empties.
    pub(super) fn brokers_for_plan(&self, Planned { plan, snapshot, .. }: &Planned) -> Vec<i32> {
        let (mut in_rack, mut ranked) = (BTreeMap::<_, usize>::new(), Vec::new());
        for broker in &plan.brokers {
            let is_emptied = broker.before.replicas > 0 && broker.after.replicas == 0;
            if self.constraints.limits.check_target(snapshot, broker.broker_id).is_ok()
                && !self.goal.drained().contains(&broker.broker_id)
            {
                let others = in_rack.entry((is_emptied, &broker.rack)).or_default();
                ranked.push((is_emptied, *others, broker.broker_id));
                *others += 1;
            }
        }
        ranked.sort_unstable();
        ranked.into_iter().take(PLAN_REPLICAS).map(|(.., id)| id).collect()
    }

    async fn prepare_throttle(
        &self,
        cluster: &Cluster,
        job: &Job,
        rate: Option<u64>,
        report: &mut Report,
    ) -> Result<Option<Throttle>> {
        let Some(rate) = rate else { return Ok(None) };
        // What an earlier reassignment has left must not be restored afterwards. If it stays, `status` removes it.
        let _ = apply::settle(cluster, None).await;
        let checked = async {
            let prior = reassignment::read_prior_throttles(cluster, job).await?;
            reassignment::validate_throttle(cluster, &prior).await.map(|()| prior)
        };
        match checked.await {
            Ok(prior) => Ok(Some(Throttle::new(rate, prior))),
            // A principal may reassign partitions without being allowed to change configs.
            Err(reason) if self.throttle.is_none() => {
                report.warnings.push(Warning::observation(format!("copying without the default throttle: {reason}")));
                Ok(None)
            }
            Err(error) => Err(error.into()),
        }
    }
}
