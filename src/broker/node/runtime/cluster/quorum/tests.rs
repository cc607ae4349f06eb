//! Tests of a single voter on real files, from an empty directory to a restart.

use std::path::Path;
use std::sync::Arc;

use openraft::raft::{AppendEntriesRequest, VoteRequest};

use super::raft::{StartMode, start_in_mode};
use super::rpc::{PeerRequest, PeerResponse, SnapshotChunk};
use super::types::{Vote, log_id};
use super::*;
use crate::runtime::cluster::metadata::MetadataCache;
use crate::runtime::cluster::peers::connector::Connector;
use crate::runtime::cluster::peers::security::Outbound;
use logbus_log::storage::{
    CheckpointRecord, FormatRequest, METADATA_DIR, checkpoints_in, format_storage, read_checkpoint,
};
use logbus_state::metadata::{MetadataImage, bootstrap_records, record_version};
use logbus_wire::batch::ControlRecordType;
use logbus_wire::records::metadata::{
    BeginTransactionRecord, EndTransactionRecord, MetadataRecord, RemoveTopicRecord, TopicRecord,
};

mod rejoining;

/// Number of polls before a test fails. They add up to minutes, so only a hung test reaches the limit.
const POLLS: i32 = 20_000;

const DIRECTORY: Uuid = Uuid(0x5151_5151);

fn formatted(dir: &Path) -> QuorumSettings {
    let values: Vec<Bytes> = bootstrap_records().iter().map(|r| r.to_value(0)).collect();
    let endpoints = [VoterEndpoint { listener: "CONTROLLER".into(), host: "127.0.0.1".into(), port: 9093 }];
    let dirs = [dir.to_owned()];
    let request = FormatRequest {
        cluster_id: "MkU3OEVBNTcwNTJENDM2Qg",
        node_id: BrokerId(1),
        log_dirs: &dirs,
        metadata_dir: dir,
        bootstrap: &values,
        sole_voter: Some(&endpoints),
        ignore_formatted: true,
        now: TimestampMs(1_700_000_000_000),
    };
    format_storage(&request, &mut || DIRECTORY).unwrap();
    QuorumSettings {
        cluster_id: "cluster".to_owned(),
        node_id: BrokerId(1),
        directory_id: DIRECTORY,
        metadata_dir: dir.to_owned(),
        static_voters: Vec::new(),
        segment_bytes: 1 << 30,
        snapshot_after_bytes: 20 << 20,
        snapshot_after_ms: 0,
        election_timeout_ms: 1_000,
        fetch_timeout_ms: 2_000,
    }
}

struct Node {
    quorum: Arc<RaftQuorum>,
    cache: Arc<MetadataCache>,
    epoch: LeaderEpoch,
}

impl Node {
    /// Starts a voter that keeps no history before its latest snapshot.
    async fn start(settings: &QuorumSettings) -> Node {
        let cache = MetadataCache::new("MkU3OEVBNTcwNTJENDM2Qg", MetadataImage::default());
        let publish = Arc::clone(&cache);
        let mut disk = MetadataDisk::default();
        disk.retention.max_bytes = Some(0);
        let publish = move |update| publish.publish(update);
        let (quorum, _) = start_in_mode(
            settings,
            &disk,
            &Connector::with_default_timeouts(&Outbound::default()),
            publish,
            StartMode::ListedInLog,
        )
        .await
        .unwrap();
        let epoch = quorum.leadership().wait_for(|now| now.active).await.unwrap().epoch;
        Node { quorum, cache, epoch }
    }

    async fn write(&self, records: &[MetadataRecord]) -> Offset {
        let values = records.iter().map(|r| r.to_value(record_version(r, 30))).collect();
        self.quorum.propose(self.epoch, values).await.unwrap().await.unwrap()
    }
}

fn topic(n: u128) -> MetadataRecord {
    MetadataRecord::TopicRecord(TopicRecord { name: format!("t{n}"), topic_id: Uuid(1_000 + n) })
}

fn remove(n: u128) -> MetadataRecord {
    MetadataRecord::RemoveTopicRecord(RemoveTopicRecord { topic_id: Uuid(1_000 + n) })
}

#[tokio::test]
async fn an_idle_voter_lets_its_runtime_sleep() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(&formatted(dir.path())).await;
    node.write(&[topic(1)]).await;

    // Tasks that keep waking each other never let the runtime park, however long it runs.
    let metrics = tokio::runtime::Handle::current().metrics();
    let before = metrics.worker_park_unpark_count(0);
    for _ in 0..50 {
        tokio::time::sleep(std::time::Duration::from_millis(10)).await;
    }

    assert!(metrics.worker_park_unpark_count(0) > before);
}

#[tokio::test]
async fn sole_voter_elects_itself_and_keeps_committed_records_across_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    let settings = formatted(dir.path());
    let node = Node::start(&settings).await;
    assert_eq!(node.epoch, LeaderEpoch(1));
    assert_eq!(node.cache.image().offset(), Offset(0), "the LeaderChange record comes first");
    let last = node.write(&[topic(1), topic(2)]).await;
    assert_eq!(last, Offset(2));
    assert!(node.cache.image().topic("t2").is_some(), "committed records are already in the image");
    node.quorum.shutdown().await;

    let node = Node::start(&settings).await;
    assert_eq!(node.epoch, LeaderEpoch(2), "a restarted leader starts a new epoch");
    assert!(node.cache.image().topic("t2").is_some());
    assert_eq!(node.write(&[topic(3)]).await, Offset(4));
    let status = node.quorum.status();
    assert_eq!((status.high_watermark, status.leadership.leader), (Offset(5), Some(BrokerId(1))));
    assert_eq!(status.voters[0].directory_id, DIRECTORY);
    assert_eq!(status.endpoints[0].1[0].port, 9093);
    node.quorum.shutdown().await;
}

#[tokio::test]
async fn records_of_an_older_epoch_are_not_written() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(&formatted(dir.path())).await;
    let refused = node.quorum.propose(LeaderEpoch(0), vec![topic(1).to_value(0)]).await.err();
    assert_eq!(refused, Some(ProposeError::NotLeader));
    node.quorum.shutdown().await;
}

#[tokio::test]
async fn concurrent_proposals_keep_their_order() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(&formatted(dir.path())).await;
    let mut waiting = Vec::new();
    for n in 0..200 {
        waiting.push(node.quorum.propose(node.epoch, vec![topic(n).to_value(0)]).await.unwrap());
    }
    for (n, committed) in waiting.into_iter().enumerate() {
        assert_eq!(committed.await.unwrap(), Offset(1 + n as i64));
    }
    node.quorum.shutdown().await;
}

#[tokio::test]
async fn a_snapshot_replaces_the_log_before_it() {
    let dir = tempfile::tempdir().unwrap();
    let settings = formatted(dir.path());
    let node = Node::start(&settings).await;
    node.write(&(0..50).map(topic).collect::<Vec<_>>()).await;
    node.write(&(0..40).map(remove).collect::<Vec<_>>()).await;
    let end = node.cache.image().offset().next();
    node.quorum.snapshot().await;
    let quorum_dir = dir.path().join(METADATA_DIR);
    let mut listed = Vec::new();
    for _ in 0..POLLS {
        listed = checkpoints_in(&quorum_dir).unwrap();
        if listed.len() == 1 && listed[0].0.end == end {
            break;
        }
        tokio::time::sleep(std::time::Duration::from_millis(10)).await;
    }
    assert_eq!(listed.iter().map(|(name, _)| name.end).collect::<Vec<_>>(), [end], "older snapshots are deleted");
    node.write(&[topic(77)]).await;
    let before = node.cache.image();
    node.quorum.shutdown().await;

    let node = Node::start(&settings).await;
    let after = node.cache.image();
    assert_eq!(after.topic_count(), 11);
    assert_eq!(after.topic("t77"), before.topic("t77"));
    assert_eq!(after.topic("t49"), before.topic("t49"));
    assert_eq!(node.epoch, LeaderEpoch(2));
    node.quorum.shutdown().await;
}

#[tokio::test]
async fn large_command_after_a_snapshot_survives_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    let settings = formatted(dir.path());
    let node = Node::start(&settings).await;
    node.write(&[topic(1)]).await;
    node.quorum.snapshot().await;
    // More entries than the tail holds, in batches larger than one read of the Raft engine.
    node.write(&(10..10_010).map(topic).collect::<Vec<_>>()).await;
    let quorum_dir = dir.path().join(METADATA_DIR);
    for _ in 0..POLLS {
        if checkpoints_in(&quorum_dir).unwrap().iter().any(|(name, _)| name.end > Offset::ZERO) {
            break;
        }
        tokio::time::sleep(std::time::Duration::from_millis(10)).await;
    }
    node.quorum.shutdown().await;

    let node = Node::start(&settings).await;
    assert_eq!(node.cache.image().topic_count(), 10_001);
    node.quorum.shutdown().await;
}

#[tokio::test]
async fn open_transaction_is_excluded_from_the_image() {
    let dir = tempfile::tempdir().unwrap();
    let settings = formatted(dir.path());
    let node = Node::start(&settings).await;
    node.write(&[topic(1)]).await;
    let begin = MetadataRecord::BeginTransactionRecord(BeginTransactionRecord::default());
    let end = MetadataRecord::EndTransactionRecord(EndTransactionRecord::default());
    node.write(&[begin, topic(2)]).await;
    assert!(node.cache.image().topic("t2").is_none());
    node.write(&[topic(3), end]).await;
    assert!(node.cache.image().topic("t2").is_some() && node.cache.image().topic("t3").is_some());
    node.quorum.shutdown().await;
}

#[tokio::test]
async fn torn_tail_is_truncated_and_earlier_records_are_kept() {
    let dir = tempfile::tempdir().unwrap();
    let settings = formatted(dir.path());
    let node = Node::start(&settings).await;
    node.write(&[topic(1)]).await;
    node.quorum.shutdown().await;
    let segment = dir.path().join(METADATA_DIR).join("00000000000000000000.log");
    let mut bytes = std::fs::read(&segment).unwrap();
    bytes.extend_from_slice(&[0, 0, 0, 0, 0, 0, 0, 2, 0, 0, 0, 99, 1, 2, 3]);
    std::fs::write(&segment, bytes).unwrap();
    let node = Node::start(&settings).await;
    assert!(node.cache.image().topic("t1").is_some());
    node.write(&[topic(2)]).await;
    node.quorum.shutdown().await;
}

/// Triggers a snapshot and waits until it is written.
async fn take_snapshot(node: &Node, settings: &QuorumSettings) {
    node.quorum.snapshot().await;
    let quorum_dir = settings.metadata_dir.join(METADATA_DIR);
    for _ in 0..POLLS {
        if checkpoints_in(&quorum_dir).unwrap().iter().any(|(name, _)| name.end > Offset::ZERO) {
            return;
        }
        tokio::time::sleep(std::time::Duration::from_millis(10)).await;
    }
    panic!("no snapshot was written");
}

#[tokio::test]
async fn static_voter_endpoints_come_from_the_config_not_the_snapshot() {
    let dir = tempfile::tempdir().unwrap();
    let at = |port: u16| {
        let endpoints = vec![VoterEndpoint { listener: "CONTROLLER".into(), host: "127.0.0.1".into(), port }];
        let voter = Voter { id: BrokerId(1), directory_id: Uuid::ZERO, endpoints };
        QuorumSettings { static_voters: vec![voter], metadata_dir: dir.path().join("static"), ..formatted(dir.path()) }
    };
    let node = Node::start(&at(9093)).await;
    node.write(&[topic(1)]).await;
    take_snapshot(&node, &at(9093)).await;
    node.quorum.shutdown().await;

    let node = Node::start(&at(9094)).await;
    assert!(node.cache.image().topic("t1").is_some());
    assert_eq!(node.quorum.status().endpoints[0].1[0].port, 9094);
    node.quorum.shutdown().await;
}

#[tokio::test]
async fn node_with_a_new_directory_id_is_not_a_voter() {
    let dir = tempfile::tempdir().unwrap();
    let settings = QuorumSettings { directory_id: Uuid(0x5252), ..formatted(dir.path()) };
    let refused = start_voter(&settings, &Outbound::default(), |_| {}).await.err();
    assert!(matches!(refused, Some(QuorumError::NotAVoter { .. })), "{refused:?}");

    let node = Node::start(&formatted(dir.path())).await;
    let request = PeerRequest::Vote(VoteRequest::new(Vote::new(9, 2), None)).write("cluster", 1, Uuid(0x5252)).unwrap();
    let response = PeerResponse::read(node.quorum.answer_peer(request.into()).await).unwrap();
    assert!(matches!(response, PeerResponse::Rejected(_)), "{response:?}");
    node.quorum.shutdown().await;
}

#[tokio::test]
async fn voter_rejects_a_leader_that_contradicts_its_committed_records() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(&formatted(dir.path())).await;
    for n in 0..3 {
        node.quorum.propose(node.epoch, vec![topic(n).to_value(0)]).await.unwrap().await.unwrap();
    }
    let vote = Vote::new_committed(9, 2);
    let prev_log_id = Some(log_id(LeaderEpoch(9), Offset(1)));
    let append = AppendEntriesRequest { vote, prev_log_id, entries: Vec::new(), leader_commit: None };
    let request = PeerRequest::Append(append).write("cluster", 1, DIRECTORY).unwrap();
    let response = PeerResponse::read(node.quorum.answer_peer(request.into()).await).unwrap();
    assert!(matches!(&response, PeerResponse::Rejected(why) if why.contains("at offset 1")), "{response:?}");
    node.quorum.shutdown().await;
}

/// Starts a controller that has an empty log, and reaches no leader.
async fn empty_controller(dir: &Path) -> Arc<super::adaptive::AdaptiveQuorum> {
    let settings = QuorumSettings { metadata_dir: dir.join("joins"), ..formatted(dir) };
    let connector = crate::runtime::cluster::peers::connector::Connector::with_default_timeouts(&Outbound::default());
    let bootstrap = vec!["127.0.0.1:1".to_owned()];
    start_controller(OnKafkaVoters::Exit, &settings, MetadataDisk::default(), &connector, bootstrap, Arc::new(|_| {}))
        .await
        .unwrap()
        .0
}

fn empty_append(directory_id: Uuid) -> Bytes {
    let vote = Vote::new_committed(1, 2);
    let entries = AppendEntriesRequest { vote, prev_log_id: None, entries: Vec::new(), leader_commit: None };
    Bytes::from(PeerRequest::Append(entries).write("cluster", 1, directory_id).unwrap())
}

async fn wait_until_votes(quorum: &super::adaptive::AdaptiveQuorum, votes: bool) {
    for _ in 0..POLLS {
        if quorum.votes() == votes {
            break;
        }
        tokio::time::sleep(std::time::Duration::from_millis(10)).await;
    }
    assert_eq!(quorum.votes(), votes);
}

#[tokio::test]
async fn observer_becomes_a_voter_for_its_own_directory_id_and_watchers_stay_subscribed() {
    let dir = tempfile::tempdir().unwrap();
    let quorum = empty_controller(dir.path()).await;
    let voters = quorum.voters();

    quorum.answer_peer(empty_append(Uuid(0x5252))).await;
    assert!(!*quorum.summoned().borrow(), "the request was for another directory id");

    quorum.answer_peer(empty_append(DIRECTORY)).await;
    wait_until_votes(&quorum, true).await;
    assert!(voters.has_changed().is_ok(), "the subscription outlives the observer role");
    quorum.shutdown().await;
}

#[tokio::test]
async fn voter_without_a_voter_set_observes_again_if_the_leader_sends_nothing_more() {
    let dir = tempfile::tempdir().unwrap();
    let quorum = empty_controller(dir.path()).await;

    quorum.answer_peer(empty_append(DIRECTORY)).await;
    wait_until_votes(&quorum, true).await;

    wait_until_votes(&quorum, false).await;
    quorum.shutdown().await;
}

#[tokio::test]
async fn fails_to_start_without_a_voter_set() {
    let dir = tempfile::tempdir().unwrap();
    let settings = QuorumSettings { metadata_dir: dir.path().join("empty"), ..formatted(dir.path()) };
    let refused = start_voter(&settings, &Outbound::default(), |_| {}).await.err();
    assert!(matches!(refused, Some(QuorumError::NoVoters(_))), "{refused:?}");
}

/// Returns the latest snapshot's end offset and the types of its control records.
fn latest_snapshot(settings: &QuorumSettings) -> (Offset, Vec<ControlRecordType>) {
    let (name, path) = checkpoints_in(&settings.metadata_dir.join(METADATA_DIR)).unwrap().pop().unwrap();
    let mut control = Vec::new();
    read_checkpoint::<LogError>(&path, |record| {
        if let CheckpointRecord::Control(kind, _) = record {
            control.push(kind);
        }
        Ok(())
    })
    .unwrap();
    (name.end, control)
}

#[tokio::test]
async fn only_the_snapshot_of_a_dynamic_quorum_has_kraft_version_and_voters() {
    let dir = tempfile::tempdir().unwrap();
    let dynamic = formatted(dir.path());
    let static_voters = vec![Voter { id: BrokerId(1), ..Voter::default() }];
    let fixed = QuorumSettings { static_voters, metadata_dir: dir.path().join("static"), ..dynamic.clone() };
    let both = vec![ControlRecordType::KRaftVersion, ControlRecordType::KRaftVoters];
    for (settings, expected) in [(dynamic, both), (fixed, Vec::new())] {
        let node = Node::start(&settings).await;
        node.write(&[topic(1)]).await;
        take_snapshot(&node, &settings).await;
        node.quorum.shutdown().await;
        assert_eq!(latest_snapshot(&settings).1, expected);
    }
}

#[tokio::test]
async fn a_snapshot_that_a_transaction_follows_directly_is_replaced() {
    let dir = tempfile::tempdir().unwrap();
    let settings = formatted(dir.path());
    let node = Node::start(&settings).await;
    node.write(&bootstrap_records()).await;
    take_snapshot(&node, &settings).await;
    let begin = MetadataRecord::BeginTransactionRecord(BeginTransactionRecord::default());
    let end = MetadataRecord::EndTransactionRecord(EndTransactionRecord::default());
    let last = node.write(&[begin, topic(1), topic(2), end]).await;
    node.quorum.shutdown().await;
    assert_eq!(latest_snapshot(&settings).0, last.next());
}

#[tokio::test]
async fn every_proposal_starts_a_batch_even_within_one_millisecond() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(&formatted(dir.path())).await;
    let mut waiting = Vec::new();
    for n in 0..100 {
        waiting.push(node.quorum.propose(node.epoch, vec![topic(n).to_value(0)]).await.unwrap());
    }
    waiting.pop().unwrap().await.unwrap();
    node.quorum.shutdown().await;
    let segment = std::fs::read(dir.path().join(METADATA_DIR).join("00000000000000000000.log")).unwrap();
    assert_eq!(logbus_wire::batch::batches(&segment).count(), 101, "the leader change and one for each proposal");
}

#[tokio::test]
async fn a_failed_write_of_any_file_fails_the_quorum_without_further_traffic() {
    let snapshot = |end| CheckpointName { end: Offset(end), epoch: LeaderEpoch(1) }.file_name();
    let vote = Vote::new_committed(9, 2);
    let last = log_id(LeaderEpoch(1), Offset(98));
    let append = AppendEntriesRequest { vote, prev_log_id: None, entries: Vec::new(), leader_commit: None };
    let chunk = SnapshotChunk { vote, last, size: 9, position: 0, bytes: Bytes::from_static(b"x") };
    for (file, request) in [
        ("quorum-state.tmp".to_owned(), Some(PeerRequest::Append(append))),
        (snapshot(99) + ".incoming.part", Some(PeerRequest::Snapshot(chunk))),
        (snapshot(2) + ".part", None),
        (snapshot(1), None),
        ("leader-epoch-checkpoint.tmp".to_owned(), None),
        ("00000000000000000002.log".to_owned(), None),
    ] {
        let dir = tempfile::tempdir().unwrap();
        let node = Node::start(&formatted(dir.path())).await;
        node.write(&[topic(1)]).await;
        // A directory can be neither written nor deleted as a file.
        std::fs::create_dir(dir.path().join(METADATA_DIR).join(&file)).unwrap();
        if let Some(request) = request {
            let response = node.quorum.answer_peer(request.write("cluster", 1, DIRECTORY).unwrap().into()).await;
            assert!(matches!(PeerResponse::read(response).unwrap(), PeerResponse::Rejected(_)), "{file}");
        } else {
            node.quorum.snapshot().await;
        }
        let reason = tokio::time::timeout(std::time::Duration::from_mins(1), node.quorum.failed()).await.expect(&file);
        assert!(reason.contains(&file), "{file}: {reason}");
        node.quorum.shutdown().await;
    }
}
