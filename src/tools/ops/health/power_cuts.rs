//! Partitions whose most complete replica may not be elected after a power cut.

use crate::log_comparison::Obstacle;
use logbus_client::Metadata;

/// The partitions whose logs the controller cannot compare.
#[derive(Debug, Default)]
pub struct UnprotectedPartitions {
    /// The number of partitions.
    pub count: usize,
    /// Whether the active controller is a logbus node.
    pub has_logbus_controller: bool,
    /// The reason, and what follows from it.
    pub why: String,
}

impl UnprotectedPartitions {
    pub(super) fn of(obstacle: Option<Obstacle>, metadata: &Metadata) -> UnprotectedPartitions {
        let Some(obstacle) = obstacle else { return UnprotectedPartitions::default() };

        let partitions = metadata.topics.values().flat_map(|topic| &topic.partitions);
        let count = partitions.filter(|partition| is_affected(&obstacle, &partition.replicas)).count();
        let has_logbus_controller = obstacle != Obstacle::Controller;
        UnprotectedPartitions { count, has_logbus_controller, why: obstacle.warning() }
    }
}

fn is_affected(obstacle: &Obstacle, replicas: &[i32]) -> bool {
    // A single replica has no other log to be compared with.
    if replicas.len() < 2 {
        return false;
    }

    match obstacle {
        Obstacle::Controller => true,
        Obstacle::Brokers(ids) => replicas.iter().any(|id| ids.contains(id)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn single_replicas_and_partitions_on_other_brokers_are_not_affected() {
        assert!(is_affected(&Obstacle::Controller, &[1, 2]));
        assert!(!is_affected(&Obstacle::Controller, &[1]));
        assert!(is_affected(&Obstacle::Brokers(vec![3]), &[1, 3]));
        assert!(!is_affected(&Obstacle::Brokers(vec![3]), &[1, 2]));
    }
}
