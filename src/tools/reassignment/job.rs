//! The part of a plan that never changes. This is a stored format.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use logbus_client::{At, Metadata};
use logbus_model::CollectRows as _;
use logbus_ops::reassign::requests::Moving;
use logbus_planner::Move;

/// A plan's moves and limits.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Job {
    /// A random ID.
    pub id: String,
    /// The number of earlier jobs with this ID. A drain goes on with another if new partitions have arrived meanwhile.
    pub round: u32,
    /// A description such as `drain broker 3`.
    pub title: String,
    /// The command that started it, without connection options.
    pub command: String,
    /// The user and the machine, or the admin daemon.
    pub started_by: String,
    /// The undo file on that machine.
    pub undo_file: PathBuf,
    /// The moves, in the plan's order.
    pub moves: Vec<PlannedMove>,
    /// The IDs of their topics.
    pub topic_ids: BTreeMap<String, String>,
    /// The usage in percent up to which a disk may be filled.
    pub disk_limit: f64,
    /// See [`crate::Survey::disk_size`].
    pub disk_size: Option<u64>,
    /// The brokers that must be empty at the end.
    pub drained: Vec<i32>,
    /// The partitions whose preferred leader is elected at the end.
    pub elections: Vec<At>,
}

/// A move, with its size at the time of planning.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PlannedMove {
    /// The old and the new replicas.
    pub change: Move,
    /// The bytes to copy.
    pub bytes: u64,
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
    /// Returns the moves.
    pub fn changes(&self) -> impl Iterator<Item = &Move> {
        self.moves.iter().map(|planned| &planned.change)
    }

    pub(crate) fn change(&self, position: usize) -> &Move {
        &self.moves[position].change
    }

    /// Returns the names of the topics.
    pub(crate) fn topics(&self) -> Vec<String> {
        topics_of(self.changes())
    }

    /// Returns the state of a move.
    pub(crate) fn state(&self, m: &Move, metadata: &Metadata, moving: &BTreeMap<At, Moving>) -> MoveState {
        let topic = metadata.topics.get(&m.topic).filter(|topic| !topic.partitions.is_empty());
        let topic = topic.filter(|topic| self.topic_ids.get(&m.topic).is_none_or(|id| *id == topic.id.to_string()));
        let position =
            |topic: &logbus_client::Topic| topic.partitions.binary_search_by_key(&m.partition, |p| p.index).ok();
        let Some(partition) = topic.and_then(|topic| topic.partitions.get(position(topic)?)) else {
            return MoveState::Obsolete;
        };
        match moving.get(&m.at()) {
            Some(now) if now.replicas.iter().filter(|id| !now.removing.contains(id)).eq(&m.to) => MoveState::Running,
            None if partition.replicas == m.to => MoveState::Done,
            // A cancellation can change their order.
            None if partition.replicas.iter().to_set() == m.from.iter().to_set() => MoveState::NotStarted,
            _ => MoveState::Diverged,
        }
    }
}

pub(crate) fn topics_of<'a>(moves: impl IntoIterator<Item = &'a Move>) -> Vec<String> {
    BTreeSet::from_iter(moves.into_iter().map(|m| &m.topic)).into_iter().cloned().collect()
}
