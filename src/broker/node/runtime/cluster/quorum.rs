//! The metadata quorum, which commits metadata records in the same order on every node.
//!
//! All use of openraft is confined to this module. The rest of the broker sees only [`Quorum`] and the images built
//! from committed records. Everything on disk is in Kafka's format: a Raft index is an offset, a term is a leader
//! epoch, and an entry is one record. A leader's blank entry is a LeaderChange control record, and a membership entry
//! is a KRaftVoters record. The vote is stored in `quorum-state`, and snapshots in `<offset>-<epoch>.checkpoint`.

mod adaptive;
mod catch_up;
mod disk;
mod entries;
#[cfg(test)]
mod flipped_bits;
mod identity;
mod kafka_voters;
mod leadership;
mod machine;
mod network;
mod observer;
mod peers;
mod pre_votes;
mod progress;
mod raft;
mod removal;
mod retention;
mod rpc;
mod segments;
mod snapshot_check;
mod stats;
mod store;
#[cfg(test)]
mod tests;
mod truncation;
mod types;
mod vote_file;
mod voter_channels;
mod voters;

use std::future::Future;
use std::path::PathBuf;
use std::pin::Pin;

use bytes::Bytes;
use tokio::sync::watch;

pub(crate) use adaptive::start_controller;
pub(crate) use disk::MetadataDisk;
pub(crate) use identity::is_voter;
pub(crate) use kafka_voters::{OnKafkaVoters, refuse_kafka_voters};
pub(crate) use machine::newest_snapshot_image;
pub(crate) use observer::start_observer;
#[cfg(test)]
pub(crate) use raft::{RaftQuorum, start_voter};
pub use rpc::PEER_API_KEY;
pub(crate) use stats::QuorumStats;
pub use types::Voter;
pub use voters::{VoterChange, VoterRefusal};

use logbus_log::LogError;
use logbus_log::storage::{CheckpointName, VoterEndpoint};
use logbus_model::{BrokerId, LeaderEpoch, Offset, TimestampMs, Uuid};

/// The topic of the metadata log.
const METADATA_TOPIC: &str = "__cluster_metadata";

/// The config that a node needs to join the quorum.
#[derive(Clone, Debug)]
pub(crate) struct QuorumSettings {
    /// The cluster id. Requests from voters of another cluster are rejected.
    pub cluster_id: String,
    /// This node's id.
    pub node_id: BrokerId,
    /// The id of the directory that holds the metadata log.
    pub directory_id: Uuid,
    /// The directory that holds the metadata log (`metadata.log.dir`).
    pub metadata_dir: PathBuf,
    /// The static voter set, used if the log has none (`controller.quorum.voters`, kraft.version 0).
    pub static_voters: Vec<Voter>,
    /// `metadata.log.segment.bytes`.
    pub segment_bytes: u64,
    /// `metadata.log.max.record.bytes.between.snapshots`.
    pub snapshot_after_bytes: u64,
    /// `metadata.log.max.snapshot.interval.ms`. 0 disables time-based snapshots.
    pub snapshot_after_ms: u64,
    /// `controller.quorum.election.timeout.ms`.
    pub election_timeout_ms: u64,
    /// `controller.quorum.fetch.timeout.ms`.
    pub fetch_timeout_ms: u64,
}

/// This node's view of quorum leadership.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub struct Leadership {
    /// The leader, while this node is in contact with it.
    pub leader: Option<BrokerId>,
    /// The leader epoch.
    pub epoch: LeaderEpoch,
    /// Whether this node is the leader and has applied everything committed before its epoch. Only then may it act as
    /// the active controller.
    pub active: bool,
}

impl Leadership {
    /// Returns the leader, unless it is this node and cannot commit. A node stays in that state if it was elected by a
    /// voter that then stopped.
    pub(crate) fn working_leader(&self, own_id: BrokerId) -> Option<BrokerId> {
        self.leader.filter(|leader| *leader != own_id || self.active)
    }
}

/// The replication state of one replica of the metadata log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReplicaProgress {
    /// The node id.
    pub id: BrokerId,
    /// The id of its metadata directory.
    pub directory_id: Uuid,
    /// Its log end offset, or -1 if unknown.
    pub log_end: Offset,
    /// The time of its last contact with the leader, or -1 if there was none.
    pub last_heard: TimestampMs,
    /// The last time that it was caught up with the leader, or -1 if unknown.
    pub last_caught_up: TimestampMs,
}

/// The state of the quorum, as DescribeQuorum returns it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QuorumStatus {
    /// The current leader and epoch.
    pub leadership: Leadership,
    /// The first uncommitted offset.
    pub high_watermark: Offset,
    /// Voters.
    pub voters: Vec<ReplicaProgress>,
    /// Observers, which replicate the log without voting.
    pub observers: Vec<ReplicaProgress>,
    /// The endpoints of each voter.
    pub endpoints: Vec<(BrokerId, Vec<VoterEndpoint>)>,
}

impl QuorumStatus {
    /// Returns the voters with their endpoints.
    pub(crate) fn voter_set(&self) -> Vec<Voter> {
        let voter = |replica: &ReplicaProgress| {
            let endpoints = self.endpoints.iter().find(|(id, _)| *id == replica.id);
            let endpoints = endpoints.map(|(_, endpoints)| endpoints.clone()).unwrap_or_default();
            Voter { id: replica.id, directory_id: replica.directory_id, endpoints }
        };
        self.voters.iter().map(voter).collect()
    }
}

/// The result of reading the committed metadata log for a Fetch request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MetadataFetchResult {
    /// Zero or more complete batches, starting at the fetch offset.
    Batches {
        /// The concatenated batches.
        bytes: Bytes,
        /// The first uncommitted offset.
        high_watermark: Offset,
        /// The log start offset.
        log_start: Offset,
    },
    /// The fetcher's log diverges from the leader's, and must be truncated.
    Diverging {
        /// The last epoch that both logs have.
        epoch: LeaderEpoch,
        /// The end offset of that epoch in the leader's log.
        end: Offset,
    },
    /// The fetch offset is below the log start offset, so the fetcher needs this snapshot.
    Snapshot(CheckpointName),
    /// This node is not the leader.
    NotHere,
}

/// A Fetch request for the metadata log, which also reports the fetcher's progress.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FollowerFetch {
    /// The fetcher's node id, or -1 if it is not a replica.
    pub id: BrokerId,
    /// The id of its metadata directory.
    pub directory_id: Uuid,
    /// The fetch offset. The fetcher has all records below it.
    pub from: Offset,
    /// The epoch of the fetcher's last record, or -1 if not given.
    pub last_epoch: LeaderEpoch,
    /// The approximate maximum number of bytes to return.
    pub most: usize,
}

/// The reason that records were not, or may not have been, committed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProposeError {
    /// Nothing was written, because this node is not the leader of the epoch that the records were generated in.
    #[error("this node is not the leader of the metadata quorum")]
    NotLeader,
    /// The leader changed. The new leader determines whether the records are committed.
    #[error("the leader of the metadata quorum changed before the records were committed")]
    Lost,
    /// The quorum has stopped, because of a disk failure on this node or a shutdown.
    #[error("the metadata quorum has stopped: {0}")]
    Stopped(String),
}

/// A future that resolves to the offset of the last proposed record once the records are committed.
pub type Committed = Pin<Box<dyn Future<Output = Result<Offset, ProposeError>> + Send>>;

/// A replicated log of metadata records.
pub trait Quorum: Send + Sync + 'static {
    /// Appends records to the metadata log in call order, if this node is the leader of `epoch`. Resolves once their
    /// position in the log is fixed. The inner future resolves when they are committed, applied and published.
    fn propose<'a>(
        &'a self,
        epoch: LeaderEpoch,
        values: Vec<Bytes>,
    ) -> Pin<Box<dyn Future<Output = Result<Committed, ProposeError>> + Send + 'a>>;

    /// Subscribes to quorum leadership.
    fn leadership(&self) -> watch::Receiver<Leadership>;

    /// Subscribes to the committed voter set, which is `None` until it is known.
    fn voters(&self) -> watch::Receiver<Option<Vec<Voter>>>;

    /// Returns whether this node is running as a voter.
    fn votes(&self) -> bool;

    /// For an observer, returns a receiver that becomes true when a leader or a candidate treats this node as a voter.
    /// Its own log shows that only after the voter change commits, and that may need this node.
    fn summoned(&self) -> watch::Receiver<bool>;

    /// Changes the voter set, and resolves once the change is committed.
    fn change_voters(&self, change: VoterChange)
    -> Pin<Box<dyn Future<Output = Result<(), VoterRefusal>> + Send + '_>>;

    /// Returns the last applied offset if it is inside a metadata transaction (KIP-868). A new leader uses it to find a
    /// transaction that the previous leader left open.
    fn open_transaction(&self) -> Option<Offset> {
        None
    }

    /// Returns the state of all replicas.
    fn status(&self) -> QuorumStatus;

    /// Returns the leader and the address of its controller listener with this name. Falls back to another of its
    /// listeners if there is no such listener.
    fn leader_endpoint(&self, listener: &str) -> Option<(BrokerId, String)>;

    /// Handles a request from another voter (API key [`PEER_API_KEY`]).
    fn answer_peer(&self, request: Bytes) -> Pin<Box<dyn Future<Output = Bytes> + Send + '_>>;

    /// Reads the committed log for a fetcher, and records its progress.
    ///
    /// # Errors
    /// [`LogError`] if the disk fails.
    fn read_committed(&self, fetch: &FollowerFetch) -> Result<MetadataFetchResult, LogError>;

    /// Resolves with the reason when the quorum has failed permanently. The broker must then stop.
    fn failed(&self) -> Pin<Box<dyn Future<Output = String> + Send>>;

    /// Writes a snapshot now, and applies the retention limits.
    fn snapshot(&self) -> Pin<Box<dyn Future<Output = ()> + Send + '_>>;

    /// Transfers leadership to another voter if this node is the leader, and waits until that voter is elected. The
    /// listeners must still be open, because this node learns the result from the new leader's requests.
    fn hand_over(&self) -> Pin<Box<dyn Future<Output = ()> + Send + '_>> {
        Box::pin(std::future::ready(()))
    }

    /// Stops the quorum and closes the log cleanly.
    fn shutdown(&self) -> Pin<Box<dyn Future<Output = ()> + Send + '_>>;
}

/// The reason that the quorum failed to start.
#[derive(Debug, thiserror::Error)]
pub enum QuorumError {
    /// A disk failure or corrupt data.
    #[error(transparent)]
    Log(#[from] LogError),
    /// A record that this build does not understand.
    #[error("{}: {reason}; a newer release may have written it: start that release, or restore the directory", .path.display())]
    Record {
        /// The file.
        path: PathBuf,
        /// The reason that the record cannot be read.
        reason: String,
    },
    /// No voter set is stored or configured.
    #[error("{} has no voter set for the metadata quorum: format the directory with `logbus storage format`, or set \
         controller.quorum.voters", .0.display())]
    NoVoters(PathBuf),
    /// This controller is not in the voter set.
    #[error(
        "node {node} is a controller, but the voters of the metadata quorum are {voters:?}: correct node.id or controller.quorum.voters"
    )]
    NotAVoter {
        /// This node's id.
        node: i32,
        /// The ids of the voters.
        voters: Vec<i32>,
    },
    /// The Raft engine failed to start.
    #[error("the metadata quorum failed to start: {0}")]
    Engine(String),
}
