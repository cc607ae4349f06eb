//! What a reassignment must reach, and the plan for it.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use super::placement::Placement;
use super::reassign::{named, read, read_applicable};
use crate::command::Optional as _;
use crate::groups::Selection;
use crate::{ActionError, Resources, Result};
use logbus_client::{At, Cluster, read_text};
use logbus_model::{CollectRows as _, ErrorCode, SuggestedCommand};
use logbus_ops::reassign::{apply, file, name};
use logbus_planner::{self as planner, Limits, Move, Partition, PlanError, Snapshot};
use logbus_reassignment::{Survey, Traffic, blocked};

/// The assignment that a reassignment reaches.
#[derive(Clone)]
pub enum Goal {
    /// These brokers have no replicas.
    Drain(Vec<i32>),
    /// These brokers lead nothing, and are the last choice as leaders.
    Demote(Vec<i32>),
    /// That of the open plan, whose process has ended.
    Resume,
    /// The one in a plan or undo file.
    File(PathBuf),
    /// The one from before the change with this number in the journal.
    Undo(u64, BTreeMap<At, Vec<i32>>),
    /// These partitions of a topic are on other brokers.
    Partitions(Selection, Placement),
    /// This topic has this replication factor.
    ReplicationFactor(String, usize),
    /// The brokers carry equal shares.
    Rebalance {
        /// Whether to copy replicas.
        replicas: bool,
        /// Whether to change the preferred leaders.
        leaders: bool,
        /// The allowed deviation from the mean, in percent.
        tolerance: u8,
    },
}

/// The limits of a plan.
#[derive(Clone, Debug, Default)]
pub struct Constraints {
    /// The disk limit and the excluded brokers.
    pub limits: Limits,
    /// See [`Survey::disk_size`].
    pub disk_size: Option<u64>,
}

impl Goal {
    pub(super) fn title(&self) -> String {
        match self {
            Goal::Drain(brokers) => format!("drain {}", named(brokers)),
            Goal::Demote(brokers) => format!("demote {}", named(brokers)),
            Goal::Resume => "resume the reassignment".to_owned(),
            Goal::File(_) | Goal::Undo(..) => "move the replicas".to_owned(),
            Goal::Partitions((topic, _), _) => format!("reassign partitions of topic {topic}"),
            Goal::ReplicationFactor(topic, _) => format!("change the replication factor of topic {topic}"),
            Goal::Rebalance { .. } => "balance the brokers".to_owned(),
        }
    }

    /// Returns the word in the name of the undo file.
    pub(super) fn label(&self) -> &str {
        match self {
            Goal::Drain(_) => "drain",
            Goal::Demote(_) => "demote",
            Goal::ReplicationFactor(topic, _) | Goal::Partitions((topic, _), _) => topic,
            Goal::Resume | Goal::File(_) | Goal::Undo(..) | Goal::Rebalance { .. } => "rebalance",
        }
    }

    /// Returns the brokers that must be empty at the end.
    pub(super) fn drained(&self) -> &[i32] {
        if let Goal::Drain(brokers) = self { brokers } else { &[] }
    }

    /// Returns the partitions whose preferred leader must be elected after the plan. Reordering replicas elects none.
    pub(super) fn elections(&self, snapshot: &Snapshot, plan: &planner::Plan, limits: &Limits) -> Vec<At> {
        let moved = plan.changes().map(|m| ((m.topic.as_str(), m.partition), m.to[0])).to_map();
        let is_wanted = |partition: &&Partition| {
            let new = moved.get(&(partition.topic.as_str(), partition.partition)).copied();
            let (Some(leader), preferred) = (partition.leader, new.unwrap_or(partition.replicas[0].broker)) else {
                return false;
            };
            let can_lead = partition.replicas.iter().all(|replica| replica.broker != preferred || replica.is_in_sync);
            let is_meant = match self {
                Goal::Demote(brokers) => brokers.contains(&leader) && !brokers.contains(&preferred),
                Goal::Undo(..) => new.is_some(),
                Goal::Rebalance { leaders, .. } => *leaders,
                _ => false,
            };
            is_meant && can_lead && leader != preferred && !limits.excluded.contains(&preferred)
        };
        snapshot.partitions.iter().filter(is_wanted).map(|p| (p.topic.clone(), p.partition)).collect()
    }

    /// Returns the command without options that only affect the pace. Running it again resumes it.
    pub(super) fn command(&self) -> SuggestedCommand {
        match self {
            Goal::Drain(brokers) => brokers.iter().fold(SuggestedCommand::new("brokers drain"), |all, id| all.arg(id)),
            Goal::Demote(brokers) => {
                brokers.iter().fold(SuggestedCommand::new("brokers demote"), |all, id| all.arg(id))
            }
            Goal::Resume => SuggestedCommand::new("partitions reassign resume"),
            Goal::File(file) => SuggestedCommand::new("partitions reassign apply").arg(file.display()),
            Goal::Undo(id, _) => crate::journal::undo_command(*id),
            Goal::Partitions(partitions, to) => to.command(partitions),
            Goal::ReplicationFactor(topic, n) => SuggestedCommand::new("topics alter").arg(topic).option("-r", n),
            Goal::Rebalance { replicas, leaders, tolerance } => SuggestedCommand::new("brokers rebalance")
                .flag_if(*leaders, "--leaders")
                .flag_if(*leaders && *replicas, "--replicas")
                .options(
                    "--tolerance",
                    Some(tolerance).filter(|percent| **percent != super::BALANCE_TOLERANCE_PERCENT),
                ),
        }
    }

    /// Returns the assignment that a file or the journal spells out. That of a file that cannot be read is empty.
    pub(super) fn assignment(&self) -> Option<BTreeMap<At, Vec<i32>>> {
        match self {
            Goal::File(path) => Some(read(path).unwrap_or_default()),
            Goal::Undo(_, wanted) => Some(wanted.clone()),
            _ => None,
        }
    }

    /// Reads the cluster, and plans. The snapshot has only the topics that the goal is about.
    pub async fn plan(&self, cluster: &Cluster, constraints: &Constraints) -> Result<(Snapshot, planner::Plan)> {
        let mut survey = Survey { disk_size: constraints.disk_size, ..Survey::default() };
        let mut chosen = None;
        let goal = match self {
            Goal::Drain(brokers) => planner::Goal::Drain(brokers.iter().copied().to_set()),
            Goal::Demote(brokers) => planner::Goal::Demote(brokers.iter().copied().to_set()),
            Goal::Resume => return Ok(Default::default()),
            Goal::File(path) => return assign(cluster, &read_assignment(cluster, path).await?, constraints).await,
            Goal::Undo(_, wanted) => return assign(cluster, wanted, constraints).await,
            Goal::Partitions(selection @ (topic, _), placement) => {
                let partitions = placement.check(cluster, selection).await?;
                survey.topics = Some(vec![topic.clone()]);
                match placement {
                    Placement::Replicas(ids) => {
                        apply::nothing_moves(cluster).await?;
                        let wanted = partitions.iter().map(|index| ((topic.clone(), *index), ids.clone())).to_map();
                        return assign(cluster, &wanted, constraints).await;
                    }
                    Placement::Onto(ids) => {
                        chosen = Some(partitions);
                        planner::Goal::Onto(ids.iter().copied().to_set())
                    }
                }
            }
            Goal::ReplicationFactor(topic, factor) => {
                survey.topics = Some(vec![topic.clone()]);
                planner::Goal::ReplicationFactor(*factor)
            }
            &Goal::Rebalance { replicas, leaders, tolerance } => {
                survey.traffic = Traffic::Sampled;
                planner::Goal::Balance { replicas, leaders, tolerance: f64::from(tolerance) / 100.0 }
            }
        };
        apply::nothing_moves(cluster).await?;
        let mut snapshot = survey.read(cluster).await?;
        snapshot.partitions.retain(|p| chosen.as_ref().is_none_or(|chosen| chosen.contains(&p.partition)));
        let plan = planner::plan(&snapshot, &goal, &constraints.limits).map_err(|error| match (self, &error) {
            (Goal::Drain(_), PlanError::NoSuchBroker(_)) => {
                ActionError::from(blocked(error)).with_code(ErrorCode::BrokerIdNotRegistered)
            }
            _ => blocked(error).into(),
        })?;
        Ok((snapshot, plan))
    }
}

/// Checks an assignment that a user has chosen against the hard limits.
async fn assign(
    cluster: &Cluster,
    wanted: &BTreeMap<At, Vec<i32>>,
    constraints: &Constraints,
) -> Result<(Snapshot, planner::Plan)> {
    if wanted.is_empty() {
        return Ok(Default::default());
    }
    let topics = Some(Resources::topics(wanted.keys().map(|at| &at.0)).topics);
    let snapshot = Survey { topics, disk_size: constraints.disk_size, ..Survey::default() }.read(cluster).await?;
    let mut moves = Vec::new();
    for (at, to) in wanted {
        let missing = || {
            let hint = format!("`{}` lists its partitions", SuggestedCommand::new("topics describe").arg(&at.0));
            ActionError::blocked(format!("{}: the partition does not exist", name(at)), hint)
        };
        let m = Move::new(snapshot.partition(&at.0, at.1).ok_or_else(missing)?, to.clone());
        // A broker that is down may keep its replicas.
        m.adding().try_for_each(|id| constraints.limits.check_target(&snapshot, id)).map_err(blocked)?;
        moves.extend((m.from != m.to).then_some(m));
    }
    let plan = planner::check(&snapshot, moves, &constraints.limits).map_err(blocked)?;
    Ok((snapshot, plan))
}

/// Reads a plan or an undo file. Fails if that is for an earlier topic of the same name.
pub(crate) async fn read_assignment(cluster: &Cluster, path: &Path) -> Result<BTreeMap<At, Vec<i32>>> {
    let wanted = read_applicable(cluster, path).await?;
    let saved = file::topic_ids(&read_text(path).map_err(|e| ActionError::file("read", path, &e))?);
    if saved.is_empty() {
        return Ok(wanted);
    }
    let current = apply::topic_ids(cluster, saved.keys()).await?;
    let Some((topic, _)) = current.iter().find(|(topic, id)| saved.get(*topic) != Some(id)) else { return Ok(wanted) };
    let message = format!("topic {topic} was deleted and created again after this undo file was written");
    Err(ActionError::blocked(message, "to apply its replicas to the new topic, remove `topic_ids` from the file"))
}
