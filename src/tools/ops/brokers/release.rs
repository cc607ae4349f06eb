//! Infers the release of a broker. No response states it, but the features and API versions narrow it down.

use std::collections::BTreeMap;

use crate::configs::software::{Software, broker_software};
use logbus_client::{BrokerVersions, Cluster, Target};
use logbus_model::CollectRows as _;
use logbus_model::feature_levels::{LATEST_METADATA_VERSION, METADATA_VERSION, metadata_version_name};
use logbus_tasks::JoinSet;
use logbus_wire::api::ApiKey;

/// An API version, and the release of Kafka that added it.
struct Milestone {
    api: ApiKey,
    version: i16,
    release: &'static str,
}

/// The milestones for brokers that use ZooKeeper, which report no `metadata.version`. The newest comes first.
const MILESTONES: [Milestone; 7] = [
    Milestone { api: ApiKey::ListOffsets, version: 9, release: "3.9" },
    Milestone { api: ApiKey::ListTransactions, version: 1, release: "3.8" },
    Milestone { api: ApiKey::DescribeCluster, version: 1, release: "3.7" },
    Milestone { api: ApiKey::ListOffsets, version: 8, release: "3.5" },
    Milestone { api: ApiKey::CreateDelegationToken, version: 3, release: "3.3" },
    Milestone { api: ApiKey::ListOffsets, version: 7, release: "3.0" },
    Milestone { api: ApiKey::DescribeCluster, version: 0, release: "2.8" },
];

/// Returns the release of each of these brokers that reveals it, such as `Kafka 4.1`, `Kafka 3.5+` or `logbus`.
pub async fn releases(cluster: &Cluster, ids: &[i32]) -> BTreeMap<i32, String> {
    let mut requests = JoinSet::new();
    for &id in ids {
        let cluster = cluster.clone();
        requests.spawn(async move { Some((id, release(&cluster, id).await?)) });
    }

    requests.join_all().await.into_iter().flatten().to_map()
}

async fn release(cluster: &Cluster, id: i32) -> Option<String> {
    let connection = cluster.connection(Target::Broker(id)).await.ok()?;
    let number = kafka_release(connection.versions())?;

    Some(match broker_software(cluster, id).await {
        Ok(Software::Logbus) => Software::Logbus.to_string(),
        Ok(Software::Kafka) => format!("Kafka {number}"),
        // Only the configs distinguish the two, and ACLs may hide them.
        Err(_) => format!("like Kafka {number}"),
    })
}

/// Returns the release of Kafka that supports these versions. A `+` means that it may be a later one.
fn kafka_release(versions: &BrokerVersions) -> Option<String> {
    let feature = versions.response.supported_features.iter().find(|feature| feature.name == METADATA_VERSION);
    if let Some(release) = feature.and_then(|feature| release_of_level(feature.max_version)) {
        return Some(release);
    }

    let is_reached = |milestone: &&Milestone| {
        versions.ranges.get(&milestone.api.code()).is_some_and(|range| *range.end() >= milestone.version)
    };
    MILESTONES.iter().find(is_reached).map(|milestone| format!("{}+", milestone.release))
}

/// Returns the release whose newest `metadata.version` is `level`.
fn release_of_level(level: i16) -> Option<String> {
    let name = metadata_version_name(level.min(LATEST_METADATA_VERSION))?;
    let (release, _) = name.split_once('-')?;
    let suffix = if level > LATEST_METADATA_VERSION { "+" } else { "" };

    Some(format!("{release}{suffix}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_newest_metadata_version_names_the_release() {
        assert_eq!(release_of_level(21).as_deref(), Some("3.9"));
        assert_eq!(release_of_level(27).as_deref(), Some("4.1"));
        assert!(release_of_level(999).is_some_and(|release| release.ends_with('+')));
    }

    #[test]
    fn a_broker_with_zookeeper_has_a_lower_bound() {
        let mut versions = BrokerVersions::default();
        assert_eq!(kafka_release(&versions), None);

        versions.ranges.insert(ApiKey::ListOffsets.code(), 0..=8);
        assert_eq!(kafka_release(&versions).as_deref(), Some("3.5+"));
    }
}
