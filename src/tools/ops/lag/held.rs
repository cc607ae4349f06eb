//! Detects `read_committed` groups that are blocked by an open transaction.

use std::collections::BTreeMap;
use std::ops::Range;

use crate::groups::PartitionLag;
use crate::transactions::{identify_transactions, stable_offsets};
use logbus_client::{At, Cluster};
use logbus_model::CollectRows;

/// The oldest open transaction of a partition.
#[derive(Clone, Debug)]
pub struct OpenTransaction {
    stable_offset: i64,
    description: String,
}

impl OpenTransaction {
    /// Describes the transaction, if it blocks a group that resumes at this offset.
    pub fn blocks(&self, offset: Option<i64>) -> Option<String> {
        (offset? >= self.stable_offset).then(|| self.description.clone())
    }
}

/// Returns the partitions in which some group has a lag and the leader reports an open transaction.
///
/// The leader's word is enough. Otherwise, a group would seem stuck on a record while the transaction's coordinator is
/// down, and the advice would be to skip that record.
pub async fn open_transactions<'a>(
    cluster: &Cluster,
    rows: impl Iterator<Item = &'a PartitionLag>,
) -> BTreeMap<At, OpenTransaction> {
    let unstable = stable_offsets(cluster, &lagging_partitions(cluster, rows)).await.unwrap_or_default().unstable;
    let unnamed = |(at, offsets): (&At, &Range<i64>)| {
        let description = format!("an open transaction in {}-{}", at.0, at.1);
        (at.clone(), OpenTransaction { stable_offset: offsets.start, description })
    };
    let mut open: BTreeMap<At, OpenTransaction> = unstable.iter().map(unnamed).to_map();

    let Ok(report) = identify_transactions(cluster, unstable).await else { return open };
    for held in report.held_back {
        let at = (held.topic.clone(), held.partition);
        if report.untold.iter().any(|(unknown, _)| *unknown == at) {
            continue;
        }

        match held.whose() {
            Some(description) => open.insert(at, OpenTransaction { stable_offset: held.stable_offset, description }),
            None => open.remove(&at),
        };
    }
    open
}

/// Returns the partitions in which some group has committed and has a lag.
pub(crate) fn lagging_partitions<'a>(cluster: &Cluster, rows: impl Iterator<Item = &'a PartitionLag>) -> Vec<At> {
    let behind = rows.filter(|row| row.committed.is_some() && row.lag.is_some_and(|lag| lag > 0));
    let mut behind: Vec<At> = behind.map(PartitionLag::at).collect();
    behind.sort_unstable();
    behind.dedup();

    // DescribeProducers needs Read.
    behind.retain(|(topic, _)| super::unread::may_read(cluster, topic));
    behind
}
