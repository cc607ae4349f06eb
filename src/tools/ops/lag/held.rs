//! Detects `read_committed` groups that are blocked by an open transaction.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use super::{Next, Unread};
use crate::groups::PartitionLag;
use crate::transactions::{identify_transactions, stable_offsets};
use logbus_client::{At, Cluster};
use logbus_model::CollectRows;

/// What the leaders report about open transactions, in the partitions in which some group has a lag.
#[derive(Debug, Default)]
pub struct OpenTransactions {
    /// The oldest open transaction of each partition that has one.
    oldest: BTreeMap<At, OpenTransaction>,
    /// The partitions whose last stable offset is unknown.
    unchecked: BTreeSet<At>,
}

#[derive(Debug)]
struct OpenTransaction {
    stable_offset: i64,
    description: String,
}

impl OpenTransactions {
    /// Fetches the open transactions in the partitions of these rows.
    ///
    /// The leader's word is enough. Otherwise, a group would seem stuck on a record while the transaction's coordinator
    /// is down, and the advice would be to skip that record.
    pub async fn fetch<'a>(cluster: &Cluster, rows: impl Iterator<Item = &'a PartitionLag>) -> OpenTransactions {
        let partitions = lagging_partitions(cluster, rows);
        let Ok(offsets) = stable_offsets(cluster, &partitions).await else {
            return OpenTransactions { oldest: BTreeMap::new(), unchecked: partitions.into_iter().to_set() };
        };

        let unchecked = offsets.unavailable.into_iter().map(|(at, _)| at).to_set();
        OpenTransactions { oldest: describe(cluster, offsets.unstable).await, unchecked }
    }

    /// Returns whether a transaction is open in the row's partition.
    pub fn is_open_in(&self, row: &PartitionLag) -> bool {
        self.oldest_in(row).is_some()
    }

    /// Describes the transaction that blocks a group which resumes at this offset of the row's partition.
    /// A group without one starts at the log start.
    pub fn blocking(&self, row: &PartitionLag, offset: Option<i64>) -> Option<String> {
        let open = self.oldest_in(row)?;
        (offset.or(row.start)? >= open.stable_offset).then(|| open.description.clone())
    }

    /// Drops the record that was found in a partition, if it is unknown whether an open transaction blocks it.
    ///
    /// A consumer cannot fail on a record that it has not received, and a record that is unknown is never blamed.
    pub fn verify(&self, at: &At, unread: &mut Unread) {
        if self.unchecked.contains(at) && matches!(unread.next, Some(Next::Written(_))) {
            unread.next = None;
        }
    }

    fn oldest_in(&self, row: &PartitionLag) -> Option<&OpenTransaction> {
        // A poll has tens of thousands of rows, and each key is an allocation.
        if self.oldest.is_empty() { None } else { self.oldest.get(&row.at()) }
    }
}

/// Describes the oldest open transaction of each partition, by its owner if that is known.
async fn describe(cluster: &Cluster, unstable: BTreeMap<At, Range<i64>>) -> BTreeMap<At, OpenTransaction> {
    let unnamed = |(at, offsets): (&At, &Range<i64>)| {
        let (topic, partition) = at;
        let description = format!("an open transaction in {topic}-{partition}");
        (at.clone(), OpenTransaction { stable_offset: offsets.start, description })
    };
    let mut open: BTreeMap<At, OpenTransaction> = unstable.iter().map(unnamed).to_map();

    let Ok(report) = identify_transactions(cluster, unstable).await else { return open };
    for held in report.value().iter().filter(|held| !report.lacks_partition(&held.topic, held.partition)) {
        let at = (held.topic.clone(), held.partition);
        match held.whose() {
            Some(description) => open.insert(at, OpenTransaction { stable_offset: held.stable_offset, description }),
            None => open.remove(&at),
        };
    }
    open
}

/// Returns the partitions in which some group has a lag.
fn lagging_partitions<'a>(cluster: &Cluster, rows: impl Iterator<Item = &'a PartitionLag>) -> Vec<At> {
    let behind = rows.filter(|row| row.lag > Some(0));
    let mut behind: Vec<At> = behind.map(PartitionLag::at).collect();
    behind.sort_unstable();
    behind.dedup();

    // DescribeProducers needs Read.
    behind.retain(|(topic, _)| super::unread::may_read(cluster, topic));
    behind
}
