//! The status of a local cluster's nodes, from their processes and from the cluster's metadata.

use std::collections::BTreeMap;
use std::path::PathBuf;

use serde::Serialize;

use super::error::LocalError;
use super::layout::Node;
use super::process::{Process, process_of};
use logbus_client::{ClientConfig, Cluster, Metadata, Target, Topics};
use logbus_wire::messages::describe_quorum::{
    DescribeQuorumRequest, DescribeQuorumRequestPartitionData, DescribeQuorumRequestTopicData,
};

/// The timeout for a request to one node. A paused node accepts connections but never responds.
const REQUEST_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(2);

/// The state of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum NodeState {
    /// It is running and serving.
    Ok,
    /// Its process is running, but the cluster does not list it as a live broker.
    NotServing,
    /// It is stopped by SIGSTOP.
    Paused,
    /// It has no running process.
    Down,
    /// It is running, but no node responded to a metadata request.
    Unknown,
}

/// A node's role in the metadata quorum.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum QuorumRole {
    /// The active controller.
    Leader,
    /// A standby controller.
    Voter,
    /// A broker-only node.
    Observer,
}

/// The status of one node.
#[derive(Clone, Debug, Serialize)]
pub struct NodeStatus {
    /// `node.id`.
    pub id: i32,
    /// Its state.
    pub state: NodeState,
    /// Its process ID.
    pub pid: Option<u32>,
    /// The uptime of its process, in milliseconds.
    pub uptime_ms: Option<u64>,
    /// Its role in the metadata quorum, or `None` if the cluster did not report it.
    pub quorum: Option<QuorumRole>,
    /// Number of partitions that it leads.
    pub leaders: Option<usize>,
    /// `host:port` for clients.
    pub kafka: Option<String>,
    /// `host:port` for controllers.
    pub controller: Option<String>,
    /// `host:port` of the admin daemon.
    pub admin: Option<String>,
    /// Its directory.
    pub dir: PathBuf,
}

/// Checks every process, and fetches the cluster's state from the first node that responds.
///
/// # Errors
/// [`LocalError::File`] if a pid file cannot be read. An unreachable cluster is not an error.
pub async fn status(nodes: &[Node]) -> Result<Vec<NodeStatus>, LocalError> {
    let processes = nodes.iter().map(process_of).collect::<Result<Vec<_>, _>>()?;

    let mut view = None;
    for (node, process) in nodes.iter().zip(&processes) {
        if let (Some(address), Some(Process { is_paused: false, .. })) = (&node.kafka, process) {
            view = describe_cluster(address).await;
        }
        if view.is_some() {
            break;
        }
    }

    Ok(nodes.iter().zip(processes).map(|(node, process)| node_status(node, process, view.as_ref())).collect())
}

/// The state that the cluster reports.
struct ClusterView {
    metadata: Metadata,
    quorum: Option<Quorum>,
    /// The number of partitions that each broker leads.
    leaders: BTreeMap<i32, usize>,
}

/// The members of the metadata quorum.
struct Quorum {
    leader: i32,
    voters: Vec<i32>,
}

async fn describe_cluster(address: &str) -> Option<ClusterView> {
    let mut config = ClientConfig::new(vec![address.to_owned()]);
    config.set_timeout(REQUEST_TIMEOUT);
    let cluster = Cluster::new(config);

    let metadata = cluster.metadata(Topics::All).await.ok()?;
    let quorum = describe_quorum(&cluster).await;

    let mut leaders = BTreeMap::new();
    for partition in metadata.topics.values().flat_map(|topic| &topic.partitions) {
        *leaders.entry(partition.leader).or_default() += 1;
    }
    Some(ClusterView { metadata, quorum, leaders })
}

async fn describe_quorum(cluster: &Cluster) -> Option<Quorum> {
    let partitions = vec![DescribeQuorumRequestPartitionData { partition_index: 0 }];
    let topic = DescribeQuorumRequestTopicData { topic_name: "__cluster_metadata".to_owned(), partitions };
    let response = cluster.request(Target::Any, &DescribeQuorumRequest { topics: vec![topic] }).await.ok()?;

    let partition = response.topics.first()?.partitions.first()?;
    if partition.error_code != 0 {
        return None;
    }

    let voters = partition.current_voters.iter().map(|voter| voter.replica_id).collect();
    Some(Quorum { leader: partition.leader_id, voters })
}

fn node_status(node: &Node, process: Option<Process>, view: Option<&ClusterView>) -> NodeStatus {
    let state = match (&process, view) {
        (None, _) => NodeState::Down,
        (Some(process), _) if process.is_paused => NodeState::Paused,
        (Some(_), None) => NodeState::Unknown,
        // A controller-only node is never in the broker list.
        (Some(_), Some(view)) if !node.is_broker || view.metadata.brokers.contains_key(&node.id) => NodeState::Ok,
        (Some(_), Some(_)) => NodeState::NotServing,
    };

    let quorum = match view.and_then(|view| view.quorum.as_ref()) {
        Some(quorum) if quorum.leader == node.id => Some(QuorumRole::Leader),
        Some(quorum) if quorum.voters.contains(&node.id) => Some(QuorumRole::Voter),
        Some(_) => Some(QuorumRole::Observer),
        None if node.is_controller => None,
        None => Some(QuorumRole::Observer),
    };

    NodeStatus {
        id: node.id,
        state,
        pid: process.as_ref().map(|process| process.pid),
        uptime_ms: process.as_ref().and_then(Process::age).map(|age| age.as_secs() * 1000),
        quorum,
        leaders: view.map(|view| view.leaders.get(&node.id).copied().unwrap_or_default()),
        kafka: node.kafka.clone(),
        controller: node.controller.clone(),
        admin: node.admin.clone(),
        dir: node.dir.clone(),
    }
}
