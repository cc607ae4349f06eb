//! Recognizes an unfinished plan by its throttles, for a process that cannot read the plan.
//!
//! A plan that runs in batches throttles the new replicas of one move before that move starts. This has no effect until
//! those replicas exist. Other tools list a partition's leaders together with its followers, so the throttles that they
//! leave behind announce nothing.

use std::collections::BTreeSet;

use logbus_client::{At, Cluster, Topics};
use logbus_ops::Result;
use logbus_ops::configs::{self, Resource};
use logbus_ops::reassign::throttle::{FOLLOWER_REPLICAS, LEADER_REPLICAS};

/// Returns the partitions with an announced move. It skips the topics whose configs may not be read.
pub(crate) async fn announced_moves(cluster: &Cluster) -> Result<BTreeSet<At>> {
    let metadata = cluster.metadata(Topics::All).await?;
    let resources = Vec::from_iter(metadata.topics.keys().map(|name| Resource::topic(name)));

    let mut announced = BTreeSet::new();
    for described in configs::describe(cluster, &resources, false).await? {
        let (Ok(entries), Some(topic)) = (described.result, metadata.topics.get(&described.resource.name)) else {
            continue;
        };
        let list = |name: &str| {
            entries.iter().find(|entry| entry.name == name).and_then(|entry| entry.value.as_deref()).unwrap_or_default()
        };
        for (index, broker) in followers_without_leaders(list(LEADER_REPLICAS), list(FOLLOWER_REPLICAS)) {
            if topic.partitions.iter().any(|p| p.index == index && !p.replicas.contains(&broker)) {
                announced.insert((topic.name.clone(), index));
            }
        }
    }
    Ok(announced)
}

/// Returns the partition and broker of each throttled follower whose partition has no throttled leader.
fn followers_without_leaders(leaders: &str, followers: &str) -> Vec<(i32, i32)> {
    let with_leaders = BTreeSet::from_iter(replicas(leaders).map(|(partition, _)| partition));
    replicas(followers).filter(|(partition, _)| !with_leaders.contains(partition)).collect()
}

/// Parses a list such as `0:1,0:2`.
fn replicas(list: &str) -> impl Iterator<Item = (i32, i32)> {
    list.split(',').filter_map(|entry| {
        let (partition, broker) = entry.trim().split_once(':')?;
        Some((partition.parse().ok()?, broker.parse().ok()?))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_follower_without_a_leader_announces_a_move() {
        assert_eq!(followers_without_leaders("0:1,0:2", "0:3,7:2"), [(7, 2)]);
        assert_eq!(followers_without_leaders("", "7:2"), [(7, 2)]);
        assert_eq!(followers_without_leaders("0:1,0:2", "0:3"), []);
        assert_eq!(followers_without_leaders("*", "*"), []);
    }
}
