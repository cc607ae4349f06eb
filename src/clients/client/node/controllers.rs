//! Finds the cluster that a node's config points to, before the node is formatted.

use std::time::Duration;

use crate::{ClientConfig, Connection, Security};
use logbus_config::BrokerConfig;
use logbus_model::address;
use logbus_wire::messages::describe_cluster::DescribeClusterRequest;

/// The timeout of each step of connecting to a controller, and of the request.
const TIMEOUT: Duration = Duration::from_secs(3);
/// The endpoint type of controllers in DescribeCluster (KIP-919).
const CONTROLLERS: i8 = 2;

/// A running controller that has a cluster's metadata.
#[derive(Debug)]
pub struct RunningController {
    /// Its `host:port`.
    pub address: String,
    /// The ID of its cluster.
    pub cluster_id: String,
}

/// Returns the addresses of the static voters and the bootstrap servers, other than the node itself.
pub fn other_controllers(config: &BrokerConfig) -> Vec<String> {
    let own_listeners = config.listeners().iter().filter(|listener| config.is_controller_listener(&listener.name));
    let own_addresses: Vec<String> = own_listeners
        .chain(config.advertised_controller_listeners())
        .flat_map(|listener| {
            [listener.host.as_str(), "localhost", "127.0.0.1"].map(|host| address(host, listener.port))
        })
        .collect();
    let own_id = config.node_id().to_string();
    let voters = config.controller_quorum_voters().iter().filter_map(|voter| voter.split_once('@'));
    let voters = voters.filter(|(id, _)| *id != own_id).map(|(_, address)| address.to_owned());
    let servers = config.controller_quorum_bootstrap_servers().iter().filter(|server| !own_addresses.contains(server));
    voters.chain(servers.cloned()).collect()
}

/// Returns those of the [`other_controllers`] that respond and have metadata. An empty result proves nothing: they may be
/// down, or the node's credentials may not be on this machine yet.
pub async fn running_controllers(config: &BrokerConfig) -> Vec<RunningController> {
    let Ok(security) = Security::from_properties(&crate::node::to_controllers(config)) else { return Vec::new() };
    let client = ClientConfig {
        security,
        connect_timeout: TIMEOUT,
        request_timeout: TIMEOUT,
        api_timeout: TIMEOUT,
        ..ClientConfig::new(Vec::new())
    };
    let mut requests = logbus_tasks::JoinSet::new();
    for address in other_controllers(config) {
        requests.spawn(describe(address, client.clone()));
    }
    requests.join_all().await.into_iter().flatten().collect()
}

async fn describe(address: String, client: ClientConfig) -> Option<RunningController> {
    let connection = Connection::open(&address, &client).await.ok()?;
    let request = DescribeClusterRequest { endpoint_type: CONTROLLERS, ..DescribeClusterRequest::default() };
    let response = connection.send(&request).await.ok().filter(|response| response.error_code == 0)?;
    // The controllers of a new cluster may be running already, and waiting for their first voter.
    let has_metadata = response.controller_id >= 0 || !response.brokers.is_empty();
    has_metadata.then_some(RunningController { address, cluster_id: response.cluster_id })
}

/// Checks that the node may become the only voter of a new quorum with this cluster ID.
///
/// # Errors
/// Returns the message for the operator if a configured controller already has the metadata of that cluster.
pub async fn refuse_second_quorum(config: &BrokerConfig, cluster_id: &str) -> Result<(), String> {
    let running = running_controllers(config).await;
    let Some(controller) = running.iter().find(|controller| controller.cluster_id == cluster_id) else { return Ok(()) };
    Err(format!(
        "cluster {cluster_id} already has a controller at {}, and this node would start a second, empty quorum with \
         the same ID. To join the cluster, format with --no-initial-controllers: see docs/broker/replace-a-node.md",
        controller.address
    ))
}
