//! Finds out whether an open transaction hides only itself, or also the committed records of other producers.
//!
//! A job that commits once a minute always has a transaction open, and a read of its topic lacks nothing. A hanging
//! transaction in a topic with other producers hides more with every second.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use logbus_client::{At, Cluster, FetchOptions, PartitionFetch};
use logbus_wire::batch::{BatchHeader, ControlRecordType, RecordsIter, batches};

/// Size of the sample from the start of the held range.
const SAMPLE_BYTES: i32 = 1 << 20;
const MAX_MARKER_BYTES: usize = 1 << 10;

/// Returns whether others have committed records since the transaction at the start of `held` began. It samples both
/// ends of the range. If the leader does not serve them, it assumes so.
pub async fn hides_committed_records(cluster: &Cluster, at: &At, held: &Range<i64>) -> bool {
    let mut offset = held.start;
    loop {
        let Some(bytes) = fetch_uncommitted(cluster, at, offset).await else { return true };
        if first_commit(&bytes, held.end).is_some() {
            return true;
        }
        let last = batches(&bytes).map_while(Result::ok).last();
        if offset == held.end - 1 || last.is_some_and(|(header, _)| header.next_offset().0 >= held.end) {
            return false;
        }
        offset = held.end - 1;
    }
}

/// Returns the time since which the transaction at the start of `held` hides the records of others, or `None` if the
/// leader does not serve it. Producers choose the timestamps, so it may be too early.
pub(crate) async fn hiding_since_ms(cluster: &Cluster, at: &At, held: &Range<i64>) -> Option<i64> {
    let bytes = fetch_uncommitted(cluster, at, held.start).await?;
    let opened_ms = batches(&bytes).next()?.ok()?.0.base_timestamp.0;
    // A marker has the time of the commit, which its records are older than.
    let first = first_commit(&bytes, held.end).filter(|header| !header.is_control());
    Some(first.map_or(opened_ms, |header| header.base_timestamp.0))
}

async fn fetch_uncommitted(cluster: &Cluster, at: &At, offset: i64) -> Option<bytes::Bytes> {
    let data = cluster.sample(PartitionFetch::new(at.clone(), offset, SAMPLE_BYTES), FetchOptions::default()).await;
    data.filter(|data| data.error_code == 0)?.records
}

/// Returns the first batch outside a transaction, or the marker of a transaction that both begins and commits before
/// `end`. One that only commits there ran alongside the open one, as those of a job's parallel tasks do.
fn first_commit(bytes: &[u8], end: i64) -> Option<BatchHeader> {
    // For each producer with an open transaction, whether its first batch is in the sample.
    let mut open = BTreeMap::new();
    let mut ended = BTreeSet::new();
    let mut sample = batches(bytes).map_while(Result::ok).take_while(|(header, _)| header.base_offset.0 < end);
    let found = sample.find(|(header, bytes)| {
        let producer = header.producer_id.0;
        if header.is_control() {
            ended.insert(producer);
            return open.remove(&producer) == Some(true) && is_commit_marker(header, bytes);
        }
        if header.is_transactional() {
            open.entry(producer).or_insert(header.base_sequence.0 == 0 || ended.contains(&producer));
        }
        !header.is_transactional() && header.record_count > 0
    });
    found.map(|(header, _)| header)
}

fn is_commit_marker(header: &BatchHeader, bytes: &[u8]) -> bool {
    let mut scratch = Vec::new();
    let marker =
        RecordsIter::of(header, bytes, &mut scratch, MAX_MARKER_BYTES).ok().and_then(|mut all| all.next()?.ok());
    marker.is_some_and(|marker| {
        ControlRecordType::from_key(marker.key).is_ok_and(|kind| kind == ControlRecordType::Commit)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use logbus_model::{LeaderEpoch, Offset, ProducerEpoch, ProducerId, Sequence, TimestampMs};
    use logbus_wire::batch::{BatchBuilder, BuilderOptions, EndTxnMarker, RecordToWrite, end_txn_batch};

    /// Builds a log from words: `-` is a plain batch, `a5` a batch of producer a with sequence 5, `a+` its commit
    /// marker and `a!` its abort marker.
    fn log(words: &str) -> Vec<u8> {
        let batch = |(offset, word): (i64, &str)| {
            let base_offset = Offset(offset);
            let producer_id = ProducerId(word.as_bytes()[0].into());
            if word.ends_with(['+', '!']) {
                let end = EndTxnMarker { committed: word.ends_with('+'), coordinator_epoch: 0 };
                return end_txn_batch(producer_id, ProducerEpoch(0), end, TimestampMs(1), base_offset, LeaderEpoch(0));
            }
            let transactional = word != "-";
            let base_sequence = Sequence(word[1..].parse().unwrap_or(0));
            let options =
                BuilderOptions { base_offset, producer_id, base_sequence, transactional, ..Default::default() };
            let mut builder = BatchBuilder::new(options);
            builder.append(&RecordToWrite::default());
            builder.build().unwrap()
        };
        (0..).zip(words.split(' ')).flat_map(batch).collect()
    }

    #[test]
    fn only_records_written_and_committed_behind_the_transaction_count() {
        for (words, expected) in [
            ("a0 a1 b0", false),
            ("a0 -", true),
            ("a0 b0 b+", true),
            ("a0 b0 b!", false),
            ("a0 b7 b+ b8", false),
            ("a0 b7 b+ b8 b+", true),
        ] {
            assert_eq!(first_commit(&log(words), 99).is_some(), expected, "{words}");
        }
        assert!(first_commit(&log("a0 -"), 1).is_none(), "a record from after the start of the read");
    }
}
