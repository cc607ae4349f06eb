//! Requests to the other voters, sent to their controller listeners.

use std::collections::{BTreeMap, HashMap, HashSet};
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
    AppendEntriesRequest, AppendEntriesResponse, SnapshotResponse, TransferLeaderRequest, TransferLeaderResponse,
    VoteRequest, VoteResponse,
};

use parking_lot::Mutex;
use tokio::time::Instant;

use super::identity::{NotVerified, log_outsider, verify};
use super::machine::CheckpointFile;
use super::rpc::{PEER_API_KEY, PEER_API_VERSION, PeerRequest, PeerResponse, SnapshotChunk};
use super::types::{Member, Membership, Types, Vote, Voter, voters_of};

use logbus_client::{ClientConfig, Connection};
use logbus_model::CollectRows as _;

/// Backoff before retrying an unreachable voter. When it comes back, it must hear from the leader before its election
/// timer expires.
const RETRY_BACKOFF: Duration = Duration::from_millis(100);
/// Size of a snapshot chunk.
const CHUNK_BYTES: usize = 1 << 20;
/// Timeout for one snapshot chunk. The receiver syncs the last one to disk.
const CHUNK_TIMEOUT: Duration = Duration::from_secs(30);

/// Maximum wait for an append to be synced by a follower that still responds to heartbeats.
const APPEND_TIMEOUT: Duration = Duration::from_secs(60);

/// The factory of clients for the other voters.
#[derive(Clone)]
pub(super) struct Peers {
    pub(super) cluster_id: Arc<str>,
    /// The name of the controller listener.
    pub(super) listener: Arc<str>,
    pub(super) config: Arc<ClientConfig>,
    pub(super) addresses: Arc<Addresses>,
    /// The time of each voter's last heartbeat response.
    pub(super) last_heartbeats: Arc<Mutex<HashMap<i32, Instant>>>,
    /// The voters at whose address an outsider was found and logged.
    pub(super) outsiders: Arc<Mutex<HashSet<i32>>>,
}

impl Peers {
    /// Verifies that the node at the voter's endpoint is that voter, with that directory id. The leader pushes the log to
    /// this endpoint, so a voter with a wrong one would never count towards a majority.
    pub(super) async fn verify_endpoint(&self, voter: &Voter) -> Result<(), String> {
        let at = voter.endpoint(&self.listener).ok_or("it has no listener")?;
        let address = logbus_model::address(&at.host, at.port);
        let connection = Connection::open(&address, &self.config).await.map_err(|e| e.to_string())?;
        verify(&connection, &self.cluster_id, voter, self.config.connect_timeout).await.map_err(|e| e.to_string())
    }

    /// Resolves once `target` has not responded to a heartbeat for an election timeout.
    async fn unresponsive(&self, target: i32) {
        let mut since = Instant::now();
        loop {
            tokio::time::sleep_until(since + self.config.connect_timeout).await;
            match self.last_heartbeats.lock().get(&target) {
                Some(last) if *last > since => since = *last,
                _ => return,
            }
        }
    }
}

/// The endpoints and directory ids of the voters. If a voter's endpoint changes, its client uses the new one for the
/// next connection.
#[derive(Debug, Default)]
pub(super) struct Addresses(Mutex<BTreeMap<i32, Voter>>);

impl Addresses {
    /// Replaces the endpoints with those of a membership.
    pub(super) fn update(&self, membership: &Membership) {
        let found = voters_of(membership).into_iter().map(|voter| (voter.id.get(), voter)).to_map();
        *self.0.lock() = found;
    }
}

impl RaftNetworkFactory<Types> for Peers {
    type Network = Peer;

    async fn new_client(&mut self, target: i32, member: &Member) -> Peer {
        Peer {
            peers: self.clone(),
            target,
            voter: member.voter(target),
            connection: None,
            is_verified: false,
            is_for_heartbeats: false,
        }
    }

    async fn new_heartbeat_client(&mut self, target: i32, member: &Member) -> Peer {
        Peer { is_for_heartbeats: true, ..self.new_client(target, member).await }
    }
}

/// The client for one voter. It connects on first use, and reconnects after a failure.
pub(super) struct Peer {
    peers: Peers,
    target: i32,
    /// The voter as of this client's creation.
    voter: Voter,
    connection: Option<Connection>,
    /// Whether the voter is at the other end of `connection`.
    is_verified: bool,
    is_for_heartbeats: bool,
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

impl Peer {
    /// Calls `inspect` with the voter's current endpoints and directory id.
    fn with_voter<T>(&self, inspect: impl FnOnce(&Voter) -> T) -> T {
        let voters = self.peers.addresses.0.lock();
        inspect(voters.get(&self.target).unwrap_or(&self.voter))
    }

    /// Returns a connection to the voter itself. Whatever an outsider at its address responded, the Raft engine would
    /// take for the voter's epoch, vote or acknowledgement.
    async fn connection(&mut self, timeout: Duration) -> Result<Connection, SendFailure> {
        let connection = self.connect(timeout).await?;
        if self.is_verified {
            return Ok(connection);
        }
        let voter = self.with_voter(Voter::clone);
        if let Err(error) = verify(&connection, &self.peers.cluster_id, &voter, timeout).await {
            match &error {
                NotVerified::Unreachable(_) => self.connection = None,
                NotVerified::Outsider { .. } if self.peers.outsiders.lock().insert(self.target) => {
                    log_outsider(voter.id, &error);
                }
                NotVerified::Outsider { .. } | NotVerified::ApacheKafka(_) => {}
            }
            return Err(SendFailure::Unreachable(format!("voter {}: {error}", self.target)));
        }
        self.peers.outsiders.lock().remove(&self.target);
        self.is_verified = true;
        Ok(connection)
    }

    /// Returns a connection to the voter's address.
    async fn connect(&mut self, timeout: Duration) -> Result<Connection, SendFailure> {
        if let Some(connection) = self.connection.as_ref().filter(|c| !c.is_closed()) {
            return Ok(connection.clone());
        }
        let address = self
            .with_voter(|voter| voter.endpoint(&self.peers.listener).map(|at| logbus_model::address(&at.host, at.port)))
            .ok_or_else(|| SendFailure::Unreachable(format!("voter {} has no controller endpoint", self.target)))?;
        let opening = Connection::open(&address, &self.peers.config);
        let connection = tokio::time::timeout(timeout, opening)
            .await
            .map_err(|_| {
                SendFailure::Unreachable(format!("timed out connecting to voter {} at {address}", self.target))
            })?
            .map_err(|e| SendFailure::Unreachable(format!("voter {}: {e}", self.target)))?;
        self.connection = Some(connection.clone());
        self.is_verified = false;
        Ok(connection)
    }

    async fn send(&mut self, request: &PeerRequest, timeout: Duration) -> Result<PeerResponse, SendFailure> {
        let target = self.target;
        let network = |e: &dyn std::fmt::Display| SendFailure::Network(format!("voter {target}: {e}"));
        let directory_id = self.with_voter(|voter| voter.directory_id);
        let body = request.write(&self.peers.cluster_id, target, directory_id).map_err(|e| network(&e))?;
        let connection = self.connection(timeout).await?;
        let response = connection.exchange_raw(PEER_API_KEY, PEER_API_VERSION, &body, timeout).await;
        let response = match response {
            Ok(response) => PeerResponse::read(response).map_err(|e| network(&e)),
            Err(e) => Err(network(&e)),
        };
        if response.is_err() {
            self.connection = None;
        }
        match response? {
            // An immediate retry would be rejected too.
            PeerResponse::Rejected(why) => {
                Err(SendFailure::Unreachable(format!("voter {target} rejected the request: {why}")))
            }
            response => Ok(response),
        }
    }

    /// Sends an append. Its response waits for the follower's disk, so it times out only when heartbeats fail too.
    async fn replicate(
        &mut self,
        request: &PeerRequest,
        connect_timeout: Duration,
    ) -> Result<PeerResponse, SendFailure> {
        self.connection(connect_timeout).await?;
        let peers = self.peers.clone();
        let target = self.target;
        tokio::select! {
            answer = self.send(request, APPEND_TIMEOUT) => return answer,
            () = peers.unresponsive(target) => {}
        }
        self.connection = None;
        Err(SendFailure::Network(format!("voter {target} is not responding")))
    }

    fn unexpected_response(&self, response: &PeerResponse) -> SendFailure {
        SendFailure::Network(format!("voter {} sent an unexpected response: {response:?}", self.target))
    }

    async fn send_snapshot(&mut self, vote: Vote, snapshot: OutgoingSnapshot) -> Result<Vote, StreamingError<Types>> {
        let mut position = 0;
        loop {
            let bytes = snapshot.read(position).map_err(|e| SendFailure::Network(e.to_string()))?;
            let end = position + bytes.len() as u64;
            let chunk = SnapshotChunk { vote, last: snapshot.last, size: snapshot.size, position, bytes };
            match self.send(&PeerRequest::Snapshot(chunk), CHUNK_TIMEOUT).await? {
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
    last: super::types::LogId,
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
        option: RPCOption,
    ) -> Result<AppendEntriesResponse<Types>, RPCError<Types>> {
        let reply = if self.is_for_heartbeats {
            let reply = self.send(&PeerRequest::Heartbeat(request), option.soft_ttl()).await?;
            self.peers.last_heartbeats.lock().insert(self.target, Instant::now());
            reply
        } else {
            self.replicate(&PeerRequest::Append(request), option.soft_ttl()).await?
        };
        match reply {
            PeerResponse::Append(response) => Ok(response),
            other => Err(self.unexpected_response(&other).into()),
        }
    }

    async fn vote(
        &mut self,
        request: VoteRequest<Types>,
        option: RPCOption,
    ) -> Result<VoteResponse<Types>, RPCError<Types>> {
        match self.send(&PeerRequest::Vote(request), option.soft_ttl()).await? {
            PeerResponse::Vote(response) => Ok(response),
            other => Err(self.unexpected_response(&other).into()),
        }
    }

    async fn pre_vote(
        &mut self,
        request: VoteRequest<Types>,
        option: RPCOption,
    ) -> Result<VoteResponse<Types>, RPCError<Types>> {
        match self.send(&PeerRequest::PreVote(request), option.soft_ttl()).await? {
            PeerResponse::Vote(response) => Ok(response),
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
        option: RPCOption,
    ) -> Result<TransferLeaderResponse<Types>, RPCError<Types>> {
        match self.send(&PeerRequest::TransferLeader(request), option.soft_ttl()).await? {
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
