//! Tests moves between log directories on real files, step by step and with a kill after any step.

use std::sync::Arc;

use bytes::Bytes;
use smallvec::SmallVec;

use super::mover::Mover;
use crate::runtime::cluster::metadata::MetadataCache;
use crate::runtime::partitions::partition::{Partition, PartitionConfig};
use crate::runtime::partitions::replicas::{Placement, Replicas};
use crate::runtime::storage::directory_reports::DirectoryReports;
use crate::runtime::storage::log_dirs::LogDirs;
use logbus_log::LogConfig;
use logbus_log::files::{MetaProperties, future_dir_name, parse_dir_name};
use logbus_model::{BrokerId, ErrorCode, LeaderEpoch, Offset, TimestampMs, TopicName, TopicPartition, Uuid};
use logbus_state::metadata::MetadataImage;
use logbus_state::moves::Destination;
use logbus_state::partition::Assignment;
use logbus_state::produce::ProduceRules;
use logbus_state::replication::ThrottledReplicas;
use logbus_wire::batch::{BatchBuilder, BuilderOptions, RecordToWrite, TimestampType};

const ME: BrokerId = BrokerId(1);
const TOPIC: Uuid = Uuid(7);
const FIRST: Uuid = Uuid(1000);
const SECOND: Uuid = Uuid(1001);
const NOW: TimestampMs = TimestampMs(1_700_000_000_000);

/// A broker with two log directories. Its metadata version has no directory assignments, so moves are not reported to
/// the controller.
struct Fixture {
    root: tempfile::TempDir,
    mover: Mover,
}

impl Fixture {
    fn new() -> Fixture {
        let root = tempfile::tempdir().unwrap();
        let mover = start(root.path());
        Fixture { root, mover }
    }

    /// Simulates a kill and a restart of the broker.
    fn restart(self) -> Fixture {
        let Fixture { root, mover } = self;
        drop(mover);
        let mover = start(root.path());
        Fixture { root, mover }
    }

    fn place(&self, directory: Option<Uuid>) -> Arc<Partition> {
        let assignment = Assignment {
            leader: ME,
            leader_epoch: LeaderEpoch(3),
            partition_epoch: 0,
            replicas: SmallVec::from([ME]),
            isr: SmallVec::from([ME]),
        };
        let placement =
            Placement { name: name(), topic_id: TOPIC, assignment, directory, is_given_up: false, config: config() };
        self.mover.replicas.place(placement);
        self.mover.replicas.by_id(TOPIC, 0).unwrap()
    }

    fn request_move(&self, to: Uuid) -> ErrorCode {
        self.mover.alter(&name(), Destination::Online(to))
    }

    /// Runs `steps` steps of the move.
    fn step(&self, steps: usize) {
        for _ in 0..steps {
            if let Some(future) = self.mover.replicas.futures().of((TOPIC, 0)) {
                self.mover.step(&future);
            }
        }
    }

    /// Lists the partition directories in a log directory, without their random suffixes.
    fn names(&self, dir: &str) -> Vec<String> {
        let entries = std::fs::read_dir(self.root.path().join(dir)).unwrap();
        let names = entries.map(|entry| entry.unwrap().file_name().into_string().unwrap());
        let plain = names.filter_map(|name| parse_dir_name(&name)).map(|(at, kind)| format!("{at} {kind:?}"));
        let mut plain: Vec<String> = plain.collect();
        plain.sort();
        plain
    }
}

fn start(root: &std::path::Path) -> Mover {
    let paths = ["a", "b"].map(|name| root.join(name));
    for (path, id) in paths.iter().zip([FIRST, SECOND]) {
        std::fs::create_dir_all(path).unwrap();
        let meta =
            MetaProperties { cluster_id: "c".to_owned(), node_id: ME, directory_id: Some(id), other: Vec::new() };
        meta.write(path).unwrap();
    }
    let replicas = Replicas::new(ME, LogDirs::open_when_released(&paths, ME), None, true);
    let metadata = MetadataCache::new("c".to_owned(), MetadataImage::default());
    Mover { me: ME, replicas, metadata, news: Arc::<DirectoryReports>::default() }
}

fn name() -> TopicPartition {
    TopicPartition::new(TopicName::new("t").unwrap(), 0)
}

fn config() -> Arc<PartitionConfig> {
    let log = LogConfig { segment_bytes: 4096, ..LogConfig::default() };
    Arc::new(PartitionConfig {
        log: Arc::new(log),
        produce: ProduceRules {
            max_message_bytes: 1 << 20,
            segment_bytes: 1 << 30,
            compression: None,
            timestamp_type: TimestampType::CreateTime,
            timestamp_before_max_ms: i64::MAX,
            timestamp_after_max_ms: i64::MAX,
            compacted: false,
            decompressed_limit: 1 << 20,
        },
        min_insync: 1,
        max_lag_ms: 30_000,
        leader_throttled: ThrottledReplicas::None,
        follower_throttled: ThrottledReplicas::None,
        deletes: true,
        compaction: None,
    })
}

fn batch(value: &str) -> Bytes {
    let mut builder = BatchBuilder::new(BuilderOptions::default());
    builder.append(&RecordToWrite { timestamp: NOW, value: Some(value.as_bytes()), ..RecordToWrite::default() });
    builder.build().unwrap().into()
}

fn append(partition: &Arc<Partition>, offsets: std::ops::Range<i64>) {
    for offset in offsets {
        let appended = partition.append_internal(batch(&format!("{offset:0>100}")), NOW).unwrap();
        assert_eq!(appended.base_offset, Offset(offset));
    }
}

/// Returns the offsets of the partition's batches, after checking each batch's value.
fn offsets(partition: &Partition) -> Vec<i64> {
    let mut found = Vec::new();
    let mut at = partition.log_start();
    loop {
        let (bytes, next) = partition.read_copied(at, 1 << 20).unwrap();
        if bytes.is_empty() {
            return found;
        }
        for batch in logbus_wire::batch::batches(&bytes) {
            let (header, bytes) = batch.unwrap();
            let value = format!("{:0>100}", header.base_offset.get());
            assert!(bytes.windows(value.len()).any(|w| w == value.as_bytes()), "offset {}", header.base_offset);
            found.push(header.base_offset.get());
        }
        at = next;
    }
}

#[test]
fn moves_all_records_while_accepting_appends() {
    let fixture = Fixture::new();
    let partition = fixture.place(Some(FIRST));
    append(&partition, 0..100);
    assert_eq!(fixture.request_move(SECOND), ErrorCode::None);
    fixture.step(1);
    assert_eq!(
        (fixture.names("a"), fixture.names("b")),
        (vec!["t-0 Current".to_owned()], vec!["t-0 Future".to_owned()])
    );
    append(&partition, 100..150);
    fixture.step(200);
    assert_eq!(
        (fixture.names("a"), fixture.names("b")),
        (vec!["t-0 Delete".to_owned()], vec!["t-0 Current".to_owned()])
    );
    assert_eq!(*partition.log_dir(), *fixture.root.path().join("b"));
    append(&partition, 150..160);
    assert_eq!(offsets(&partition), (0..160).collect::<Vec<_>>());
    assert_eq!(partition.lock().log.latest_epoch(), Some(LeaderEpoch(3)));
    fixture.mover.replicas.delete_pending_dirs(TimestampMs(i64::MAX), |_| true);
    assert_eq!(fixture.names("a"), [""; 0]);

    let fixture = fixture.restart();
    assert_eq!(offsets(&fixture.place(None)), (0..160).collect::<Vec<_>>(), "the log is found in its new directory");
}

#[test]
fn moves_an_empty_partition() {
    let fixture = Fixture::new();
    let partition = fixture.place(Some(FIRST));
    assert_eq!(fixture.request_move(SECOND), ErrorCode::None);
    fixture.step(5);
    append(&partition, 0..3);
    assert_eq!((fixture.names("a"), fixture.names("b")), (vec![], vec!["t-0 Current".to_owned()]));
}

#[test]
fn future_log_follows_the_log_start_offset() {
    let fixture = Fixture::new();
    let partition = fixture.place(Some(FIRST));
    append(&partition, 0..100);
    partition.delete_records(40).unwrap();
    assert_eq!(fixture.request_move(SECOND), ErrorCode::None);
    fixture.step(3);
    partition.delete_records(70).unwrap();
    fixture.step(50);
    assert_eq!(*partition.log_dir(), *fixture.root.path().join("b"));
    assert_eq!(offsets(&partition), (70..100).collect::<Vec<_>>());
    let fixture = fixture.restart();
    assert_eq!(fixture.place(None).log_start(), Offset(70), "the checkpoints were written before the rename");
}

#[test]
fn resumes_a_move_after_a_restart() {
    let fixture = Fixture::new();
    append(&fixture.place(Some(FIRST)), 0..100);
    assert_eq!(fixture.request_move(SECOND), ErrorCode::None);
    fixture.step(2);
    let fixture = fixture.restart();
    let partition = fixture.place(Some(FIRST));
    assert!(fixture.mover.replicas.futures().of((TOPIC, 0)).is_some());
    append(&partition, 100..110);
    fixture.step(50);
    assert_eq!(
        (fixture.names("a"), fixture.names("b")),
        (vec!["t-0 Delete".to_owned()], vec!["t-0 Current".to_owned()])
    );
    assert_eq!(offsets(&partition), (0..110).collect::<Vec<_>>());
}

#[test]
fn a_clean_shutdown_of_its_directory_does_not_make_a_future_log_count_as_synced() {
    let fixture = Fixture::new();
    append(&fixture.place(Some(FIRST)), 0..300);
    assert_eq!(fixture.request_move(SECOND), ErrorCode::None);
    fixture.step(2);
    logbus_log::files::write_clean_shutdown(&fixture.root.path().join("b"), 1).unwrap();

    let fixture = fixture.restart();
    fixture.place(Some(FIRST));
    fixture.step(1);
    let future = fixture.mover.replicas.futures().of((TOPIC, 0)).unwrap();
    let work = future.work.lock();
    let copy = work.log.as_ref().unwrap();
    assert!(copy.end_offset() > Offset(0));
    assert_eq!(copy.recovery_point(), Offset(0));
}

#[test]
fn recovers_from_a_kill_between_the_two_renames() {
    let fixture = Fixture::new();
    append(&fixture.place(Some(FIRST)), 0..100);
    assert_eq!(fixture.request_move(SECOND), ErrorCode::None);
    fixture.step(50);
    // Recreate the state in which the old log has been renamed but the future log has not.
    let b = fixture.root.path().join("b");
    std::fs::rename(b.join("t-0"), b.join(future_dir_name(&name()).unwrap())).unwrap();
    assert_eq!(
        (fixture.names("a"), fixture.names("b")),
        (vec!["t-0 Delete".to_owned()], vec!["t-0 Future".to_owned()])
    );
    let fixture = fixture.restart();
    let partition = fixture.place(Some(SECOND));
    assert_eq!(fixture.names("b"), ["t-0 Current"]);
    assert_eq!(offsets(&partition), (0..100).collect::<Vec<_>>());
}

#[test]
fn moving_back_deletes_the_future_log() {
    let fixture = Fixture::new();
    let partition = fixture.place(Some(FIRST));
    append(&partition, 0..100);
    assert_eq!(fixture.request_move(SECOND), ErrorCode::None);
    fixture.step(2);
    assert_eq!(fixture.request_move(FIRST), ErrorCode::None);
    assert_eq!(
        (fixture.names("a"), fixture.names("b")),
        (vec!["t-0 Current".to_owned()], vec!["t-0 Delete".to_owned()])
    );
    fixture.step(10);
    assert_eq!(*partition.log_dir(), *fixture.root.path().join("a"));
}

#[test]
fn deleting_the_topic_deletes_the_future_log() {
    let fixture = Fixture::new();
    append(&fixture.place(Some(FIRST)), 0..100);
    assert_eq!(fixture.request_move(SECOND), ErrorCode::None);
    fixture.step(2);
    fixture.mover.replicas.remove(TOPIC, 0, true);
    assert_eq!(
        (fixture.names("a"), fixture.names("b")),
        (vec!["t-0 Delete".to_owned()], vec!["t-0 Delete".to_owned()])
    );
    assert!(fixture.mover.replicas.futures().all().is_empty());
}

#[test]
fn failed_destination_aborts_the_move() {
    let fixture = Fixture::new();
    let partition = fixture.place(Some(FIRST));
    append(&partition, 0..10);
    assert_eq!(fixture.request_move(SECOND), ErrorCode::None);
    std::fs::remove_dir_all(fixture.root.path().join("b")).unwrap();
    std::fs::write(fixture.root.path().join("b"), b"no directory").unwrap();
    fixture.step(3);
    assert!(fixture.mover.replicas.futures().all().is_empty());
    assert_eq!(fixture.mover.replicas.failed_dirs(), [SECOND]);
    append(&partition, 10..12);
    assert_eq!(offsets(&partition).len(), 12);
}

#[test]
fn failed_source_keeps_the_future_log() {
    let fixture = Fixture::new();
    let partition = fixture.place(Some(FIRST));
    append(&partition, 0..100);
    assert_eq!(fixture.request_move(SECOND), ErrorCode::None);
    fixture.step(1);
    let source = std::io::Error::other("a failed disk");
    partition.on_storage_error(&logbus_log::LogError::Io { action: "read", path: "segment".into(), source });
    fixture.step(3);
    assert!(fixture.mover.replicas.futures().all().is_empty());
    assert_eq!(fixture.mover.replicas.failed_dirs(), [FIRST]);
    assert_eq!(fixture.names("b"), ["t-0 Future"]);
}

#[test]
fn corrupt_source_log_does_not_fail_its_directory() {
    use std::os::unix::fs::FileExt;
    let fixture = Fixture::new();
    let partition = fixture.place(Some(FIRST));
    append(&partition, 0..60);
    // Corrupt the length of the third batch, which is in a closed segment.
    let segment = partition.log_dir().join("t-0/00000000000000000000.log");
    let third = 2 * batch(&format!("{:0>100}", 0)).len() as u64;
    std::fs::OpenOptions::new().write(true).open(segment).unwrap().write_all_at(&[0x7f], third + 8).unwrap();
    assert_eq!(fixture.request_move(SECOND), ErrorCode::None);
    fixture.step(5);
    assert!(fixture.mover.replicas.failed_dirs().is_empty() && !partition.is_offline());
    append(&partition, 60..61);
}

#[test]
fn creates_a_new_replica_in_its_preferred_directory() {
    let fixture = Fixture::new();
    assert_eq!(fixture.request_move(SECOND), ErrorCode::UnknownTopicOrPartition);
    assert_eq!(*fixture.place(None).log_dir(), *fixture.root.path().join("b"));
}

#[test]
fn new_replicas_avoid_cordoned_directories() {
    let fixture = Fixture::new();
    let cordoned = fixture.root.path().join("a").to_string_lossy().into_owned();
    fixture.mover.replicas.dirs().cordon(&[cordoned]);
    assert_eq!(*fixture.place(None).log_dir(), *fixture.root.path().join("b"));
    assert_eq!(fixture.mover.replicas.cordoned_dirs(), [FIRST]);
}
