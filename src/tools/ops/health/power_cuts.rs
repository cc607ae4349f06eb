//! Partitions whose most complete replica may not be elected after a power cut.

use super::{Check, CheckId, Level, Unit};
use crate::log_comparison::Obstacle;
use logbus_client::Metadata;

/// The partitions whose logs the controller cannot compare.
#[doc(hidden)]
#[derive(Debug, Default)]
pub struct UnprotectedPartitions {
    obstacle: Option<Obstacle>,
    count: usize,
}

impl UnprotectedPartitions {
    pub(super) fn of(obstacle: Option<Obstacle>, metadata: &Metadata) -> UnprotectedPartitions {
        let Some(obstacle) = obstacle else { return UnprotectedPartitions::default() };

        let partitions = metadata.topics.values().flat_map(|topic| &topic.partitions);
        let count = partitions.filter(|partition| is_affected(&obstacle, &partition.replicas)).count();
        UnprotectedPartitions { obstacle: Some(obstacle), count }
    }

    /// Returns a warning if there are such partitions. A cluster of Apache Kafka alone gets none, because it never has
    /// this protection.
    pub fn check(&self, has_logbus_broker: bool) -> Option<Check> {
        let obstacle = self.obstacle.as_ref()?;
        let has_logbus_node = has_logbus_broker || *obstacle != Obstacle::Controller;
        if self.count == 0 || !has_logbus_node {
            return None;
        }

        let next = match obstacle {
            Obstacle::FeatureLevel => "logbus features describe",
            Obstacle::Controller | Obstacle::Brokers(_) => "logbus migrate status",
        };
        Some(Check {
            check: CheckId::PowerCutProtection.title(),
            level: Level::Warn,
            value: Some(self.count as f64),
            limit: 0.0,
            unit: Unit::Count,
            detail: obstacle.warning(),
            next: Some(next.to_owned()),
        })
    }
}

fn is_affected(obstacle: &Obstacle, replicas: &[i32]) -> bool {
    // A single replica has no other log to be compared with.
    if replicas.len() < 2 {
        return false;
    }

    match obstacle {
        Obstacle::Controller | Obstacle::FeatureLevel => true,
        Obstacle::Brokers(ids) => replicas.iter().any(|id| ids.contains(id)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn unprotected(obstacle: Obstacle, count: usize) -> UnprotectedPartitions {
        UnprotectedPartitions { obstacle: Some(obstacle), count }
    }

    #[test]
    fn a_kafka_controller_causes_a_warning_only_beside_a_logbus_broker() {
        let partitions = unprotected(Obstacle::Controller, 6);
        assert_eq!(partitions.check(false), None);

        let check = partitions.check(true).unwrap();
        assert_eq!((check.level, check.value), (Level::Warn, Some(6.0)));
    }

    #[test]
    fn a_logbus_controller_causes_a_warning_about_a_kafka_broker_with_replicas() {
        let check = unprotected(Obstacle::Brokers(vec![3]), 1).check(false).unwrap();
        assert!(check.detail.contains("while broker 3 runs Apache Kafka"), "{}", check.detail);

        assert_eq!(unprotected(Obstacle::Brokers(vec![3]), 0).check(true), None);
        assert_eq!(UnprotectedPartitions::default().check(true), None);
    }

    #[test]
    fn single_replicas_and_partitions_on_other_brokers_are_not_affected() {
        assert!(is_affected(&Obstacle::FeatureLevel, &[1, 2]));
        assert!(!is_affected(&Obstacle::FeatureLevel, &[1]));
        assert!(is_affected(&Obstacle::Brokers(vec![3]), &[1, 3]));
        assert!(!is_affected(&Obstacle::Brokers(vec![3]), &[1, 2]));
    }
}
