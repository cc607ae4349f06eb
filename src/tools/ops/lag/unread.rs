//! Finds the first record at or after a committed offset that a consumer would receive.
//!
//! Transaction markers and aborted records have offsets but are not delivered. A consumer that has read everything can
//! therefore stay short of the log end offset forever.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tokio::time::{Instant, timeout_at};

use super::waiting::{LogPosition, rounds};
use crate::groups::PartitionLag;
use logbus_client::{At, Cluster, FetchOptions, Isolation, PartitionFetch, Permission};
use logbus_model::{CollectRows as _, ErrorCode};
use logbus_tasks::JoinSet;
use logbus_wire::batch::BatchHeader;
use logbus_wire::messages::fetch::PartitionData;

/// The size of a transaction marker. A broker returns only whole batches, so a smaller fetch would miss it.
const MARKER_BYTES: i32 = 78;
/// Bytes per partition in successive fetches. The first holds a few markers; the later ones skip aborted batches.
const FETCH_BYTES: [i32; 3] = [512, 32 << 10, 2 << 20];
const MAX_RESPONSE_BYTES: i32 = 8 << 20;
const PARTITIONS_PER_REQUEST: usize = 2_000;
const MAX_FETCHES: usize = 32;
const TIMEOUT: Duration = Duration::from_secs(2);

/// Sets the lag to 0 in the partitions where only transaction markers and aborted records are left.
pub async fn discount_markers(cluster: &Cluster, rows: &mut [PartitionLag]) {
    let first = first_offsets(cluster, rows.iter(), &mut BTreeSet::new()).await;
    for row in rows {
        if resume_position(row).and_then(|place| first.get(&place).copied()).is_some_and(|first| Some(first) >= row.end)
        {
            row.lag = Some(0);
        }
    }
}

/// Returns the partition and offset at which a lagging group resumes.
pub(super) fn resume_position(row: &PartitionLag) -> Option<LogPosition> {
    let position = row.position().filter(|_| row.lag > Some(0))?;
    Some(((row.topic.clone(), row.partition), position.next()))
}

/// Maps the position of each lagging row to an offset before which nothing is left to deliver.
///
/// Only logs that end in a marker or an open transaction are scanned. A position that is not scanned, or not in time, is
/// left out, so its offsets still count as lag. The topics that may not be read are added to `denied`.
pub(super) async fn first_offsets<'a>(
    cluster: &Cluster,
    rows: impl Iterator<Item = &'a PartitionLag>,
    denied: &mut BTreeSet<String>,
) -> BTreeMap<LogPosition, i64> {
    let deadline = Instant::now() + cluster.extend_for_latency(TIMEOUT);
    let lagging: BTreeMap<LogPosition, i64> = rows.filter_map(|row| Some((resume_position(row)?, row.end?))).to_map();
    let last: BTreeMap<At, i64> = lagging.iter().map(|((at, _), end)| (at.clone(), end - 1)).to_map();
    let transactional = ending_in_transactions(cluster, last.into_iter().collect(), deadline, denied).await;

    let mut found = BTreeMap::new();
    for round in rounds(lagging.keys().filter(|(at, _)| transactional.contains(at))) {
        let mut cursors: BTreeMap<At, (i64, i64)> = round.into_iter().map(|(at, from)| (at, (from, from))).to_map();
        for attempt in 0..MAX_FETCHES {
            let wanted = cursors.iter().map(|(at, (_, cursor))| (at.clone(), *cursor)).collect();
            let fetched =
                fetch(cluster, wanted, FETCH_BYTES[attempt.min(FETCH_BYTES.len() - 1)], deadline, denied).await;
            cursors.retain(|at, (from, cursor)| {
                let Some(data) = fetched.get(at) else { return false };
                let is_final;
                (*cursor, is_final) = skip_undelivered(data, *cursor);
                found.insert((at.clone(), *from), *cursor);
                !is_final
            });
            if cursors.is_empty() {
                break;
            }
        }
    }
    found
}

/// Returns the partitions that have an open transaction, or a marker at the given offset, which is their last.
pub(crate) async fn transactional_partitions(cluster: &Cluster, last_offsets: Vec<LogPosition>) -> BTreeSet<At> {
    let deadline = Instant::now() + cluster.extend_for_latency(TIMEOUT);
    ending_in_transactions(cluster, last_offsets, deadline, &mut BTreeSet::new()).await
}

async fn ending_in_transactions(
    cluster: &Cluster,
    last_offsets: Vec<LogPosition>,
    deadline: Instant,
    denied: &mut BTreeSet<String>,
) -> BTreeSet<At> {
    let is_transactional = |tail: &PartitionData| {
        tail.last_stable_offset < tail.high_watermark || headers(tail).next().is_some_and(|header| header.is_control())
    };

    let tails = fetch(cluster, last_offsets, MARKER_BYTES, deadline, denied).await;
    tails.into_iter().filter(|(_, tail)| is_transactional(tail)).map(|(at, _)| at).to_set()
}

/// Returns the headers in a fetch response, including that of a truncated last batch.
fn headers(data: &PartitionData) -> impl Iterator<Item = BatchHeader> {
    let mut rest = data.records.as_deref().unwrap_or_default();
    std::iter::from_fn(move || {
        let header = BatchHeader::parse(rest).ok()?;
        rest = rest.get(header.size_in_bytes()..).unwrap_or_default();
        Some(header)
    })
}

/// Advances `cursor` over markers and aborted batches. The flag is set once it is at a record or the last stable offset.
fn skip_undelivered(data: &PartitionData, mut cursor: i64) -> (i64, bool) {
    let mut aborted = data.aborted_transactions.clone().unwrap_or_default();
    for header in headers(data) {
        let covers = |producer_id: i64, first_offset: i64| {
            producer_id == header.producer_id.0 && first_offset <= header.last_offset().get()
        };
        let is_aborted = header.is_transactional() && aborted.iter().any(|t| covers(t.producer_id, t.first_offset));
        if header.is_control() {
            aborted.retain(|t| !covers(t.producer_id, t.first_offset));
        } else if header.record_count > 0 && !is_aborted {
            return (cursor, true);
        }
        cursor = cursor.max(header.next_offset().get());
    }
    (cursor, cursor >= data.last_stable_offset)
}

/// Fetches once with `read_committed`. Partitions that fail or do not respond by the deadline are left out.
async fn fetch(
    cluster: &Cluster,
    wanted: Vec<LogPosition>,
    bytes: i32,
    deadline: Instant,
    denied: &mut BTreeSet<String>,
) -> BTreeMap<At, PartitionData> {
    let wanted = wanted.into_iter().filter(|((topic, _), _)| may_read(cluster, topic));
    let wanted = wanted.map(|(at, offset)| PartitionFetch::new(at, offset, bytes));
    let (by_leader, _) = cluster.by_leader(wanted, |fetch| (&fetch.at.0, fetch.at.1));
    let options =
        FetchOptions { max_bytes: MAX_RESPONSE_BYTES, isolation: Isolation::ReadCommitted, ..Default::default() };

    let mut requests = JoinSet::new();
    for (leader, fetches) in by_leader {
        for chunk in fetches.chunks(PARTITIONS_PER_REQUEST) {
            let cluster = cluster.clone();
            let chunk = chunk.to_vec();
            requests.spawn(timeout_at(deadline, async move { cluster.fetch_once(leader, &chunk, options).await.ok() }));
        }
    }

    let responses = requests.join_all().await.into_iter().filter_map(|response| response.ok().flatten());
    let mut found = BTreeMap::new();
    for topic in responses.flat_map(|response| response.responses) {
        if topic.partitions.iter().any(|data| data.error_code == ErrorCode::TopicAuthorizationFailed.code()) {
            cluster.record_denial(Permission::ReadTopic(topic.topic.clone()));
            denied.insert(topic.topic.clone());
        }
        let served = topic.partitions.into_iter().filter(|data| data.error_code == 0);
        found.extend(served.map(|data| ((topic.topic.clone(), data.partition_index), data)));
    }
    found
}

/// Returns `false` if a poller has just been denied the topic's records.
pub(super) fn may_read(cluster: &Cluster, topic: &str) -> bool {
    !cluster.was_denied(&Permission::ReadTopic(topic.to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use logbus_model::{LeaderEpoch, Offset, ProducerEpoch, ProducerId, Sequence, TimestampMs};
    use logbus_wire::batch::{BatchBuilder, BuilderOptions, EndTxnMarker, RecordToWrite, end_txn_batch};
    use logbus_wire::messages::fetch::AbortedTransaction;

    /// Builds a log from offset 0 with one batch of producer 7 per letter: `r` is a record and `m` a marker.
    fn log(batches: &str, aborted_from: &[i64], last_stable_offset: i64) -> PartitionData {
        let producer_id = ProducerId(7);
        let producer_epoch = ProducerEpoch(0);
        let batch = |(offset, kind): (i64, char)| {
            if kind == 'm' {
                let marker = EndTxnMarker { committed: !aborted_from.contains(&(offset - 1)), coordinator_epoch: 0 };
                let time = TimestampMs(0);
                let epoch = LeaderEpoch(0);
                return end_txn_batch(producer_id, producer_epoch, marker, time, Offset(offset), epoch);
            }
            let mut builder = BatchBuilder::new(BuilderOptions {
                base_offset: Offset(offset),
                producer_id,
                producer_epoch,
                base_sequence: Sequence(0),
                transactional: true,
                ..BuilderOptions::default()
            });
            builder.append(&RecordToWrite::default());
            builder.build().unwrap()
        };
        let aborted = aborted_from.iter().map(|&first_offset| AbortedTransaction { producer_id: 7, first_offset });
        PartitionData {
            records: Some((0..).zip(batches.chars()).flat_map(batch).collect::<Vec<u8>>().into()),
            aborted_transactions: Some(aborted.collect()),
            last_stable_offset,
            ..Default::default()
        }
    }

    #[test]
    fn markers_and_aborted_records_are_skipped() {
        assert_eq!(skip_undelivered(&log("mmmmmmmmmmmm", &[], 12), 0), (12, true));
        assert_eq!(skip_undelivered(&log("mrmrm", &[1, 3], 5), 0), (5, true));
    }

    #[test]
    fn a_committed_record_after_an_abort_of_the_same_producer_is_unread() {
        assert_eq!(skip_undelivered(&log("rmrm", &[0], 4), 0), (2, true));
        assert_eq!(skip_undelivered(&log("mrmrm", &[3], 5), 0), (1, true));
    }

    #[test]
    fn a_short_response_needs_another_fetch() {
        assert_eq!(skip_undelivered(&log("mm", &[], 9), 0), (2, false));
        assert_eq!(skip_undelivered(&log("", &[], 9), 0), (0, false));
    }
}
