//! Detects that this controller was removed from the voter set while it was down.
//!
//! The leader sends entries only to voters. A node that its own log or `controller.quorum.voters` still lists would
//! therefore wait for a leader forever.

use std::time::Duration;

use super::identity::is_same_quorum;
use super::kafka_voters::{OtherVoters, VoterPoll, is_apache_kafka};
use super::observer::leader_known_to;
use super::types::{Voter, is_in_voter_set};
use super::{Quorum, QuorumSettings};
use crate::runtime::cluster::peers::connector::Connector;
use logbus_client::{Connection, describe_quorum_request};
use logbus_model::{BrokerId, ErrorCode};

/// The time without a leader before each check. A leader contacts its voters much sooner.
const CHECK_INTERVAL: Duration = Duration::from_secs(3);

/// Resolves with the other voters once one of them reports that their leader's voter set lacks this node.
pub(super) async fn wait_for_removal(
    voter: &dyn Quorum,
    settings: &QuorumSettings,
    connector: &Connector,
) -> OtherVoters {
    let poll = VoterPoll::new(settings, connector);
    let client = connector.for_client(format!("voter-{}", settings.node_id), CHECK_INTERVAL).client;
    loop {
        wait_until_leaderless(voter, settings.node_id).await;
        let known = voter.status().voter_set();
        let targets = poll.targets(&known);
        for target in &targets {
            if let Ok(connection) = Connection::open(&target.address, &client).await
                && let Some(reported) = voters_of_leader(&connection, settings).await
                && is_same_quorum(&known, &reported)
                && !is_in_voter_set(&reported, settings)
            {
                return OtherVoters(targets);
            }
        }
    }
}

/// Resolves if the leader is lost before the removal has reached this node's log. The removal may not have been committed,
/// and then the next election may need this node's vote.
pub(super) async fn wait_for_unconfirmed_removal(observer: &dyn Quorum, settings: &QuorumSettings) {
    loop {
        wait_until_leaderless(observer, settings.node_id).await;
        if observer
            .voters()
            .borrow()
            .as_deref()
            .is_none_or(|voters| voters.is_empty() || is_in_voter_set(voters, settings))
        {
            return;
        }
    }
}

/// Resolves when there has been no leader for [`CHECK_INTERVAL`].
async fn wait_until_leaderless(quorum: &dyn Quorum, node: BrokerId) {
    let mut leadership = quorum.leadership();
    while leadership.wait_for(|now| now.working_leader(node).is_none()).await.is_ok() {
        let elected = leadership.wait_for(|now| now.working_leader(node).is_some());
        match tokio::time::timeout(CHECK_INTERVAL, elected).await {
            Err(_) => return,
            Ok(Err(_)) => break,
            Ok(Ok(_)) => {}
        }
    }
    // The quorum has stopped, which the supervisor reports.
    std::future::pending().await
}

/// Returns the voter set of a controller's leader, without endpoints, or `None` if it has no leader in this cluster.
async fn voters_of_leader(connection: &Connection, settings: &QuorumSettings) -> Option<Vec<Voter>> {
    if is_apache_kafka(connection) {
        return None;
    }
    // DescribeQuorum does not check the cluster ID.
    leader_known_to(connection, &settings.cluster_id, CHECK_INTERVAL).await.ok()??;
    let response = connection.send(&describe_quorum_request()).await.ok()?;
    let quorum = response.topics.first()?.partitions.first()?;
    let voters = quorum.current_voters.iter().map(|voter| Voter {
        id: BrokerId(voter.replica_id),
        directory_id: voter.replica_directory_id,
        endpoints: Vec::new(),
    });
    (quorum.error_code == ErrorCode::None.code()).then(|| voters.collect())
}
