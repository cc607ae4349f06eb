//! Tests creating, lazily opening and removing partitions, on real files.

use bytes::Bytes;
use smallvec::SmallVec;

use super::*;
use crate::runtime::partitions::partition::{MARK_EVERY, PartitionLog, ReadRequest};
use crate::runtime::storage::offset_checkpoints::CheckpointFile;
use crate::runtime::storage::pending_maintenance::Due;
use logbus_log::files;
use logbus_log::files::MetaProperties;
use logbus_log::{Log, LogConfig};
use logbus_model::LeaderEpoch;
use logbus_state::metadata::DirectoryId;
use logbus_state::partition::{Acks, Isolation};
use logbus_state::produce::ProduceRules;
use logbus_state::replication::ThrottledReplicas;
use logbus_wire::batch::{BatchBuilder, BuilderOptions, RecordToWrite, TimestampType};
use logbus_wire::compression;

const ME: BrokerId = BrokerId(1);
const NOW: TimestampMs = TimestampMs(1_700_000_000_000);

fn open(root: &Path) -> Arc<Replicas> {
    let meta =
        MetaProperties { cluster_id: "c".to_owned(), node_id: ME, directory_id: Some(Uuid(1000)), other: Vec::new() };
    meta.write(root).unwrap();
    Replicas::new(ME, LogDirs::open_when_released(&[root.to_owned()], ME), None, true)
}

/// Opens two log directories, of which only those in `available` exist.
fn open_two(root: &Path, available: &[&str]) -> Arc<Replicas> {
    let paths = ["a", "b"].map(|name| root.join(name));
    for (path, id) in
        paths.iter().zip([1001, 1002]).filter(|(path, _)| available.iter().any(|name| path.ends_with(name)))
    {
        std::fs::create_dir_all(path).unwrap();
        let meta =
            MetaProperties { cluster_id: "c".to_owned(), node_id: ME, directory_id: Some(Uuid(id)), other: Vec::new() };
        meta.write(path).unwrap();
    }
    Replicas::new(ME, LogDirs::open_when_released(&paths, ME), None, true)
}

fn config() -> Arc<PartitionConfig> {
    Arc::new(PartitionConfig {
        log: Arc::new(LogConfig::default()),
        produce: ProduceRules {
            max_message_bytes: 1 << 20,
            segment_bytes: 1 << 30,
            compression: None,
            timestamp_type: TimestampType::CreateTime,
            timestamp_before_max_ms: i64::MAX,
            timestamp_after_max_ms: i64::MAX,
            compacted: false,
            decompressed_limit: compression::DEFAULT_DECOMPRESSED_LIMIT,
        },
        min_insync: 1,
        max_lag_ms: 30_000,
        leader_throttled: ThrottledReplicas::None,
        follower_throttled: ThrottledReplicas::None,
        deletes: true,
        compaction: None,
    })
}

fn place(replicas: &Replicas, topic_id: u128, epoch: i32) -> Arc<Partition> {
    place_in(replicas, topic_id, epoch, None).unwrap()
}

fn place_in(
    replicas: &Replicas,
    topic_id: u128,
    epoch: i32,
    directory: Option<Uuid>,
) -> Result<Arc<Partition>, ErrorCode> {
    place_as(replicas, topic_id, epoch, directory, false)
}

fn place_as(
    replicas: &Replicas,
    topic_id: u128,
    epoch: i32,
    directory: Option<Uuid>,
    is_given_up: bool,
) -> Result<Arc<Partition>, ErrorCode> {
    let assignment = Assignment {
        leader: ME,
        leader_epoch: LeaderEpoch(epoch),
        partition_epoch: epoch,
        replicas: SmallVec::from([ME]),
        isr: SmallVec::from([ME]),
    };
    let name = TopicPartition::new(TopicName::new("t").unwrap(), 0);
    replicas.place(Placement { name, topic_id: Uuid(topic_id), assignment, directory, is_given_up, config: config() });
    replicas.by_id(Uuid(topic_id), 0)
}

fn batch(bytes: usize) -> Bytes {
    let mut builder = BatchBuilder::new(BuilderOptions::default());
    let value = vec![b'x'; bytes];
    builder.append(&RecordToWrite { timestamp: NOW, value: Some(&value), ..RecordToWrite::default() });
    builder.build().unwrap().into()
}

fn read(partition: &Partition, offset: i64) -> Result<(bool, Offset), ErrorCode> {
    let request = ReadRequest {
        offset: Offset(offset),
        max_bytes: 1 << 20,
        at_least_one: true,
        isolation: Isolation::ReadUncommitted,
        current_epoch: LeaderEpoch::NONE,
        last_fetched_epoch: LeaderEpoch::NONE,
        leader_only: true,
        follower: None,
    };
    partition.read(&request).map(|result| (result.records.is_some(), result.high_watermark))
}

#[test]
fn a_partition_has_no_directory_before_its_first_record() {
    let root = tempfile::tempdir().unwrap();
    let replicas = open(root.path());
    let partition = place(&replicas, 1, 0);
    assert!(!partition.is_unopened() && !root.path().join("t-0").exists());
    assert_eq!(read(&partition, 0), Ok((false, Offset(0))));
    partition.append_internal(batch(10), NOW).unwrap();
    assert_eq!(read(&partition, 0), Ok((true, Offset(1))));
    assert_eq!(files::read_partition_metadata(&root.path().join("t-0")).unwrap(), Some(Uuid(1)));
    replicas.remove(Uuid(1), 0, true);
    assert!(!root.path().join("t-0").exists());
}

#[test]
fn queries_do_not_allocate_the_log_of_an_empty_partition() {
    let root = tempfile::tempdir().unwrap();
    let replicas = open(root.path());
    let partition = place(&replicas, 1, 0);
    place(&replicas, 1, 4);
    partition.configure(config());
    assert_eq!(read(&partition, 0), Ok((false, Offset(0))));
    assert_eq!(read(&partition, 1), Err(ErrorCode::OffsetOutOfRange));
    assert_eq!(partition.retain(NOW).unwrap(), []);
    partition.close_clean(NOW).unwrap();
    let inner = partition.lock();
    assert_eq!((inner.log.start_offset(), inner.log.recovery_point(), inner.log.size()), (Offset(0), Offset(0), 0));
    assert_eq!(inner.readable_end(Isolation::ReadCommitted), Offset(0));
    assert_eq!(inner.log.offset_of_max_timestamp().unwrap(), None);
    assert_eq!(inner.log.offset_for_timestamp(NOW).unwrap(), None);
    assert!(inner.log.made().is_none());

    // The allocated log gives the same results.
    let query = |log: &PartitionLog| {
        let ends = [-1, 0, 3, 4, 5].map(|epoch| log.end_offset_for_epoch(LeaderEpoch(epoch)));
        (log.epoch_at(Offset(0)), log.end_offset(), log.marked(), ends)
    };
    let before = query(&inner.log);
    assert_eq!(before.0, Some(LeaderEpoch(4)));
    assert_eq!(inner.log.leader_epochs(), [(LeaderEpoch(4), Offset(0))]);
    assert!(inner.log.made().is_some());
    assert_eq!(query(&inner.log), before);
}

#[test]
fn opens_an_existing_log_on_first_use() {
    let root = tempfile::tempdir().unwrap();
    let first = open(root.path());
    place(&first, 1, 0).append_internal(batch(10), NOW).unwrap();
    drop(first);

    let replicas = open(root.path());
    let partition = place(&replicas, 1, 3);
    assert!(partition.is_unopened());
    assert_eq!(partition.leader(), (ME, LeaderEpoch(3)), "applying metadata does not open the log");
    assert!(partition.is_unopened());
    assert_eq!(read(&partition, 0), Ok((true, Offset(1))));
    assert!(!partition.is_unopened());
    let inner = partition.lock();
    assert_eq!(inner.log.leader_epochs(), [(LeaderEpoch(0), Offset(0)), (LeaderEpoch(3), Offset(1))]);
    drop(inner);
    assert_eq!(partition.append_internal(batch(10), NOW).unwrap().base_offset, Offset(1));
}

#[test]
fn applies_metadata_while_a_log_is_being_opened() {
    use std::sync::mpsc::channel;
    use std::time::Duration;
    let root = tempfile::tempdir().unwrap();
    let first = open(root.path());
    place(&first, 1, 0).append_internal(batch(10), NOW).unwrap();
    drop(first);

    let (path, identity) = block_opening(root.path());
    let replicas = open(root.path());
    let partition = place(&replicas, 1, 3);
    let opener = {
        let partition = Arc::clone(&partition);
        std::thread::spawn(move || partition.check_online())
    };
    // Opening the FIFO for writing blocks until the log has started to open.
    let mut writer = std::fs::OpenOptions::new().write(true).open(&path).unwrap();
    let (done, wait) = channel();
    let shared = Arc::clone(&replicas);
    std::thread::spawn(move || done.send(place(&shared, 1, 4).leader()));
    assert_eq!(wait.recv_timeout(Duration::from_secs(60)), Ok((ME, LeaderEpoch(4))));
    assert!(partition.is_unopened());

    std::io::Write::write_all(&mut writer, &identity).unwrap();
    drop(writer);
    opener.join().unwrap().unwrap();
    assert_eq!(partition.lock().log.latest_epoch(), Some(LeaderEpoch(4)));
    assert_eq!(read(&partition, 0), Ok((true, Offset(1))));
}

#[test]
fn removal_during_an_open_blocks_only_the_successor() {
    use std::sync::mpsc::channel;
    use std::time::Duration;
    let root = tempfile::tempdir().unwrap();
    let first = open(root.path());
    place(&first, 1, 0).append_internal(batch(10), NOW).unwrap();
    drop(first);

    let (path, identity) = block_opening(root.path());
    let replicas = open(root.path());
    let partition = place(&replicas, 1, 3);
    let opener = std::thread::spawn(move || partition.check_online());
    let mut writer = std::fs::OpenOptions::new().write(true).open(&path).unwrap();
    std::fs::remove_file(&path).unwrap();
    std::fs::write(&path, &identity).unwrap();
    let (done, wait) = channel();
    let shared = Arc::clone(&replicas);
    std::thread::spawn(move || {
        shared.remove(Uuid(1), 0, true);
        done.send(())
    });
    assert_eq!(wait.recv_timeout(Duration::from_secs(60)), Ok(()));
    assert!(root.path().join("t-0").exists(), "the opening thread still uses the files");

    std::io::Write::write_all(&mut writer, &identity).unwrap();
    drop(writer);
    assert_eq!(opener.join().unwrap(), Err(ErrorCode::UnknownTopicOrPartition));
    let successor = place(&replicas, 2, 4);
    assert!(!successor.is_unopened() && !root.path().join("t-0").exists());
    assert_eq!(successor.append_internal(batch(10), NOW).unwrap().base_offset, Offset(0));
}

/// Replaces `partition.metadata` with a FIFO, so that opening the log blocks. Returns its path and the contents to
/// write to it.
fn block_opening(root: &Path) -> (PathBuf, Vec<u8>) {
    let path = root.join("t-0/partition.metadata");
    let identity = std::fs::read(&path).unwrap();
    std::fs::remove_file(&path).unwrap();
    let fifo = rustix::fs::FileType::Fifo;
    rustix::fs::mknodat(rustix::fs::CWD, &path, fifo, rustix::fs::Mode::RUSR | rustix::fs::Mode::WUSR, 0).unwrap();
    (path, identity)
}

#[test]
fn opens_unused_logs_in_the_background() {
    let root = tempfile::tempdir().unwrap();
    let first = open(root.path());
    place(&first, 1, 0).append_internal(batch(10), NOW).unwrap();
    drop(first);
    let replicas = open(root.path());
    let partition = place(&replicas, 1, 0);
    assert!(replicas.take_has_unopened() && !replicas.take_has_unopened());
    replicas.open_waiting(|| true, |_| ());
    assert!(partition.is_unopened(), "nothing is opened after a stop");
    replicas.open_waiting(|| false, |_| ());
    assert!(!partition.is_unopened());
}

#[test]
fn broken_log_does_not_take_its_directory_offline() {
    let root = tempfile::tempdir().unwrap();
    std::fs::create_dir(root.path().join("t-0")).unwrap();
    std::fs::write(root.path().join("t-0/partition.metadata"), "nonsense").unwrap();
    std::fs::write(root.path().join("t-0/00000000000000000000.log"), batch(10)).unwrap();
    let replicas = open(root.path());
    let partition = place(&replicas, 1, 0);
    assert_eq!(read(&partition, 0), Err(ErrorCode::NotLeaderOrFollower));
    assert_eq!(partition.append_internal(batch(10), NOW).unwrap_err(), ErrorCode::NotLeaderOrFollower);
    replicas.ensure_open(&partition);
    assert!(replicas.dirs().iter().all(|dir| !dir.is_offline()));
}

#[test]
fn produce_racing_with_deletion_keeps_the_directory_online() {
    let root = tempfile::tempdir().unwrap();
    let replicas = open(root.path());
    let found = place(&replicas, 1, 0);
    replicas.remove(Uuid(1), 0, true);
    assert_eq!(found.produce(batch(10), Acks::Leader, 9, NOW).unwrap_err().code, ErrorCode::UnknownTopicOrPartition);
    replicas.partition_failed(&found);
    assert!(replicas.dirs().iter().all(|dir| !dir.is_offline()));
    let other = place(&replicas, 2, 1);
    other.on_storage_error(&LogError::Io {
        action: "write to",
        path: root.path().into(),
        source: std::io::Error::other("lost"),
    });
    replicas.partition_failed(&other);
    assert!(replicas.dirs().iter().all(|dir| dir.is_offline()), "an I/O error does take it offline");
}

#[test]
fn replaying_a_deleted_topic_keeps_its_successors_files() {
    let root = tempfile::tempdir().unwrap();
    let first = open(root.path());
    place(&first, 2, 0).append_internal(batch(10), NOW).unwrap();
    let dir = first.dirs().iter().next().unwrap();
    let name = TopicPartition::new(TopicName::new("t").unwrap(), 0);
    dir.checkpoints().lock().log_starts.set(&name, Offset(1));
    dir.checkpoints().lock().write(CheckpointFile::LogStarts, dir.path()).unwrap();
    drop(first);

    let replicas = open(root.path());
    place(&replicas, 1, 0);
    replicas.remove(Uuid(1), 0, true);
    let partition = place(&replicas, 2, 0);
    // The earlier partition is still queued for opening.
    replicas.open_waiting(|| false, |_| panic!("nothing is broken"));
    assert_eq!(partition.lock().log.start_offset(), Offset(1));
    assert_eq!(partition.lock().log.end_offset(), Offset(1));
    assert!(root.path().join("t-0").exists());
    replicas.started();
    replicas.remove(Uuid(2), 0, true);
    let dir = replicas.dirs().iter().next().unwrap();
    assert_eq!(dir.checkpoints().lock().log_starts.get(&name), Offset::ZERO, "a deleted topic's entries are removed");
}

#[test]
fn late_maintenance_does_not_write_into_the_successors_directory() {
    let root = tempfile::tempdir().unwrap();
    let replicas = open(root.path());
    let late = place(&replicas, 1, 0);
    (0..3).for_each(|_| drop(late.append_internal(batch(10), NOW).unwrap()));
    replicas.remove(Uuid(1), 0, true);
    place(&replicas, 2, 1).append_internal(batch(10), NOW).unwrap();
    let files = || {
        let mut names: Vec<_> =
            std::fs::read_dir(root.path().join("t-0")).unwrap().map(|entry| entry.unwrap().file_name()).collect();
        names.sort();
        names
    };
    let before = files();
    assert!(late.mark().is_err() && late.rest(Some(Offset(3))).is_err());
    assert!(late.sync(NOW, Log::checkpoint_unsynced).is_err());
    assert!(late.retain(NOW).is_err());
    assert_eq!(files(), before);
}

#[test]
fn recreated_topic_replaces_the_earlier_one() {
    let root = tempfile::tempdir().unwrap();
    let replicas = open(root.path());
    let earlier = place(&replicas, 1, 0);
    let later = place(&replicas, 2, 0);
    assert!(earlier.is_gone() && !later.is_offline());
    assert!(replicas.by_id(Uuid(1), 0).is_err());
}

#[test]
fn directory_of_an_earlier_topic_becomes_a_stray_log() {
    let root = tempfile::tempdir().unwrap();
    let first = open(root.path());
    place(&first, 1, 0).append_internal(batch(10), NOW).unwrap();
    drop(first);
    let replicas = open(root.path());
    let partition = place(&replicas, 2, 0);
    assert_eq!(read(&partition, 0), Ok((false, Offset(0))));
    let names: Vec<_> = std::fs::read_dir(root.path()).unwrap().map(|e| e.unwrap().file_name()).collect();
    assert!(names.iter().any(|name| name.to_string_lossy().ends_with("-stray")), "{names:?}");
    assert!(!root.path().join("t-0").exists());
}

#[test]
fn reports_activity_once_and_requests_checkpoints() {
    let root = tempfile::tempdir().unwrap();
    let replicas = open(root.path());
    let partition = place(&replicas, 1, 0);
    assert_eq!(replicas.maintenance().take(), Due::default(), "an unused partition needs no maintenance");
    let mut tail = 0;
    while tail < MARK_EVERY {
        let batch = batch(1 << 20);
        tail += batch.len() as u64;
        partition.append_internal(batch, NOW).unwrap();
    }
    partition.append_internal(batch(10), NOW).unwrap();
    assert_eq!(replicas.maintenance().take(), Due { stirred: vec![partition.key()], unmarked: vec![partition.key()] });
    let marked = partition.mark().unwrap();
    assert_eq!(marked, partition.lock().log.end_offset());
    partition.append_internal(batch(10), NOW).unwrap();
    assert_eq!(replicas.maintenance().take(), Due::default());

    let end = partition.rest(None).unwrap();
    assert_eq!(end, Some(marked + 1), "a log that grew is not idle");
    assert_eq!(partition.rest(end).unwrap(), end, "an unsynced log is not idle");
    partition.lock().log.checkpoint(NOW).unwrap();
    assert_eq!(partition.rest(end).unwrap(), None);
    read(&partition, 0).unwrap();
    assert_eq!(
        replicas.maintenance().take().stirred,
        [partition.key()],
        "a read opens files that must be released again"
    );
}

#[test]
fn removes_deleted_directories_left_by_the_previous_run() {
    let root = tempfile::tempdir().unwrap();
    let first = open(root.path());
    place(&first, 1, 0).append_internal(batch(10), NOW).unwrap();
    first.remove(Uuid(1), 0, true);
    drop(first);
    let replicas = open(root.path());
    replicas.delete_pending_dirs(NOW, |_| true);
    let left = std::fs::read_dir(root.path()).unwrap().filter(|e| e.as_ref().unwrap().path().is_dir()).count();
    assert_eq!(left, 0);
}

#[test]
fn replica_in_a_missing_directory_is_not_recreated_elsewhere() {
    let root = tempfile::tempdir().unwrap();
    let a = Uuid(1001);
    let b = Uuid(1002);
    let both = open_two(root.path(), &["a", "b"]);
    assert!(both.dirs().all_online());
    place_in(&both, 1, 0, Some(b)).unwrap().append_internal(batch(10), NOW).unwrap();
    drop(both);

    std::fs::rename(root.path().join("b"), root.path().join("away")).unwrap();
    let one = open_two(root.path(), &["a"]);
    assert_eq!((one.dirs().left_out(), one.dirs().all_online()), (&[root.path().join("b")][..], false));
    for directory in [b, DirectoryId::LOST, DirectoryId::MIGRATING] {
        assert!(place_in(&one, 1, 1, Some(directory)).is_err(), "{directory}");
    }
    assert!(place_in(&one, 2, 0, Some(a)).is_ok(), "an empty partition has no files but is assigned a log directory");
    one.remove(Uuid(2), 0, true);
    assert!(place_in(&one, 3, 0, Some(DirectoryId::UNASSIGNED)).is_ok());
    drop(one);

    std::fs::rename(root.path().join("away"), root.path().join("b")).unwrap();
    let both = open_two(root.path(), &["a", "b"]);
    assert_eq!(read(&place_in(&both, 1, 2, Some(b)).unwrap(), 0), Ok((true, Offset(1))));
}

#[test]
fn recreates_a_replica_from_a_failed_directory_once_declared_lost() {
    // With more than one directory left, the controller leaves the choice to the broker.
    for named in [Uuid(1001), DirectoryId::UNASSIGNED] {
        let root = tempfile::tempdir().unwrap();
        let both = open_two(root.path(), &["a", "b"]);
        let lost = place_in(&both, 1, 0, Some(Uuid(1002))).unwrap();
        lost.append_internal(batch(10), NOW).unwrap();
        lost.go_offline();
        both.partition_failed(&lost);
        let moved_by_the_controller = place_in(&both, 1, 1, Some(named)).unwrap();
        assert_eq!(moved_by_the_controller.check_online(), Err(ErrorCode::KafkaStorageError));
        let recreated = place_as(&both, 1, 2, Some(named), true).unwrap();
        recreated.append_internal(batch(10), NOW).unwrap();
        let seen = (read(&recreated, 1), lost.is_gone());
        assert_eq!(seen, (Ok((true, Offset(2))), true), "offsets do not go backwards when records are lost");
        let again = place_as(&both, 1, 3, Some(named), true).unwrap();
        assert!(Arc::ptr_eq(&recreated, &again), "the replica is recreated only once");
    }
}

#[test]
fn stale_log_from_a_move_does_not_replace_a_missing_log() {
    let root = tempfile::tempdir().unwrap();
    let both = open_two(root.path(), &["a", "b"]);
    place_in(&both, 1, 0, Some(Uuid(1001))).unwrap().append_internal(batch(10), NOW).unwrap();
    drop(both);
    std::fs::remove_dir_all(root.path().join("b")).unwrap();
    let one = open_two(root.path(), &["a"]);
    assert!(place_in(&one, 1, 1, Some(Uuid(1002))).is_err());
}

#[test]
fn clean_shutdown_requires_all_directories() {
    let root = tempfile::tempdir().unwrap();
    let stopped = |epochs: &[(&str, i64)]| {
        for (dir, epoch) in epochs {
            files::write_clean_shutdown(&root.path().join(dir), *epoch).unwrap();
        }
    };
    drop(open_two(root.path(), &["a", "b"]));
    stopped(&[("a", 5), ("b", 5)]);
    assert_eq!(open_two(root.path(), &["a", "b"]).dirs().clean_epoch(), 5);
    stopped(&[("a", 6), ("b", 5)]);
    assert_eq!(open_two(root.path(), &["a", "b"]).dirs().clean_epoch(), -1);
    stopped(&[("a", 7), ("b", 7)]);
    std::fs::rename(root.path().join("b"), root.path().join("away")).unwrap();
    assert_eq!(open_two(root.path(), &["a"]).dirs().clean_epoch(), -1);
}

mod synced;
