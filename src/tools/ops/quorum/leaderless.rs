//! Describes a quorum that may have no leader. Only the leader can describe the quorum, and brokers delay the request
//! until there is one. A diagnosis must not wait for that.

use std::time::Duration;

use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::{Quorum, Replica, describe};
use crate::cluster::{self, Node, Side};
use crate::{OpsError, Result};
use logbus_client::{ClientConfig, Cluster, Target, describe_quorum_request};
use logbus_model::{ErrorCode, Uuid};
use logbus_tasks::JoinSet;
use logbus_wire::messages::describe_quorum::DescribeQuorumResponse;

/// Time to wait for a leader, which is long enough for an election.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(3);
/// Timeout for each node's own view of the quorum.
const NODE_TIMEOUT: Duration = Duration::from_secs(1);
/// Delay between retries.
const RETRY_DELAY: Duration = Duration::from_millis(200);

/// Describes the quorum. Without an active controller, returns within seconds even if the client's API timeout is
/// longer. [`Quorum::is_led`] is then false, and the voters are those known to the nodes that respond.
///
/// # Errors
/// [`OpsError`] if the cluster is unreachable or does not use KRaft.
pub async fn describe_soon(cluster: &Cluster, side: Side) -> Result<Quorum> {
    // An unreachable cluster is a different problem, and gets the client's full timeout.
    let started = Instant::now();
    let known = cluster::nodes(cluster, side, false).await?;
    // Do not mistake a distant or slow cluster for one without a leader.
    let config = cluster.config();
    let max_wait =
        ELECTION_TIMEOUT.max(started.elapsed() * 5).max(config.patience.unwrap_or_default()).min(config.api_timeout);
    let until = Instant::now() + max_wait;
    loop {
        match timeout_at(until, describe(cluster, side)).await {
            Ok(Ok(quorum)) if quorum.is_led() => return Ok(quorum),
            Ok(Err(error)) if !is_leaderless(&error) => return Err(error),
            _ if Instant::now() + RETRY_DELAY >= until => break,
            _ => sleep(RETRY_DELAY).await,
        }
    }
    let node_timeout = cluster.extend_for_latency(NODE_TIMEOUT);
    let mut requests = JoinSet::new();
    for node in &known.nodes {
        let node = single_node(config, node, node_timeout);
        let cluster_id = known.cluster_id.clone();
        requests.spawn(async move { timeout(node_timeout, describe_from_node(node, cluster_id)).await.ok()?.ok() });
    }
    let views = requests.join_all().await.into_iter().flatten();
    // The node with the latest epoch has the most recent voter set.
    let best =
        views.filter(|quorum| !quorum.voters.is_empty()).max_by_key(|quorum| (quorum.is_led(), quorum.leader_epoch));
    Ok(best.unwrap_or_else(|| Quorum {
        cluster_id: known.cluster_id,
        leader_id: -1,
        leader_epoch: -1,
        high_watermark: -1,
        // Controllers list each other.
        voters: if side == Side::Controllers { known.nodes.iter().map(unknown_replica).collect() } else { Vec::new() },
        observers: Vec::new(),
        nodes: Vec::new(),
    }))
}

fn is_leaderless(error: &OpsError) -> bool {
    let codes = [ErrorCode::NotController, ErrorCode::NotLeaderOrFollower, ErrorCode::RequestTimedOut];
    matches!(error, OpsError::Client(e) if e.is_unreachable() || e.code().is_some_and(|code| codes.contains(&code)))
}

/// Returns a client that contacts only `node`.
fn single_node(config: &ClientConfig, node: &Node, node_timeout: Duration) -> Cluster {
    let mut config = config.clone();
    config.set_timeout(node_timeout);
    Cluster::of_node(config, node.address())
}

async fn describe_from_node(node: Cluster, cluster_id: String) -> Result<Quorum> {
    let connection = node.connection(Target::Any).await?;
    // A logbus node without a leader returns an error code together with what it knows about the quorum.
    let response = DescribeQuorumResponse { error_code: 0, ..connection.send(&describe_quorum_request()).await? };
    Quorum::from_response(cluster_id, response)
}

fn unknown_replica(node: &Node) -> Replica {
    Replica { id: node.id, directory_id: Uuid::ZERO, log_end_offset: -1, last_fetch: None, last_caught_up: None }
}

#[cfg(test)]
mod tests {
    use super::*;
    use logbus_client::scripted;
    use logbus_wire::api::ApiKey;
    use logbus_wire::messages::describe_cluster::DescribeClusterResponse;

    #[tokio::test]
    async fn listing_the_nodes_of_a_distant_cluster_extends_the_node_timeout() {
        let distant = scripted::cluster(|requested| match requested.key {
            ApiKey::DescribeCluster => {
                std::thread::sleep(Duration::from_millis(150));
                requested.answer(&DescribeClusterResponse::default())
            }
            _ => None,
        })
        .await;

        cluster::nodes(&distant, Side::Brokers, false).await.unwrap();
        assert!(distant.extend_for_latency(NODE_TIMEOUT) >= Duration::from_secs(4));
    }
}
