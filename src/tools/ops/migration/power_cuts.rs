//! The warning that a cluster may not continue from its most complete replicas after a power cut.

use super::{Finding, Software, Status};
use crate::doctor::Health;
use crate::log_comparison::{Obstacle, RISK};
use crate::recoveries;
use logbus_client::Cluster;
use logbus_client::shortfall::{NOT_OFFERED, OptionalRead as _};

/// The name of the check.
pub const POWER_CUT_CHECK: &str = "power cuts";

/// Returns a warning if a node runs logbus, and the protection is off now.
pub async fn power_cut_warning(cluster: &Cluster, status: &Status) -> Option<String> {
    let has_logbus = status.nodes.iter().any(|node| node.software == Some(Software::Logbus));
    if !has_logbus || !has_several_brokers(status) {
        return None;
    }

    if depends_on_kafka(status) {
        return Some(kafka_warning());
    }

    // The request could wait for a node that is down.
    if !status.stable {
        return None;
    }

    let response = match recoveries::request(cluster).await.ignoring(NOT_OFFERED) {
        Ok(response) => response?,
        Err(error) => return Some(format!("it is unknown whether a power cut can lose records: {error}")),
    };
    Some(Obstacle::find(&response)?.warning())
}

/// Returns a warning if the protection is off now, or will be off during the migration.
pub(super) async fn check(cluster: &Cluster, status: &Status, to: Software) -> Option<Finding> {
    let has_steps_left = status.nodes.iter().any(|node| node.software == Some(to.other()));
    let warning = if has_steps_left && has_several_brokers(status) {
        kafka_warning()
    } else {
        power_cut_warning(cluster, status).await?
    };
    Some(Finding::new(POWER_CUT_CHECK, Health::Warning, warning))
}

fn has_several_brokers(status: &Status) -> bool {
    status.nodes.iter().filter(|node| node.broker).count() > 1
}

fn depends_on_kafka(status: &Status) -> bool {
    let has_kafka_broker = status.nodes.iter().any(|node| node.broker && node.software == Some(Software::Kafka));
    has_kafka_broker || status.quorum_software() == Some(Software::Kafka)
}

fn kafka_warning() -> String {
    format!("power-cut protection is off while a broker or the active controller runs Apache Kafka: {RISK}")
}

#[cfg(test)]
mod tests {
    use super::super::Node;
    use super::Software::{Kafka, Logbus};
    use super::*;
    use logbus_client::scripted;

    /// Returns the status of a dedicated controller and its brokers.
    fn status(controller: Software, brokers: &[Software]) -> Status {
        let mut nodes = vec![Node { id: 1, controller: true, software: Some(controller), ..Node::default() }];
        for (id, software) in (2..).zip(brokers) {
            nodes.push(Node { id, broker: true, software: Some(*software), ..Node::default() });
        }
        Status { stable: true, active_controller: 1, nodes }
    }

    async fn cluster() -> Cluster {
        scripted::cluster(|_: &scripted::MockRequest| None).await
    }

    #[tokio::test]
    async fn the_status_warns_about_a_mixed_cluster_with_several_brokers() {
        let cluster = cluster().await;

        assert!(power_cut_warning(&cluster, &status(Kafka, &[Logbus, Logbus])).await.is_some());
        assert!(power_cut_warning(&cluster, &status(Logbus, &[Logbus, Kafka])).await.is_some());
        assert!(power_cut_warning(&cluster, &status(Kafka, &[Kafka, Kafka])).await.is_none());
        assert!(power_cut_warning(&cluster, &status(Kafka, &[Logbus])).await.is_none());
    }

    #[tokio::test]
    async fn the_check_warns_before_the_first_step_in_either_direction() {
        let cluster = cluster().await;

        for from in [Kafka, Logbus] {
            let finding = check(&cluster, &status(from, &[from, from]), from.other()).await.unwrap();
            assert_eq!(finding.health, Health::Warning);
        }
        assert!(check(&cluster, &status(Kafka, &[Kafka, Kafka]), Kafka).await.is_none());
    }
}
