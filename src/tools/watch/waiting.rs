//! Polls [`crate::parts::Part::Waiting`]: the age of each group's next record, and the reasons why it may be unread.

mod first_poll;

use std::collections::{BTreeSet, HashMap};

use super::activity::ActivityCache;
use super::parts::ByPartition;
use super::poller::now_ms;
use super::positions::{Budget, Polled};
use super::samples::Waiting;
use logbus_client::Cluster;
use logbus_lag::Policy;
use logbus_ops::batching::batches;
use logbus_ops::groups::{Deliveries, DescribedGroup, PartitionLag, ReportedDeliveries};
use logbus_ops::lag::{self, Activity, Next, OpenTransactions, Unread};

/// The result of a poll.
pub(crate) type WaitingByGroup = HashMap<String, ByPartition<Waiting>>;

/// How much of the offsets topic a first poll reads.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Depth {
    /// Nothing. That is cheap enough for every metrics scrape, but leaves most verdicts unknown.
    None,
    /// As much as the verdicts need.
    #[default]
    Verdicts,
    /// Also what shows the role of a group whose verdict is known.
    Roles,
}

/// The data that one poll keeps for the next.
#[derive(Debug, Default)]
pub(crate) struct WaitingPoller {
    depth: Depth,
    budget: Budget,
    has_polled: bool,
    activities: ActivityCache,
    records: RecordCache,
    /// The topics whose records were denied in this poll.
    denied: BTreeSet<String>,
}

/// What a partition's leader reports about one row.
#[derive(Debug)]
struct Record {
    next: Option<Next>,
    held_by: Option<String>,
    deliveries: Option<Deliveries>,
}

impl WaitingPoller {
    /// Creates the poller of a single run.
    pub(crate) fn for_sample(depth: Depth) -> WaitingPoller {
        WaitingPoller { depth, budget: Budget::RoundTrips, ..WaitingPoller::default() }
    }

    pub(crate) async fn poll(&mut self, cluster: &Cluster, groups: &[Polled<'_>], policy: &Policy) -> WaitingByGroup {
        self.denied.clear();
        if !self.has_polled {
            // A cluster that has just started lists no groups yet. A first poll that times out is not repeated.
            self.has_polled = !groups.is_empty();
            return Box::pin(self.first_poll(cluster, groups, policy)).await;
        }

        let mut kept = RecordCache::default();
        let (records, ()) = tokio::join!(
            self.records.fetch(cluster, groups, self.budget, &mut kept, &mut self.denied),
            self.activities.refresh(cluster, groups, policy),
        );
        self.records = kept;

        let of_group =
            |(polled, records): (&Polled<'_>, Vec<Record>)| (polled.0.group.clone(), self.of_group(*polled, &records));
        groups.iter().zip(records).map(of_group).collect()
    }

    /// Makes the next poll as thorough as a first one.
    pub(crate) const fn read_history_again(&mut self) {
        self.has_polled = false;
    }

    /// Adds the members that a poll of a sample has seen.
    pub(crate) fn note_members(&mut self, groups: &[DescribedGroup]) {
        self.activities.note_members(groups);
    }

    /// Removes and returns the topics of the groups for which only the offsets topic names any.
    pub(crate) fn take_found_topics(&mut self) -> Vec<(String, Vec<String>)> {
        std::mem::take(&mut self.activities.found_topics)
    }

    /// Combines the evidence about a group. `records` has the order of its rows.
    fn of_group(&self, (group, rows): Polled<'_>, records: &[Record]) -> ByPartition<Waiting> {
        let now = now_ms();
        let waiting = |(row, record): (&PartitionLag, &Record)| {
            let lacks_record = record.next.is_none() && row.lag != Some(0);
            let waiting = Waiting {
                committed: row.committed.unwrap_or(-1),
                written: record.next.and_then(Next::written),
                lacks_record,
                is_denied: lacks_record && self.denied.contains(&row.topic),
                looked: now,
                held_by: record.held_by.clone(),
                activity: Some(Activity { deliveries: record.deliveries, ..self.activities.get(group, row, now) }),
            };
            (row.partition, waiting)
        };

        let mut records = records.iter();
        let of_topic =
            |rows: &[PartitionLag]| (rows[0].topic.clone(), rows.iter().zip(&mut records).map(waiting).collect());
        rows.chunk_by(|a, b| a.topic == b.topic).map(of_topic).collect()
    }
}

/// The timestamp of the record at each position where a group resumes, by topic, partition and offset. It does not
/// change, and fetching it again would make the brokers read an old segment for every abandoned group.
///
/// Partitions with an open transaction are left out. A position that no transaction blocks stays that way, because the
/// last stable offset only grows.
#[derive(Debug, Default)]
struct RecordCache(HashMap<String, HashMap<(i32, i64), i64>>);

impl RecordCache {
    /// Returns the record of each row of each group, and adds those that can be cached to `kept`.
    async fn fetch(
        &self,
        cluster: &Cluster,
        groups: &[Polled<'_>],
        budget: Budget,
        kept: &mut RecordCache,
        denied: &mut BTreeSet<String>,
    ) -> Vec<Vec<Record>> {
        let all_rows = groups.iter().flat_map(|(_, rows)| *rows);
        let may_be_held = Vec::from_iter(all_rows.filter(|row| self.get(row).is_none()));
        let mut shared = Vec::new();
        for (group, rows) in groups.iter().filter(|(group, _)| group.is_share()) {
            shared.extend(rows.iter().map(|row| (&*group.group, &*row.topic, row.partition)));
        }

        let (deliveries, unread, held) = tokio::join!(
            ReportedDeliveries::fetch(cluster, shared),
            self.first_unread(cluster, groups, budget, denied),
            OpenTransactions::fetch(cluster, may_be_held.into_iter()),
        );

        let mut unread = unread.into_iter();
        let mut record = |group: &DescribedGroup, row: &PartitionLag| {
            let mut unread = unread.next().flatten();
            if let Some(unread) = &mut unread {
                held.verify(&row.at(), unread);
            }
            if !held.is_open_in(row) {
                kept.insert(row, unread);
            }

            Record {
                next: unread.and_then(|unread| unread.next),
                held_by: held.blocking(row, unread.map(|unread| unread.offset).or(row.committed)),
                deliveries: group.is_share().then(|| deliveries.get(&group.group, &row.topic, row.partition)).flatten(),
            }
        };
        groups.iter().map(|(group, rows)| rows.iter().map(|row| record(group, row)).collect()).collect()
    }

    /// Returns the first unread record for each of the rows, in their order. Fetches only those that are not cached.
    async fn first_unread(
        &self,
        cluster: &Cluster,
        groups: &[Polled<'_>],
        budget: Budget,
        denied: &mut BTreeSet<String>,
    ) -> Vec<Option<Unread>> {
        let count = groups.iter().map(|(_, rows)| rows.len()).sum();
        let mut found = Vec::with_capacity(count);

        for batch in batches(groups, if budget == Budget::Memory { count } else { 0 }) {
            let is_missing = |row: &&PartitionLag| position(row).is_some() && self.get(row).is_none();
            let missing: Vec<Vec<_>> =
                batch.iter().map(|(_, rows)| rows.iter().filter(is_missing).cloned().collect()).collect();

            for ((_, rows), fetched) in batch.iter().zip(lag::find_unread(cluster, &missing, denied).await) {
                let fetched = |row: &PartitionLag| fetched.get(&row.at()).copied();
                found.extend(rows.iter().map(|row| position(row).and_then(|_| self.get(row).or_else(|| fetched(row)))));
            }
        }
        found
    }

    fn insert(&mut self, row: &PartitionLag, unread: Option<Unread>) {
        let Some(Unread { offset, next: Some(Next::Written(time)) }) = unread else { return };
        let Some(position) = position(row).filter(|(_, resumes_at)| *resumes_at == offset) else { return };

        let times = match self.0.get_mut(&row.topic) {
            Some(known) => known,
            None => self.0.entry(row.topic.clone()).or_default(),
        };
        times.insert(position, time);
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
        let mut cache = RecordCache::default();
        cache.insert(&row(3, 0), unread);
        assert_eq!([row(3, 0), row(4, 0), row(3, 5)].map(|row| cache.get(&row)), [unread, None, None]);
    }
}
