//! Requests to the other voters, sent to their controller listeners.

use std::fs::File;
use std::future::Future;
use std::os::unix::fs::FileExt as _;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::Either;
use openraft::errors::{NetworkError, RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{Backoff, RPCOption, RaftNetworkFactory, RaftNetworkV2};
use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, SnapshotResponse, TransferLeaderRequest, TransferLeaderResponse,
    VoteRequest, VoteResponse,
};
use tokio::time::Instant;

use super::catch_up::CatchUp;
use super::kafka_voters::is_apache_kafka;
use super::machine::CheckpointFile;
use super::pre_votes::PreVotes;
use super::rpc::{AppendResponse, PEER_API_KEY, PEER_API_VERSION, PeerRequest, PeerResponse, SnapshotChunk};
use super::stats::QuorumStats;
use super::types::{LogId, Member, Types, Vote};
use super::voter_channels::QuorumChannels;
use crate::runtime::cluster::peers::adaptive_timeout::AdaptiveTimeout;
use crate::runtime::support::log_limit::limited;
use logbus_client::Connection;
use logbus_model::{BrokerId, format};
use logbus_tasks::JoinHandle;

/// Backoff before a failed append is sent again. Connecting has its own backoff.
const RETRY_BACKOFF: Duration = Duration::from_millis(100);
/// Size of a snapshot chunk.
const CHUNK_BYTES: usize = 1 << 20;
/// Timeout for one snapshot chunk. The receiver syncs the last one to disk.
const CHUNK_TIMEOUT: Duration = Duration::from_secs(30);
/// The limit to which the timeout of appends grows for a voter with a slow disk.
const MAX_APPEND_TIMEOUT: Duration = Duration::from_secs(60);
/// An append gets extra time for its upload at this rate, because it can have megabytes for a voter that catches up.
const MIN_BYTES_PER_SECOND: u64 = 64 << 10;
/// The epoch of the pre-vote that reads the end of a voter's log. No voter grants it.
const POLL_EPOCH: i32 = -1;

/// The factory of clients for the other voters.
#[derive(Clone)]
pub(super) struct Peers {
    pub(super) channels: Arc<QuorumChannels>,
    pub(super) pre_votes: Arc<PreVotes>,
    pub(super) catch_up: Arc<CatchUp>,
    /// The time after which the response to a vote or a heartbeat is of no use.
    pub(super) election_timeout: Duration,
}

impl Peers {
    fn client(&self, target: i32) -> Peer {
        let request_timeout = self.channels.request_timeout();
        Peer {
            peers: self.clone(),
            target,
            is_for_heartbeats: false,
            append_timeout: AdaptiveTimeout::new(request_timeout, MAX_APPEND_TIMEOUT.max(request_timeout)),
        }
    }

    /// Returns a response with the end of a voter's log, or `None` if it is unreachable. Every release reports that end
    /// when it rejects a pre-vote.
    pub(super) async fn poll_log(&self, own_id: i32, target: i32) -> Option<VoteResponse<Types>> {
        let request = PeerRequest::PreVote(VoteRequest::new(Vote::new(POLL_EPOCH, own_id), None));
        let exchange = self.client(target).prepare(&request).await.ok()?;
        match exchange.run(self.channels.request_timeout()).await {
            Ok(PeerResponse::Vote(response)) => Some(response),
            _ => None,
        }
    }
}

impl RaftNetworkFactory<Types> for Peers {
    type Network = Peer;

    async fn new_client(&mut self, target: i32, _: &Member) -> Peer {
        self.client(target)
    }

    async fn new_heartbeat_client(&mut self, target: i32, _: &Member) -> Peer {
        Peer { is_for_heartbeats: true, ..self.client(target) }
    }
}

/// The client for one voter.
pub(super) struct Peer {
    peers: Peers,
    target: i32,
    is_for_heartbeats: bool,
    append_timeout: AdaptiveTimeout,
}

/// An encoded request, and the open connection for it.
struct Exchange {
    target: i32,
    connection: Connection,
    body: Vec<u8>,
    stats: Arc<QuorumStats>,
}

/// The reason that a request to a voter failed.
enum SendFailure {
    /// No connection could be established.
    Unreachable(String),
    /// The connection failed or timed out.
    Network(String),
}

impl From<SendFailure> for RPCError<Types> {
    fn from(error: SendFailure) -> RPCError<Types> {
        match error {
            SendFailure::Unreachable(why) => RPCError::Unreachable(Unreachable::from_string(why)),
            SendFailure::Network(why) => RPCError::Network(NetworkError::from_string(why)),
        }
    }
}

impl From<SendFailure> for StreamingError<Types> {
    fn from(error: SendFailure) -> StreamingError<Types> {
        match error {
            SendFailure::Unreachable(why) => StreamingError::Unreachable(Unreachable::from_string(why)),
            SendFailure::Network(why) => StreamingError::Network(NetworkError::from_string(why)),
        }
    }
}

fn network_failure(target: i32, reason: impl std::fmt::Display) -> SendFailure {
    SendFailure::Network(format!("voter {target}: {reason}"))
}

impl Exchange {
    /// Sends the request and waits for the response. A timeout closes the connection.
    async fn run(self, timeout: Duration) -> Result<PeerResponse, SendFailure> {
        let Exchange { target, connection, body, stats } = self;
        stats.count_request(body.len());
        let response = connection.exchange_raw(PEER_API_KEY, PEER_API_VERSION, &body, timeout).await;
        let response = response.map_err(|error| network_failure(target, error))?;
        stats.count_response(response.len());
        match PeerResponse::read(response).map_err(|error| network_failure(target, error))? {
            // An immediate retry would be rejected too.
            PeerResponse::Rejected(why) => {
                Err(SendFailure::Unreachable(format!("voter {target} rejected the request: {why}")))
            }
            response => Ok(response),
        }
    }

    /// Runs a vote or a heartbeat in a task. Their sender stops waiting before the request timeout, which
    /// must still close a dead connection.
    fn spawn(self, peers: &Peers) -> JoinHandle<Result<PeerResponse, SendFailure>> {
        let target = self.target;
        let request_timeout = peers.channels.request_timeout();
        let election_timeout = peers.election_timeout;
        logbus_tasks::spawn(async move {
            let sent_at = Instant::now();
            let response = self.run(request_timeout).await?;
            if sent_at.elapsed() > election_timeout {
                limited!(
                    warn,
                    "voter {target} responded after {}, which is too late to elect or keep a leader. If this \
                     continues, raise controller.quorum.election.timeout.ms on all controllers",
                    format::duration(sent_at.elapsed())
                );
            }
            Ok(response)
        })
    }
}

impl Peer {
    /// Waits for the connection that carries this kind of request, and encodes the request.
    async fn prepare(&self, request: &PeerRequest) -> Result<Exchange, SendFailure> {
        let target = self.target;
        let unreachable = |reason: &str| SendFailure::Unreachable(format!("voter {target}: {reason}"));

        let current_channels = || {
            let channels = self.peers.channels.get(BrokerId(target));
            channels.ok_or_else(|| unreachable("it is not in the voter set, or has no controller endpoint"))
        };
        let channels = current_channels()?;
        let channel = match request {
            PeerRequest::Heartbeat(_) => &channels.heartbeats,
            PeerRequest::Append(_) => &channels.appends,
            PeerRequest::PreVote(_) | PeerRequest::Vote(_) | PeerRequest::TransferLeader(_) => &channels.elections,
            PeerRequest::Snapshot(_) => &channels.snapshots,
        };
        // The voter may get a new endpoint while the attempt at its old one waits for a timeout.
        let connected = tokio::time::timeout(self.peers.election_timeout, channel.connection()).await;
        let connection = match connected {
            Ok(Ok(connection)) if is_apache_kafka(&connection) => return Err(unreachable("it runs Apache Kafka")),
            Ok(Ok(connection)) => connection,
            Ok(Err(error)) => return Err(unreachable(&error.to_string())),
            Err(_) => return Err(unreachable("the connection is not open yet")),
        };

        // The Raft engine does not cancel its last request to a removed voter. That node may have just started with an
        // empty log, and would take the request for its promotion.
        current_channels()?;

        let body = request.write(&self.peers.channels.cluster_id, target, channels.directory_id());
        let body = body.map_err(|error| network_failure(target, error))?;
        Ok(Exchange { target, connection, body, stats: Arc::clone(self.peers.channels.stats()) })
    }

    /// Sends a heartbeat, a vote, a pre-vote or a transfer of leadership. The Raft engine has no timeout for these, and
    /// sends no further heartbeat while it waits for one.
    async fn send_urgent_request(&self, request: PeerRequest) -> Result<PeerResponse, SendFailure> {
        let exchange = self.prepare(&request).await?;
        let _in_flight = match &request {
            PeerRequest::PreVote(pre_vote) => Some(self.peers.pre_votes.track(self.target, pre_vote)),
            _ => None,
        };

        let response = tokio::time::timeout(self.peers.election_timeout, exchange.spawn(&self.peers)).await;
        let response = response.map_err(|_| network_failure(self.target, "no response within the election timeout"))?;
        response.map_err(|error| network_failure(self.target, error))?
    }

    /// Sends an append. If it is repeated after a timeout, it is acknowledged as soon as the first one would have been.
    async fn send_append(&mut self, request: AppendEntriesRequest<Types>) -> Result<PeerResponse, SendFailure> {
        let exchange = self.prepare(&PeerRequest::Append(request)).await?;
        let upload_time = Duration::from_secs(exchange.body.len() as u64 / MIN_BYTES_PER_SECOND);

        let sent_at = Instant::now();
        let response = exchange.run(upload_time + self.append_timeout.get()).await;
        self.append_timeout.record(sent_at.elapsed().saturating_sub(upload_time));
        response
    }

    fn unexpected_response(&self, response: &PeerResponse) -> SendFailure {
        SendFailure::Network(format!("voter {} sent an unexpected response: {response:?}", self.target))
    }

    async fn send_snapshot(&self, vote: Vote, snapshot: OutgoingSnapshot) -> Result<Vote, StreamingError<Types>> {
        let mut position = 0;
        loop {
            let bytes = snapshot.read(position).map_err(|e| SendFailure::Network(e.to_string()))?;
            let end = position + bytes.len() as u64;
            let chunk = SnapshotChunk { vote, last: snapshot.last, size: snapshot.size, position, bytes };
            match self.prepare(&PeerRequest::Snapshot(chunk)).await?.run(CHUNK_TIMEOUT).await? {
                PeerResponse::Snapshot(peer_vote) if peer_vote > vote || end >= snapshot.size => return Ok(peer_vote),
                PeerResponse::Snapshot(_) => position = end,
                other => return Err(self.unexpected_response(&other).into()),
            }
        }
    }
}

/// A snapshot file that is being sent.
struct OutgoingSnapshot {
    file: File,
    size: u64,
    last: LogId,
}

impl OutgoingSnapshot {
    fn read(&self, position: u64) -> std::io::Result<Bytes> {
        let len = usize::try_from(self.size - position).unwrap_or(usize::MAX).min(CHUNK_BYTES);
        let mut chunk = vec![0; len];
        self.file.read_exact_at(&mut chunk, position)?;
        Ok(chunk.into())
    }
}

impl RaftNetworkV2<Types> for Peer {
    type SnapshotData = CheckpointFile;

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<Types>,
        _: RPCOption,
    ) -> Result<AppendResult<Types>, RPCError<Types>> {
        let previous = request.prev_log_id;
        let last = request.entries.last().map(|entry| entry.log_id).or(previous);

        let reply = if self.is_for_heartbeats {
            self.send_urgent_request(PeerRequest::Heartbeat(request)).await?
        } else {
            self.send_append(request).await?
        };
        match reply {
            PeerResponse::Append(AppendResponse::Success) => Ok(Ok(last)),
            PeerResponse::Append(AppendResponse::Conflict) if let Some(log_id) = previous => {
                Ok(Err(AppendError::Conflict { log_id, hint: None }))
            }
            PeerResponse::Append(AppendResponse::HigherVote(vote)) => Ok(Err(AppendError::HigherVote(vote))),
            other => Err(self.unexpected_response(&other).into()),
        }
    }

    async fn vote(
        &mut self,
        request: VoteRequest<Types>,
        _: RPCOption,
    ) -> Result<VoteResponse<Types>, RPCError<Types>> {
        self.peers.channels.stats().record_vote(request.vote);
        self.peers.catch_up.on_vote(request.last_log_id);
        match self.send_urgent_request(PeerRequest::Vote(request)).await? {
            PeerResponse::Vote(response) => Ok(response),
            other => Err(self.unexpected_response(&other).into()),
        }
    }

    async fn pre_vote(
        &mut self,
        request: VoteRequest<Types>,
        _: RPCOption,
    ) -> Result<VoteResponse<Types>, RPCError<Types>> {
        let own_last = request.last_log_id;
        match self.send_urgent_request(PeerRequest::PreVote(request)).await? {
            // A node that is catching up still sends the request, because that makes a newly added observer a voter.
            PeerResponse::Vote(mut response) => {
                response.vote_granted = response.vote_granted && self.peers.catch_up.supports(own_last);
                Ok(response)
            }
            other => Err(self.unexpected_response(&other).into()),
        }
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: openraft::type_config::alias::SnapshotOf<Types, CheckpointFile>,
        cancel: impl Future<Output = ReplicationClosed> + openraft::OptionalSend + 'static,
        _: RPCOption,
    ) -> Result<SnapshotResponse<Types>, StreamingError<Types>> {
        let failed = |e: &dyn std::fmt::Display| StreamingError::from(SendFailure::Network(e.to_string()));
        let last = snapshot.meta.last_log_id.ok_or_else(|| failed(&"the snapshot has no last log id"))?;
        let file = File::open(&snapshot.snapshot.path).map_err(|e| failed(&e))?;
        let size = file.metadata().map_err(|e| failed(&e))?.len();
        let sending = std::pin::pin!(self.send_snapshot(vote, OutgoingSnapshot { file, size, last }));
        match futures_util::future::select(sending, std::pin::pin!(cancel)).await {
            Either::Left((vote, _)) => Ok(SnapshotResponse::new(vote?)),
            Either::Right((closed, _)) => Err(StreamingError::Closed(closed)),
        }
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<Types>,
        _: RPCOption,
    ) -> Result<TransferLeaderResponse<Types>, RPCError<Types>> {
        match self.send_urgent_request(PeerRequest::TransferLeader(request)).await? {
            PeerResponse::TransferLeader(true) => Ok(Ok(())),
            PeerResponse::TransferLeader(false) => {
                Err(SendFailure::Network(format!("voter {} is not ready to become leader", self.target)).into())
            }
            other => Err(self.unexpected_response(&other).into()),
        }
    }

    fn backoff(&self) -> Option<Backoff> {
        Some(Backoff::new(std::iter::repeat(RETRY_BACKOFF)))
    }
}
