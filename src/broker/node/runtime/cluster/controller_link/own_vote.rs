//! Keeps this node's entry in the voter set up to date (KIP-853). It updates endpoints that differ from those in the
//! log and, with `controller.quorum.auto.join.enable`, adds the node as a voter.

use std::time::Duration;

use super::{ControllerLink, connection_failed};
use crate::runtime::cluster::quorum::{Voter, VoterChange};
use logbus_client::Connection;
use logbus_log::storage::VoterEndpoint;
use logbus_model::{BrokerId, ErrorCode};
use logbus_state::controller::Refusal;
use logbus_wire::messages::add_raft_voter::{self, AddRaftVoterRequest};
use logbus_wire::messages::describe_quorum::{
    DescribeQuorumRequest, DescribeQuorumRequestPartitionData, DescribeQuorumRequestTopicData, DescribeQuorumResponse,
    DescribeQuorumResponsePartitionData,
};
use logbus_wire::messages::remove_raft_voter::RemoveRaftVoterRequest;
use logbus_wire::messages::update_raft_voter::{self, KRaftVersionFeature, UpdateRaftVoterRequest};

/// Backoff after a voter change that was rejected, got no response or is followed by another. A joining node must catch
/// up first.
const RETRY_BACKOFF: Duration = Duration::from_secs(1);
/// Timeout for the leader to complete a voter change.
const CHANGE_TIMEOUT_MS: i32 = 30_000;

/// The desired state of this node in the voter set.
#[derive(Clone, Debug)]
pub(crate) struct OwnVote {
    /// This node as a voter.
    pub voter: Voter,
    /// Whether the endpoints were configured explicitly. Guessed endpoints never replace those in the voter set.
    pub is_stated: bool,
    /// `controller.quorum.auto.join.enable`.
    pub joins: bool,
    /// `controller.quorum.bootstrap.servers`.
    pub bootstrap: Vec<String>,
    /// The cluster's id.
    pub cluster_id: String,
}

impl OwnVote {
    /// Returns the change needed to bring this node's voter entry up to date. A static voter set (kraft.version 0)
    /// cannot be changed.
    fn required_change(&self, voters: &[Voter]) -> Option<VoterChange> {
        if voters.is_empty() || voters.iter().any(|voter| voter.directory_id.is_zero()) {
            return None;
        }
        match voters.iter().find(|voter| voter.id == self.voter.id) {
            Some(known) if known.directory_id == self.voter.directory_id => {
                let moved = self.is_stated && known.endpoints != self.voter.endpoints;
                moved.then(|| VoterChange::Update(self.voter.clone()))
            }
            // This node with a previous directory id. That voter is gone for good, and makes every majority harder to
            // reach.
            Some(former) => {
                self.joins.then_some(VoterChange::Remove { id: former.id, directory_id: former.directory_id })
            }
            None => self.joins.then(|| VoterChange::Add(self.voter.clone())),
        }
    }
}

impl ControllerLink {
    /// Keeps this node's voter entry as `own` describes it, across leader changes. Runs for the life of the node.
    pub(crate) async fn keep_vote(self, own: OwnVote) {
        let mut leadership = self.leadership();
        let mut voters = self.quorum().voters();
        let mut was_leaderless = false;
        loop {
            let leader = leadership.borrow_and_update().leader;
            voters.borrow_and_update();
            let outcome = match leader {
                Some(_) => self.reconcile_voter(&own).await,
                // The other voters may not know this node's current address, so it has to contact them.
                None if was_leaderless => self.update_voter_via_bootstrap(&own).await,
                None => Ok(true),
            };
            was_leaderless = leader.is_none() && !own.bootstrap.is_empty();
            let mut pause = RETRY_BACKOFF;
            match outcome {
                Ok(false) if leader.is_some() || own.bootstrap.is_empty() => pause = Duration::from_hours(1),
                Ok(_) => {}
                Err(refusal) => {
                    if !matches!(refusal.code, ErrorCode::NotController | ErrorCode::RequestTimedOut) {
                        tracing::warn!("failed to update this node in the voter set: {}", refusal.text());
                    }
                }
            }
            tokio::select! {
                changed = leadership.changed() => if changed.is_err() { return },
                changed = voters.changed() => if changed.is_err() { return },
                () = tokio::time::sleep(pause) => {}
            }
        }
    }

    /// Requests the voter change that is needed, and returns whether there was one.
    async fn reconcile_voter(&self, own: &OwnVote) -> Result<bool, Refusal> {
        let Some(change) = own.required_change(&self.known_voters().await?) else { return Ok(false) };
        tracing::info!(?change, "requesting a change to this node's entry in the voter set");
        let code = match &change {
            // This change never applies to a single voter.
            VoterChange::Name { .. } => return Ok(false),
            VoterChange::Add(voter) => {
                let request = add_request(own, voter);
                let response = self.change_voters(request, change, |response| response.error_code).await?;
                response.map_or(0, |response| response.error_code)
            }
            VoterChange::Remove { id, directory_id } => {
                let request = RemoveRaftVoterRequest {
                    cluster_id: Some(own.cluster_id.clone()),
                    voter_id: id.get(),
                    voter_directory_id: *directory_id,
                };
                let response = self.change_voters(request, change, |response| response.error_code).await?;
                response.map_or(0, |response| response.error_code)
            }
            VoterChange::Update(voter) => {
                let request = update_request(own, voter, self.leadership().borrow().epoch.get());
                let response = self.change_voters(request, change, |response| response.error_code).await?;
                response.map_or(0, |response| response.error_code)
            }
        };
        match ErrorCode::from_code(code) {
            ErrorCode::None => Ok(true),
            code => Err(Refusal::bare(code)),
        }
    }

    /// Sends this node's endpoints to a bootstrap controller, which forwards them to the leader. Uses separate
    /// connections because a bootstrap server may hang, and the shared connection is for the leader.
    async fn update_voter_via_bootstrap(&self, own: &OwnVote) -> Result<bool, Refusal> {
        for address in &own.bootstrap {
            let Ok(connection) = Connection::open(address, &self.inner.connector.client).await else { continue };
            let Ok(response) = connection.send(&describe_quorum_request()).await else { continue };
            let Some(VoterChange::Update(voter)) = own.required_change(&response_voters(&response)) else { continue };
            tracing::info!(%address, "sending this node's new endpoints to the metadata quorum");
            let leader_epoch = response_partitions(&response).next().map_or(-1, |partition| partition.leader_epoch);
            let response = connection
                .send(&update_request(own, &voter, leader_epoch))
                .await
                .map_err(|e| connection_failed(address, &e))?;
            return match ErrorCode::from_code(response.error_code) {
                ErrorCode::None => Ok(true),
                code => Err(Refusal::bare(code)),
            };
        }
        Ok(false)
    }

    /// Returns the leader's view of the voter set.
    async fn known_voters(&self) -> Result<Vec<Voter>, Refusal> {
        match self.describe_quorum(describe_quorum_request()).await? {
            Some(response) => Ok(response_voters(&response)),
            None => Ok(self.quorum().status().voter_set()),
        }
    }
}

fn describe_quorum_request() -> DescribeQuorumRequest {
    let partitions = vec![DescribeQuorumRequestPartitionData { partition_index: 0 }];
    let topics = vec![DescribeQuorumRequestTopicData { topic_name: "__cluster_metadata".into(), partitions }];
    DescribeQuorumRequest { topics }
}

/// Returns the partitions of a successful response. Only the leader's response counts, because another node may know
/// less than this one.
fn response_partitions(
    response: &DescribeQuorumResponse,
) -> impl Iterator<Item = &DescribeQuorumResponsePartitionData> {
    response.topics.iter().filter(|_| response.error_code == 0).flat_map(|topic| &topic.partitions)
}

fn response_voters(response: &DescribeQuorumResponse) -> Vec<Voter> {
    let endpoints = |id: i32| {
        let node = response.nodes.iter().find(|node| node.node_id == id);
        let listeners = node.map(|node| node.listeners.iter()).into_iter().flatten();
        listeners.map(|l| VoterEndpoint { listener: l.name.clone(), host: l.host.clone(), port: l.port }).collect()
    };
    response_partitions(response)
        .flat_map(|partition| &partition.current_voters)
        .map(|voter| Voter {
            id: BrokerId(voter.replica_id),
            directory_id: voter.replica_directory_id,
            endpoints: endpoints(voter.replica_id),
        })
        .collect()
}

fn add_request(own: &OwnVote, voter: &Voter) -> AddRaftVoterRequest {
    let listener =
        |e: &VoterEndpoint| add_raft_voter::Listener { name: e.listener.clone(), host: e.host.clone(), port: e.port };
    AddRaftVoterRequest {
        cluster_id: Some(own.cluster_id.clone()),
        timeout_ms: CHANGE_TIMEOUT_MS,
        voter_id: voter.id.get(),
        voter_directory_id: voter.directory_id,
        listeners: voter.endpoints.iter().map(listener).collect(),
        // The new voter may be needed for the majority that commits its own addition.
        ack_when_committed: false,
    }
}

fn update_request(own: &OwnVote, voter: &Voter, leader_epoch: i32) -> UpdateRaftVoterRequest {
    let listener = |e: &VoterEndpoint| update_raft_voter::Listener {
        name: e.listener.clone(),
        host: e.host.clone(),
        port: e.port,
    };
    UpdateRaftVoterRequest {
        cluster_id: Some(own.cluster_id.clone()),
        current_leader_epoch: leader_epoch,
        voter_id: voter.id.get(),
        voter_directory_id: voter.directory_id,
        listeners: voter.endpoints.iter().map(listener).collect(),
        k_raft_version_feature: KRaftVersionFeature { min_supported_version: 0, max_supported_version: 1 },
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use logbus_model::Uuid;

    fn voter(id: i32, disk: u128, port: u16) -> Voter {
        let endpoint = VoterEndpoint { listener: "CONTROLLER".into(), host: "h".into(), port };
        Voter { id: BrokerId(id), directory_id: Uuid(disk), endpoints: vec![endpoint] }
    }

    fn own(joins: bool) -> OwnVote {
        OwnVote { voter: voter(3, 30, 9093), is_stated: true, joins, bootstrap: Vec::new(), cluster_id: "c".into() }
    }

    #[test]
    fn updates_a_voter_whose_endpoints_changed() {
        let known = [voter(1, 10, 1), voter(3, 30, 9093)];
        assert_eq!(own(false).required_change(&known), None);
        let moved = [voter(1, 10, 1), voter(3, 30, 9999)];
        assert_eq!(own(false).required_change(&moved), Some(VoterChange::Update(voter(3, 30, 9093))));
        assert_eq!(OwnVote { is_stated: false, ..own(false) }.required_change(&moved), None);
    }

    #[test]
    fn non_voter_joins_only_with_auto_join() {
        let others = [voter(1, 10, 1), voter(2, 20, 2)];
        assert_eq!(own(false).required_change(&others), None);
        assert_eq!(own(true).required_change(&others), Some(VoterChange::Add(voter(3, 30, 9093))));
        assert_eq!(own(true).required_change(&[]), None, "the voter set is unknown");
    }

    #[test]
    fn removes_the_voter_of_a_lost_directory_before_adding_the_new_one() {
        let known = [voter(1, 10, 1), voter(3, 7, 9093)];
        let lost = VoterChange::Remove { id: BrokerId(3), directory_id: Uuid(7) };
        assert_eq!((own(true).required_change(&known), own(false).required_change(&known)), (Some(lost), None));
    }

    #[test]
    fn does_not_change_a_static_voter_set() {
        assert_eq!(own(true).required_change(&[voter(1, 0, 1), voter(3, 0, 5)]), None);
    }
}
