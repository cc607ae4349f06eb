//! Finds the open transactions that block groups, but only those whose owner is known.

use std::collections::BTreeMap;

use crate::groups::PartitionLag;
use crate::lag::lagging_partitions;
use crate::transactions::{self, HeldBack};
use logbus_client::{At, Cluster};
use logbus_model::CollectRows;

/// Returns the partitions in which some group has a lag and a transaction is open. Best effort.
pub async fn held_back<'a>(cluster: &Cluster, rows: impl Iterator<Item = &'a PartitionLag>) -> BTreeMap<At, HeldBack> {
    let found = transactions::held_back(cluster, &lagging_partitions(cluster, rows)).await.unwrap_or_default();
    found.held_back.into_iter().map(|held| ((held.topic.clone(), held.partition), held)).to_map()
}

impl HeldBack {
    /// Describes the transaction that blocks a group at offset `committed`, if there is one.
    pub fn keeps(&self, committed: Option<i64>) -> Option<String> {
        committed.filter(|committed| *committed >= self.stable_offset).and_then(|_| self.whose())
    }
}
