//! Polls [`crate::parts::Part::Waiting`]: the age of each group's next record, and the reasons why it may be unread.

use std::collections::HashMap;

use super::activity::ActivityCache;
use super::parts::ByPartition;
use super::samples::Waiting;
use logbus_client::Cluster;
use logbus_lag::Policy;
use logbus_model::TimestampMs;
use logbus_ops::batching::batches;
use logbus_ops::groups::{DescribedGroup, PartitionLag, ReportedDeliveries};
use logbus_ops::lag::{self, Next, OpenTransactions, Unread};

/// A position that no transaction blocks stays that way, because the last stable offset only grows. It is still checked
/// again after this many polls, because a group may have made its first commit there, and only commits are checked.
const POLLS_PER_FULL_CHECK: u32 = 6;

/// The data that one poll keeps for the next.
#[derive(Debug, Default)]
pub(super) struct WaitingPoller {
    activities: ActivityCache,
    records: RecordCache,
    polls: u32,
}

impl WaitingPoller {
    pub(super) async fn poll(
        &mut self,
        cluster: &Cluster,
        groups: &[DescribedGroup],
        rows: &[Vec<PartitionLag>],
        policy: &Policy,
    ) -> HashMap<String, ByPartition<Waiting>> {
        let polled = TimestampMs::now().0;
        self.polls = (self.polls + 1) % POLLS_PER_FULL_CHECK;
        let records = &self.records;
        let is_full_check = self.polls == 0;
        let may_be_held: Vec<_> =
            rows.iter().flatten().filter(|row| is_full_check || records.get(row).is_none()).collect();

        let mut shared = Vec::new();
        for (group, rows) in groups.iter().zip(rows).filter(|(group, _)| group.is_share()) {
            shared.extend(rows.iter().map(|row| (&*group.group, &*row.topic, row.partition)));
        }

        let (deliveries, mut unread, held, ()) = tokio::join!(
            ReportedDeliveries::fetch(cluster, shared),
            records.first_unread(cluster, rows),
            OpenTransactions::fetch(cluster, may_be_held.into_iter()),
            self.activities.refresh(cluster, groups, rows, policy),
        );

        for (row, unread) in rows.iter().flatten().zip(&mut unread) {
            if let Some(unread) = unread {
                held.verify(&row.at(), unread);
            }
        }
        let is_settled = |(row, _): &(&PartitionLag, _)| !held.is_open_in(row);
        self.records = RecordCache::of(rows.iter().flatten().zip(&unread).filter(is_settled));

        let mut unread = unread.into_iter();
        let mut by_group = HashMap::with_capacity(groups.len());
        for (group, rows) in groups.iter().zip(rows) {
            let mut of_group = ByPartition::new();
            for of_topic in rows.chunk_by(|a, b| a.topic == b.topic) {
                let mut partitions = HashMap::with_capacity(of_topic.len());
                for (row, unread) in of_topic.iter().zip(&mut unread) {
                    let next = unread.and_then(|unread| unread.next);
                    // If there is lag but no record timestamp, the age is unknown.
                    if next.is_none() && row.lag != Some(0) {
                        continue;
                    }

                    let resumes_at = row.committed.map(|committed| unread.map_or(committed, |unread| unread.offset));
                    let mut activity = self.activities.get(group, row);
                    if group.is_share() {
                        activity.deliveries = deliveries.get(&group.group, &row.topic, row.partition);
                    }
                    let waiting = Waiting {
                        committed: row.committed.unwrap_or(-1),
                        written: next.and_then(Next::written),
                        looked: polled,
                        held_by: held.blocking(row, resumes_at),
                        activity: Some(activity),
                    };
                    partitions.insert(row.partition, waiting);
                }
                if !partitions.is_empty() {
                    of_group.insert(of_topic[0].topic.clone(), partitions);
                }
            }
            by_group.insert(group.group.clone(), of_group);
        }
        by_group
    }

    /// Removes and returns the topics of the groups for which only the offsets topic names any.
    pub(super) fn take_found_topics(&mut self) -> Vec<(String, Vec<String>)> {
        std::mem::take(&mut self.activities.found_topics)
    }
}

/// The timestamp of the record at each position where a group resumes, by topic, partition and offset. It does not
/// change, and fetching it again would make the brokers read an old segment for every abandoned group.
/// Partitions with an open transaction are left out.
#[derive(Debug, Default)]
struct RecordCache(HashMap<String, HashMap<(i32, i64), i64>>);

impl RecordCache {
    /// Returns the first unread record for each of the rows, in their order. Fetches only those that are not cached.
    async fn first_unread(&self, cluster: &Cluster, rows: &[Vec<PartitionLag>]) -> Vec<Option<Unread>> {
        let count = rows.iter().map(Vec::len).sum();
        let mut found = Vec::with_capacity(count);
        for batch in batches(rows, count) {
            let is_missing = |row: &&PartitionLag| position(row).is_some() && self.get(row).is_none();
            let missing: Vec<Vec<_>> =
                batch.iter().map(|rows| rows.iter().filter(is_missing).cloned().collect()).collect();
            for (rows, fetched) in batch.iter().zip(lag::first_unread(cluster, &missing).await) {
                let fetched = |row: &PartitionLag| fetched.get(&(row.topic.clone(), row.partition)).copied();
                found.extend(rows.iter().map(|row| position(row).and_then(|_| self.get(row).or_else(|| fetched(row)))));
            }
        }
        found
    }

    fn of<'a>(found: impl Iterator<Item = (&'a PartitionLag, &'a Option<Unread>)>) -> RecordCache {
        let mut topics: HashMap<&str, HashMap<(i32, i64), i64>> = HashMap::new();
        for (row, unread) in found {
            if let Some(Unread { offset, next: Some(Next::Written(time)) }) = *unread
                && let Some(position) = position(row).filter(|(_, resumes_at)| *resumes_at == offset)
            {
                topics.entry(&row.topic).or_default().insert(position, time);
            }
        }
        RecordCache(topics.into_iter().map(|(topic, times)| (topic.to_owned(), times)).collect())
    }

    fn get(&self, row: &PartitionLag) -> Option<Unread> {
        let position = position(row)?;
        let time = *self.0.get(&row.topic)?.get(&position)?;
        Some(Unread { offset: position.1, next: Some(Next::Written(time)) })
    }
}

/// Returns the partition and the offset at which a lagging group resumes.
fn position(row: &PartitionLag) -> Option<(i32, i64)> {
    Some((row.partition, row.position().filter(|_| row.lag > Some(0))?.next()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn row(committed: i64, start: i64) -> PartitionLag {
        PartitionLag {
            topic: "t".into(),
            partition: 0,
            committed: Some(committed),
            leader_epoch: None,
            start: Some(start),
            end: Some(10),
            lag: Some(10 - committed.max(start)),
            member: None,
            error: None,
        }
    }

    #[test]
    fn a_timestamp_is_reused_until_the_group_or_the_log_start_moves() {
        let unread = Some(Unread { offset: 3, next: Some(Next::Written(1_000)) });
        let cache = RecordCache::of([(&row(3, 0), &unread)].into_iter());
        assert_eq!([row(3, 0), row(4, 0), row(3, 5)].map(|row| cache.get(&row)), [unread, None, None]);
    }
}
