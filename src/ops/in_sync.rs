//! Shared rules for which replicas count as out of sync, and how many must be in sync.

use std::collections::BTreeMap;

use super::reassign::requests::moving;
use logbus_client::{At, Cluster, Metadata, Partition};

pub use crate::compat::in_sync::*;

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

/// Returns the number of in-sync replicas that `acks=all` requires: `min.insync.replicas`, capped at the replica count.
pub fn needed(min_isr: usize, replicas: usize) -> usize {
    min_isr.min(replicas)
}

/// Returns the replicas that reassignments are adding. Sends a request only if some replica is out of sync, which is
/// rare. If the request fails, the result is empty, so that every out-of-sync replica is reported.
pub async fn adding_replicas(cluster: &Cluster, metadata: &Metadata) -> AddingReplicas {
    let mut partitions = metadata.topics.values().flat_map(|topic| &topic.partitions);
    if partitions.all(|p| p.isr.len() == p.replicas.len()) {
        return AddingReplicas::new();
    }
    let moving = moving(cluster, None).await.unwrap_or_default();
    moving.into_iter().map(|(at, moving)| (at, moving.adding)).collect()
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
    fn min_isr_is_capped_at_the_replica_count() {
        assert_eq!((needed(2, 1), needed(2, 3)), (1, 2));
    }
}
