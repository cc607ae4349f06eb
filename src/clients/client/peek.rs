//! Looks at single batches in many partitions, to find the timestamps at given offsets.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use tokio::time::{Instant, timeout_at};

use super::offsets::At;
use super::{Cluster, FetchOptions, PartitionFetch};
use crate::BoxFuture;
use logbus_tasks::JoinSet;
use logbus_wire::batch::{BatchHeader, HEADER_LEN, TimestampType};

/// Maximum number of batches that are fetched at once. Each can have a megabyte.
const MAX_BATCHES_IN_MEMORY: usize = 200;
/// Timeout for the requests that are sent at once.
const TIMEOUT: Duration = Duration::from_secs(3);

/// The information that a batch header gives about an offset.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Peeked {
    /// The record's timestamp, in milliseconds.
    Written(i64),
    /// The offset is a transaction marker, which consumers do not see. The value is the offset of the next batch.
    Marker(i64),
}

impl Cluster {
    /// Returns the timestamps of the records at these offsets, in milliseconds, interpolated linearly within a batch.
    /// Omits the partitions that cannot be read.
    pub async fn peek_times(&self, wanted: &[(At, i64)]) -> BTreeMap<At, Peeked> {
        let mut found = BTreeMap::new();
        for chunk in wanted.chunks(MAX_BATCHES_IN_MEMORY) {
            for ((at, offset), batch) in self.peek_batches(chunk).await {
                found.extend(Peeked::in_batch(&batch, offset).map(|peeked| (at, peeked)));
            }
        }
        found
    }

    /// Returns the batch at each of these offsets. Omits those that cannot be read.
    ///
    /// A broker returns only whole batches, and exceeds the fetch size only for the first one of a response (KIP-74).
    /// Each offset therefore has a request of its own. They are pipelined, so that all take one round trip.
    pub fn peek_batches<'f>(&'f self, wanted: &'f [(At, i64)]) -> BoxFuture<'f, BTreeMap<(At, i64), Bytes>> {
        Box::pin(async move {
            let deadline = Instant::now() + self.extend_for_latency(TIMEOUT);
            let mut requests = JoinSet::new();
            for (at, offset) in wanted.iter().cloned() {
                let cluster = self.clone();
                requests.spawn(timeout_at(deadline, async move {
                    let data =
                        cluster.sample(PartitionFetch::new(at.clone(), offset, 1), FetchOptions::default()).await?;
                    let batch = data.records.filter(|records| data.error_code == 0 && !records.is_empty())?;
                    Some(((at, offset), batch))
                }));
            }

            requests.join_all().await.into_iter().filter_map(|batch| batch.ok().flatten()).collect()
        })
    }
}

impl Peeked {
    /// Reads the header of a batch. Returns `None` if it is cut off or has no timestamp, as in magic 0.
    fn in_batch(batch: &[u8], offset: i64) -> Option<Peeked> {
        let header = BatchHeader::parse(batch.get(..HEADER_LEN)?).ok()?;
        if header.is_control() {
            return Some(Peeked::Marker(header.last_offset().next().get()));
        }

        let time = time_at(&header, offset);
        (time >= 0).then_some(Peeked::Written(time))
    }
}

/// Returns the interpolated timestamp at an offset in a batch, or that of the first record if the offset precedes the
/// batch.
fn time_at(header: &BatchHeader, offset: i64) -> i64 {
    if header.timestamp_type() == TimestampType::LogAppendTime {
        // All records have the append time. The base timestamp still holds the create time.
        return header.max_timestamp.0;
    }
    let first = header.base_timestamp.0;
    let last = header.max_timestamp.0.max(header.base_timestamp.0);
    let records = i64::from(header.last_offset_delta).max(1);
    let passed = (offset - header.base_offset.get()).clamp(0, records);
    first
        .saturating_add(i64::try_from(i128::from(last - first) * i128::from(passed) / i128::from(records)).unwrap_or(0))
}

#[cfg(test)]
mod tests {
    use super::*;
    use logbus_model::{LeaderEpoch, Offset, ProducerEpoch, ProducerId, TimestampMs};
    use logbus_wire::batch::{BatchBuilder, BuilderOptions, EndTxnMarker, RecordToWrite, end_txn_batch};

    /// Returns a batch with records at offsets 40, 41 and 42, one second apart.
    fn batch() -> Vec<u8> {
        let mut builder = BatchBuilder::new(BuilderOptions { base_offset: Offset(40), ..BuilderOptions::default() });
        for n in 0..3 {
            let record = RecordToWrite {
                timestamp: TimestampMs(10_000 + n * 1_000),
                value: Some(b"x"),
                ..RecordToWrite::default()
            };
            builder.append(&record);
        }
        builder.build().unwrap()
    }

    #[test]
    fn interpolates_timestamps_from_the_batch_header() {
        for (offset, time) in [(12, 10_000), (40, 10_000), (41, 11_000), (42, 12_000)] {
            assert_eq!(Peeked::in_batch(&batch(), offset), Some(Peeked::Written(time)), "{offset}");
        }
    }

    #[test]
    fn log_append_time_applies_to_the_whole_batch() {
        let mut builder = BatchBuilder::new(BuilderOptions {
            timestamp_type: TimestampType::LogAppendTime,
            log_append_time: TimestampMs(90_000),
            ..BuilderOptions::default()
        });
        builder.append(&RecordToWrite { timestamp: TimestampMs(10_000), ..RecordToWrite::default() });
        assert_eq!(Peeked::in_batch(&builder.build().unwrap(), 0), Some(Peeked::Written(90_000)));
    }

    #[test]
    fn recognizes_transaction_markers() {
        let end = EndTxnMarker { committed: true, coordinator_epoch: 0 };
        let id = ProducerId(7);
        let epoch = ProducerEpoch(0);
        let marker = end_txn_batch(id, epoch, end, TimestampMs(9), Offset(43), LeaderEpoch(0));
        assert_eq!(Peeked::in_batch(&marker, 43), Some(Peeked::Marker(44)));
    }

    #[test]
    fn ignores_a_header_that_is_cut_off() {
        assert_eq!(Peeked::in_batch(&batch()[..HEADER_LEN - 1], 40), None);
    }
}
