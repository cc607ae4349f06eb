//! The software that each node runs, and whether the cluster is ready for the next node to be stopped.

use std::collections::BTreeMap;

use serde::Serialize;

use super::Software;
use crate::cluster::{self, Side};
use crate::configs::software::broker_software;
use crate::evidence::Evidence;
use crate::quorum::{self, Quorum};
use crate::{OpsError, Result, coordinators};
use logbus_client::{Capability, ClientConfig, Cluster, Connection, Metadata, Topics};
use logbus_config::ZOOKEEPER_ROUTES;
use logbus_model::plural;
use logbus_wire::api::ApiKey;

/// A voter counts as alive if it fetched within this many milliseconds of the leader's latest timestamp.
const MAX_VOTER_FETCH_AGE_MS: i64 = 5_000;

/// The nodes of a cluster, by node id.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Status {
    /// Whether every node is running and in sync, so that the next one can be stopped.
    pub stable: bool,
    /// The leader of the metadata quorum.
    pub active_controller: i32,
    /// The brokers and voters.
    pub nodes: Vec<Node>,
}

/// A broker, a voter, or both.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Node {
    /// `node.id`.
    pub id: i32,
    /// Whether it is registered as a broker.
    pub broker: bool,
    /// Whether it is a voter of the metadata quorum.
    pub controller: bool,
    /// The software that it runs, if it responded.
    pub software: Option<Software>,
    /// The reasons that it is not ready.
    pub problems: Vec<String>,
}

impl Node {
    /// Returns its `process.roles`.
    pub const fn roles(&self) -> &'static str {
        match (self.broker, self.controller) {
            (true, true) => "broker,controller",
            (true, false) => "broker",
            (false, _) => "controller",
        }
    }
}

impl Status {
    /// Returns the voters.
    pub fn voters(&self) -> impl Iterator<Item = &Node> {
        self.nodes.iter().filter(|node| node.controller)
    }

    /// Returns the software of the active controller.
    pub fn quorum_software(&self) -> Option<Software> {
        self.voters().find(|node| node.id == self.active_controller)?.software
    }
}

/// Describes the nodes. Dedicated controllers are reached with `controllers`, which is a listener name and the client
/// config for it.
///
/// # Errors
/// [`crate::OpsError`] if no broker or no active controller responds, if the cluster uses ZooKeeper, or if ACLs hide
/// topics, whose replicas may be out of sync.
pub async fn status(cluster: &Cluster, controllers: Option<&(String, ClientConfig)>) -> Result<Status> {
    if !cluster.supports(Capability::KRaft).await? {
        return Err(OpsError::blocked("the cluster uses ZooKeeper, but logbus supports only KRaft", ZOOKEEPER_ROUTES));
    }
    let evidence = Evidence::gather(cluster).await?;
    if let Some(missing) = evidence.missing.first().filter(|_| !evidence.has_controller()) {
        let code = logbus_model::ErrorCode::NotController;
        let message = Some(missing.to_string());
        return Err(logbus_client::ClientError::refused("cannot describe the nodes", code, message).into());
    }
    if let Some(gap) = cluster.visibility().await?.ignoring_groups().gap() {
        let hint = "use a principal with Describe and DescribeConfigs on the cluster and on all topics";
        return Err(OpsError::blocked(format!("cannot verify that the nodes are in sync: {gap}"), hint));
    }
    let quorum = quorum::describe(cluster, Side::Brokers).await?;
    let metadata = cluster.metadata(Topics::All).await?;
    let mut nodes: BTreeMap<i32, Node> = BTreeMap::new();
    for broker in cluster::nodes(cluster, Side::Brokers, true).await?.nodes {
        let mut node = Node { id: broker.id, broker: true, ..Node::default() };
        let software = if broker.fenced {
            Err("fenced".to_owned())
        } else if evidence.silent().any(|id| id == broker.id) {
            Err(format!("{} is unreachable", broker.address()))
        } else {
            broker_software(cluster, broker.id).await
        };
        node.software = software.map_err(|problem| node.problems.push(problem)).ok();
        if node.software.is_some() {
            match coordinators::unready(cluster, broker.id).await {
                Ok(unready) => node.problems.extend(unready.iter().map(ToString::to_string)),
                Err(error) => node.problems.push(format!("cannot check its coordinators: {}", error.reason())),
            }
        }
        node.problems.extend(out_of_sync(&metadata, broker.id));
        nodes.insert(broker.id, node);
    }
    for voter in &quorum.voters {
        let node = nodes.entry(voter.id).or_insert_with(|| Node { id: voter.id, ..Node::default() });
        node.controller = true;
        if !node.broker {
            let software = controller_software(&quorum, voter.id, controllers).await;
            node.software = software.map_err(|problem| node.problems.push(problem)).ok();
        }
    }
    let leader_software = nodes.get(&quorum.leader_id).and_then(|leader| leader.software);
    for voter in quorum.voters.iter().filter(|voter| !quorum.is_current(voter, MAX_VOTER_FETCH_AGE_MS)) {
        // The leader does not track a voter that runs the other software.
        if let Some(node) = nodes.get_mut(&voter.id).filter(|node| node.software == leader_software) {
            node.problems.push("not following the metadata quorum".to_owned());
        }
    }
    let nodes: Vec<Node> = nodes.into_values().collect();
    let stable = nodes.iter().all(|node| node.problems.is_empty());
    Ok(Status { stable, active_controller: quorum.leader_id, nodes })
}

fn out_of_sync(metadata: &Metadata, id: i32) -> Option<String> {
    let partitions = metadata.topics.values().flat_map(|topic| &topic.partitions);
    let count = partitions.filter(|p| p.replicas.contains(&id) && !p.isr.contains(&id)).count();
    (count > 0).then(|| format!("{} out of sync", plural(count, "replica")))
}

pub(super) async fn controller_software(
    quorum: &Quorum,
    id: i32,
    controllers: Option<&(String, ClientConfig)>,
) -> Result<Software, String> {
    let (listener, config) = controllers.ok_or("not checked without a node's server.properties")?;
    let endpoints = quorum.nodes.iter().filter(|node| node.id == id).flat_map(|node| &node.endpoints);
    let mut endpoints = endpoints.filter_map(|endpoint| endpoint.split_once("://"));
    let found = endpoints.find(|(name, _)| name.eq_ignore_ascii_case(listener));
    let (_, address) = found.ok_or_else(|| format!("the quorum has no {listener} endpoint for it"))?;
    software_at(address, config).await
}

/// Returns the software behind a controller listener.
pub(super) async fn software_at(address: &str, config: &ClientConfig) -> Result<Software, String> {
    let connection = Connection::open(address, config).await.map_err(|e| format!("unreachable: {}", e.reason()))?;
    // The voters of logbus announce their leader with an API of their own.
    let is_kafka = connection.versions().ranges.contains_key(&ApiKey::BeginQuorumEpoch.code());
    Ok(if is_kafka { Software::Kafka } else { Software::Logbus })
}
