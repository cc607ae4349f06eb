//! Looks up the timestamps at given offsets in many partitions, by fetching only batch headers.

use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

use super::offsets::At;
use super::{Cluster, Target};
use crate::BoxFuture;
use logbus_tasks::JoinSet;
use logbus_wire::batch::{BatchHeader, HEADER_LEN, TimestampType};
use logbus_wire::messages::fetch::{FetchPartition, FetchRequest, FetchResponse, FetchTopic};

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
        self.peek_times_boxed(wanted).await
    }

    fn peek_times_boxed<'f>(&'f self, wanted: &'f [(At, i64)]) -> BoxFuture<'f, BTreeMap<At, Peeked>> {
        Box::pin(async move {
            let (by_leader, _) = self.by_leader(wanted.iter().cloned(), |((topic, partition), _)| (topic, *partition));
            let mut requests = JoinSet::new();
            for (leader, items) in by_leader {
                for chunk in items.chunks(MAX_PARTITIONS_PER_REQUEST) {
                    let cluster = self.clone();
                    let request = request(chunk);
                    let chunk = chunk.to_vec();
                    requests.spawn(async move {
                        let connection = cluster.connection(Target::Broker(leader)).await.ok()?;
                        let response = connection.send_within(&request, REQUEST_TIMEOUT).await.ok()?;
                        Some(times(&chunk, &response))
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

fn request(items: &[(At, i64)]) -> FetchRequest {
    let mut topics: BTreeMap<&str, Vec<FetchPartition>> = BTreeMap::new();
    for ((topic, partition), offset) in items {
        topics.entry(topic).or_default().push(FetchPartition {
            partition: *partition,
            fetch_offset: *offset,
            partition_max_bytes: HEADER_LEN as i32,
            ..Default::default()
        });
    }
    let topic = |(name, partitions): (&str, _)| FetchTopic { topic: name.into(), partitions, ..Default::default() };
    FetchRequest {
        max_wait_ms: 0,
        min_bytes: 0,
        max_bytes: MAX_BYTES,
        topics: topics.into_iter().map(topic).collect(),
        ..Default::default()
    }
}

fn times(items: &[(At, i64)], response: &FetchResponse) -> BTreeMap<At, Peeked> {
    let wanted: HashMap<&At, i64> = items.iter().map(|(at, offset)| (at, *offset)).collect();
    let mut found = BTreeMap::new();
    for topic in &response.responses {
        for partition in &topic.partitions {
            let at = (topic.topic.clone(), partition.partition_index);
            let header = partition.records.as_ref().filter(|_| partition.error_code == 0);
            let header = header.and_then(|records| BatchHeader::parse(records.get(..HEADER_LEN)?).ok());
            if let (Some(&offset), Some(header)) = (wanted.get(&at), header) {
                let peeked = if header.is_control() {
                    Peeked::Marker(header.last_offset().next().get())
                } else {
                    Peeked::Written(time_at(&header, offset))
                };
                // Records of magic 0 have no timestamp.
                if !matches!(peeked, Peeked::Written(..0)) {
                    found.insert(at, peeked);
                }
            }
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

    fn fetch_response(records: Vec<u8>, error_code: i16) -> FetchResponse {
        let partitions = vec![PartitionData { records: Some(records.into()), error_code, ..Default::default() }];
        let topic = FetchableTopicResponse { topic: "t".into(), partitions, ..Default::default() };
        FetchResponse { responses: vec![topic], ..Default::default() }
    }

    #[test]
    fn interpolates_timestamps_from_the_batch_header() {
        let truncated = fetch_response(batch()[..HEADER_LEN].to_vec(), 0);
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
        let found = times(&[(("t".to_owned(), 0), 0)], &fetch_response(builder.build().unwrap(), 0));
        assert_eq!(found.into_values().collect::<Vec<_>>(), [Peeked::Written(90_000)]);
    }

    #[test]
    fn recognizes_transaction_markers() {
        let end = EndTxnMarker { committed: true, coordinator_epoch: 0 };
        let id = ProducerId(7);
        let epoch = ProducerEpoch(0);
        let marker = end_txn_batch(id, epoch, end, TimestampMs(9), Offset(43), LeaderEpoch(0));
        let items = [(("t".to_owned(), 0), 43)];
        assert_eq!(times(&items, &fetch_response(marker, 0)).into_values().collect::<Vec<_>>(), [Peeked::Marker(44)]);
    }

    #[test]
    fn ignores_short_failed_and_unrequested_partitions() {
        let items = [(("t".to_owned(), 0), 40)];
        assert!(times(&items, &fetch_response(batch()[..HEADER_LEN - 1].to_vec(), 0)).is_empty());
        assert!(times(&items, &fetch_response(batch(), 6)).is_empty());
        assert!(times(&[], &fetch_response(batch(), 0)).is_empty());
    }
}
