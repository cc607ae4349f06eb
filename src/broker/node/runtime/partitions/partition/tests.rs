//! Tests appends that must be durable before they are acknowledged: what producers and readers see before, during and
//! after a sync.

use std::path::Path;

use bytes::Bytes;
use tokio::sync::oneshot::error::TryRecvError;

use super::*;
use crate::runtime::partitions::waiters::FetchWaiter;
use logbus_log::LogConfig;
use logbus_model::{ProducerEpoch, ProducerId, Sequence, TopicName};
use logbus_state::partition::{Acks, FollowerFetch, Isolation, LogEnds};
use logbus_state::produce::ProduceRules;
use logbus_state::replication::ThrottledReplicas;
use logbus_wire::batch::{BatchBuilder, BuilderOptions, RecordToWrite, TimestampType};

mod combining;
mod leading;
mod rounds;

const NOW: TimestampMs = TimestampMs(1_700_000_000_000);
const ME: BrokerId = BrokerId(1);
const FROM_THE_START: ReadRequest = ReadRequest {
    offset: Offset(0),
    max_bytes: 1000,
    at_least_one: true,
    isolation: Isolation::ReadUncommitted,
    current_epoch: LeaderEpoch::NONE,
    last_fetched_epoch: LeaderEpoch::NONE,
    leader_only: true,
    follower: None,
};

struct Fixture {
    _root: tempfile::TempDir,
    partition: Arc<Partition>,
}

/// Creates a partition whose flusher has no threads, so that only the test syncs it.
fn fixture(flush_messages: u64, isr: &[i32]) -> Fixture {
    fixture_in(tempfile::tempdir().unwrap(), LogPresence::New, flush_messages, isr)
}

fn fixture_in(root: tempfile::TempDir, presence: LogPresence, flush_messages: u64, isr: &[i32]) -> Fixture {
    let home = home_in(root.path(), 0);
    Fixture { _root: root, partition: partition_in(home, 0, presence, flush_messages, isr) }
}

fn home_in(log_dir: &Path, flusher_threads: usize) -> Arc<LogDirContext> {
    Arc::new(LogDirContext {
        log_dir: log_dir.into(),
        flusher: Arc::new(Flusher::new(log_dir, flusher_threads)),
        room: Arc::default(),
        syncs: Arc::default(),
        topic_ids: Default::default(),
    })
}

fn partition_in(
    home: Arc<LogDirContext>,
    index: i32,
    presence: LogPresence,
    flush_messages: u64,
    isr: &[i32],
) -> Arc<Partition> {
    let name = TopicPartition::new(TopicName::new("t").unwrap(), index);
    let log_config = Arc::new(LogConfig { flush_messages: Some(flush_messages), ..LogConfig::default() });
    let isr: logbus_state::metadata::Replicas = isr.iter().map(|&id| BrokerId(id)).collect();
    let assignment =
        Assignment { leader: ME, leader_epoch: LeaderEpoch(3), partition_epoch: 1, replicas: isr.clone(), isr };
    let config = Arc::new(PartitionConfig {
        log: log_config,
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
    });
    let state = PartitionState::new(ME, assignment, Offset::ZERO);
    let background = Background { maintenance: Arc::default(), page_cache: None, proposals: Arc::default() };
    Arc::new(Partition::new(name, Uuid(1), presence, state, config, home, Arc::new(background)))
}

fn batch(sequence: Option<i32>) -> Bytes {
    let mut options = BuilderOptions::default();
    if let Some(sequence) = sequence {
        options.producer_id = ProducerId(7);
        options.producer_epoch = ProducerEpoch(0);
        options.base_sequence = Sequence(sequence);
    }
    let mut builder = BatchBuilder::new(options);
    builder.append(&RecordToWrite { timestamp: NOW, value: Some(b"v"), ..RecordToWrite::default() });
    builder.build().unwrap().into()
}

impl Fixture {
    /// Reopens the partition, as after a clean shutdown and a restart.
    fn restart(self) -> Fixture {
        let high_watermark = self.partition.lock().log.end_offset();
        self.partition.close_clean(NOW).unwrap();
        let spec = RecoverySpec { clean_shutdown: true, ..RecoverySpec::default() };
        fixture_in(self._root, LogPresence::OnDisk(Unopened { spec, high_watermark }), 1000, &[1])
    }

    fn produce(&self, acks: Acks) -> Result<Appended, ErrorCode> {
        self.send(batch(None), acks)
    }

    fn send(&self, batch: Bytes, acks: Acks) -> Result<Appended, ErrorCode> {
        match self.partition.produce(batch, acks, 9, NOW) {
            Ok(Produced::Now(appended)) => Ok(appended),
            Ok(Produced::Soon(_)) => panic!("no other task is appending"),
            Err(refusal) => Err(refusal.code),
        }
    }

    fn sync(&self) {
        self.partition.sync(NOW, |_| Ok(())).unwrap();
    }

    /// Runs a sync that fails, and handles the error as the flusher does.
    fn fail_to_sync(&self) {
        let lost = || LogError::Io { action: "sync", path: "t-0".into(), source: std::io::Error::other("lost") };
        let error = self.partition.sync_with(NOW, |_| Ok(()), |_| Err(lost())).unwrap_err();
        self.partition.on_storage_error(&error);
    }

    fn visible(&self) -> i64 {
        self.partition.lock().readable_end(Isolation::ReadUncommitted).get()
    }
}

fn state(wait: &mut Option<Settled>) -> Result<Result<(), ErrorCode>, TryRecvError> {
    wait.as_mut().expect("the append waits").try_recv()
}

#[test]
fn append_is_acknowledged_and_visible_once_durable() {
    let t = fixture(1, &[1]);
    let mut one = t.produce(Acks::Leader).unwrap();
    let mut all = t.produce(Acks::All).unwrap();
    assert_eq!((one.base_offset, all.base_offset), (Offset(0), Offset(1)), "offsets are assigned immediately");
    assert!(one.commit.is_none(), "acks=1 does not wait for other replicas");
    assert_eq!(state(&mut one.durable), Err(TryRecvError::Empty));
    assert_eq!(state(&mut all.commit), Err(TryRecvError::Empty));
    assert_eq!(t.visible(), 0);
    t.sync();
    assert_eq!(state(&mut one.durable), Ok(Ok(())));
    assert_eq!(state(&mut all.commit), Ok(Ok(())));
    assert_eq!(t.visible(), 2);
    assert_eq!(t.partition.lock().log.recovery_point(), Offset(2));
}

#[test]
fn appends_that_arrive_during_a_sync_wait_for_the_next() {
    let t = fixture(1, &[1]);
    let mut before = t.produce(Acks::Leader).unwrap();
    let mut during = None;
    let synced = t.partition.sync_with(
        NOW,
        |_| Ok(()),
        |ticket| {
            // The lock is not held during the sync.
            during = t.produce(Acks::Leader).unwrap().durable;
            ticket.sync()
        },
    );
    synced.unwrap();
    assert_eq!(state(&mut before.durable), Ok(Ok(())));
    assert_eq!(state(&mut during), Err(TryRecvError::Empty));
    assert_eq!(t.visible(), 1);
    assert_eq!(t.partition.home.load().flusher.waiting(), 2, "submitted once for each append");
    t.sync();
    assert_eq!(state(&mut during), Ok(Ok(())));
    assert_eq!(t.visible(), 2);
}

#[test]
fn failed_sync_fails_all_waiters_and_later_retries() {
    let t = fixture(1, &[1]);
    let record = batch(Some(0));
    let mut one = t.send(record.clone(), Acks::Leader).unwrap();
    let mut all = t.produce(Acks::All).unwrap();
    t.fail_to_sync();
    let error = Ok(Err(ErrorCode::KafkaStorageError));
    assert_eq!((state(&mut one.durable), state(&mut all.commit)), (error.clone(), error));
    assert!(t.partition.is_offline());
    assert_eq!(t.send(record, Acks::Leader).unwrap_err(), ErrorCode::KafkaStorageError, "the producer's retry fails");
    assert!(t.partition.sync(NOW, |_| Ok(())).is_err(), "a second sync must not succeed");
    assert_eq!(t.visible(), 0);
    assert_eq!(t.partition.read(&FROM_THE_START).unwrap_err(), ErrorCode::KafkaStorageError);
}

#[test]
fn idempotent_retry_waits_for_the_same_sync() {
    let t = fixture(1, &[1]);
    let record = batch(Some(0));
    t.send(record.clone(), Acks::Leader).unwrap();
    let mut again = t.send(record.clone(), Acks::Leader).unwrap();
    assert_eq!(again.base_offset, Offset(0));
    assert_eq!(state(&mut again.durable), Err(TryRecvError::Empty));
    t.sync();
    assert_eq!(state(&mut again.durable), Ok(Ok(())));
    assert!(t.send(record, Acks::Leader).unwrap().durable.is_none(), "already durable");
}

#[test]
fn acks_all_waits_for_the_followers_as_well() {
    let t = fixture(1, &[1, 2]);
    let mut all = t.produce(Acks::All).unwrap();
    t.sync();
    assert_eq!(state(&mut all.commit), Err(TryRecvError::Empty));
    assert_eq!(t.visible(), 0);
}

#[test]
fn acks_0_does_not_wait_but_readers_do() {
    let t = fixture(1, &[1]);
    let none = t.produce(Acks::None).unwrap();
    assert!(none.durable.is_none() && none.commit.is_none());
    assert_eq!(t.visible(), 0);
    t.sync();
    assert_eq!(t.visible(), 1);
}

#[test]
fn internal_append_is_committed_once_durable() {
    let t = fixture(1, &[1]);
    let mut written = t.partition.append_internal(batch(None), NOW).unwrap();
    assert_eq!(state(&mut written.commit), Err(TryRecvError::Empty));
    t.sync();
    assert_eq!(state(&mut written.commit), Ok(Ok(())));
}

#[test]
fn an_idle_partition_with_uncommitted_records_reports_its_next_append() {
    let t = fixture(1000, &[1, 2]);
    t.partition.append_internal(batch(None), NOW).unwrap();
    assert!(!t.partition.settle(), "the follower lacks the record");
    t.partition.lock().log.checkpoint(NOW).unwrap();
    assert_eq!(t.partition.rest(Some(Offset(1))).unwrap(), None);
    t.partition.settle();
    t.partition.background.maintenance.take();
    t.partition.append_internal(batch(None), NOW).unwrap();
    assert_eq!(t.partition.background.maintenance.take().stirred, [t.partition.key()]);
}

#[test]
fn lowering_min_insync_replicas_commits_the_records_that_waited_for_replicas() {
    let t = fixture(1000, &[1, 2]);
    let set_min_isr = |min_insync| {
        t.partition
            .configure(Arc::new(PartitionConfig { min_insync, ..PartitionConfig::clone(&t.partition.config()) }));
    };
    set_min_isr(2);
    let mut written = t.partition.append_internal(batch(None), NOW).unwrap();
    let assignment = t.partition.lock().state.assignment().clone();
    t.partition.assign(Assignment { isr: [ME].into_iter().collect(), partition_epoch: 2, ..assignment }).unwrap();
    assert_eq!((state(&mut written.commit), t.visible()), (Err(TryRecvError::Empty), 0));
    set_min_isr(1);
    assert_eq!((state(&mut written.commit), t.visible()), (Ok(Ok(())), 1));
}

#[test]
fn with_flush_messages_of_three_the_third_message_waits() {
    let t = fixture(3, &[1]);
    assert!(t.produce(Acks::Leader).unwrap().durable.is_none());
    assert!(t.produce(Acks::Leader).unwrap().durable.is_none());
    assert_eq!(t.visible(), 2);
    let mut third = t.produce(Acks::Leader).unwrap();
    assert_eq!(state(&mut third.durable), Err(TryRecvError::Empty));
    assert_eq!(t.visible(), 2);
    t.sync();
    assert_eq!(state(&mut third.durable), Ok(Ok(())));
    assert_eq!(t.visible(), 3);
}

#[test]
fn recovery_syncs_an_append_whose_sync_a_kill_has_prevented() {
    let t = fixture(1, &[1]);
    t.produce(Acks::Leader).unwrap();
    assert_eq!(t.partition.lock().log.recovery_point(), Offset(0));

    let killed = Unopened { spec: RecoverySpec::default(), high_watermark: Offset(0) };
    let t = fixture_in(t._root, LogPresence::OnDisk(killed), 1, &[1]);
    assert_eq!(t.visible(), 1);
    assert_eq!(t.partition.lock().log.recovery_point(), Offset(1));
}

#[test]
fn clean_close_completes_waiters() {
    let t = fixture(1, &[1]);
    let mut waiting = t.produce(Acks::Leader).unwrap();
    t.partition.close_clean(NOW).unwrap();
    assert_eq!(state(&mut waiting.durable), Ok(Ok(())));
}

#[test]
fn deleting_the_partition_fails_waiters() {
    let t = fixture(1, &[1]);
    let mut waiting = t.produce(Acks::Leader).unwrap();
    t.partition.go_offline_with(ErrorCode::UnknownTopicOrPartition);
    assert_eq!(state(&mut waiting.durable), Ok(Err(ErrorCode::UnknownTopicOrPartition)));
    assert_eq!(t.produce(Acks::Leader).unwrap_err(), ErrorCode::UnknownTopicOrPartition);
    assert_eq!(t.partition.read(&FROM_THE_START).unwrap_err(), ErrorCode::UnknownTopicOrPartition);
}

#[test]
fn rereads_a_range_that_is_truncated_during_validation() {
    let t = fixture(1000, &[1]);
    (0..2).for_each(|_| drop(t.produce(Acks::Leader).unwrap()));
    let t = t.restart();
    let (response, _) = t.partition.read_unchecked(&FROM_THE_START, true).unwrap();
    let slice = response.records.unwrap();
    assert!(slice.is_unchecked());
    t.partition.lock().log.truncate_to(Offset(1), NOW).unwrap();
    assert!(t.partition.verify_range(&slice).unwrap().is_none());
    assert!(!t.partition.is_offline(), "the disk did not fail");
    let left = t.partition.read(&FROM_THE_START).unwrap().records.unwrap();
    assert_eq!(left.len, slice.len / 2);
}

/// Changes the last byte of the partition's segment, and returns the segment's size.
fn damage_last_batch(t: &Fixture) -> usize {
    let segment = t.partition.log_dir().join("t-0/00000000000000000000.log");
    let mut bytes = std::fs::read(&segment).unwrap();
    *bytes.last_mut().unwrap() ^= 1;
    std::fs::write(&segment, &bytes).unwrap();
    bytes.len()
}

#[test]
fn a_batch_that_changes_after_it_was_written_and_read_is_not_served() {
    for (isr, isolation, code) in [
        (&[1][..], Isolation::ReadUncommitted, ErrorCode::CorruptMessage),
        (&[1, 2], Isolation::Replica, ErrorCode::NotLeaderOrFollower),
    ] {
        let t = fixture(1000, isr);
        (0..2).for_each(|_| drop(t.produce(Acks::Leader).unwrap()));
        let fetch = |offset: i64| {
            let request = ReadRequest { offset: Offset(offset), isolation, ..FROM_THE_START };
            t.partition.read(&request).map(|result| result.records.unwrap().len)
        };
        let intact = fetch(0).unwrap();

        assert_eq!(damage_last_batch(&t), intact);
        assert_eq!(fetch(0), Ok(intact / 2), "the intact batch is still served");
        assert_eq!(fetch(1), Err(code));
        assert!(t.partition.has_damage());
    }
}

#[test]
fn a_large_range_is_left_to_its_sender_until_the_log_is_known_to_be_corrupt() {
    let t = fixture(10_000, &[1]);
    (0..1000).for_each(|_| drop(t.produce(Acks::Leader).unwrap()));
    let size = damage_last_batch(&t);
    let read = || t.partition.read(&ReadRequest { max_bytes: size, ..FROM_THE_START }).unwrap().records.unwrap();

    let all = read();
    assert_eq!((all.len, all.is_unchecked()), (size, true));
    let (valid, rest) = all.split(all.verify(Path::new("")).unwrap());
    assert_eq!(t.partition.verify_range(&rest.unwrap()).unwrap_err(), ErrorCode::CorruptMessage);

    let again = read();
    assert_eq!((again.len, again.is_unchecked()), (valid.len, false));
}

#[test]
fn corrupt_transaction_index_is_not_a_disk_failure() {
    let t = fixture(1000, &[1]);
    t.produce(Acks::Leader).unwrap();
    std::fs::write(t.partition.log_dir().join("t-0/00000000000000000000.txnindex"), "torn").unwrap();
    let t = t.restart();
    let committed = ReadRequest { isolation: Isolation::ReadCommitted, ..FROM_THE_START };
    assert_eq!(t.partition.read(&committed).unwrap_err(), ErrorCode::CorruptMessage);
    assert!(t.partition.read(&FROM_THE_START).unwrap().records.is_some());
}

#[test]
fn an_idle_partition_takes_few_bytes() {
    // 100,000 partitions must fit into 200 MB in total. State that only some partitions need belongs behind a pointer.
    assert!(size_of::<Partition>() <= 368, "{} bytes", size_of::<Partition>());
    let image = size_of::<logbus_state::metadata::PartitionImage>();
    assert!(image <= 112, "{image} bytes");
}

#[test]
fn coordinators_write_to_a_full_disk_until_its_reserve_is_low() {
    let t = fixture(1000, &[1]);
    let home = t.partition.home.load_full();
    home.room.mark_full(&home.log_dir);
    t.partition.append_internal(batch(None), NOW).unwrap();

    home.room.set_reserve_low(true);
    assert_eq!(t.partition.append_internal(batch(None), NOW).unwrap_err(), ErrorCode::KafkaStorageError);
}

#[test]
fn batch_after_a_rejected_batch_gets_the_same_error() {
    let t = fixture(1000, &[1]);
    let send = |sequence| t.send(batch(Some(sequence)), Acks::Leader).map(|appended| appended.base_offset);
    let home = t.partition.home.load_full();
    assert_eq!(send(0), Ok(Offset(0)));
    home.room.mark_full(&home.log_dir);
    assert_eq!(send(1), Err(ErrorCode::KafkaStorageError));
    home.room.mark_available(&home.log_dir);
    assert_eq!(send(2), Err(ErrorCode::KafkaStorageError), "not a sequence gap: the previous batch will be retried");
    assert_eq!((send(1), send(2)), (Ok(Offset(1)), Ok(Offset(2))));
    assert_eq!(send(4), Err(ErrorCode::OutOfOrderSequenceNumber));
}

/// On OUT_OF_ORDER_SEQUENCE_NUMBER, librdkafka bumps its epoch and writes the first batch a second time.
#[test]
fn new_leader_reports_no_sequence_gap_while_rejected_batches_are_retried() {
    let t = fixture(1000, &[1]);
    let send = |sequence| t.send(batch(Some(sequence)), Acks::All).map(|appended| appended.base_offset.get());
    let elect = |leader, epoch| {
        let before = t.partition.lock().state.assignment().clone();
        let now = Assignment { leader, leader_epoch: LeaderEpoch(epoch), partition_epoch: epoch, ..before };
        t.partition.assign(now).unwrap();
    };
    let not_now = Err(ErrorCode::NotLeaderOrFollower);
    assert_eq!(send(0), Ok(0));
    elect(BrokerId(2), 4);
    // The client got no response for the first batch, and learns of the next election before this replica does.
    assert_eq!([send(0), send(1)], [not_now; 2]);
    elect(ME, 5);
    assert_eq!(send(2), not_now);
    assert_eq!([send(0), send(3)], [Ok(0), not_now]);
    assert_eq!([send(1), send(4)], [Ok(1), not_now]);
    assert_eq!([send(2), send(3), send(4)], [Ok(2), Ok(3), Ok(4)]);
    assert_eq!(send(6), Err(ErrorCode::OutOfOrderSequenceNumber), "this is a real gap");
}
