//! Shared rules for which replicas count as out of sync, and how many must be in sync.

use std::collections::BTreeMap;

use super::reassign::requests::moving;
use crate::configs;
use logbus_client::{At, Capability, ClientError, Cluster, Metadata, Partition};
use logbus_model::CollectRows as _;

/// Replicas that reassignments are adding, by partition. They are expected to be out of sync.
pub type AddingReplicas = BTreeMap<At, Vec<i32>>;

/// Returns the replicas that should be in sync but are not. Without a leader, no replica is in sync.
pub fn out_of_sync(replicas: &[i32], isr: &[i32], leader: Option<i32>, adding: &[i32]) -> Vec<i32> {
    let is_out = |id: &&i32| (leader.is_none() || !isr.contains(id)) && !adding.contains(id);
    replicas.iter().filter(is_out).copied().collect()
}

/// Applies [`out_of_sync`] to a partition from a Metadata response.
pub fn out_of(topic: &str, partition: &Partition, adding: &AddingReplicas) -> Vec<i32> {
    let adding = adding.get(&(topic.to_owned(), partition.index)).map_or(&[][..], Vec::as_slice);
    let leader = (partition.leader >= 0).then_some(partition.leader);
    out_of_sync(&partition.replicas, &partition.isr, leader, adding)
}

/// Returns the number of in-sync replicas that `acks=all` requires since Kafka 3.7: `min.insync.replicas`, capped at
/// the replica count.
pub fn needed(min_isr: usize, replicas: usize) -> usize {
    MinIsrRule::Capped.needed(min_isr, replicas)
}

/// How leaders treat a `min.insync.replicas` that exceeds the replica count.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MinIsrRule {
    /// All replicas are enough.
    Capped,
    /// Every write with `acks=all` is rejected, as before Kafka 3.7.
    Uncapped,
}

impl MinIsrRule {
    /// Returns the cluster's rule.
    ///
    /// # Errors
    /// [`ClientError`] if no broker is reachable.
    pub async fn of(cluster: &Cluster) -> Result<MinIsrRule, ClientError> {
        Ok(if cluster.supports(Capability::CappedMinIsr).await? { MinIsrRule::Capped } else { MinIsrRule::Uncapped })
    }

    /// Returns the number of in-sync replicas that `acks=all` requires. A service that lists no replicas, such as Event
    /// Hubs, has no ISR to check.
    pub fn needed(self, min_isr: usize, replicas: usize) -> usize {
        match self {
            _ if replicas == 0 => 0,
            MinIsrRule::Capped => min_isr.min(replicas),
            MinIsrRule::Uncapped => min_isr,
        }
    }
}

/// Returns `min.insync.replicas` of the topics that still exist. A topic whose configs cannot be read has `None`.
///
/// # Errors
/// [`ClientError`] if a request fails as a whole.
pub async fn min_isrs(cluster: &Cluster, topics: &[&str]) -> Result<BTreeMap<String, Option<usize>>, ClientError> {
    let values = configs::topic_values(cluster, topics, "min.insync.replicas").await?;
    // A service that does not report the config does not enforce it.
    let parse = |value: Option<String>| value.and_then(|value| value.parse().ok()).unwrap_or(1);
    Ok(values.into_iter().map(|(topic, value)| (topic, value.ok().map(parse))).to_map())
}

/// Serializes a `min.insync.replicas` of 0, which means that it is unknown, as null.
pub(crate) fn serialize_min_isr<S: serde::Serializer>(min_isr: &usize, out: S) -> Result<S::Ok, S::Error> {
    if *min_isr == 0 { out.serialize_none() } else { out.serialize_some(min_isr) }
}

/// Returns the replicas that reassignments are adding. Sends a request only if some replica is out of sync, which is
/// rare. If the request fails, the result is empty, so that every out-of-sync replica is reported.
pub async fn adding_replicas(cluster: &Cluster, metadata: &Metadata) -> AddingReplicas {
    let mut partitions = metadata.topics.values().flat_map(|topic| &topic.partitions);
    if partitions.all(|p| p.isr.len() == p.replicas.len()) {
        return AddingReplicas::new();
    }
    let moving = moving(cluster, None).await.unwrap_or_default();
    moving.into_iter().map(|(at, moving)| (at, moving.adding)).to_map()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn adding_replicas_are_ignored_and_leaderless_ones_are_out_of_sync() {
        assert_eq!(out_of_sync(&[1, 2, 3], &[1, 2], Some(1), &[]), [3]);
        assert_eq!(out_of_sync(&[1, 2, 3], &[1, 2], Some(1), &[3]), Vec::<i32>::new());
        assert_eq!(out_of_sync(&[3], &[3], None, &[]), [3], "the broker with the last in-sync replica is down");
    }

    #[test]
    fn min_isr_is_capped_at_the_replica_count_since_kafka_3_7() {
        assert_eq!((needed(2, 1), needed(2, 3)), (1, 2));
        assert_eq!(MinIsrRule::Uncapped.needed(2, 1), 2);
    }

    #[test]
    fn a_partition_without_listed_replicas_needs_none_in_sync() {
        assert_eq!((MinIsrRule::Capped.needed(2, 0), MinIsrRule::Uncapped.needed(2, 0)), (0, 0));
    }
}
