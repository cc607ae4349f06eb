//! Describes a quorum that may have no leader. Only the leader can describe the quorum, and brokers delay the request
//! until there is one. A diagnosis must not wait for that.

use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::{Quorum, Replica, describe};
use crate::cluster::{self, Node, Side};
use crate::{OpsError, Result};
use logbus_client::{ClientConfig, Cluster, Target, who_leads};
use logbus_model::{ErrorCode, Uuid};
use logbus_wire::messages::describe_quorum::DescribeQuorumResponse;

/// Time to wait for a leader, which is long enough for an election.
const ELECTION: Duration = Duration::from_secs(3);
/// Timeout for each node's own view of the quorum.
const WORD: Duration = Duration::from_secs(1);
/// Delay between retries.
const PAUSE: Duration = Duration::from_millis(200);

/// Describes the quorum. Without an active controller, returns within seconds even if the client's API timeout is
/// longer. [`Quorum::is_led`] is then false, and the voters are those known to the nodes that respond.
///
/// # Errors
/// [`OpsError`] if the cluster is unreachable or does not use KRaft.
pub async fn describe_soon(cluster: &Cluster, side: Side) -> Result<Quorum> {
    // An unreachable cluster is a different problem, and gets the client's full timeout.
    let begun = Instant::now();
    let known = cluster::nodes(cluster, side, false).await?;
    // Do not mistake a distant or slow cluster for one without a leader.
    let config = cluster.config();
    let patience = ELECTION.max(begun.elapsed() * 5).max(config.patience.unwrap_or_default()).min(config.api_timeout);
    let until = Instant::now() + patience;
    loop {
        match timeout_at(until, describe(cluster, side)).await {
            Ok(Ok(quorum)) if quorum.is_led() => return Ok(quorum),
            Ok(Err(error)) if !is_leaderless(&error) => return Err(error),
            _ if Instant::now() + PAUSE >= until => break,
            _ => sleep(PAUSE).await,
        }
    }
    let mut answers = JoinSet::new();
    for node in &known.nodes {
        let (config, cluster_id) = (alone(config, node), known.cluster_id.clone());
        answers.spawn(async move { timeout(WORD, ask(config, cluster_id)).await.ok()?.ok() });
    }
    let told = answers.join_all().await.into_iter().flatten();
    // The node with the latest epoch has the most recent voter set.
    let best =
        told.filter(|quorum| !quorum.voters.is_empty()).max_by_key(|quorum| (quorum.is_led(), quorum.leader_epoch));
    Ok(best.unwrap_or_else(|| Quorum {
        cluster_id: known.cluster_id,
        leader_id: -1,
        leader_epoch: -1,
        high_watermark: -1,
        // Controllers list each other.
        voters: if side == Side::Controllers { known.nodes.iter().map(unheard).collect() } else { Vec::new() },
        observers: Vec::new(),
        nodes: Vec::new(),
    }))
}

fn is_leaderless(error: &OpsError) -> bool {
    let codes = [ErrorCode::NotController, ErrorCode::NotLeaderOrFollower, ErrorCode::RequestTimedOut];
    matches!(error, OpsError::Client(e) if e.is_unreachable() || e.code().is_some_and(|code| codes.contains(&code)))
}

/// Returns a client config that contacts only `node`.
fn alone(config: &ClientConfig, node: &Node) -> ClientConfig {
    let mut config = config.clone();
    config.bootstrap = vec![node.address()];
    config.set_timeout(WORD);
    config
}

async fn ask(config: ClientConfig, cluster_id: String) -> Result<Quorum> {
    let connection = Cluster::new(config).connection(Target::Any).await?;
    // A logbus node without a leader returns an error code together with what it knows about the quorum.
    let answer = DescribeQuorumResponse { error_code: 0, ..connection.send(&who_leads()).await? };
    Quorum::of(cluster_id, answer)
}

fn unheard(node: &Node) -> Replica {
    Replica { id: node.id, directory_id: Uuid::ZERO, log_end_offset: -1, last_fetch: None, last_caught_up: None }
}
