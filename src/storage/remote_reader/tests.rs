use std::path::PathBuf;

use super::*;
use logbus_bucket::{Bucket, BucketOptions};
use logbus_log::producers::render_snapshot;
use logbus_model::{BrokerId, LeaderEpoch, TimestampMs, Uuid};
use logbus_segment_objects::Indexes;
use logbus_tiering::SegmentState;
use logbus_wire::batch::{BatchBuilder, BuilderOptions, RecordToWrite, batches};

const MEMORY: usize = 16 << 20;

/// Remote segments in a directory. Each batch has one record, whose timestamp is ten times its offset.
struct Remote {
    _dir: tempfile::TempDir,
    store: SegmentStore,
    partition: RemotePartition,
    segments: Vec<RemoteSegment>,
}

impl RemoteView for Remote {
    fn partition(&self) -> &RemotePartition {
        &self.partition
    }

    fn local_start(&self) -> Offset {
        self.segments.last().unwrap().end
    }

    fn segment_at(&self, offset: Offset) -> Option<(RemoteSegment, Offset)> {
        self.segments.iter().find(|s| (s.start..s.end).contains(&offset)).map(|s| (s.clone(), s.end))
    }
}

impl Remote {
    fn new() -> Remote {
        let dir = tempfile::tempdir().unwrap();
        let url = format!("file://{}", dir.path().display()).parse().unwrap();
        let store = SegmentStore::new(Bucket::open(&url, &BucketOptions::default()).unwrap(), "");
        let partition = RemotePartition { topic: "clicks".into(), topic_id: Uuid(9), partition: 0 };
        Remote { _dir: dir, store, partition, segments: Vec::new() }
    }

    /// Adds a segment. `index` returns the offset to write into the index for a batch, if any.
    async fn add(&mut self, range: (i64, i64), offsets: &[i64], value_bytes: usize, index: fn(i64) -> Option<i64>) {
        let (mut log, mut offset_index, value) = (Vec::new(), Vec::new(), vec![7; value_bytes]);
        for &offset in offsets {
            if let Some(indexed) = index(offset) {
                offset_index.extend([(indexed - range.0) as u32, log.len() as u32].map(u32::to_be_bytes).concat());
            }
            let mut batch = BatchBuilder::new(BuilderOptions { base_offset: Offset(offset), ..Default::default() });
            batch.append(&RecordToWrite {
                timestamp: TimestampMs(offset * 10),
                value: Some(&value),
                ..Default::default()
            });
            log.extend(batch.build().unwrap());
        }
        let segment = RemoteSegment {
            id: Uuid::random(),
            start: Offset(range.0),
            end: Offset(range.1),
            max_timestamp: TimestampMs(offsets.last().unwrap() * 10),
            size: log.len() as u64,
            epochs: [(LeaderEpoch(0), Offset(range.0))].into(),
            has_txn_index: false,
            custom: None,
            state: SegmentState::CopyFinished,
            broker: BrokerId(1),
            changed: TimestampMs(0),
        };
        let mut upload = self.store.upload(&self.partition, &segment);
        upload.write(log.into()).await.unwrap();
        let indexes = Indexes {
            offset: offset_index.into(),
            timestamp: Bytes::new(),
            producer_snapshot: render_snapshot(&[]).into(),
            leader_epochs: "0\n1\n0 0\n".into(),
            transaction: None,
        };
        upload.finish(indexes).await.unwrap();
        self.segments.push(segment);
    }

    fn reader(&self) -> RemoteReader {
        RemoteReader::new(self.store.clone(), Handle::current(), MEMORY, 4)
    }

    fn log_path(&self, segment: usize) -> PathBuf {
        self.store.url_of(&self.partition, &self.segments[segment]).strip_prefix("file://").unwrap().into()
    }

    /// Reads from `from` to the local log or the first error.
    async fn offsets(&self, reader: &RemoteReader, from: i64) -> (Vec<i64>, Option<RemoteError>) {
        let mut found = Vec::new();
        let mut offset = Offset(from);
        loop {
            let limits = ReadLimits {
                offset,
                end: Offset(i64::MAX),
                max_bytes: 1 << 20,
                at_least_one: true,
                lists_aborted: true,
            };
            match until_ready(|| reader.read(self, limits)).await {
                Ok(Read::Batches(read)) => {
                    found.extend(batches(&read.bytes).map(|batch| batch.unwrap().0.base_offset.get()));
                    offset = read.end;
                }
                Ok(Read::OnlyLocal) => return (found, None),
                Err(error) => return (found, Some(error)),
            }
        }
    }
}

fn range(from: i64, to: i64) -> Vec<i64> {
    (from..to).collect()
}

#[tokio::test]
async fn every_batch_is_read_once_with_a_dense_a_sparse_or_no_index() {
    let mut remote = Remote::new();
    remote.add((0, 100), &range(0, 100), 100_000, Some).await;
    remote.add((100, 200), &range(100, 200), 100_000, |offset| (offset % 60 == 0).then_some(offset)).await;
    remote.add((200, 300), &range(200, 300), 100_000, |_| None).await;
    remote.add((300, 302), &range(300, 302), 5 << 20, Some).await;
    for from in [0, 299] {
        let reader = remote.reader();
        assert_eq!(remote.offsets(&reader, from).await.0, range(from, 302));
        assert!(reader.cached_bytes() <= MEMORY);
    }
}

#[tokio::test]
async fn more_consumers_than_windows_all_finish_within_the_memory_limit() {
    let mut remote = Remote::new();
    for start in (0..400).step_by(50) {
        remote.add((start, start + 50), &range(start, start + 50), 80_000, Some).await;
    }
    let reader = Arc::new(remote.reader());
    let remote = Arc::new(remote);
    let consumers = (0..400).step_by(50).map(|from| {
        let reader = Arc::clone(&reader);
        let remote = Arc::clone(&remote);
        logbus_tasks::spawn(async move {
            assert_eq!(remote.offsets(&reader, from).await.0, range(from, 400));
            assert!(reader.cached_bytes() <= MEMORY);
        })
    });
    for consumer in consumers.collect::<Vec<_>>() {
        consumer.await.unwrap();
    }
}

#[tokio::test]
async fn results_that_are_never_sent_shrink_later_ones_but_do_not_stop_them() {
    let mut remote = Remote::new();
    remote.add((0, 40), &range(0, 40), 80_000, Some).await;
    let reader = remote.reader();
    let mut unsent = Vec::new();
    let limits = ReadLimits {
        offset: Offset(0),
        end: Offset(40),
        max_bytes: 8 << 20,
        at_least_one: false,
        lists_aborted: false,
    };
    for _ in 0..10 {
        let Ok(Read::Batches(read)) = until_ready(|| reader.read(&remote, limits)).await else { panic!("no batches") };
        unsent.push(read.bytes);
    }
    assert!(unsent[0].len() > MIN_RESPONSE_BYTES);
    assert!(unsent[2..].iter().all(|bytes| (1..=MIN_RESPONSE_BYTES).contains(&bytes.len())));
    assert_eq!(remote.offsets(&reader, 0).await.0, range(0, 40));
    unsent.clear();
    assert_eq!(reader.max_response_bytes(), MEMORY / 8);
}

#[tokio::test]
async fn a_gap_at_the_end_of_a_compacted_segment_leads_to_the_next_one() {
    let mut remote = Remote::new();
    remote.add((0, 10), &[2, 3], 10, Some).await;
    remote.add((10, 20), &[15], 10, Some).await;
    let (offsets, error) = remote.offsets(&remote.reader(), 0).await;
    assert_eq!((offsets, error.is_none()), (vec![2, 3, 15], true));
}

#[tokio::test]
async fn damage_is_an_error_that_names_the_object_until_it_is_restored() {
    let mut remote = Remote::new();
    remote.add((0, 10), &range(0, 10), 1_000, Some).await;
    let path = remote.log_path(0);
    let reader = remote.reader();
    let intact = std::fs::read(&path).unwrap();
    let mut damaged = intact.clone();
    damaged[intact.len() / 2 + 500] ^= 1;
    std::fs::write(&path, damaged).unwrap();
    let (offsets, error) = remote.offsets(&reader, 0).await;
    assert_eq!(offsets, range(0, 5));
    assert!(error.unwrap().to_string().contains(path.to_str().unwrap()));
    std::fs::write(&path, intact).unwrap();
    tokio::time::sleep(Duration::from_millis(200)).await;
    assert_eq!(remote.offsets(&reader, 5).await.0, range(5, 10));
}

#[tokio::test]
async fn a_missing_object_or_segment_is_never_skipped() {
    let mut remote = Remote::new();
    for start in [0, 10, 30] {
        remote.add((start, start + 10), &range(start, start + 10), 10, Some).await;
    }
    assert!(matches!(remote.offsets(&remote.reader(), 10).await, (_, Some(RemoteError::Hole(Offset(20))))));
    std::fs::remove_file(remote.log_path(1)).unwrap();
    let (offsets, error) = remote.offsets(&remote.reader(), 0).await;
    assert_eq!(offsets, range(0, 10));
    assert!(error.unwrap().to_string().contains(remote.log_path(1).to_str().unwrap()));
}

#[tokio::test]
async fn every_read_that_waits_for_a_load_gets_its_failure() {
    let mut remote = Remote::new();
    remote.add((0, 10), &range(0, 10), 10, Some).await;
    std::fs::remove_file(remote.log_path(0)).unwrap();
    let reader = remote.reader();
    let end = Offset(10);
    let limits = ReadLimits { offset: Offset(0), end, max_bytes: 100, at_least_one: true, lists_aborted: false };
    until_ready(|| reader.read(&remote, limits)).await.unwrap_err();
    assert!(matches!(reader.read(&remote, limits), Err(Stall::Failed(_))));
}

#[tokio::test]
async fn an_index_that_would_skip_records_is_an_error() {
    let mut remote = Remote::new();
    remote.add((0, 100), &range(0, 100), 100_000, |offset| (offset > 20).then_some(offset - 20)).await;
    let (offsets, error) = remote.offsets(&remote.reader(), 30).await;
    assert!(offsets.is_empty() && error.unwrap().to_string().contains(".indexes"));
}

#[tokio::test]
async fn a_timestamp_finds_the_first_record_at_or_after_it() {
    let mut remote = Remote::new();
    remote.add((0, 10), &range(0, 10), 10, Some).await;
    remote.add((10, 70), &range(10, 70), 100_000, Some).await;
    let reader = remote.reader();
    for (timestamp, from, expected) in
        [(0, 0, Some(0)), (0, 4, Some(4)), (95, 0, Some(10)), (650, 0, Some(65)), (691, 0, None)]
    {
        let found = reader.offset_for_timestamp(&remote, TimestampMs(timestamp), Offset(from)).await.unwrap();
        assert_eq!(found.map(|(_, offset)| offset.get()), expected, "{timestamp}");
    }
}
