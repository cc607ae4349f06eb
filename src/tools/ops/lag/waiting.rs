//! Finds the timestamp of a group's first unread record.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::time::{Duration, Instant};

use super::unread;
use crate::groups::PartitionLag;
use logbus_client::{AbortedTransactions, At, Cluster, Consumer, ConsumerConfig, StartAt, for_each_record};
use logbus_model::{CollectRows as _, SortRows as _};

/// Maximum number of positions to fetch a record from. Each group's largest lag on a topic comes first, so that as many
/// groups as possible get an age.
const MAX_FETCHED_PARTITIONS: usize = 200;
/// Timeout for these fetches.
const TIMEOUT: Duration = Duration::from_secs(3);
/// Fetch size per partition. The first batch is returned even if it is larger.
const PARTITION_BYTES: i32 = 64 << 10;

/// Maximum number of distinct group positions to look up in one partition.
const MAX_POSITIONS_PER_PARTITION: usize = 16;

/// The next item that a lagging group reads in a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Next {
    /// A record with this timestamp.
    Written(i64),
    /// Nothing: only transaction markers and aborted records are left.
    Nothing,
}

impl Next {
    /// Returns the record's timestamp.
    pub const fn written(self) -> Option<i64> {
        match self {
            Next::Written(time) => Some(time),
            Next::Nothing => None,
        }
    }
}

/// A partition and an offset in it.
pub(super) type LogPosition = (At, i64);

/// The first record that a group has not read in a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Unread {
    /// Its offset: the committed offset, plus any transaction markers and aborted records that follow it.
    pub offset: i64,
    /// The item at this offset, if it could be read.
    pub next: Option<Next>,
}

/// Returns, for each group, the first unread record of every partition in which it has a lag.
pub async fn first_unread(cluster: &Cluster, groups: &[Vec<PartitionLag>]) -> Vec<BTreeMap<At, Unread>> {
    find_unread(cluster, groups, &mut BTreeSet::new()).await
}

/// Like [`first_unread`], and adds the topics that may not be read to `denied`.
pub async fn find_unread(
    cluster: &Cluster,
    groups: &[Vec<PartitionLag>],
    denied: &mut BTreeSet<String>,
) -> Vec<BTreeMap<At, Unread>> {
    let offsets = unread::first_offsets(cluster, groups.iter().flatten(), denied).await;
    let resumes_at = |row: &PartitionLag| {
        let place = unread::resume_position(row)?;
        let offset = offsets.get(&place).copied().unwrap_or(place.1);
        Some(((place.0, offset), row.end? - offset))
    };
    let mut behind: BTreeMap<LogPosition, i64> =
        groups.iter().flatten().filter_map(resumes_at).filter(|(_, left)| *left > 0).to_map();
    denied
        .extend(behind.keys().map(|((topic, _), _)| topic).filter(|topic| !unread::may_read(cluster, topic)).cloned());
    behind.retain(|((topic, _), _), _| !denied.contains(topic));
    let mut missing: Vec<(LogPosition, i64)> = behind.into_iter().collect();
    let topics = groups.iter().filter(|_| missing.len() > MAX_FETCHED_PARTITIONS);
    let topics = topics.flat_map(|rows| rows.chunk_by(|a, b| a.topic == b.topic));
    let largest: HashSet<LogPosition> =
        topics.filter_map(|rows| Some(resumes_at(rows.iter().max_by_key(|row| row.lag)?)?.0)).collect();
    missing.sort_rows_by_key(|(_, lag)| std::cmp::Reverse(*lag));
    let (first, rest): (Vec<_>, Vec<_>) = missing.into_iter().partition(|(place, _)| largest.contains(place));
    let mut missing: BTreeSet<LogPosition> =
        first.into_iter().chain(rest).take(MAX_FETCHED_PARTITIONS).map(|(place, _)| place).to_set();

    let deadline = Instant::now() + cluster.extend_for_latency(TIMEOUT);
    let mut found = peek(cluster, &missing).await;
    missing.retain(|place| !found.contains_key(place));
    for round in rounds(missing.iter()) {
        read(cluster, round.into_iter().collect(), deadline, &mut found).await;
    }

    let of_row = |row: &PartitionLag| {
        let (place, left) = resumes_at(row)?;
        let next = if left > 0 { found.get(&place).copied() } else { Some(Next::Nothing) };
        Some((place.0, Unread { offset: place.1, next }))
    };
    groups.iter().map(|rows| rows.iter().filter_map(of_row).collect()).collect()
}

/// Returns the timestamps in the batches at these positions. A position that starts with a marker, or that the broker
/// must first fetch from remote storage, is left to [`read`].
async fn peek(cluster: &Cluster, places: &BTreeSet<LogPosition>) -> BTreeMap<LogPosition, Next> {
    let places = Vec::from_iter(places.iter().cloned());

    let mut found = BTreeMap::new();
    for (place, batch) in cluster.peek_batches(&places).await {
        let ((topic, _), offset) = &place;
        let mut timestamp = None;
        // The age stays unknown if the batch is corrupt.
        let _ = for_each_record(topic, &batch, *offset, &AbortedTransactions::default(), |record| {
            timestamp = Some(record.timestamp.0);
            false
        });

        if let Some(time @ 0..) = timestamp {
            found.insert(place, Next::Written(time));
        }
    }
    found
}

/// Splits sorted positions into rounds, so that each round contains a partition at most once.
pub(super) fn rounds<'a>(places: impl Iterator<Item = &'a (At, i64)>) -> Vec<Vec<(At, i64)>> {
    let mut rounds: Vec<Vec<(At, i64)>> = Vec::new();
    let mut last = None;
    let mut round = 0;
    for place in places {
        round = if last == Some(&place.0) { round + 1 } else { 0 };
        last = Some(&place.0);
        if round == rounds.len() && round < MAX_POSITIONS_PER_PARTITION {
            rounds.push(Vec::new());
        }
        if let Some(list) = rounds.get_mut(round) {
            list.push(place.clone());
        }
    }
    rounds
}

/// Reads the first record at each position.
async fn read(
    cluster: &Cluster,
    places: BTreeMap<At, i64>,
    deadline: Instant,
    found: &mut BTreeMap<LogPosition, Next>,
) {
    let config = ConsumerConfig {
        reset: Some(StartAt::Earliest),
        max_partition_bytes: PARTITION_BYTES,
        max_wait: Duration::from_millis(100),
        ..ConsumerConfig::default()
    };
    let mut missing = places.len();
    let wanted = places.iter().map(|(at, next)| (at.clone(), StartAt::Offset(*next))).collect();
    let Ok(consumer) = Consumer::assign(cluster.clone(), config, wanted).await else { return };
    let mut consumer = consumer.without_prefetch();

    while missing > 0 && Instant::now() < deadline {
        let Ok(fetched) = consumer.poll(Duration::from_millis(500)).await else { break };
        for records in fetched {
            let at = (records.topic.clone(), records.partition);
            let Some(&next) = places.get(&at) else { continue };
            let place = (at, next);
            let mut timestamp = None;
            let seen = records.for_each(|record| {
                timestamp = Some(record.timestamp.0);
                false
            });
            // The age stays unknown if the record is corrupt, or has no timestamp, as in magic 0.
            if let Some(time @ 0..) = timestamp {
                found.entry(place.clone()).or_insert(Next::Written(time));
            }
            if seen.is_err() || timestamp.is_some() {
                consumer.drop_partition(&place.0.0, place.0.1);
                missing = missing.saturating_sub(1);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_round_contains_a_partition_once() {
        let place = |partition: i32, offset: i64| (("t".to_owned(), partition), offset);
        let places = [place(0, 5), place(0, 7), place(1, 5), place(2, 1), place(2, 3), place(2, 9)];
        let actual = rounds(places.iter());
        assert_eq!(
            actual,
            [vec![place(0, 5), place(1, 5), place(2, 1)], vec![place(0, 7), place(2, 3)], vec![place(2, 9)]]
        );
        let many: Vec<_> = (0..40).map(|offset| place(0, offset)).collect();
        assert_eq!(rounds(many.iter()).len(), MAX_POSITIONS_PER_PARTITION);
    }
}
