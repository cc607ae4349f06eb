//! The metadata quorum: its leader, its voters and observers, and their lag.

mod leaderless;
mod voters;

pub use leaderless::describe_soon;
pub use voters::{NewVoter, add_voter, new_voter, remove_voter};

use serde::{Deserialize, Serialize};

use super::cluster::{self, Side};
use crate::Result;
use logbus_client::{Capability, ClientError, Cluster, Target, describe_quorum_request};
use logbus_model::{ErrorCode, Uuid, address, uuid_as_text};
use logbus_wire::messages::describe_quorum::{DescribeQuorumResponse, ReplicaState};

/// The topic of the metadata log.
pub(super) const METADATA_TOPIC: &str = "__cluster_metadata";

/// The quorum as its leader reports it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Quorum {
    /// The cluster's id.
    pub cluster_id: String,
    /// The active controller, or -1 if there is none.
    pub leader_id: i32,
    /// The leader epoch.
    pub leader_epoch: i32,
    /// The high watermark: the end of the log that a majority has replicated.
    pub high_watermark: i64,
    /// The voters.
    pub voters: Vec<Replica>,
    /// The observers: brokers, and controllers that have not been added as voters.
    pub observers: Vec<Replica>,
    /// The voters' endpoints, if the cluster reports them (KIP-853).
    pub nodes: Vec<QuorumNode>,
}

/// One replica of the metadata log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Replica {
    /// `node.id`.
    pub id: i32,
    /// The ID of its metadata directory, or zero if not reported.
    #[serde(with = "uuid_as_text")]
    pub directory_id: Uuid,
    /// Its log end offset.
    pub log_end_offset: i64,
    /// Time of its last fetch, in milliseconds since the Unix epoch on the leader's clock.
    pub last_fetch: Option<i64>,
    /// Time at which it was last caught up with the leader.
    pub last_caught_up: Option<i64>,
}

/// A voter's listeners.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct QuorumNode {
    /// `node.id`.
    pub id: i32,
    /// `LISTENER://host:port`.
    pub endpoints: Vec<String>,
}

impl Replica {
    fn from_state(state: ReplicaState) -> Replica {
        let known = |at: i64| (at >= 0).then_some(at);
        Replica {
            id: state.replica_id,
            directory_id: state.replica_directory_id,
            log_end_offset: state.log_end_offset,
            last_fetch: known(state.last_fetch_timestamp),
            last_caught_up: known(state.last_caught_up_timestamp),
        }
    }
}

impl Quorum {
    fn from_response(cluster_id: String, response: DescribeQuorumResponse) -> Result<Quorum> {
        let about = || "cannot describe the quorum".to_owned();
        ClientError::check(response.error_code, response.error_message.as_deref(), about)?;
        let nodes = response.nodes.into_iter().map(|node| QuorumNode {
            id: node.node_id,
            endpoints: node.listeners.iter().map(|l| format!("{}://{}", l.name, address(&l.host, l.port))).collect(),
        });
        let nodes = nodes.collect();
        let partition = response.topics.into_iter().flat_map(|topic| topic.partitions).next().ok_or_else(|| {
            let message = Some("the response does not contain the metadata partition".to_owned());
            ClientError::refused(about(), ErrorCode::UnknownServerError, message)
        })?;
        ClientError::check(partition.error_code, partition.error_message.as_deref(), about)?;
        Ok(Quorum {
            cluster_id,
            leader_id: partition.leader_id,
            leader_epoch: partition.leader_epoch,
            high_watermark: partition.high_watermark,
            voters: partition.current_voters.into_iter().map(Replica::from_state).collect(),
            observers: partition.observers.into_iter().map(Replica::from_state).collect(),
            nodes,
        })
    }

    /// Returns whether there is an active controller.
    pub const fn is_led(&self) -> bool {
        self.leader_id >= 0
    }

    /// Returns the leader's replica.
    pub fn leader(&self) -> Option<&Replica> {
        self.voters.iter().find(|replica| replica.id == self.leader_id)
    }

    /// Returns the number of records that a replica is behind the leader.
    pub fn lag(&self, replica: &Replica) -> i64 {
        self.leader().map_or(0, |leader| leader.log_end_offset - replica.log_end_offset)
    }

    /// Returns the number of voters that form a majority.
    pub fn majority(&self) -> usize {
        self.voters.len() / 2 + 1
    }

    /// Returns whether a voter is alive: it fetched within `window` milliseconds of the leader's latest timestamp.
    pub fn is_current(&self, voter: &Replica, window: i64) -> bool {
        let leader = self.leader().and_then(|leader| leader.last_fetch);
        voter.id == self.leader_id
            || matches!((leader, voter.last_fetch), (Some(now), Some(then)) if now - then <= window)
    }
}

/// Describes the quorum.
///
/// # Errors
/// [`crate::OpsError`] if the cluster is unreachable or does not use KRaft.
pub async fn describe(cluster: &Cluster, side: Side) -> Result<Quorum> {
    cluster.require(Capability::KRaft).await?;
    let cluster = cluster::administrator(cluster, side).await?;
    let cluster_id = cluster::nodes(&cluster, side, false).await?.cluster_id;
    Quorum::from_response(cluster_id, cluster.request(Target::Any, &describe_quorum_request()).await?)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn replica(id: i32, end: i64, last_fetch: i64) -> Replica {
        let known = (last_fetch >= 0).then_some(last_fetch);
        Replica { id, directory_id: Uuid::ZERO, log_end_offset: end, last_fetch: known, last_caught_up: known }
    }

    #[test]
    fn voters_count_as_alive_while_they_fetch() {
        let voters = vec![replica(1, 100, 50_000), replica(2, 90, 49_000), replica(3, 10, 1_000), replica(4, 0, -1)];
        let quorum = Quorum {
            cluster_id: String::new(),
            leader_id: 1,
            leader_epoch: 1,
            high_watermark: 90,
            voters,
            observers: Vec::new(),
            nodes: Vec::new(),
        };
        let current: Vec<bool> = quorum.voters.iter().map(|voter| quorum.is_current(voter, 5_000)).collect();
        assert_eq!(current, [true, true, false, false]);
        assert_eq!((quorum.majority(), quorum.lag(&quorum.voters[2])), (3, 90));
    }
}
