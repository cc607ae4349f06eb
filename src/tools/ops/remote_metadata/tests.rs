use std::ops::Range;
use std::sync::{Arc, Mutex};

use super::*;
use logbus_client::scripted;
use logbus_model::{BrokerId, LeaderEpoch, Offset, TimestampMs};
use logbus_tiering::{RemotePartition, RemoteSegment, SegmentState};
use logbus_wire::api::ApiKey;
use logbus_wire::batch::{BatchBuilder, BatchHeader, BuilderOptions, RecordToWrite};
use logbus_wire::messages::fetch::{FetchPartition, FetchRequest, FetchResponse, FetchableTopicResponse};
use logbus_wire::messages::metadata::MetadataResponseTopic;

pub(crate) const KEY: Key = (Uuid(7), 0);

/// Returns the events of one attempt to copy records of 10 bytes each.
pub(crate) fn copy(id: u128, offsets: Range<i64>, at_ms: i64, is_finished: bool) -> Vec<Event> {
    let partition = RemotePartition { topic: "t".into(), topic_id: KEY.0, partition: KEY.1 };
    let segment = RemoteSegment {
        id: Uuid(id),
        start: Offset(offsets.start),
        end: Offset(offsets.end),
        max_timestamp: TimestampMs(0),
        size: 10 * offsets.end.abs_diff(offsets.start),
        epochs: [(LeaderEpoch(0), Offset(offsets.start))].into(),
        has_txn_index: false,
        custom: None,
        state: SegmentState::CopyStarted,
        broker: BrokerId(1),
        changed: TimestampMs(at_ms),
    };
    let finish = Event::update(&partition, &segment, SegmentState::CopyFinished, BrokerId(1), TimestampMs(at_ms));
    [Event::Added { partition, segment }].into_iter().chain(is_finished.then_some(finish)).collect()
}

#[test]
fn failed_attempts_are_counted_in_bounded_memory_until_a_copy_finishes() {
    let mut replay = Replay::default();
    (1..=1_000).flat_map(|id| copy(id, 0..100, id as i64, false)).for_each(|event| replay.apply(event));
    let attempts = replay.attempts(KEY).unwrap();
    assert_eq!((attempts.count, attempts.first_ms, attempts.last_ms, replay.len()), (1_000, 1, 1_000, 9));
    copy(1_001, 0..100, 1_001, true).into_iter().for_each(|event| replay.apply(event));
    assert_eq!((replay.attempts(KEY), replay.finished_ms(KEY), replay.log(KEY).size()), (None, Some(1_001), 1_000));
}

#[test]
fn attempts_that_the_broker_has_deleted_still_count() {
    let mut replay = Replay::default();
    for started in (1..=3).flat_map(|id| copy(id, 0..100, 0, false)) {
        let Event::Added { partition, segment } = &started else { unreachable!() };
        let deleted = Event::update(partition, segment, SegmentState::DeleteFinished, BrokerId(1), TimestampMs(0));
        [started, deleted].into_iter().for_each(|event| replay.apply(event));
    }
    assert_eq!((replay.attempts(KEY).unwrap().count, replay.log(KEY).is_empty()), (3, true));
}

#[test]
fn failures_continue_across_retention_but_not_across_a_long_pause() {
    let count_after = |pause_ms| {
        let mut replay = Replay::default();
        [copy(1, 0..100, 0, false), copy(2, 100..200, pause_ms, false)]
            .concat()
            .into_iter()
            .for_each(|e| replay.apply(e));
        replay.attempts(KEY).unwrap().count
    };
    assert_eq!([30_000, 86_400_000].map(count_after), [2, 1]);
}

/// The values of a metadata partition, the error of its fetches, and each partition and offset that was fetched.
#[derive(Default)]
struct Script {
    values: Vec<Vec<u8>>,
    error: i16,
    fetched: Vec<(i32, i64)>,
}

/// Starts a broker whose metadata topic has 50 partitions. A fetch returns one record.
async fn broker(events: Vec<Event>) -> (Cluster, Arc<Mutex<Script>>) {
    let values = events.iter().map(|event| event.encode().to_vec()).collect();
    let script = Arc::new(Mutex::new(Script { values, ..Script::default() }));
    let shared = Arc::clone(&script);
    let cluster = scripted::cluster(move |request| match request.key {
        ApiKey::Metadata => request.metadata(&[
            MetadataResponseTopic { topic_id: KEY.0, ..scripted::topic("t", &[scripted::NODE]) },
            scripted::topic(METADATA_TOPIC, &[scripted::NODE; 50]),
        ]),
        ApiKey::Fetch => {
            let mut script = shared.lock().unwrap();
            let respond = |wanted: &FetchPartition| {
                script.fetched.push((wanted.partition, wanted.fetch_offset));
                let records = script.values.get(wanted.fetch_offset as usize).map(|value| {
                    let mut builder = BatchBuilder::new(BuilderOptions::default());
                    builder.append(&RecordToWrite { value: Some(value), ..RecordToWrite::default() });
                    let mut batch = builder.build().unwrap();
                    BatchHeader::stamp_offset_and_epoch(&mut batch, Offset(wanted.fetch_offset), LeaderEpoch(0));
                    batch.into()
                });
                let partition_index = wanted.partition;
                let high_watermark = script.values.len() as i64;
                PartitionData {
                    partition_index,
                    error_code: script.error,
                    high_watermark,
                    records,
                    ..Default::default()
                }
            };
            let partitions = request.read::<FetchRequest>().topics[0].partitions.iter().map(respond).collect();
            let topic = FetchableTopicResponse { topic: METADATA_TOPIC.into(), partitions, ..Default::default() };
            request.answer(&FetchResponse { responses: vec![topic], ..Default::default() })
        }
        _ => None,
    });
    (cluster.await.for_polling(), script)
}

async fn remote_bytes(reader: &mut MetadataReader, cluster: &Cluster) -> Result<u64, Reason> {
    let at = ("t".to_owned(), 0);
    let key = reader.read(cluster, std::slice::from_ref(&at)).await.key(&at)?;
    Ok(reader.replay.log(key).size())
}

#[tokio::test]
async fn only_the_needed_partition_is_read_and_each_record_once() {
    let ((cluster, script), mut reader) = (broker(copy(1, 0..100, 0, true)).await, MetadataReader::default());
    assert_eq!(remote_bytes(&mut reader, &cluster).await, Ok(1_000));
    script.lock().unwrap().values.extend(copy(2, 100..150, 0, true).iter().map(|event| event.encode().to_vec()));
    assert_eq!(remote_bytes(&mut reader, &cluster).await, Ok(1_500));
    assert_eq!(script.lock().unwrap().fetched, [0, 1, 2, 3].map(|offset| (metadata_partition(KEY, 50), offset)));
}

#[tokio::test]
async fn a_denial_is_reported_and_not_repeated() {
    let ((cluster, script), mut reader) = (broker(Vec::new()).await, MetadataReader::default());
    script.lock().unwrap().error = ErrorCode::TopicAuthorizationFailed.code();
    for _ in 0..2 {
        assert!(remote_bytes(&mut reader, &cluster).await.unwrap_err().contains("needs the Read ACL"));
    }
    assert_eq!(script.lock().unwrap().fetched.len(), 1);
}

#[tokio::test]
async fn an_unknown_record_is_not_skipped() {
    let (cluster, script) = broker(copy(1, 0..100, 0, true)).await;
    script.lock().unwrap().values.insert(1, vec![1, 9, 0]);
    let reason = remote_bytes(&mut MetadataReader::default(), &cluster).await.unwrap_err();
    assert!(reason.contains("offset 1: unknown record type 9"), "{reason}");
}
