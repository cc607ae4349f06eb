//! Detects that this controller was removed from the voter set while it was down.
//!
//! The leader sends entries only to voters. A node that its own log or `controller.quorum.voters` still lists would
//! therefore wait for a leader forever.

use std::time::Duration;

use super::kafka_voters::{OtherVoters, VoterPoll, is_apache_kafka};
use super::observer::leader_known_to;
use super::types::{directory_id_matches, is_in_voter_set};
use super::{Quorum, QuorumSettings};
use crate::runtime::peers::security::Outbound;
use logbus_client::{ClientConfig, Connection, describe_quorum_request};
use logbus_model::{BrokerId, ErrorCode};

/// The time without a leader before each check. A leader contacts its voters much sooner.
const CHECK_INTERVAL: Duration = Duration::from_secs(3);

/// Resolves with the other voters once one of them leads a voter set without this node.
pub(super) async fn wait_for_removal(
    voter: &dyn Quorum,
    settings: &QuorumSettings,
    outbound: &Outbound,
) -> OtherVoters {
    let poll = VoterPoll::new(settings, outbound);
    loop {
        wait_until_leaderless(voter, settings.node_id).await;
        let endpoints = voter.status().endpoints;
        let targets = poll.targets(endpoints.iter().map(|(id, endpoints)| (*id, &endpoints[..])));
        for (id, address) in &targets {
            let listed = is_listed_by_leader(*id, address, &poll.client, settings);
            if tokio::time::timeout(CHECK_INTERVAL, listed).await == Ok(Some(false)) {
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

/// Returns whether a controller lists this node as a voter, or `None` unless it responds as this cluster's leader.
async fn is_listed_by_leader(
    id: Option<BrokerId>,
    address: &str,
    client: &ClientConfig,
    settings: &QuorumSettings,
) -> Option<bool> {
    let connection = Connection::open(address, client).await.ok().filter(|connection| !is_apache_kafka(connection))?;
    if leader_known_to(&connection, &settings.cluster_id, client.request_timeout).await.ok()? != id {
        return None;
    }
    let response = connection.send(&describe_quorum_request()).await.ok()?;
    let quorum = response.topics.first()?.partitions.first()?;
    let mut own = quorum.current_voters.iter().filter(|voter| voter.replica_id == settings.node_id.get());
    let is_listed = own.any(|voter| directory_id_matches(voter.replica_directory_id, settings.directory_id));
    (quorum.error_code == ErrorCode::None.code()).then_some(is_listed)
}
