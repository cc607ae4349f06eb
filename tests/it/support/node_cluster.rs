//! A cluster of [`Node`]s with a static quorum.

use logbus_model::{ErrorCode, TimestampMs};
use logbus_wire::messages::metadata::MetadataRequest;

use crate::support::harness::{command_result, logbus, wait_until};
use crate::support::node::{Node, NodeBuilder};
use crate::support::test_client::{TestClient, batch_of, code};

/// Running nodes, in the order of their builders. Its methods take a node's index, which is also its ID after
/// [`NodeCluster::start`].
pub struct NodeCluster {
    pub nodes: Vec<Node>,
    /// The address of each node that is a broker.
    addresses: Vec<Option<String>>,
}

impl NodeCluster {
    /// Starts nodes with both roles, the same properties and IDs from 0.
    pub fn start(count: usize, properties: &str) -> NodeCluster {
        NodeCluster::formatted(count, properties, &[])
    }

    /// Like [`NodeCluster::start`], with extra arguments for the format command.
    pub fn formatted(count: usize, properties: &str, format_args: &[&str]) -> NodeCluster {
        NodeCluster::of((0..count).map(|id| NodeBuilder::combined(id).properties(properties).format_args(format_args)))
    }

    /// Starts controllers with IDs from 101, and then a broker for each config, with IDs from 1.
    pub fn with_dedicated_controllers(controllers: usize, broker_configs: &[&str]) -> NodeCluster {
        let controllers = (101..).take(controllers).map(NodeBuilder::controller);
        let offsets_topic = format!("offsets.topic.replication.factor={}", broker_configs.len().clamp(1, 3));
        let broker =
            |(id, config): (usize, &&str)| NodeBuilder::broker(id).properties(&offsets_topic).properties(config);
        let brokers = (1..).zip(broker_configs).map(broker);
        NodeCluster::of(controllers.chain(brokers))
    }

    /// Starts the nodes with all their controllers as voters, and waits until the brokers are ready.
    pub fn of(builders: impl IntoIterator<Item = NodeBuilder>) -> NodeCluster {
        NodeCluster::routed(builders, str::to_owned)
    }

    /// Like [`NodeCluster::of`]. `route` returns the address at which the nodes reach a controller listener.
    pub fn routed(
        builders: impl IntoIterator<Item = NodeBuilder>,
        mut route: impl FnMut(&str) -> String,
    ) -> NodeCluster {
        let builders = Vec::from_iter(builders);
        let addresses = Vec::from_iter(builders.iter().map(|node| node.broker_address().map(str::to_owned)));
        let voters = builders.iter().filter_map(NodeBuilder::voter);
        let voters = Vec::from_iter(voters.map(|(id, address)| format!("{id}@{}", route(address))));
        let quorum = format!("controller.quorum.voters={}", voters.join(","));

        let nodes = Vec::from_iter(builders.into_iter().map(|node| node.properties(&quorum).start()));
        for (node, address) in nodes.iter().zip(&addresses) {
            if address.is_some() {
                node.wait_for_status("ready");
            }
        }
        NodeCluster { nodes, addresses }
    }

    /// Returns a broker's `host:port`.
    pub fn address(&self, id: usize) -> &str {
        self.addresses[id].as_deref().expect("the node is a broker")
    }

    /// Returns the addresses of all brokers, as bootstrap servers.
    pub fn bootstrap(&self) -> String {
        Vec::from_iter(self.addresses.iter().flatten().map(String::as_str)).join(",")
    }

    /// Connects to one broker.
    pub fn client(&self, id: usize) -> TestClient {
        TestClient::connect(self.address(id))
    }

    /// Runs a native command and asserts that it succeeds.
    pub fn tool(&self, command_line: &str) {
        let mut command = logbus(command_line.split_whitespace());
        let result = command_result(command.args(["-b", &self.bootstrap()]).output().unwrap());
        assert_eq!(result.code, 0, "{command_line}: {result:?}");
    }

    /// Produces one record to partition 0 with `acks=all`, once `leader` accepts it.
    pub fn produce(&self, leader: usize, topic: &str, value: &[u8]) {
        let client = self.client(leader);
        assert!(wait_until(|| code(&client.produce(topic, 0, batch_of(value, TimestampMs::now()))) == ErrorCode::None));
    }

    /// Returns the sorted ISR of partition 0, as broker `id` reports it.
    pub fn isr(&self, id: usize, topic: &str) -> Vec<i32> {
        let topics = self.client(id).send(&MetadataRequest { topics: None, ..Default::default() }).topics;
        let found = topics.into_iter().find(|found| found.name.as_deref() == Some(topic));
        let mut isr = found.map(|found| found.partitions[0].isr_nodes.clone()).unwrap_or_default();
        isr.sort_unstable();
        isr
    }

    /// Waits until broker 0 reports this ISR.
    pub fn wait_for_isr(&self, topic: &str, isr: &[i32]) {
        assert!(wait_until(|| self.isr(0, topic) == isr), "{topic} has ISR {:?}", self.isr(0, topic));
    }
}
