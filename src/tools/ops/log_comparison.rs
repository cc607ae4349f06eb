//! Whether the controller can compare the replicas' logs after a power cut, as unclean recovery (KIP-966) requires.

use crate::cluster::Side;
use crate::features;
use logbus_client::Cluster;
use logbus_wire::messages::describe_recoveries::DescribeRecoveriesResponse;

const ELR_FEATURE: &str = "eligible.leader.replicas.version";

/// The risk without the comparison.
pub(crate) const RISK: &str = "a replica that has lost records can become leader and truncate the others";

/// The reason why logs are not compared.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Obstacle {
    /// The active controller runs Apache Kafka, or it or the forwarding broker runs logbus before 0.6.
    Controller,
    /// ELR is disabled, and the active controller or the forwarding broker runs logbus 0.6.0.
    FeatureLevel,
    /// These brokers do not report their logs.
    Brokers(Vec<i32>),
}

impl Obstacle {
    /// Returns the obstacle that a successful response shows. Only a response of logbus 0.6.0 causes another request.
    pub(crate) async fn find(cluster: &Cluster, response: &DescribeRecoveriesResponse) -> Option<Obstacle> {
        if response.recoveries.is_none() {
            return Some(Obstacle::Controller);
        }

        if let Some(brokers) = &response.brokers_without_log_info {
            return (!brokers.is_empty()).then(|| Obstacle::Brokers(brokers.clone()));
        }

        let described = Box::pin(features::describe(cluster, Side::Brokers)).await.ok()?;
        let has_elr = described.features.iter().any(|feature| feature.name == ELR_FEATURE && feature.finalized > 0);
        (!has_elr).then_some(Obstacle::FeatureLevel)
    }

    /// Returns the cause and the risk as one sentence.
    pub(crate) fn warning(&self) -> String {
        let cause = match self {
            Obstacle::Controller => "the active controller runs Apache Kafka or an older logbus".to_owned(),
            Obstacle::FeatureLevel => format!("a node runs logbus 0.6.0 and {ELR_FEATURE} is 0"),
            Obstacle::Brokers(ids) => match ids.as_slice() {
                [id] => format!("broker {id} runs Apache Kafka or an older logbus"),
                _ => format!("{} brokers run Apache Kafka or an older logbus", ids.len()),
            },
        };
        format!("power-cut protection is off while {cause}: {RISK}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use logbus_client::scripted;

    /// Evaluates a response on a cluster that has no finalized features.
    async fn find(has_recoveries: bool, brokers_without_log_info: Option<Vec<i32>>) -> Option<Obstacle> {
        let cluster = scripted::cluster(|_: &scripted::MockRequest| None).await;
        let recoveries = has_recoveries.then(Vec::new);
        let response = DescribeRecoveriesResponse { recoveries, brokers_without_log_info, ..Default::default() };
        Obstacle::find(&cluster, &response).await
    }

    #[tokio::test]
    async fn the_tagged_fields_show_what_prevents_the_comparison() {
        assert_eq!(find(false, None).await, Some(Obstacle::Controller));
        assert_eq!(find(true, None).await, Some(Obstacle::FeatureLevel));
        assert_eq!(find(true, Some(vec![3])).await, Some(Obstacle::Brokers(vec![3])));
        assert_eq!(find(true, Some(Vec::new())).await, None);
    }
}
