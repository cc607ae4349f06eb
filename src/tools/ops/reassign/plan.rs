//! Plans for changing the replication factor, draining a broker and replacing a broker. They copy only what they must.
//!
//! These functions pass a [`Layout`] to the planner of the commands, which also knows disks, cordons and traffic.

use std::collections::BTreeMap;

use serde::Serialize;

use super::layout::Layout;
use crate::OpsError;
use logbus_client::At;
use logbus_model::CollectRows;
use logbus_planner::{Goal, Limits};

/// A change to one partition's replicas or their order.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Move {
    /// The topic.
    pub topic: String,
    /// The partition.
    pub partition: i32,
    /// The current replicas.
    pub from: Vec<i32>,
    /// The target replicas, with the preferred leader first.
    pub to: Vec<i32>,
    /// Bytes to copy: the partition's size for each new replica.
    pub bytes: u64,
}

impl Move {
    /// Returns the topic and partition.
    pub(crate) fn at(&self) -> At {
        (self.topic.clone(), self.partition)
    }

    /// Returns the replicas that are added.
    pub(crate) fn adding(&self) -> impl Iterator<Item = i32> {
        self.to.iter().copied().filter(|id| !self.from.contains(id))
    }
}

/// A reassignment plan.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Plan {
    /// The partitions that change.
    pub moves: Vec<Move>,
}

impl Plan {
    /// Returns the plan that takes `layout` to the `wanted` assignment.
    pub(crate) fn between(layout: &Layout, wanted: &BTreeMap<At, Vec<i32>>) -> Plan {
        let changed = |(at, to): (&At, &Vec<i32>)| {
            let placed = layout.partitions.get(at)?;
            let new = to.iter().filter(|id| !placed.replicas.contains(id)).count() as u64;
            (placed.replicas != *to).then(|| Move {
                topic: at.0.clone(),
                partition: at.1,
                from: placed.replicas.clone(),
                to: to.clone(),
                bytes: placed.bytes.saturating_mul(new),
            })
        };
        Plan { moves: wanted.iter().filter_map(changed).collect() }
    }

    pub(super) fn toward(layout: &Layout, goal: &Goal) -> Result<Plan, PlanError> {
        match logbus_planner::plan(&layout.snapshot(), goal, &Limits::default()) {
            Ok(plan) => {
                let wanted = plan.moves.into_iter().map(|(m, _)| ((m.topic, m.partition), m.to));
                Ok(Plan::between(layout, &wanted.to_map()))
            }
            Err(logbus_planner::PlanError::NoSuchBroker(id)) => Err(PlanError::NoSuchBroker(id)),
            Err(logbus_planner::PlanError::TooFewBrokers { partition, wanted, usable }) => {
                Err(PlanError::TooFewBrokers { partition, wanted, usable })
            }
            Err(other) => unreachable!("a layout is valid, and has no disks or cordons: {other}"),
        }
    }

    /// Returns the total number of bytes to copy.
    #[cfg(test)]
    pub(crate) fn bytes(&self) -> u64 {
        self.moves.iter().map(|m| m.bytes).sum()
    }

    /// Returns the number of replicas to copy.
    #[cfg(test)]
    pub(crate) fn replicas(&self) -> usize {
        self.moves.iter().map(|m| m.adding().count()).sum()
    }

    /// Returns the target assignment.
    pub fn target(&self) -> BTreeMap<At, Vec<i32>> {
        self.moves.iter().map(|m| (m.at(), m.to.clone())).to_map()
    }
}

/// The reason why no plan exists.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PlanError {
    /// The broker is not live.
    #[error("broker {0} is not registered, or is fenced")]
    NoSuchBroker(i32),
    /// A partition needs more replicas than there are eligible brokers.
    #[error("not enough brokers for {partition}: {wanted} needed, {usable} available")]
    TooFewBrokers {
        /// `topic-partition`.
        partition: String,
        /// The number of replicas.
        wanted: usize,
        /// The number of eligible brokers.
        usable: usize,
    },
}

impl From<PlanError> for OpsError {
    fn from(error: PlanError) -> OpsError {
        let hint = match error {
            PlanError::NoSuchBroker(_) => "`logbus brokers list` shows the existing brokers",
            PlanError::TooFewBrokers { .. } => {
                "start another broker first, or lower the replication factor: `logbus topics alter TOPIC \
                 --replication-factor N`"
            }
        };
        OpsError::Blocked { message: error.to_string(), details: Vec::new(), hint: hint.to_owned() }
    }
}

#[cfg(test)]
pub(super) mod tests;
