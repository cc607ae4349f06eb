//! Gives up the partitions whose replicas are all on brokers that are gone, and restarts them empty on others.
//!
//! A reassignment adds the new replicas, and an unclean election makes one of them the leader. Both are Kafka's requests.

use std::collections::{BTreeMap, BTreeSet};

use crate::journal::Step;
use crate::partitions::Constraints;
use crate::partitions::reassign::named;
use crate::{Action, ActionError, Context, Purpose, Report, Resources, Result, Risk, list, metadata};
use logbus_client::{At, Cluster, Metadata, Partition, Topics};
use logbus_model::{CollectRows as _, SuggestedCommand, Warning, plural};
use logbus_ops::Refusal;
use logbus_ops::elections::{self, ElectionOutcome, ElectionType};
use logbus_ops::reassign::{name, requests};
use logbus_planner::{self as planner, Move};
use logbus_reassignment::{Survey, blocked};

/// The number of partitions per request. A controller limits the changes of one request.
const BATCH_SIZE: usize = 1_000;

/// Restarts the partitions that only these stopped brokers have, without their records.
pub struct GiveUpPartitions {
    /// The brokers. Those that are running keep their partitions.
    pub brokers: Vec<i32>,
    /// Whether the user has accepted the loss. Without that, there is no plan if any partition would be lost.
    pub accepts_loss: bool,
    /// The limits for the new replicas.
    pub constraints: Constraints,
}

/// The partitions that get new replicas.
#[derive(Clone, Default)]
pub struct Restarts {
    /// The old and the new replicas of each partition.
    pub moves: Vec<Move>,
    /// Whether an earlier attempt has left some of their reassignments in progress.
    pub is_resumed: bool,
    /// The names of those that have no leader.
    lost: Vec<String>,
}

impl Action for GiveUpPartitions {
    type Plan = Restarts;
    type Output = Restarts;

    fn title(&self) -> String {
        format!("give up the partitions of {}", named(&self.brokers))
    }

    fn commands(&self, _: Option<&Restarts>) -> Vec<SuggestedCommand> {
        let command = self.brokers.iter().fold(SuggestedCommand::new("brokers decommission"), |all, id| all.arg(id));
        vec![command.flag("--accept-loss").flag("--execute")]
    }

    async fn plan(&self, Context { cluster, .. }: &Context, _: Purpose) -> Result<Restarts> {
        let metadata = cluster.metadata(Topics::All).await?;
        let gone = Vec::from_iter(self.brokers.iter().copied().filter(|id| !metadata.brokers.contains_key(id)));
        if gone.is_empty() {
            return Ok(Restarts::default());
        }

        let moving = requests::moving(cluster, None).await?;
        let (mut restarts, unplaced) = find_stranded(&metadata, &moving, &gone);
        if !self.accepts_loss && !restarts.lost.is_empty() {
            let count = plural(restarts.lost.len(), "partition");
            let message = format!("{count} would be lost with {}: {}", named(&gone), list(restarts.lost));
            let hint = format!(
                "nothing was changed; start {} to keep the records, or add --accept-loss to restart those partitions empty",
                named(&gone)
            );
            return Err(ActionError::blocked(message, hint));
        }

        if !unplaced.is_empty() {
            restarts.moves.extend(Box::pin(self.place(cluster, &unplaced, &gone)).await?);
        }
        Ok(restarts)
    }

    fn resources(&self, restarts: &Restarts) -> Resources {
        Resources::topics(restarts.moves.iter().map(|m| &m.topic)).at_risk()
    }

    fn audit_details(&self, restarts: &Restarts) -> Option<String> {
        Some(list(restarts.lost.clone()))
    }

    fn worst_risk(&self) -> Risk {
        Risk::DeletesRecords
    }

    async fn preview(&self, _: &Context, restarts: &Restarts) -> Result<(Report, Restarts)> {
        let mut report = Report { has_changes: !restarts.moves.is_empty(), ..Report::default() };
        if !restarts.lost.is_empty() {
            // The user must see every name, so the list is not abbreviated.
            let count = plural(restarts.lost.len(), "partition");
            let names = restarts.lost.join(", ");
            report.risk = Risk::DeletesRecords;
            report.warnings.push(Warning::effect(format!("this gives up all records of {count}: {names}")));
            report.lines.push(format!("would restart {count} empty, at offset 0"));
        }
        Ok((report, restarts.clone()))
    }

    fn difference(&self, previewed: &Restarts, current: &Restarts) -> Option<String> {
        (previewed.lost != current.lost).then(|| "the partitions without a replica changed".to_owned())
    }

    async fn run(&self, context: &Context, restarts: &Restarts) -> Result<(Report, Restarts)> {
        let mut report = Report::default();
        let mut done = Restarts::default();
        for batch in restarts.moves.chunks(BATCH_SIZE) {
            let refused = restart(&context.cluster, batch).await?;
            for m in batch {
                let result = match refused.get(&m.at()) {
                    Some(refusal) => Err(restart_error(m, refusal)),
                    None => {
                        done.moves.push(m.clone());
                        Ok(format!("restarted {} on {}", m.name(), named(&m.to)))
                    }
                };
                report.add(&m.name(), result);
            }
        }

        if report.has_changes {
            let what = format!("the records of {} were given up", list(done.moves.iter().map(Move::name)));
            report.steps.push(Step::Irreversible { what });
        }
        Ok((report, done))
    }

    async fn verify(&self, context: &Context, _: &Restarts, done: &Restarts) -> Result<bool> {
        let now = metadata::partitions(&context.cluster, done.moves.iter().map(Move::at).collect()).await?;
        let has_moved = |m: &Move, p: &Partition| p.leader >= 0 && p.replicas.iter().all(|id| m.to.contains(id));
        Ok(done.moves.iter().zip(now).all(|(m, now)| now.is_none_or(|p| has_moved(m, &p))))
    }
}

impl GiveUpPartitions {
    /// Chooses the new replicas as a drain of empty partitions does, so that racks, cordons and limits apply.
    async fn place(&self, cluster: &Cluster, partitions: &BTreeSet<At>, gone: &[i32]) -> Result<Vec<Move>> {
        let topics = Some(Resources::topics(partitions.iter().map(|(topic, _)| topic)).topics);
        let survey = Survey { topics, disk_size: self.constraints.disk_size, ..Survey::default() };
        let mut snapshot = survey.read(cluster).await?;

        snapshot.partitions.retain(|p| partitions.contains(&(p.topic.clone(), p.partition)));
        for partition in &mut snapshot.partitions {
            if partition.leader.is_some() || !partition.brokers().iter().all(|id| gone.contains(id)) {
                let message = format!("the replicas of {} have just changed", partition.name());
                return Err(ActionError::blocked(message, "run the command again"));
            }
            partition.leader = partition.replicas.first().map(|replica| replica.broker);
            for replica in &mut partition.replicas {
                replica.is_in_sync = true;
                replica.bytes = Some(0);
            }
        }

        let drained = self.brokers.iter().copied().filter(|id| snapshot.broker(*id).is_some()).to_set();
        let plan = planner::plan(&snapshot, &planner::Goal::Drain(drained), &self.constraints.limits);
        Ok(plan.map_err(blocked)?.moves.into_iter().map(|(m, _)| m).collect())
    }
}

/// Finds the partitions that only the `gone` brokers had. One that is being reassigned keeps its target, so that an
/// interrupted run continues. The others are returned as a set, because they still need new replicas.
fn find_stranded(
    metadata: &Metadata,
    moving: &BTreeMap<At, requests::Moving>,
    gone: &[i32],
) -> (Restarts, BTreeSet<At>) {
    let mut restarts = Restarts::default();
    let mut unplaced = BTreeSet::new();
    for topic in metadata.topics.values() {
        for partition in topic.partitions.iter().filter(|p| p.replicas.iter().any(|id| gone.contains(id))) {
            let at = (topic.name.clone(), partition.index);
            let (adding, removing) = moving.get(&at).map_or((&[][..], &[][..]), |m| (&m.adding, &m.removing));
            let without =
                |ids: &[i32]| Vec::from_iter(partition.replicas.iter().copied().filter(|id| !ids.contains(id)));
            let from = without(adding);
            if !from.iter().all(|id| gone.contains(id)) {
                continue;
            }

            if partition.leader < 0 {
                restarts.lost.push(name(&at));
            }
            if adding.is_empty() {
                unplaced.insert(at);
            } else {
                let to = Vec::from_iter(without(removing).into_iter().filter(|id| !gone.contains(id)));
                restarts.is_resumed = true;
                restarts.moves.push(Move { topic: at.0, partition: at.1, from, to, log_dirs: BTreeMap::new() });
            }
        }
    }
    (restarts, unplaced)
}

/// Moves partitions to their new replicas, and returns those that the controller refused.
async fn restart(cluster: &Cluster, moves: &[Move]) -> Result<BTreeMap<At, Refusal>> {
    let mut targets = moves.iter().map(|m| (m.at(), Some(m.to.clone()))).to_map();
    let mut refused = requests::alter(cluster, &targets, true).await?;
    targets.retain(|at, _| !refused.contains_key(at));

    // A broker that has returned meanwhile leads again. This then elects nothing, and its records are copied.
    let partitions = Vec::from_iter(targets.keys().cloned());
    for election in elections::elect(cluster, ElectionType::Unclean, Some(&partitions)).await? {
        if let ElectionOutcome::Refused(refusal) = election.outcome {
            refused.insert((election.topic, election.partition), refusal);
        }
    }
    targets.retain(|at, _| !refused.contains_key(at));

    // An election does not complete a reassignment, and no follower joins a single replica to do that later.
    refused.extend(requests::alter(cluster, &targets, true).await?);
    Ok(refused)
}

fn restart_error(m: &Move, refusal: &Refusal) -> ActionError {
    let error = ActionError::failed(format!("cannot restart {} on {}: {}", m.name(), named(&m.to), refusal.text()));
    error.with_code(refusal.code).with_hint("check those brokers with `logbus brokers list`, and run the command again")
}
