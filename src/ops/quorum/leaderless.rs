//! A quorum that nobody leads. Its leader alone can describe it, and brokers hold a question to it back until there is one:
//! who asks what is wrong must not wait for it to be right.

use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::{Quorum, Replica, describe};
use crate::cluster::{self, Node, Side};
use crate::{OpsError, Result};
use logbus_client::{ClientConfig, Cluster, Target, who_leads};
use logbus_model::{ErrorCode, Uuid};
use logbus_wire::messages::describe_quorum::DescribeQuorumResponse;

/// So long a leader is waited for: an election is over by then.
const ELECTION: Duration = Duration::from_secs(3);
/// So long each node has to say what it knows itself.
const WORD: Duration = Duration::from_secs(1);
/// Between two questions whether there is a leader now.
const PAUSE: Duration = Duration::from_millis(200);

/// Describes the quorum. Where no controller is active that is the answer, within seconds however long the client would
/// wait: [`Quorum::is_led`] is false then, and the voters are those that the nodes that answer know of.
///
/// # Errors
/// [`OpsError`] when the cluster cannot be asked, or has no such quorum.
pub async fn describe_soon(cluster: &Cluster, side: Side) -> Result<Quorum> {
    // A cluster that cannot be reached is another matter, and has all the time that the client gives it.
    let begun = Instant::now();
    let known = cluster::nodes(cluster, side, false).await?;
    // Nor is one that is far away, or as slow as the client allows, taken for one without leader.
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
    // Who saw the latest epoch knows best who votes.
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

/// One node, asked without a look at any other.
fn alone(config: &ClientConfig, node: &Node) -> ClientConfig {
    let mut config = config.clone();
    config.bootstrap = vec![node.address()];
    config.set_timeout(WORD);
    config
}

async fn ask(config: ClientConfig, cluster_id: String) -> Result<Quorum> {
    let connection = Cluster::new(config).connection(Target::Any).await?;
    // A logbus node that finds no leader says so, and what it knows of the quorum beside it.
    let answer = DescribeQuorumResponse { error_code: 0, ..connection.send(&who_leads()).await? };
    Quorum::of(cluster_id, answer)
}

fn unheard(node: &Node) -> Replica {
    Replica { id: node.id, directory_id: Uuid::ZERO, log_end_offset: -1, last_fetch: None, last_caught_up: None }
}
