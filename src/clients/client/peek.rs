//! Looks up the timestamps at given offsets in many partitions, by fetching only batch headers.

use std::collections::BTreeMap;
use std::time::Duration;

use super::offsets::At;
use super::{Cluster, FetchOptions, PartitionFetch};
use crate::BoxFuture;
use logbus_tasks::JoinSet;
use logbus_wire::batch::{BatchHeader, HEADER_LEN, TimestampType};
use logbus_wire::messages::fetch::FetchResponse;

/// Maximum number of partitions per request.
const MAX_PARTITIONS_PER_REQUEST: usize = 2_000;
/// Maximum response size.
const MAX_BYTES: i32 = 8 << 20;
/// Timeout for each request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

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
    ///
    /// This relies on the broker returning the start of a batch that exceeds the fetch size, as Apache Kafka does. A
    /// broker that sends only whole batches yields one partition per response.
    pub async fn peek_times(&self, wanted: &[(At, i64)]) -> BTreeMap<At, Peeked> {
        times(wanted, &self.peek_headers(wanted).await)
    }

    /// Returns the header of the batch at one offset of each partition. Omits the partitions that cannot be read.
    #[doc(hidden)]
    pub fn peek_headers<'f>(&'f self, wanted: &'f [(At, i64)]) -> BoxFuture<'f, BTreeMap<At, BatchHeader>> {
        Box::pin(async move {
            let options = FetchOptions { max_bytes: MAX_BYTES, timeout: Some(REQUEST_TIMEOUT), ..Default::default() };
            let fetches = wanted.iter().map(|(at, offset)| PartitionFetch::new(at.clone(), *offset, HEADER_LEN as i32));
            let (by_leader, _) = self.by_leader(fetches, |fetch| (&fetch.at.0, fetch.at.1));

            let mut requests = JoinSet::new();
            for (leader, fetches) in by_leader {
                for chunk in fetches.chunks(MAX_PARTITIONS_PER_REQUEST) {
                    let cluster = self.clone();
                    let chunk = chunk.to_vec();
                    requests.spawn(async move {
                        let response = cluster.fetch_once(leader, &chunk, options).await.ok()?;
                        Some(headers(&response))
                    });
                }
            }

            let mut found = BTreeMap::new();
            while let Some(done) = requests.join_next().await {
                found.extend(done.ok().flatten().unwrap_or_default());
            }
            found
        })
    }
}

fn headers(response: &FetchResponse) -> BTreeMap<At, BatchHeader> {
    let mut found = BTreeMap::new();
    for topic in &response.responses {
        for partition in &topic.partitions {
            let records = partition.records.as_ref().filter(|_| partition.error_code == 0);
            if let Some(header) = records.and_then(|records| BatchHeader::parse(records.get(..HEADER_LEN)?).ok()) {
                found.insert((topic.topic.clone(), partition.partition_index), header);
            }
        }
    }
    found
}

fn times(items: &[(At, i64)], headers: &BTreeMap<At, BatchHeader>) -> BTreeMap<At, Peeked> {
    let mut found = BTreeMap::new();
    for (at, offset) in items {
        let Some(header) = headers.get(at) else { continue };
        let peeked = if header.is_control() {
            Peeked::Marker(header.last_offset().next().get())
        } else {
            Peeked::Written(time_at(header, *offset))
        };

        // Records of magic 0 have no timestamp.
        if !matches!(peeked, Peeked::Written(..0)) {
            found.insert(at.clone(), peeked);
        }
    }
    found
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
    use logbus_wire::messages::fetch::{FetchableTopicResponse, PartitionData};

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

    fn fetch_headers(records: Vec<u8>, error_code: i16) -> BTreeMap<At, BatchHeader> {
        let partitions = vec![PartitionData { records: Some(records.into()), error_code, ..Default::default() }];
        let topic = FetchableTopicResponse { topic: "t".into(), partitions, ..Default::default() };
        headers(&FetchResponse { responses: vec![topic], ..Default::default() })
    }

    #[test]
    fn interpolates_timestamps_from_the_batch_header() {
        let truncated = fetch_headers(batch()[..HEADER_LEN].to_vec(), 0);
        for (offset, time) in [(12, 10_000), (40, 10_000), (41, 11_000), (42, 12_000)] {
            let items = [(("t".to_owned(), 0), offset)];
            assert_eq!(
                times(&items, &truncated).into_values().collect::<Vec<_>>(),
                [Peeked::Written(time)],
                "{offset}"
            );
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
        let found = times(&[(("t".to_owned(), 0), 0)], &fetch_headers(builder.build().unwrap(), 0));
        assert_eq!(found.into_values().collect::<Vec<_>>(), [Peeked::Written(90_000)]);
    }

    #[test]
    fn recognizes_transaction_markers() {
        let end = EndTxnMarker { committed: true, coordinator_epoch: 0 };
        let id = ProducerId(7);
        let epoch = ProducerEpoch(0);
        let marker = end_txn_batch(id, epoch, end, TimestampMs(9), Offset(43), LeaderEpoch(0));
        let items = [(("t".to_owned(), 0), 43)];
        assert_eq!(times(&items, &fetch_headers(marker, 0)).into_values().collect::<Vec<_>>(), [Peeked::Marker(44)]);
    }

    #[test]
    fn ignores_short_failed_and_unrequested_partitions() {
        let items = [(("t".to_owned(), 0), 40)];
        assert!(times(&items, &fetch_headers(batch()[..HEADER_LEN - 1].to_vec(), 0)).is_empty());
        assert!(times(&items, &fetch_headers(batch(), 6)).is_empty());
        assert!(times(&[], &fetch_headers(batch(), 0)).is_empty());
    }
}
