//! Lists and unregisters brokers and controllers.

use std::collections::BTreeSet;

use serde::Serialize;

use crate::Result;
use logbus_client::{Broker, Capability, ClientError, Cluster, ErrorKind, Metadata, Target, Topics};
use logbus_model::CollectRows as _;
use logbus_wire::messages::describe_cluster::{DescribeClusterRequest, DescribeClusterResponse};
use logbus_wire::messages::unregister_broker::UnregisterBrokerRequest;
use logbus_wire::messages::unregister_controller::UnregisterControllerRequest;

/// The endpoint type of the bootstrap address (KIP-919).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Side {
    /// `--bootstrap-server`.
    Brokers,
    /// `--bootstrap-controller`.
    Controllers,
}

impl Side {
    /// `DescribeClusterRequest.EndpointType`.
    const fn endpoint_type(self) -> i8 {
        match self {
            Side::Brokers => 1,
            Side::Controllers => 2,
        }
    }
}

/// The brokers or the controllers of a cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Nodes {
    /// The cluster's id.
    pub cluster_id: String,
    /// The node that receives admin requests, or -1 if unknown.
    pub controller: i32,
    /// The nodes, in response order.
    pub nodes: Vec<Node>,
}

/// One node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Node {
    /// `node.id`.
    pub id: i32,
    /// The advertised host.
    pub host: String,
    /// The advertised port.
    pub port: i32,
    /// `broker.rack`.
    pub rack: Option<String>,
    /// Whether the node is fenced.
    pub fenced: bool,
}

impl Node {
    /// Returns `host:port`, with brackets around an IPv6 address.
    pub fn address(&self) -> String {
        logbus_model::address(&self.host, self.port)
    }
}

/// Lists the brokers or the controllers. Before Kafka 4.0, the fenced brokers are those that hold replicas but are not
/// listed. Their host is empty and their port is -1.
///
/// # Errors
/// [`crate::OpsError`] if the request fails or the bootstrap address has the other endpoint type.
pub async fn nodes(cluster: &Cluster, side: Side, include_fenced: bool) -> Result<Nodes> {
    if side == Side::Brokers && include_fenced && !cluster.supports(Capability::FencedBrokers).await? {
        return all_brokers(cluster, &cluster.metadata(Topics::All).await?).await;
    }
    describe(cluster, side, include_fenced).await
}

/// Lists the brokers, with the fenced ones if the cluster reports them.
///
/// # Errors
/// [`crate::OpsError`] if the request fails.
pub async fn listed_brokers(cluster: &Cluster) -> Result<Nodes> {
    match describe(cluster, Side::Brokers, cluster.supports(Capability::FencedBrokers).await?).await {
        // Some Kafka-compatible services have no DescribeCluster.
        Err(error) if error.kind() == ErrorKind::Unsupported => {
            let Metadata { cluster_id, controller, brokers, .. } = cluster.metadata(Topics::None).await?;
            let node = |b: Broker| Node { id: b.id, host: b.host, port: b.port, rack: b.rack, fenced: false };
            let nodes = brokers.into_values().map(node).collect();
            Ok(Nodes { cluster_id: cluster_id.unwrap_or_default(), controller, nodes })
        }
        listed => listed,
    }
}

/// Lists the brokers with the fenced ones. If the cluster does not report those, they follow from the replica lists.
pub async fn all_brokers(cluster: &Cluster, metadata: &Metadata) -> Result<Nodes> {
    add_unlisted(cluster, listed_brokers(cluster).await?, metadata).await
}

/// Does the same for brokers that are already listed.
pub(crate) async fn add_unlisted(cluster: &Cluster, mut known: Nodes, metadata: &Metadata) -> Result<Nodes> {
    if !cluster.supports(Capability::FencedBrokers).await? {
        let replicas = metadata.topics.values().flat_map(|topic| &topic.partitions).flat_map(|p| &p.replicas);
        let unlisted = unlisted_brokers(known.nodes.iter().map(|node| node.id), replicas.copied());
        let node = |id| Node { id, host: String::new(), port: -1, rack: None, fenced: true };
        known.nodes.extend(unlisted.into_iter().map(node));
    }
    Ok(known)
}

/// Returns the brokers that hold replicas but are not listed, which means that they are down.
pub fn unlisted_brokers(listed: impl Iterator<Item = i32>, replicas: impl Iterator<Item = i32>) -> BTreeSet<i32> {
    let listed: BTreeSet<i32> = listed.to_set();
    replicas.filter(|id| !listed.contains(id)).to_set()
}

async fn describe(cluster: &Cluster, side: Side, include_fenced: bool) -> Result<Nodes> {
    let request = DescribeClusterRequest {
        endpoint_type: side.endpoint_type(),
        include_fenced_brokers: include_fenced,
        ..Default::default()
    };
    let response: DescribeClusterResponse = cluster.request(Target::Any, &request).await?;
    ClientError::check(response.error_code, response.error_message.as_deref(), || {
        "cannot describe the cluster".into()
    })?;
    let node = |b: logbus_wire::messages::describe_cluster::DescribeClusterBroker| Node {
        id: b.broker_id,
        host: b.host,
        port: b.port,
        rack: b.rack,
        fenced: b.is_fenced,
    };
    Ok(Nodes {
        cluster_id: response.cluster_id,
        controller: response.controller_id,
        nodes: response.brokers.into_iter().map(node).collect(),
    })
}

/// Returns the client for admin requests. Brokers forward these requests, so any broker works. Controllers do not, so
/// for them the client connects only to the active controller.
pub(crate) async fn administrator(cluster: &Cluster, side: Side) -> Result<Cluster> {
    if side == Side::Brokers {
        return Ok(cluster.clone());
    }
    let nodes = nodes(cluster, side, false).await?;
    let Some(active) = nodes.nodes.iter().find(|node| node.id == nodes.controller) else { return Ok(cluster.clone()) };
    Ok(Cluster::of_node(cluster.config().clone(), active.address()))
}

/// Unregisters a node that is permanently gone. `node` is its role, and `side` is the endpoint type that receives the
/// request.
pub async fn unregister(cluster: &Cluster, side: Side, node: Side, id: i32) -> Result<()> {
    let cluster = administrator(cluster, side).await?;
    let (name, error_code, error_message) = match node {
        Side::Brokers => {
            let response = cluster.request(Target::Any, &UnregisterBrokerRequest { broker_id: id }).await?;
            ("broker", response.error_code, response.error_message)
        }
        Side::Controllers => {
            let response = cluster.request(Target::Any, &UnregisterControllerRequest { controller_id: id }).await?;
            ("controller", response.error_code, response.error_message)
        }
    };
    Ok(ClientError::check(error_code, error_message.as_deref(), || format!("cannot unregister {name} {id}"))?)
}
