//! Handles requests from other voters by passing them to the Raft engine.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use openraft::Raft;
use openraft::async_runtime::watch::WatchReceiver as _;
use openraft::raft::{AppendEntriesRequest, VoteRequest, VoteResponse};
use openraft::storage::Snapshot;
use tokio::sync::{Mutex, watch};

use super::catch_up;
use super::identity::{Identity, PROBE_EPOCH};
use super::leadership::LeaderContact;
use super::machine::{CheckpointFile, StateMachine, read_checkpoint_voters};
use super::network::Peers;
use super::rpc::{AppendResponse, PeerRequest, PeerResponse, SnapshotChunk};
use super::types::{
    LogId, Membership, SnapshotMeta, StoredMembership, Types, Vote, Voter, effective_voters, epoch_of, offset_of,
};
use super::{MetadataDisk, QuorumError};
use crate::runtime::support::log_limit::limited;
use logbus_log::LogError;
use logbus_log::storage::CheckpointName;

/// How long a heartbeat waits for openraft's response.
const HEARTBEAT_WAIT: Duration = Duration::from_millis(10);

/// Serves the requests of other voters.
pub(super) struct PeerHandler {
    pub(super) raft: Raft<Types, StateMachine>,
    pub(super) identity: Identity,
    pub(super) peers: Peers,
    /// The committed voter set, once the Raft engine has reported it.
    pub(super) voters: watch::Receiver<Option<Vec<Voter>>>,
    /// The committed voter set until then, from the snapshot or the config.
    pub(super) initial_voters: Vec<Voter>,
    /// The static voter set from the config.
    pub(super) static_voters: Membership,
    /// The directory that snapshots are written to.
    pub(super) dir: PathBuf,
    pub(super) disk: MetadataDisk,
    /// The time of the last contact with the leader.
    pub(super) leader_contact: Arc<LeaderContact>,
    /// The snapshot that is being received, if any.
    pub(super) incoming: Arc<Mutex<Option<IncomingSnapshot>>>,
}

/// A snapshot that is being received into its own `.part` file.
pub(super) struct IncomingSnapshot {
    vote: Vote,
    last: LogId,
    file: File,
    path: PathBuf,
    received: u64,
}

impl PeerHandler {
    /// Handles one request.
    pub(super) async fn handle(&self, raw: Bytes) -> Bytes {
        let admitted = self.identity.admit(raw, self.voters.borrow().as_deref().unwrap_or(&self.initial_voters));
        let response = match admitted.and_then(|request| self.check_committed(request)) {
            Ok(request) => self.serve(request).await,
            Err(reason) => return PeerResponse::Rejected(reason).write().into(),
        };
        if let PeerResponse::Rejected(reason) = &response {
            tracing::warn!("failed to serve a request from another voter: {reason}");
        }
        response.write().into()
    }

    /// Rejects a leader that has other records where this voter has committed ones. Voters that have lost their logs can
    /// elect one. openraft assumes that they never do, and would take the records for equal.
    fn check_committed(&self, request: PeerRequest) -> Result<PeerRequest, String> {
        let (PeerRequest::Append(append) | PeerRequest::Heartbeat(append)) = &request else { return Ok(request) };
        let Some(committed) = self.raft.metrics().borrow_watched().last_applied else { return Ok(request) };
        let mut ids = append.prev_log_id.iter().chain(append.entries.iter().map(|entry| &entry.log_id));
        let Some(other) = ids.find(|id| id.index <= committed.index && epoch_of(id) > epoch_of(&committed)) else {
            return Ok(request);
        };
        let reason = format!(
            "the leader, node {}, lacks the metadata that node {} has committed at offset {}",
            request.sender(),
            self.identity.node_id,
            offset_of(other)
        );
        limited!(
            error,
            "{reason}. Keep a copy of this node's metadata log, and check whether the other controllers were \
             formatted again: see docs/broker/replace-a-node.md"
        );
        Err(reason)
    }

    async fn serve(&self, request: PeerRequest) -> PeerResponse {
        let refused = |e: &dyn std::fmt::Display| PeerResponse::Rejected(e.to_string());
        match request {
            PeerRequest::Append(request) => self.append(request).await,
            PeerRequest::Heartbeat(request) => self.heartbeat(request).await,
            PeerRequest::Vote(request) => self.vote(request).await,
            // The Raft engine may be waiting for the disk, which must not delay a connection for heartbeats.
            PeerRequest::PreVote(probe) if probe.vote.leader_id.term == PROBE_EPOCH => {
                // A voter that has just started should hear from the leader before its election timer expires.
                self.peers.channels.reset_backoffs();
                PeerResponse::Vote(VoteResponse::new(probe.vote, None, false))
            }
            PeerRequest::PreVote(request) if self.peers.pre_votes.defeats(&request) => {
                let vote = self.raft.metrics().borrow_watched().vote;
                PeerResponse::Vote(VoteResponse::new(vote, None, false))
            }
            PeerRequest::PreVote(request) => {
                let candidate_last = request.last_log_id;
                match self.raft.pre_vote(request).await {
                    Ok(mut response) => {
                        response.vote_granted = response.vote_granted && self.peers.catch_up.supports(candidate_last);
                        PeerResponse::Vote(response)
                    }
                    Err(e) => refused(&e),
                }
            }
            PeerRequest::TransferLeader(request) => match self.raft.handle_transfer_leader(request).await {
                Ok(outcome) => PeerResponse::TransferLeader(outcome.is_ok()),
                Err(e) => refused(&e),
            },
            PeerRequest::Snapshot(chunk) => {
                self.leader_contact.record();
                self.receive_chunk(chunk).await.unwrap_or_else(|e| refused(&e))
            }
        }
    }

    async fn vote(&self, mut request: VoteRequest<Types>) -> PeerResponse {
        let own = self.raft.metrics().borrow_watched().vote;
        let candidate_last = request.last_log_id;
        if !self.peers.catch_up.supports(candidate_last) {
            return PeerResponse::Vote(VoteResponse::new(own, None, false));
        }

        // Only a transfer by this node's own leader may end that leader's lease. An epoch has one leader.
        let is_own_leader = |former: &Vote| former.leader_id.term == own.leader_id.term;
        request.leadership_transfer_from = request.leadership_transfer_from.filter(is_own_leader).and(Some(own));

        let vote = request.vote;
        let response = self.raft.vote(request).await;
        if response.as_ref().is_ok_and(|response| response.vote_granted) {
            self.peers.channels.stats().record_vote(vote);
            self.peers.catch_up.on_vote(candidate_last);
        }
        response.map_or_else(|error| PeerResponse::Rejected(error.to_string()), PeerResponse::Vote)
    }

    async fn append(&self, request: AppendEntriesRequest<Types>) -> PeerResponse {
        let records = request.entries.len() as u64;
        let completes_log = catch_up::is_completed_by(&request);
        match self.raft.append_entries(request).await.map(AppendResponse::from) {
            Ok(response) => {
                if matches!(response, AppendResponse::Success) {
                    self.peers.channels.stats().count_replicated(records);
                    if completes_log {
                        self.peers.catch_up.finish();
                    }
                }
                // A former leader gets the higher vote in the response, and does not count as contact.
                if !matches!(response, AppendResponse::HigherVote(_)) {
                    self.leader_contact.record();
                }
                PeerResponse::Append(response)
            }
            Err(e) => PeerResponse::Rejected(e.to_string()),
        }
    }

    /// openraft resets the election timer at once, but responds only when all earlier appends are synced. A slow disk
    /// would cost the leader its lease, so the heartbeat is acknowledged without that response. Commits are not affected:
    /// they count only the responses to appends.
    async fn heartbeat(&self, request: AppendEntriesRequest<Types>) -> PeerResponse {
        let leader = request.vote;
        let mut response = std::pin::pin!(self.append(request));
        if let Ok(response) = tokio::time::timeout(HEARTBEAT_WAIT, &mut response).await {
            return response;
        }
        let is_current = {
            let metrics = self.raft.metrics();
            let metrics = metrics.borrow_watched();
            metrics.running_state.is_ok() && leader >= metrics.vote
        };
        if !is_current {
            return response.await;
        }
        self.leader_contact.record();
        PeerResponse::Append(AppendResponse::Success)
    }

    /// Runs disk I/O on a blocking thread. The leader would send its snapshot to a broken disk for ever, so that fails
    /// the quorum.
    async fn on_disk<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> Result<T, QuorumError> + Send + 'static,
    ) -> io::Result<T> {
        let result = logbus_tasks::spawn_blocking(work).await.map_err(io::Error::other)?;
        if let Err(QuorumError::Log(error)) = &result {
            self.disk.fail_if_broken(error);
        }
        result.map_err(io::Error::other)
    }

    async fn receive_chunk(&self, chunk: SnapshotChunk) -> io::Result<PeerResponse> {
        // The blocking thread holds the lock, because it continues if the request is cancelled.
        let mut incoming = Arc::clone(&self.incoming).lock_owned().await;
        if chunk.position > 0 && !incoming.as_ref().is_some_and(|current| current.continues_with(&chunk)) {
            return Err(io::Error::other(format!(
                "the snapshot chunk at position {} does not continue the data received so far",
                chunk.position
            )));
        }
        let vote = chunk.vote;
        let last = chunk.last;
        let dir = self.dir.clone();
        let write = move || Ok((IncomingSnapshot::write(&mut incoming, &dir, &chunk)?, incoming));
        let (complete, _until_installed) = self.on_disk(write).await?;
        let Some(path) = complete else { return Ok(PeerResponse::Snapshot(vote)) };
        let (members, path) = self.on_disk(move || Ok((read_checkpoint_voters(&path)?, path))).await?;
        let last_membership = StoredMembership::new(Some(last), effective_voters(members, &self.static_voters));
        let meta = SnapshotMeta { last_log_id: Some(last), last_membership };
        let snapshot = Snapshot { meta, snapshot: CheckpointFile { path } };
        let response = self.raft.install_full_snapshot(vote, snapshot).await.map_err(io::Error::other)?;
        Ok(PeerResponse::Snapshot(response.vote))
    }
}

impl IncomingSnapshot {
    /// Writes a chunk. After the last one, syncs the file and returns its path.
    fn write(incoming: &mut Option<Self>, dir: &Path, chunk: &SnapshotChunk) -> Result<Option<PathBuf>, LogError> {
        if let Some(IncomingSnapshot { path, .. }) = incoming.take_if(|_| chunk.position == 0) {
            logbus_removal::delete_file(&path, logbus_removal::DeleteCause::Abandoned)?;
        }
        let current = match incoming {
            Some(current) => current,
            None => incoming.insert(IncomingSnapshot::begin(dir, chunk)?),
        };
        let failed = |action, source| LogError::Io { action, path: current.path.clone(), source };
        current.file.write_all_at(&chunk.bytes, chunk.position).map_err(|e| failed("write to", e))?;
        current.received += chunk.bytes.len() as u64;
        if current.received < chunk.size {
            return Ok(None);
        }
        current.file.sync_all().map_err(|e| failed("sync", e))?;
        Ok(incoming.take().map(|complete| complete.path))
    }

    fn begin(dir: &Path, chunk: &SnapshotChunk) -> Result<IncomingSnapshot, LogError> {
        let name = CheckpointName { end: offset_of(&chunk.last).next(), epoch: epoch_of(&chunk.last) };
        tracing::info!(end = name.end.get(), "receiving a metadata snapshot");
        let path = dir.join(format!("{}.incoming.part", name.file_name()));
        let file =
            File::create(&path).map_err(|source| LogError::Io { action: "create", path: path.clone(), source })?;
        Ok(IncomingSnapshot { vote: chunk.vote, last: chunk.last, file, path, received: 0 })
    }

    fn continues_with(&self, chunk: &SnapshotChunk) -> bool {
        self.vote == chunk.vote && self.last == chunk.last && self.received == chunk.position
    }
}
