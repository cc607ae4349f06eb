//! Tests replication between partitions on real files, without a network.

mod network;

use std::sync::Arc;

use bytes::Bytes;

use super::*;
use crate::runtime::partitions::partition::flusher::Flusher;
use crate::runtime::partitions::partition::{
    Background, FollowerOutcome, FollowerRead, LeaderResponse, LogDirContext, LogPresence, Partition, PartitionConfig,
    Produced, ReadRequest,
};
use logbus_log::LogConfig;
use logbus_model::{ErrorCode, Offset, TimestampMs, TopicName, TopicPartition, Uuid};
use logbus_state::metadata::Replicas as Ids;
use logbus_state::partition::{
    Acks, AlterOutcome, Altered, Assignment, Isolation, IsrProposal, PartitionState, ReplicaEligibility,
};
use logbus_state::produce::ProduceRules;
use logbus_state::replication::{FetchOutcome, FollowerState, ThrottledReplicas, Want};
use logbus_wire::batch::{BatchBuilder, BuilderOptions, RecordToWrite, TimestampType};

const NOW: TimestampMs = TimestampMs(1_700_000_000_000);
const BACKOFF: i64 = 1_000;
const UP: ReplicaEligibility = ReplicaEligibility { epoch: Some(5), active: true, demoted: false };

/// One broker's replica of the partition.
struct Node {
    _root: tempfile::TempDir,
    me: BrokerId,
    partition: Arc<Partition>,
    proposals: Arc<IsrProposals>,
    state: Option<FollowerState>,
}

fn ids(list: &[i32]) -> Ids {
    list.iter().map(|id| BrokerId(*id)).collect()
}

fn assignment(leader: i32, epoch: i32, version: i32, isr: &[i32]) -> Assignment {
    Assignment {
        leader: BrokerId(leader),
        leader_epoch: LeaderEpoch(epoch),
        partition_epoch: version,
        replicas: ids(&[1, 2]),
        isr: ids(isr),
    }
}

fn config(min_insync: usize, flush_messages: Option<u64>) -> PartitionConfig {
    PartitionConfig {
        log: Arc::new(LogConfig { flush_messages, ..LogConfig::default() }),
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
        min_insync,
        max_lag_ms: 30_000,
        leader_throttled: ThrottledReplicas::None,
        follower_throttled: ThrottledReplicas::None,
        deletes: true,
        compaction: None,
    }
}

impl Node {
    fn new(me: i32, first: Assignment, config: PartitionConfig) -> Node {
        let root = tempfile::tempdir().unwrap();
        let proposals = Arc::<IsrProposals>::default();
        let flusher = Arc::new(Flusher::new(root.path(), 0));
        let home = Arc::new(LogDirContext {
            log_dir: root.path().into(),
            flusher,
            room: Arc::default(),
            syncs: Arc::default(),
            topic_ids: Default::default(),
        });
        let background =
            Background { maintenance: Arc::default(), page_cache: None, proposals: Arc::clone(&proposals) };
        let name = TopicPartition::new(TopicName::new("t").unwrap(), 0);
        let state = PartitionState::new(BrokerId(me), first, Offset::ZERO);
        let presence = LogPresence::New;
        let partition = Partition::new(name, Uuid(7), presence, state, Arc::new(config), home, Arc::new(background));
        Node { _root: root, me: BrokerId(me), partition: Arc::new(partition), proposals, state: None }
    }

    fn assign(&mut self, assignment: Assignment) {
        let epoch = assignment.leader_epoch;
        self.partition.assign(assignment).unwrap();
        self.state = self.partition.follow(epoch).ok();
    }

    fn produce(
        &self,
        value: &[u8],
        acks: Acks,
    ) -> Result<Option<crate::runtime::partitions::waiters::Settled>, ErrorCode> {
        match self.partition.produce(batch(value), acks, 9, NOW) {
            Ok(Produced::Now(appended)) => Ok(appended.commit),
            Ok(Produced::Soon(_)) => panic!("no other task is appending"),
            Err(refusal) => Err(refusal.code),
        }
    }

    /// Fetches once from `leader`, as the fetcher and the leader's API do.
    fn fetch(&mut self, leader: &Node) -> FollowerOutcome {
        let state = self.state.as_mut().expect("the node is a follower");
        match state.wants(NOW) {
            Some(Want::Records(position)) => {
                let follower = FollowerRead {
                    id: self.me,
                    broker_epoch: 5,
                    synced_offset: None,
                    log_start: self.partition.log_start(),
                    standing: UP,
                    now: NOW,
                };
                let read = leader.partition.read(&ReadRequest {
                    offset: position.offset,
                    max_bytes: 1 << 20,
                    at_least_one: true,
                    isolation: Isolation::Replica,
                    current_epoch: position.leader_epoch,
                    last_fetched_epoch: position.last_epoch,
                    leader_only: true,
                    follower: Some(follower),
                });
                let response = match read {
                    Ok(read) => {
                        let mut records = vec![0; read.records.as_ref().map_or(0, |slice| slice.len)];
                        read.records.inspect(|slice| slice.read_exact_at(&mut records, 0).unwrap());
                        LeaderResponse {
                            outcome: FetchOutcome { error: ErrorCode::None, diverging: read.diverging },
                            high_watermark: read.high_watermark,
                            log_start: read.log_start,
                            records: records.into(),
                        }
                    }
                    Err(error) => LeaderResponse {
                        outcome: FetchOutcome { error, diverging: None },
                        high_watermark: Offset::NONE,
                        log_start: Offset::NONE,
                        records: Bytes::new(),
                    },
                };
                self.partition.apply_fetch_response(state, &position, &response, NOW, BACKOFF)
            }
            Some(Want::LeaderEnd(epoch)) => {
                let end = leader.ends().0;
                self.partition.apply_offset_response(state, epoch, Ok(Offset(end)), NOW, BACKOFF)
            }
            Some(Want::LeaderStart(epoch)) => {
                let start = leader.partition.log_start();
                self.partition.apply_offset_response(state, epoch, Ok(start), NOW, BACKOFF)
            }
            None => panic!("the follower has nothing to fetch"),
        }
    }

    /// Returns the log end offset and the high watermark.
    fn ends(&self) -> (i64, i64) {
        let inner = self.partition.lock();
        (inner.log.end_offset().get(), inner.state.high_watermark().get())
    }

    fn bytes(&self) -> Vec<u8> {
        let inner = self.partition.lock();
        let slice = inner.log.read(inner.log.start_offset(), 1 << 20, inner.log.end_offset(), true).unwrap();
        let mut bytes = vec![0; slice.as_ref().map_or(0, |slice| slice.len)];
        slice.inspect(|slice| slice.read_exact_at(&mut bytes, 0).unwrap());
        bytes
    }

    fn proposal(&self) -> Option<IsrProposal> {
        self.proposals.take().into_iter().next().map(|(_, proposal)| proposal)
    }
}

fn batch(value: &[u8]) -> Bytes {
    let mut builder = BatchBuilder::new(BuilderOptions::default());
    builder.append(&RecordToWrite { timestamp: NOW, value: Some(value), ..RecordToWrite::default() });
    builder.build().unwrap().into()
}

/// Returns broker 1 as the leader and broker 2 as its follower.
fn pair(isr: &[i32], min_insync: usize) -> (Node, Node) {
    let first = assignment(1, 0, 0, isr);
    let leader = Node::new(1, first.clone(), config(min_insync, None));
    let mut follower = Node::new(2, first.clone(), config(min_insync, None));
    follower.assign(first);
    (leader, follower)
}

fn settled(wait: &mut Option<crate::runtime::partitions::waiters::Settled>) -> Option<Result<(), ErrorCode>> {
    wait.as_mut().expect("the append is waiting").try_recv().ok()
}

#[test]
fn a_follower_gets_the_leaders_bytes_and_acks_all_waits_for_it() {
    let (leader, mut follower) = pair(&[1, 2], 2);
    let mut one = leader.produce(b"a", Acks::All).unwrap();
    assert_eq!(follower.fetch(&leader), FollowerOutcome::Appended(leader.bytes().len() as u64));
    assert_eq!(settled(&mut one), None, "the leader has not seen the follower's new offset yet");
    assert_eq!((leader.ends(), follower.ends()), ((1, 0), (1, 0)));
    assert_eq!(follower.fetch(&leader), FollowerOutcome::Appended(0));
    assert_eq!(settled(&mut one), Some(Ok(())));
    assert_eq!((leader.ends(), follower.ends()), ((1, 1), (1, 1)), "the same response carries the high watermark");
    assert_eq!(leader.bytes(), follower.bytes());
}

#[test]
fn caught_up_follower_joins_the_isr_and_satisfies_min_isr() {
    let (leader, mut follower) = pair(&[1], 2);
    assert_eq!(leader.produce(b"a", Acks::All).unwrap_err(), ErrorCode::NotEnoughReplicas);
    assert!(leader.produce(b"a", Acks::Leader).unwrap().is_none());
    assert_eq!(leader.ends(), (1, 0), "the ISR is below min.insync.replicas");
    follower.fetch(&leader);
    let sent = leader.proposal().expect("the follower has reached the high watermark, which is 0");
    follower.fetch(&leader);
    assert_eq!(leader.proposal(), None);
    let outcome = AlterOutcome::Accepted { leader_epoch: LeaderEpoch(0), partition_epoch: 1, isr: ids(&[1, 2]) };
    assert_eq!(leader.partition.altered(&sent, &outcome, NOW), Altered::Committed);
    assert_eq!(leader.ends(), (1, 1));
    assert!(leader.produce(b"b", Acks::All).is_ok());
}

#[test]
fn former_leader_truncates_uncommitted_records() {
    let (mut old, mut new) = pair(&[1, 2], 1);
    old.produce(b"both", Acks::All).unwrap();
    new.fetch(&old);
    new.fetch(&old);
    let mut lost = old.produce(b"only here", Acks::All).unwrap();
    new.assign(assignment(2, 1, 1, &[2]));
    new.produce(b"there", Acks::Leader).unwrap();
    assert_eq!(new.ends(), (2, 2));
    old.assign(assignment(2, 1, 1, &[2]));
    assert_eq!(settled(&mut lost), Some(Err(ErrorCode::NotLeaderOrFollower)));
    assert_eq!(old.ends(), (2, 1), "nothing is truncated before the new leader reports the divergence");
    assert_eq!(old.fetch(&new), FollowerOutcome::Cut);
    assert_eq!(old.ends(), (1, 1));
    old.fetch(&new);
    assert_eq!((old.ends(), old.bytes()), (new.ends(), new.bytes()));
}

#[test]
fn corruption_during_truncation_breaks_only_that_log_until_reopened() {
    use std::os::unix::fs::FileExt;
    let (mut old, mut new) = pair(&[1, 2], 1);
    for value in [b"a", b"b"] {
        old.produce(value, Acks::Leader).unwrap();
    }
    new.fetch(&old);
    new.fetch(&old);
    old.produce(b"only here", Acks::Leader).unwrap();
    // Corrupt the length of the second batch.
    let path = old.partition.log_dir().join("t-0/00000000000000000000.log");
    let log = std::fs::OpenOptions::new().write(true).open(path).unwrap();
    log.write_all_at(&[0x7f], batch(b"a").len() as u64 + 8).unwrap();
    new.assign(assignment(2, 1, 1, &[2]));
    new.produce(b"there", Acks::Leader).unwrap();
    old.assign(assignment(2, 1, 1, &[2]));
    assert_eq!(old.fetch(&new), FollowerOutcome::Broken);
    assert_eq!(old.partition.check_online(), Err(ErrorCode::NotLeaderOrFollower), "not a disk failure");
    assert!(old.partition.reopen());
    assert_eq!(old.ends(), (1, 1));
    old.state = old.partition.follow(LeaderEpoch(1)).ok();
    old.fetch(&new);
    assert_eq!((old.ends(), old.bytes()), (new.ends(), new.bytes()));
}

#[test]
fn a_repair_that_overtakes_the_isr_change_is_no_loss() {
    let (leader, mut follower) = pair(&[1], 1);
    for value in [b"a", b"b"] {
        leader.produce(value, Acks::Leader).unwrap();
    }
    follower.fetch(&leader);
    let path = follower.partition.log_dir().join("t-0/00000000000000000000.log");
    follower.partition.on_read_error(&logbus_log::LogError::Corrupt { path, reason: "CRC mismatch".to_owned() });
    assert_eq!(follower.fetch(&leader), FollowerOutcome::Cut);
    assert!(leader.proposal().is_some(), "that fetch was at the log end offset");
    follower.assign(assignment(1, 0, 1, &[1, 2]));
    follower.partition.settle_as_follower().unwrap();
    let expected = follower.partition.lock().log.made().unwrap().committed_to();
    assert_eq!(expected, Some(Offset(2)), "the records are still expected");
    follower.fetch(&leader);
    assert_eq!(follower.bytes(), leader.bytes());
}

#[test]
fn empty_leader_epoch_does_not_stall_the_follower() {
    let (mut one, mut two) = pair(&[1, 2], 1);
    one.produce(b"a", Acks::Leader).unwrap();
    two.fetch(&one);
    two.fetch(&one);
    // Broker 2 becomes the leader and writes nothing. Then broker 1 leads again.
    for node in [&mut one, &mut two] {
        node.assign(assignment(2, 1, 1, &[1, 2]));
    }
    for node in [&mut one, &mut two] {
        node.assign(assignment(1, 2, 2, &[1, 2]));
    }
    one.produce(b"b", Acks::Leader).unwrap();
    assert_eq!(two.fetch(&one), FollowerOutcome::Cut, "the follower's latest epoch is not in the leader's log");
    let bytes = two.ends();
    assert_eq!(bytes.0, 1, "no record was removed");
    two.state.as_mut().unwrap().delay(NOW, 0);
    assert!(matches!(two.fetch(&one), FollowerOutcome::Appended(n) if n > 0));
    assert_eq!(one.bytes(), two.bytes());
}

#[test]
fn follower_restarts_at_the_leaders_log_start_offset() {
    let (leader, mut follower) = pair(&[1], 1);
    for _ in 0..5 {
        leader.produce(b"x", Acks::Leader).unwrap();
    }
    assert_eq!(leader.partition.delete_records(3), Ok(Offset(3)));
    assert_eq!(follower.fetch(&leader), FollowerOutcome::Nothing, "its offset is out of range");
    assert_eq!(follower.fetch(&leader), FollowerOutcome::Nothing, "the leader is ahead");
    assert_eq!(follower.fetch(&leader), FollowerOutcome::Cut);
    assert!(matches!(follower.fetch(&leader), FollowerOutcome::Appended(n) if n > 0));
    assert_eq!((follower.ends().0, follower.partition.log_start()), (5, Offset(3)));
    leader.partition.delete_records(4).unwrap();
    follower.fetch(&leader);
    assert_eq!(
        leader.partition.low_watermark(),
        Ok(Offset(3)),
        "the follower has not reported its new log start offset yet"
    );
    follower.fetch(&leader);
    assert_eq!((follower.partition.log_start(), leader.partition.low_watermark()), (Offset(4), Ok(Offset(4))));
}

#[test]
fn corrupt_records_are_not_appended() {
    let (leader, mut follower) = pair(&[1, 2], 1);
    leader.produce(b"a", Acks::Leader).unwrap();
    let mut records = leader.bytes();
    *records.last_mut().unwrap() ^= 1;
    let state = follower.state.as_mut().unwrap();
    let response = LeaderResponse {
        outcome: FetchOutcome { error: ErrorCode::None, diverging: None },
        high_watermark: Offset(1),
        log_start: Offset(0),
        records: records.into(),
    };
    let sent = state.position();
    assert_eq!(
        follower.partition.apply_fetch_response(state, &sent, &response, NOW, BACKOFF),
        FollowerOutcome::Nothing
    );
    assert_eq!((state.wants(NOW), follower.ends()), (None, (0, 0)));
    follower.state.as_mut().unwrap().delay(NOW, 0);
    assert!(matches!(follower.fetch(&leader), FollowerOutcome::Appended(n) if n > 0));
}

#[test]
fn skips_records_from_a_newer_leader_epoch() {
    let (leader, mut follower) = pair(&[1, 2], 1);
    leader.produce(b"a", Acks::Leader).unwrap();
    leader.partition.assign(assignment(1, 1, 1, &[1, 2])).unwrap();
    leader.produce(b"b", Acks::Leader).unwrap();
    let state = follower.state.as_mut().unwrap();
    let response = LeaderResponse {
        outcome: FetchOutcome { error: ErrorCode::None, diverging: None },
        high_watermark: Offset(0),
        log_start: Offset(0),
        records: leader.bytes().into(),
    };
    let sent = state.position();
    assert!(matches!(
        follower.partition.apply_fetch_response(state, &sent, &response, NOW, BACKOFF),
        FollowerOutcome::Appended(_)
    ));
    assert_eq!(
        (state.wants(NOW), follower.ends().0),
        (None, 1),
        "the follower waits for the new leader epoch in the metadata"
    );
    follower.assign(assignment(1, 1, 1, &[1, 2]));
    follower.fetch(&leader);
    assert_eq!(follower.bytes(), leader.bytes());
}

#[test]
fn ignores_a_response_for_an_old_leader_epoch() {
    let (leader, mut follower) = pair(&[1, 2], 1);
    leader.produce(b"a", Acks::Leader).unwrap();
    follower.partition.assign(assignment(2, 1, 1, &[1, 2])).unwrap();
    assert_eq!(follower.fetch(&leader), FollowerOutcome::Gone);
    assert_eq!(follower.ends().0, 0);
}

#[test]
fn consumers_read_from_a_follower_up_to_its_high_watermark() {
    let (leader, mut follower) = pair(&[1, 2], 1);
    let read = |node: &Node, leader_only| {
        let request = ReadRequest {
            offset: Offset(0),
            max_bytes: 1 << 20,
            at_least_one: true,
            isolation: Isolation::ReadUncommitted,
            current_epoch: LeaderEpoch(0),
            last_fetched_epoch: LeaderEpoch::NONE,
            leader_only,
            follower: None,
        };
        node.partition.read(&request).map(|response| response.records.is_some())
    };
    leader.produce(b"a", Acks::Leader).unwrap();
    follower.fetch(&leader);
    assert_eq!(read(&follower, false), Ok(false), "the follower has the record but does not know that it is committed");
    follower.fetch(&leader);
    assert_eq!(read(&follower, false), Ok(true));
    assert_eq!(
        read(&follower, true),
        Err(ErrorCode::NotLeaderOrFollower),
        "for clients that cannot fetch from a follower"
    );
}

#[test]
fn a_follower_acknowledges_records_only_after_their_sync() {
    let first = assignment(1, 0, 0, &[1, 2]);
    let leader = Node::new(1, first.clone(), config(1, None));
    let mut follower = Node::new(2, first.clone(), config(1, Some(1)));
    follower.assign(first);
    leader.produce(b"a", Acks::Leader).unwrap();
    follower.fetch(&leader);

    let (listener, mut synced) = tokio::sync::mpsc::unbounded_channel();
    assert_eq!(follower.partition.sync_as_follower(&listener), Some(Offset(0)));
    assert!(synced.is_empty());

    follower.partition.sync(NOW, |_| Ok(())).unwrap();
    assert_eq!(synced.try_recv(), Ok(follower.partition.replica_key()));
    assert_eq!(follower.partition.sync_as_follower(&listener), None);
}

#[test]
fn the_number_of_fetchers_follows_the_cores_unless_it_is_set() {
    let unset = logbus_config::BrokerConfig::standalone();
    assert_eq!([1, 7, 8, 16, 64].map(|cores| super::fetchers_for(&unset, cores)), [1, 1, 2, 4, 4]);

    for fetchers in [1, 2] {
        let value = fetchers.to_string();
        let config = unset.with_dynamic([], [("num.replica.fetchers", value.as_str())]).unwrap();
        assert_eq!(super::fetchers_for(&config, 64), fetchers);
    }
}
