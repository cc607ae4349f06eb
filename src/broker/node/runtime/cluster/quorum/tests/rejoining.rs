//! Tests of a controller that has left the voter set, and copies the metadata log again.

use std::time::Duration;

use openraft::network::{RPCOption, RaftNetworkFactory as _, RaftNetworkV2 as _};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};

use super::super::machine::write;
use super::super::network::Peers;
use super::super::observer::{ObserverKind, start_observer_as};
use super::super::rpc::NOT_A_VOTER;
use super::super::types::{Member, membership_of};
use super::super::vote_file::VoteFile;
use super::super::voter_channels::QuorumChannels;
use super::*;
use logbus_state::metadata::MetadataLoader;
use logbus_wire::messages::api_versions::ApiVersionsResponse;
use logbus_wire::schema::Message as _;

const LAST_OFFSET: Offset = Offset(9);

fn voter(id: i32, port: u16) -> Voter {
    let endpoints = vec![VoterEndpoint { listener: "CONTROLLER".into(), host: "127.0.0.1".into(), port }];
    Voter { id: BrokerId(id), directory_id: DIRECTORY, endpoints }
}

/// Writes a snapshot from epoch 1, in which node 1 was the only voter.
fn write_sole_voter_snapshot(dir: &Path) -> PathBuf {
    let mut loader = MetadataLoader::default();
    loader.skip(LAST_OFFSET, LeaderEpoch(1));

    std::fs::create_dir_all(dir).unwrap();
    write(loader.stable(), dir, TimestampMs(1), &membership_of(&[voter(1, 9093)])).unwrap()
}

/// Returns the settings of node 1, which has that snapshot, and has followed node 2 in `epoch`.
fn after_following(dir: &Path, epoch: i32) -> QuorumSettings {
    let settings = QuorumSettings { metadata_dir: dir.join("joins"), ..formatted(dir) };
    let quorum_dir = settings.metadata_dir.join(METADATA_DIR);
    write_sole_voter_snapshot(&quorum_dir);
    VoteFile::open(&quorum_dir, 1, DIRECTORY).unwrap().follow(Some(BrokerId(2)), LeaderEpoch(epoch)).unwrap();
    settings
}

async fn start_as_requested(settings: &QuorumSettings) -> Arc<RaftQuorum> {
    let settings = QuorumSettings { election_timeout_ms: 200, ..settings.clone() };
    let connector = Connector::with_default_timeouts(&Outbound::default());
    let disk = MetadataDisk::default();
    start_in_mode(&settings, &disk, &connector, |_| {}, StartMode::RequestedByLeader).await.unwrap().0
}

/// Asserts that the node stays in the leader's epoch for many ticks, and reports no voter set.
async fn assert_holds_no_election(quorum: &RaftQuorum, epoch: i32) {
    tokio::time::sleep(Duration::from_millis(600)).await;
    assert!(quorum.leadership().borrow().epoch <= LeaderEpoch(epoch));
    assert_eq!(*quorum.voters().borrow(), None);
    quorum.shutdown().await;
}

#[tokio::test]
async fn a_former_sole_voter_that_restarts_before_it_has_caught_up_is_no_voter() {
    let dir = tempfile::tempdir().unwrap();

    let refused = start_voter(&after_following(dir.path(), 5), &Outbound::default(), |_| {}).await.err();

    assert!(matches!(refused, Some(QuorumError::NotAVoter { .. })), "{refused:?}");
}

#[tokio::test]
async fn a_former_sole_voter_does_not_elect_itself_after_a_request_from_the_leader() {
    let dir = tempfile::tempdir().unwrap();

    let quorum = start_as_requested(&after_following(dir.path(), 5)).await;

    assert_holds_no_election(&quorum, 5).await;
}

#[tokio::test]
async fn a_former_sole_voter_does_not_elect_itself_when_the_leader_sends_its_old_snapshot() {
    let dir = tempfile::tempdir().unwrap();
    let settings = QuorumSettings { metadata_dir: dir.path().join("joins"), ..formatted(dir.path()) };
    let quorum = start_as_requested(&settings).await;

    let bytes = Bytes::from(std::fs::read(write_sole_voter_snapshot(&dir.path().join("leader"))).unwrap());
    let last = log_id(LeaderEpoch(1), LAST_OFFSET);
    let chunk = SnapshotChunk { vote: Vote::new_committed(5, 2), last, size: bytes.len() as u64, position: 0, bytes };
    let request = PeerRequest::Snapshot(chunk).write("cluster", 1, DIRECTORY).unwrap();
    let response = PeerResponse::read(quorum.answer_peer(request.into()).await).unwrap();
    assert!(matches!(response, PeerResponse::Snapshot(_)), "{response:?}");

    assert_holds_no_election(&quorum, 5).await;
}

#[tokio::test]
async fn the_voter_that_a_leader_leaves_alone_elects_itself() {
    let dir = tempfile::tempdir().unwrap();

    let node = Node::start(&after_following(dir.path(), 1)).await;

    assert_eq!(node.epoch, LeaderEpoch(2));
    node.quorum.shutdown().await;
}

/// Returns whether an observer becomes a voter for a candidate whose log ends at this epoch and offset.
async fn is_summoned(kind: ObserverKind, settings: &QuorumSettings, epoch: i32, last_offset: Offset) -> bool {
    let silent_controller = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let bootstrap = vec![silent_controller.local_addr().unwrap().to_string()];
    let connector = Connector::with_default_timeouts(&Outbound::default());
    let disk = MetadataDisk::default();
    let (observer, _) = start_observer_as(kind, settings, &disk, &connector, bootstrap, Box::new(|_| {})).unwrap();

    let candidate = VoteRequest::new(Vote::new(9, 2), Some(log_id(LeaderEpoch(epoch), last_offset)));
    observer.answer_peer(PeerRequest::PreVote(candidate).write("cluster", 1, DIRECTORY).unwrap().into()).await;

    observer.shutdown().await;
    *observer.summoned().borrow()
}

#[tokio::test]
async fn an_observer_votes_only_for_a_candidate_that_has_records_which_it_lacks() {
    let dir = tempfile::tempdir().unwrap();
    let settings = after_following(dir.path(), 1);

    assert!(is_summoned(ObserverKind::Controller, &settings, 1, LAST_OFFSET.next()).await);
    assert!(!is_summoned(ObserverKind::Controller, &settings, 1, LAST_OFFSET).await);
    assert!(!is_summoned(ObserverKind::Controller, &settings, 0, LAST_OFFSET + 100).await);
    assert!(!is_summoned(ObserverKind::WaitingVoter, &settings, 1, LAST_OFFSET.next()).await);
}

#[tokio::test]
async fn an_observer_that_has_lost_its_log_does_not_vote() {
    let dir = tempfile::tempdir().unwrap();
    let settings = QuorumSettings { metadata_dir: dir.path().join("joins"), ..formatted(dir.path()) };

    assert!(!is_summoned(ObserverKind::Controller, &settings, 1, LAST_OFFSET).await);
}

/// Serves a connection as an observer does.
async fn serve_as_observer(mut socket: TcpStream) -> std::io::Result<()> {
    loop {
        let mut request = vec![0; socket.read_u32().await? as usize];
        socket.read_exact(&mut request).await?;

        let body = if request[..2] == PEER_API_KEY.to_be_bytes() {
            PeerResponse::Rejected(NOT_A_VOTER.to_owned()).write()
        } else {
            ApiVersionsResponse::default().to_bytes(i16::from(request[3])).to_vec()
        };
        let correlation_id = &request[4..8];
        socket.write_u32(4 + body.len() as u32).await?;
        socket.write_all(&[correlation_id, &body].concat()).await?;
    }
}

#[tokio::test]
async fn an_append_that_waits_for_a_connection_is_dropped_when_its_voter_is_removed() {
    for is_removed in [false, true] {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let target = voter(2, listener.local_addr().unwrap().port());
        let connector = Connector::with_default_timeouts(&Outbound::default());
        let channels = Arc::new(QuorumChannels::new("cluster", BrokerId(1), connector));
        channels.update(std::slice::from_ref(&target));

        let mut peers = Peers {
            channels,
            pre_votes: Arc::default(),
            catch_up: Arc::default(),
            election_timeout: Duration::from_mins(1),
        };
        let mut peer = peers.new_client(2, &Member::new(&target)).await;
        let vote = Vote::new_committed(1, 1);
        let request = AppendEntriesRequest { vote, prev_log_id: None, entries: Vec::new(), leader_commit: None };
        let mut append = std::pin::pin!(peer.append_entries(request, RPCOption::new(Duration::from_mins(1))));
        assert!(futures_util::FutureExt::now_or_never(&mut append).is_none());

        if is_removed {
            peers.channels.update(&[]);
        }
        logbus_tasks::spawn(async move {
            while let Ok((socket, _)) = listener.accept().await {
                logbus_tasks::spawn(serve_as_observer(socket));
            }
        });
        assert!(append.await.is_err());

        let sent = peers.channels.stats().read(BrokerId(1), Leadership::default()).requests;
        assert_eq!(sent, u64::from(!is_removed));
    }
}
