//! Detects `read_committed` groups that are blocked by an open transaction.

use std::collections::BTreeMap;

use super::{Activity, PartitionVerdict, Verdict};
use crate::groups::PartitionLag;
use crate::transactions::{self, HeldBack};
use logbus_client::{At, Cluster};

/// Returns the partitions in which some group has a lag and a transaction is open. Best effort.
pub async fn held_back<'a>(cluster: &Cluster, rows: impl Iterator<Item = &'a PartitionLag>) -> BTreeMap<At, HeldBack> {
    let behind = rows.filter(|row| row.committed.is_some() && row.lag.is_some_and(|lag| lag > 0));
    let mut behind: Vec<At> = behind.map(|row| (row.topic.clone(), row.partition)).collect();
    behind.sort_unstable();
    behind.dedup();
    // DescribeProducers needs Read.
    behind.retain(|(topic, _)| super::unread::may_read(cluster, topic));
    if behind.is_empty() {
        return BTreeMap::new();
    }
    let found = transactions::held_back(cluster, &behind).await.unwrap_or_default();
    found.held_back.into_iter().map(|held| ((held.topic.clone(), held.partition), held)).collect()
}

impl HeldBack {
    /// Describes the transaction that blocks a group at offset `committed`, if there is one.
    pub fn keeps(&self, committed: Option<i64>) -> Option<String> {
        committed.filter(|committed| *committed >= self.stable_offset).and_then(|_| self.whose())
    }
}

impl PartitionVerdict {
    /// Changes the verdict to `HeldBack` if an open transaction explains why the group does not advance.
    ///
    /// `resumes_at` is the offset of its first unread record.
    pub(super) fn apply_held_back(
        &mut self,
        held: &BTreeMap<At, HeldBack>,
        resumes_at: Option<i64>,
        activity: &Activity,
    ) {
        if self.verdict.may_be_held_back(activity)
            && let Some(held) = held.get(&(self.topic.clone(), self.partition))
            && let Some(whose) = held.keeps(resumes_at.or(self.committed))
        {
            self.verdict = Verdict::HeldBack { whose };
        }
    }
}
