//! The brokers as the session sees them: their addresses, and their processes.

use std::path::Path;
use std::process::Command;

use super::cleanup::Lease;
use super::sandbox::CLUSTER_DIR;
use crate::error::CliError;
use logbus_client::{ClientConfig, Cluster};
use logbus_machine::local_cluster::{Node, nodes, process_of};

pub(super) struct Brokers {
    nodes: Vec<Node>,
    lease: Lease,
}

impl Brokers {
    pub(super) fn new(dir: &Path, lease: Lease) -> Result<Brokers, CliError> {
        Ok(Brokers { nodes: nodes(&dir.join(CLUSTER_DIR))?, lease })
    }

    /// Returns a client with connections of its own.
    pub(super) fn client(&self, client_id: &str) -> Cluster {
        let mut config = ClientConfig::new(self.nodes.iter().filter_map(|node| node.kafka.clone()).collect());
        client_id.clone_into(&mut config.client_id);
        Cluster::new(config)
    }

    /// Returns the first broker that is running.
    pub(super) fn first_running(&self) -> Option<&Node> {
        self.nodes.iter().find(|node| is_running(node))
    }

    /// Returns the IDs of the brokers without a process. The user may also kill and start them by hand.
    pub(super) fn stopped(&self) -> Vec<i32> {
        self.nodes.iter().filter(|node| !is_running(node)).map(|node| node.id).collect()
    }

    /// Sends SIGKILL to a broker.
    pub(super) async fn kill(&self, id: i32) -> Result<(), String> {
        let failed = |cause: &dyn std::fmt::Display| format!("cannot kill broker {id}: {cause}");

        let mut command = Command::new(logbus_platform::process::executable().map_err(|e| failed(&e))?);
        command.args(["cluster", "kill", &id.to_string()]);
        self.lease.share_with(&mut command).map_err(|e| failed(&e))?;

        let finished = logbus_tasks::spawn_blocking(move || command.output()).await;
        let output = finished.map_err(|e| failed(&e))?.map_err(|e| failed(&e))?;
        if output.status.success() {
            return Ok(());
        }

        let message = String::from_utf8_lossy(&output.stderr);
        Err(failed(&message.lines().next().unwrap_or_default().trim_start_matches("error: ")))
    }
}

fn is_running(node: &Node) -> bool {
    matches!(process_of(node), Ok(Some(_)))
}
