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
use openraft::raft::{AppendEntriesRequest, AppendEntriesResponse};
use openraft::storage::Snapshot;
use tokio::sync::Mutex;

use super::leadership::Heard;
use super::machine::{CheckpointFile, StateMachine, voters_in};
use super::rpc::{PeerAnswer, PeerRequest, SnapshotPiece};
use super::types::{
    LogId, Membership, SnapshotMeta, StoredMembership, Types, Vote, epoch_of, is_vote_of, offset_of, voters_by,
};
use logbus_log::storage::CheckpointName;
use logbus_model::Uuid;

/// How long a heartbeat waits for openraft's response.
const HEARTBEAT_WAIT: Duration = Duration::from_millis(10);

/// Serves the requests of other voters.
pub(super) struct PeerDesk {
    pub(super) raft: Raft<Types, StateMachine>,
    pub(super) cluster_id: String,
    pub(super) node_id: i32,
    /// The id of this node's metadata directory.
    pub(super) directory_id: Uuid,
    /// The static voter set from the config.
    pub(super) static_voters: Membership,
    /// The directory that snapshots are written to.
    pub(super) dir: PathBuf,
    /// The time of the last contact with the leader.
    pub(super) heard: Arc<Heard>,
    /// The snapshot that is being received, if any.
    pub(super) incoming: Mutex<Option<Incoming>>,
}

/// A snapshot that is being received into its own `.part` file.
pub(super) struct Incoming {
    vote: Vote,
    last: LogId,
    file: File,
    path: PathBuf,
    received: u64,
}

impl PeerDesk {
    /// Handles one request.
    pub(super) async fn answer(&self, raw: Bytes) -> Bytes {
        let answer = match PeerRequest::read(raw, &self.cluster_id, self.node_id) {
            // The voter's earlier votes were lost with its previous directory, so this node must not vote in its place.
            // It still accepts appends, which carry the current voter set.
            Ok((voter, PeerRequest::Vote(_) | PeerRequest::PreVote(_))) if !is_vote_of(voter, self.directory_id) => {
                PeerAnswer::Refused(format!(
                    "the vote request is for directory id {voter}, but this node has {}",
                    self.directory_id
                ))
            }
            Ok((_, request)) => self.serve(request).await,
            Err(e) => PeerAnswer::Refused(e.to_string()),
        };
        if let PeerAnswer::Refused(reason) = &answer {
            tracing::warn!("rejected a request from another voter: {reason}");
        }
        answer.write().into()
    }

    async fn serve(&self, request: PeerRequest) -> PeerAnswer {
        let refused = |e: &dyn std::fmt::Display| PeerAnswer::Refused(e.to_string());
        match request {
            PeerRequest::Append(request) => self.append(request).await,
            PeerRequest::Heartbeat(request) => self.heartbeat(request).await,
            PeerRequest::Vote(request) => self.raft.vote(request).await.map_or_else(|e| refused(&e), PeerAnswer::Vote),
            PeerRequest::PreVote(request) => {
                self.raft.pre_vote(request).await.map_or_else(|e| refused(&e), PeerAnswer::Vote)
            }
            PeerRequest::TransferLeader(request) => match self.raft.handle_transfer_leader(request).await {
                Ok(outcome) => PeerAnswer::TransferLeader(outcome.is_ok()),
                Err(e) => refused(&e),
            },
            PeerRequest::Snapshot(piece) => {
                self.heard.note();
                self.take_piece(piece).await.unwrap_or_else(|e| refused(&e))
            }
        }
    }

    async fn append(&self, request: AppendEntriesRequest<Types>) -> PeerAnswer {
        match self.raft.append_entries(request).await {
            Ok(answer) => {
                // A former leader gets the higher vote in the response, and does not count as contact.
                if !matches!(answer, AppendEntriesResponse::HigherVote(_)) {
                    self.heard.note();
                }
                PeerAnswer::Append(answer)
            }
            Err(e) => PeerAnswer::Refused(e.to_string()),
        }
    }

    /// openraft resets the election timer at once, but responds only when all earlier appends are synced. A slow disk
    /// would cost the leader its lease, so the heartbeat is acknowledged without that response. Commits are not affected:
    /// they count only the responses to appends.
    async fn heartbeat(&self, request: AppendEntriesRequest<Types>) -> PeerAnswer {
        let leader = request.vote;
        let mut answer = std::pin::pin!(self.append(request));
        if let Ok(answer) = tokio::time::timeout(HEARTBEAT_WAIT, &mut answer).await {
            return answer;
        }
        let is_current = {
            let metrics = self.raft.metrics();
            let metrics = metrics.borrow_watched();
            metrics.running_state.is_ok() && leader >= metrics.vote
        };
        if !is_current {
            return answer.await;
        }
        self.heard.note();
        PeerAnswer::Append(AppendEntriesResponse::Success)
    }

    async fn take_piece(&self, piece: SnapshotPiece) -> io::Result<PeerAnswer> {
        let mut incoming = self.incoming.lock().await;
        if piece.position == 0 {
            if let Some(interrupted) = incoming.take() {
                std::fs::remove_file(&interrupted.path)?;
            }
            *incoming = Some(Incoming::begin(&self.dir, &piece)?);
        }
        let Some(current) = incoming.as_mut().filter(|current| current.continues_with(&piece)) else {
            return Err(io::Error::other(format!(
                "the snapshot chunk at position {} does not continue the data received so far",
                piece.position
            )));
        };
        current.file.write_all_at(&piece.bytes, piece.position)?;
        current.received += piece.bytes.len() as u64;
        if current.received < piece.size {
            return Ok(PeerAnswer::Snapshot(piece.vote));
        }
        let Some(whole) = incoming.take() else { return Err(io::Error::other("no snapshot is being received")) };
        let (vote, last, path) = (whole.vote, whole.last, whole.path.clone());
        let members = tokio::task::spawn_blocking(move || {
            whole.file.sync_all()?;
            voters_in(&whole.path).map_err(io::Error::other)
        })
        .await
        .map_err(io::Error::other)??;
        let last_membership = StoredMembership::new(Some(last), voters_by(members, &self.static_voters));
        let meta = SnapshotMeta { last_log_id: Some(last), last_membership };
        let snapshot = Snapshot { meta, snapshot: CheckpointFile { path } };
        let answer = self.raft.install_full_snapshot(vote, snapshot).await.map_err(io::Error::other)?;
        Ok(PeerAnswer::Snapshot(answer.vote))
    }
}

impl Incoming {
    fn begin(dir: &Path, piece: &SnapshotPiece) -> io::Result<Incoming> {
        let name = CheckpointName { end: offset_of(&piece.last).next(), epoch: epoch_of(&piece.last) };
        let path = dir.join(format!("{}.incoming.part", name.file_name()));
        let file = File::options().read(true).write(true).create(true).truncate(true).open(&path)?;
        Ok(Incoming { vote: piece.vote, last: piece.last, file, path, received: 0 })
    }

    fn continues_with(&self, piece: &SnapshotPiece) -> bool {
        self.vote == piece.vote && self.last == piece.last && self.received == piece.position
    }
}
