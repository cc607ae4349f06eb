//! What a plan must reach, and within which limits.

use std::collections::BTreeSet;

use crate::{Broker, DEFAULT_DISK_LIMIT, Partition, PlanError, Snapshot, Status};

/// What a plan must reach.
#[derive(Clone, Debug, PartialEq)]
pub enum Goal {
    /// These brokers have no replicas.
    Drain(BTreeSet<i32>),
    /// One broker takes over the replicas of another. A partition that is already on both gets a third broker.
    Replace {
        /// The broker to drain.
        old: i32,
        /// The broker that gets its replicas.
        new: i32,
    },
    /// These brokers keep their replicas, but are the last choice as leaders.
    Demote(BTreeSet<i32>),
    /// Only these brokers have replicas, the same number each.
    Onto(BTreeSet<i32>),
    /// Every partition has this many replicas.
    ReplicationFactor(usize),
    /// The brokers carry equal shares.
    Balance {
        /// Whether to copy replicas, for racks, disk usage, input and replica counts.
        replicas: bool,
        /// Whether to change preferred leaders, for output, each busy topic and leader counts.
        leaders: bool,
        /// The allowed deviation of disk usage and traffic from the mean: 0.1 is 10%.
        tolerance: f64,
    },
}

/// The hard limits that a user can choose.
#[derive(Clone, Debug, PartialEq)]
pub struct Limits {
    /// The usage up to which a disk may be filled.
    pub disk_percent: f64,
    /// The brokers that get no replicas or leaders, and that balancing leaves alone.
    pub excluded: BTreeSet<i32>,
}

impl Default for Limits {
    fn default() -> Limits {
        Limits { disk_percent: DEFAULT_DISK_LIMIT, excluded: BTreeSet::new() }
    }
}

impl Limits {
    /// Returns the reason why a broker cannot get replicas.
    pub fn check_target(&self, snapshot: &Snapshot, id: i32) -> Result<(), PlanError> {
        let reason = match snapshot.broker(id).map_or(Status::Down, |broker| broker.status) {
            Status::Down => return Err(PlanError::NoSuchBroker(id)),
            Status::Cordoned => "its log directories are cordoned",
            Status::Unknown => "it reports no online log directory",
            Status::Up if self.excluded.contains(&id) => "it is excluded",
            Status::Up => return Ok(()),
        };
        Err(PlanError::Ineligible { broker: id, reason })
    }
}

impl Goal {
    pub(crate) fn validate(&self, snapshot: &Snapshot, limits: &Limits) -> Result<(), PlanError> {
        let exists = |id: &i32| snapshot.broker(*id).map(drop).ok_or(PlanError::NoSuchBroker(*id));
        limits.excluded.iter().try_for_each(exists)?;
        match self {
            Goal::Drain(brokers) | Goal::Demote(brokers) => brokers.iter().try_for_each(exists),
            Goal::Replace { new, .. } => limits.check_target(snapshot, *new),
            Goal::Onto(brokers) => brokers.iter().try_for_each(|id| limits.check_target(snapshot, *id)),
            Goal::ReplicationFactor(_) | Goal::Balance { .. } => Ok(()),
        }
    }

    /// Returns whether a broker must lose all of its replicas.
    pub(crate) fn empties(&self, broker: &Broker) -> bool {
        match self {
            Goal::Drain(brokers) => brokers.contains(&broker.id),
            Goal::Replace { old, .. } => *old == broker.id,
            Goal::Onto(brokers) => !brokers.contains(&broker.id),
            Goal::Demote(_) | Goal::ReplicationFactor(_) | Goal::Balance { .. } => false,
        }
    }

    /// Returns whether the goal cannot be reached with a partition's current replicas.
    pub(crate) fn requires_move(&self, snapshot: &Snapshot, partition: &Partition) -> bool {
        let mut brokers = partition.replicas.iter().filter_map(|replica| snapshot.broker(replica.broker));
        matches!(self, Goal::ReplicationFactor(factor) if *factor != partition.replicas.len())
            || brokers.any(|broker| self.empties(broker))
    }

    /// Returns whether the plan may copy replicas that could stay, for a better spread.
    pub(crate) const fn moves_freely(&self) -> bool {
        matches!(self, Goal::Onto(_) | Goal::Balance { replicas: true, .. })
    }
}
