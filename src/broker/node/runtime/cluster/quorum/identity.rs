//! The rule for whom a voter trusts.
//!
//! A cluster ID and a node ID do not identify a voter: a node that was formatted again has both, and may lead an empty
//! quorum of its own. Its directory ID does (KIP-853).
//!
//! - A node serves only requests that name its directory. The sender has that ID from a voter set that lists this node,
//!   so it shares this node's log. It need not be in this node's own voter set, which may lag.
//! - A voter uses a connection only after the other end has accepted the directory ID from the voter set.
//! - A static quorum has no directory IDs, so its voters know each other by node ID.

use std::time::Duration;

use bytes::Bytes;
use openraft::raft::VoteRequest;

use super::kafka_voters::is_apache_kafka;
use super::rpc::{NOT_A_VOTER, PEER_API_KEY, PEER_API_VERSION, PeerRequest, PeerResponse};
use super::types::{Vote, Voter};
use super::{METADATA_TOPIC, QuorumSettings};
use crate::runtime::support::log_limit::limited;
use logbus_client::Connection;
use logbus_model::{BrokerId, ErrorCode, LeaderEpoch, Uuid};
use logbus_wire::messages::vote::{self, VoteRequestPartitionData, VoteRequestTopicData};

/// The epoch of the pre-vote that verifies a connection. No election has it, so it changes nothing at the receiver.
pub(super) const PROBE_EPOCH: i32 = 0;

/// Returns whether a replica is one of the voters. A static voter has no directory ID, and matches any.
pub(crate) fn is_voter(voters: &[Voter], id: BrokerId, directory_id: Uuid) -> bool {
    voters.iter().any(|voter| voter.id == id && (voter.directory_id.is_zero() || voter.directory_id == directory_id))
}

/// Returns whether a leader's voter set belongs to the quorum of the `known` voters. One directory ID proves that. Node
/// IDs can be used again, so a static quorum needs a majority of them.
pub(super) fn is_same_quorum(known: &[Voter], reported: &[Voter]) -> bool {
    let is_static = known.iter().any(|voter| voter.directory_id.is_zero());
    let shared = reported.iter().filter(|voter| is_voter(known, voter.id, voter.directory_id)).count();
    if is_static { shared > known.len() / 2 } else { shared > 0 }
}

/// The IDs of this node.
#[derive(Debug)]
pub(super) struct Identity {
    pub(super) cluster_id: String,
    pub(super) node_id: BrokerId,
    directory_id: Uuid,
}

impl Identity {
    pub(super) fn of(settings: &QuorumSettings) -> Identity {
        Identity {
            cluster_id: settings.cluster_id.clone(),
            node_id: settings.node_id,
            directory_id: settings.directory_id,
        }
    }

    /// Decodes a request that this node may serve. `voters` is the committed voter set, which is empty if it is unknown.
    ///
    /// # Errors
    /// Logs and returns the reason for the rejection.
    pub(super) fn admit(&self, raw: Bytes, voters: &[Voter]) -> Result<PeerRequest, String> {
        self.check(raw, voters).inspect_err(|reason| {
            limited!(
                warn,
                "rejected a request from a controller: {reason}. If this node has lost its disk or was formatted \
                 again, see docs/broker/replace-a-node.md"
            );
        })
    }

    fn check(&self, raw: Bytes, voters: &[Voter]) -> Result<PeerRequest, String> {
        let (directory_id, request) =
            PeerRequest::read(raw, &self.cluster_id, self.node_id.get()).map_err(|e| e.to_string())?;
        let sender = request.sender();
        if directory_id.is_zero() {
            // Every leader has the committed voter set. If that is dynamic, no leader omits the directory ID.
            if !voters.is_empty() && !is_voter(voters, sender, Uuid::ZERO) {
                return Err(format!(
                    "node {sender} has a static voter set, and node {} does not know it as a static voter",
                    self.node_id
                ));
            }
        } else if directory_id != self.directory_id {
            return Err(format!(
                "the request is for directory id {directory_id}, but node {} has {}",
                self.node_id, self.directory_id
            ));
        }
        Ok(request)
    }
}

/// The reason that a connection does not lead to the expected voter.
#[derive(Debug, thiserror::Error)]
pub(super) enum NotVerified {
    /// There was no usable response.
    #[error("{0}")]
    Unreachable(String),
    /// The node does not know the requests of logbus's voters, and would log an error for each.
    #[error("{0} runs Apache Kafka")]
    ApacheKafka(String),
    /// Another node responded, or the voter's node with another directory.
    #[error("{address} is a different node ({reason})")]
    Outsider { address: String, reason: String },
}

/// Logs that an outsider has the address of a voter.
pub(super) fn log_outsider(voter: BrokerId, outsider: &NotVerified) {
    limited!(
        warn,
        "ignoring voter {voter}: {outsider}. This node's metadata log is not affected. To replace voter {voter}, see \
         docs/broker/replace-a-node.md"
    );
}

/// Verifies that logbus runs at the other end of a connection, with the IDs of `voter`. It sends a pre-vote, because that
/// is the request for which every release checks the directory ID.
pub(super) async fn verify(
    connection: &Connection,
    cluster_id: &str,
    voter: &Voter,
    timeout: Duration,
) -> Result<(), NotVerified> {
    let unreachable = |e: &dyn std::fmt::Display| NotVerified::Unreachable(e.to_string());
    let address = connection.address();
    if is_apache_kafka(connection) {
        return Err(NotVerified::ApacheKafka(address.to_owned()));
    }
    let probe = PeerRequest::PreVote(VoteRequest::new(Vote::new(PROBE_EPOCH, voter.id.get()), None));
    let body = probe.write(cluster_id, voter.id.get(), voter.directory_id).map_err(|e| unreachable(&e))?;
    let response = connection.exchange_raw(PEER_API_KEY, PEER_API_VERSION, &body, timeout).await;
    match PeerResponse::read(response.map_err(|e| unreachable(&e))?).map_err(|e| unreachable(&e))? {
        PeerResponse::Rejected(reason) if reason != NOT_A_VOTER => {
            Err(NotVerified::Outsider { address: address.to_owned(), reason })
        }
        _ => Ok(()),
    }
}

/// Verifies that the Apache Kafka controller which leads in `epoch` has the IDs of `voter`. It requests a vote in that
/// same epoch. A leader never grants it, but first checks the directory ID.
pub(super) async fn verify_kafka_leader(
    connection: &Connection,
    own: &Identity,
    voter: &Voter,
    epoch: LeaderEpoch,
) -> Result<(), NotVerified> {
    if voter.directory_id.is_zero() {
        return Ok(());
    }
    let partition = VoteRequestPartitionData {
        replica_epoch: epoch.get(),
        replica_id: own.node_id.get(),
        replica_directory_id: own.directory_id,
        voter_directory_id: voter.directory_id,
        ..VoteRequestPartitionData::default()
    };
    let request = vote::VoteRequest {
        cluster_id: Some(own.cluster_id.clone()),
        voter_id: voter.id.get(),
        topics: vec![VoteRequestTopicData { topic_name: METADATA_TOPIC.to_owned(), partitions: vec![partition] }],
    };
    let response = connection.send(&request).await.map_err(|e| NotVerified::Unreachable(e.to_string()))?;
    let partition = response.topics.first().and_then(|topic| topic.partitions.first());
    match ErrorCode::from_code(partition.map_or(response.error_code, |partition| partition.error_code)) {
        ErrorCode::None => Ok(()),
        ErrorCode::InvalidVoterKey => Err(NotVerified::Outsider {
            address: connection.address().to_owned(),
            reason: format!("it does not have directory id {}", voter.directory_id),
        }),
        code => Err(NotVerified::Unreachable(code.name().to_owned())),
    }
}

#[cfg(test)]
mod tests {
    use openraft::raft::{AppendEntriesRequest, TransferLeaderRequest};

    use super::super::rpc::SnapshotChunk;
    use super::super::types::log_id;
    use super::*;
    use logbus_model::Offset;

    /// Returns voters from their node IDs and directory IDs.
    fn voters(ids: &[(i32, u128)]) -> Vec<Voter> {
        let voter = |&(id, directory)| Voter { id: BrokerId(id), directory_id: Uuid(directory), endpoints: Vec::new() };
        ids.iter().map(voter).collect()
    }

    /// Returns whether node 1 with directory 10 serves the requests of `sender`. All kinds must have the same result.
    fn serves(known: &[(i32, u128)], sender: i32, addressed_to: u128) -> bool {
        let own = Identity { cluster_id: "cluster".to_owned(), node_id: BrokerId(1), directory_id: Uuid(10) };
        let vote = Vote::new_committed(9, sender);
        let append = || AppendEntriesRequest { vote, prev_log_id: None, entries: Vec::new(), leader_commit: None };
        let last = log_id(LeaderEpoch(1), Offset(5));
        let requests = [
            PeerRequest::Append(append()),
            PeerRequest::Heartbeat(append()),
            PeerRequest::Vote(VoteRequest::new(vote, None)),
            PeerRequest::PreVote(VoteRequest::new(vote, None)),
            PeerRequest::TransferLeader(TransferLeaderRequest::new(vote, 1, None)),
            PeerRequest::Snapshot(SnapshotChunk { vote, last, size: 1, position: 0, bytes: Bytes::new() }),
        ];
        let results = requests.map(|request| {
            let raw = request.write("cluster", 1, Uuid(addressed_to)).unwrap();
            own.admit(raw.into(), &voters(known)).is_ok()
        });
        assert_eq!(results, [results[0]; 6]);
        results[0]
    }

    #[test]
    fn a_request_for_another_directory_is_rejected() {
        assert!(serves(&[(1, 10), (2, 20)], 2, 10));
        assert!(!serves(&[(1, 10), (2, 20)], 2, 11));
        assert!(!serves(&[(1, 10)], 2, 11));
        assert!(!serves(&[(1, 0), (2, 0)], 2, 11));
    }

    #[test]
    fn a_lagging_voter_serves_a_new_voter_that_knows_its_directory() {
        assert!(serves(&[(1, 10), (2, 20), (3, 30)], 4, 10));
        assert!(serves(&[(1, 0), (2, 0), (3, 0)], 4, 10));
    }

    #[test]
    fn a_request_without_a_directory_must_come_from_a_static_voter() {
        assert!(serves(&[(1, 0), (2, 0)], 2, 0));
        assert!(!serves(&[(1, 0), (2, 0)], 3, 0));
        assert!(!serves(&[(1, 10), (2, 20)], 2, 0));
    }

    #[test]
    fn the_voter_set_of_a_node_that_was_formatted_again_is_another_quorum() {
        let dynamic = voters(&[(1, 10), (2, 20), (3, 30)]);
        let fixed = voters(&[(1, 0), (2, 0), (3, 0)]);
        for known in [&dynamic, &fixed] {
            assert!(!is_same_quorum(known, &voters(&[(1, 11)])));
            assert!(is_same_quorum(known, &voters(&[(1, 11), (2, 20)])));
        }
        assert!(!is_same_quorum(&dynamic, &fixed));
    }
}
