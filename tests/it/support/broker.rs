//! The single node that most tests need.

use std::ops::{Deref, DerefMut};

use crate::support::harness::{free_address, logbus};
use crate::support::node::Node;

/// A [`Node`] that is started as a user first starts logbus: with flags and no config file, so that it formats its own
/// directory. It has a plaintext listener and an admin daemon on free ports, and every start waits until it is ready.
pub struct Broker {
    node: Node,
    kafka_address: String,
    admin_address: String,
    ready_line: String,
}

impl Broker {
    /// Starts a broker on an empty directory.
    pub fn start() -> Broker {
        Broker::with(&[])
    }

    /// Starts a broker with config overrides, each as `name=value`. `@HOME` stands for the node's own directory.
    pub fn with(overrides: &[&str]) -> Broker {
        Broker::in_directory(tempfile::tempdir().expect("a temporary directory"), overrides)
    }

    /// Starts a broker on the `data` subdirectory of `home`, which may not exist yet.
    pub fn in_directory(home: tempfile::TempDir, overrides: &[&str]) -> Broker {
        let (kafka_address, admin_address) = (free_address(), free_address());
        let mut command = logbus(["broker", "--data-dir"]);
        command.arg(home.path().join("data"));
        command.args(["--listener", &format!("PLAINTEXT://{kafka_address}"), "--admin-listener", &admin_address]);
        for setting in overrides {
            command.args(["--override", &setting.replace("@HOME", home.path().to_str().unwrap())]);
        }

        let node = Node::spawn_in(home, command);
        Broker { ready_line: node.wait_for_ready_line(), node, kafka_address, admin_address }
    }

    /// Returns the `host:port` of the Kafka listener.
    pub fn bootstrap(&self) -> String {
        self.kafka_address.clone()
    }

    /// Returns the base URL of the admin daemon.
    pub fn admin(&self) -> String {
        format!("http://{}", self.admin_address)
    }

    /// Returns the ready line of the last start.
    pub fn ready_line(&self) -> &str {
        &self.ready_line
    }

    /// Starts a stopped broker on the same directory and ports, and waits until it is ready.
    pub fn restart(&mut self) {
        self.node.restart();
        self.ready_line = self.node.wait_for_ready_line();
    }
}

impl Deref for Broker {
    type Target = Node;

    fn deref(&self) -> &Node {
        &self.node
    }
}

impl DerefMut for Broker {
    fn deref_mut(&mut self) -> &mut Node {
        &mut self.node
    }
}
