//! A cluster of [`Node`]s, for tests that need each node's files, status and exit code.

use logbus::model::{ErrorCode, TimestampMs};
use logbus::wire::messages::metadata::MetadataRequest;

use crate::support::harness::{command_result, free_port, logbus, wait_until};
use crate::support::node::Node;
use crate::support::test_client::{TestClient, batch_of, code};

/// Nodes with both roles. A node's ID is its index.
pub struct NodeCluster {
    pub nodes: Vec<Node>,
    addresses: Vec<String>,
}

impl NodeCluster {
    /// Starts the nodes, and waits until they are ready.
    pub fn start(count: usize, settings: &str) -> NodeCluster {
        NodeCluster::formatted(count, settings, &[])
    }

    /// Like [`NodeCluster::start`], with extra arguments for the format command.
    pub fn formatted(count: usize, settings: &str, format_args: &[&str]) -> NodeCluster {
        NodeCluster::routed(count, settings, format_args, str::to_owned)
    }

    /// Like [`NodeCluster::formatted`]. `route` returns the address at which the nodes reach a controller listener.
    pub fn routed(
        count: usize,
        settings: &str,
        format_args: &[&str],
        mut route: impl FnMut(&str) -> String,
    ) -> NodeCluster {
        let free_addresses = || (0..count).map(|_| format!("127.0.0.1:{}", free_port())).collect::<Vec<_>>();
        let (addresses, controllers) = (free_addresses(), free_addresses());
        let voters =
            controllers.iter().enumerate().map(|(id, at)| format!("{id}@{}", route(at))).collect::<Vec<_>>().join(",");
        let start = |id: usize| {
            let config = format!(
                "process.roles=broker,controller\nnode.id={id}\ncontroller.quorum.voters={voters}\n\
                 controller.listener.names=CONTROLLER\nlisteners=PLAINTEXT://{},CONTROLLER://{}\n{settings}",
                addresses[id], controllers[id]
            );
            Node::formatted(&config, format_args)
        };
        let nodes: Vec<Node> = (0..count).map(start).collect();
        nodes.iter().for_each(|node| node.wait_for_status("ready"));
        NodeCluster { nodes, addresses }
    }

    /// Returns a broker's `host:port`.
    pub fn address(&self, id: usize) -> &str {
        &self.addresses[id]
    }

    /// Connects to one broker.
    pub fn client(&self, id: usize) -> TestClient {
        TestClient::connect(&self.addresses[id])
    }

    /// Runs a native command and asserts that it succeeds.
    pub fn tool(&self, command_line: &str) {
        let mut command = logbus(command_line.split_whitespace());
        let result = command_result(command.args(["-b", &self.addresses.join(",")]).output().unwrap());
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
