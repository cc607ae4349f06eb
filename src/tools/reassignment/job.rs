//! A reassignment as it is stored for resuming. The state of each move follows from the cluster.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use logbus_client::{At, Metadata};
use logbus_ops::reassign::prior_throttles::PriorThrottles;
use logbus_ops::reassign::requests::Moving;
use logbus_planner::Move;

/// A plan, and how to run it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Job {
    /// The moves, in the plan's order.
    pub moves: Vec<Move>,
    /// The IDs of their topics.
    pub topic_ids: BTreeMap<String, String>,
    /// The bytes per second that a broker may copy, and the throttles to restore afterwards.
    pub throttle: Option<(u64, PriorThrottles)>,
    /// The number of replicas that a broker sends or receives at a time. Without it, all moves start at once.
    pub moves_per_broker: Option<u32>,
    /// The usage in percent up to which a disk may be filled.
    pub disk_limit: f64,
    /// See [`crate::Survey::disk_size`].
    pub disk_size: Option<u64>,
}

/// The state of a move.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MoveState {
    /// The partition has its original replicas.
    NotStarted,
    /// The new replicas are being copied.
    Running,
    /// The partition has its planned replicas.
    Done,
    /// The topic was deleted, and may have been created again.
    Obsolete,
    /// Another client has reassigned the partition, or a broker has not learned of the move's end yet.
    Diverged,
}

impl Job {
    /// Returns the names of the topics.
    pub fn topics(&self) -> Vec<String> {
        topics_of(&self.moves)
    }

    /// Returns the state of a move.
    pub fn state(&self, m: &Move, metadata: &Metadata, moving: &BTreeMap<At, Moving>) -> MoveState {
        let topic = metadata.topics.get(&m.topic).filter(|topic| !topic.partitions.is_empty());
        let topic = topic.filter(|topic| self.topic_ids.get(&m.topic).is_none_or(|id| *id == topic.id.to_string()));
        let position =
            |topic: &logbus_client::Topic| topic.partitions.binary_search_by_key(&m.partition, |p| p.index).ok();
        let Some(partition) = topic.and_then(|topic| topic.partitions.get(position(topic)?)) else {
            return MoveState::Obsolete;
        };
        match moving.get(&crate::at(m)) {
            Some(now) if now.replicas.iter().filter(|id| !now.removing.contains(id)).eq(&m.to) => MoveState::Running,
            None if partition.replicas == m.to => MoveState::Done,
            None if partition.replicas == m.from => MoveState::NotStarted,
            _ => MoveState::Diverged,
        }
    }
}

pub(crate) fn topics_of<'a>(moves: impl IntoIterator<Item = &'a Move>) -> Vec<String> {
    std::collections::BTreeSet::from_iter(moves.into_iter().map(|m| &m.topic)).into_iter().cloned().collect()
}
