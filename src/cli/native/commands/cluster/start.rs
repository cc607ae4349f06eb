//! `logbus cluster start`.

use std::time::{Duration, Instant};

use super::status::table;
use super::{ClusterDir, status::node_statuses};
use crate::display;
use crate::error::{CliError, Exit};
use crate::output::Output;
use logbus_broker::format::bootstrap_values;
use logbus_machine::local_cluster::{
    LocalError, Node, NodeState, Plan, create, format, lock, nodes, pick, process_of, spawn, wait_until_ready,
};

/// Default size of a new cluster: the smallest that survives the loss of one node.
const DEFAULT_NODES: u16 = 3;
/// Maximum time to wait until every node sees the others as ready.
const PROPAGATION_TIMEOUT: Duration = Duration::from_secs(3);

/// Create a local cluster, or start its stopped nodes
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  logbus cluster start                             three nodes in ./logbus-cluster, on free ports
  logbus cluster start --nodes 5 --base-port 9092 --dir /tmp/five
  logbus cluster start --override log.segment.bytes=1048576
  logbus cluster start 2                           restart node 2 after `logbus cluster kill 2`

Each node is a separate `logbus broker` process with its own directory, config, log and ports.
If you delete a node's data, the node is formatted again with the same cluster ID.")]
pub struct Args {
    /// Nodes to start [default: all nodes]
    #[arg(value_name = "NODE")]
    ids: Vec<i32>,
    #[command(flatten)]
    home: ClusterDir,
    /// Number of nodes in a new cluster [default: 3]
    #[arg(short, long, value_name = "N")]
    nodes: Option<u16>,
    /// Number of controllers in a new cluster [default: 3, or 1 with fewer than 3 nodes]
    #[arg(long, value_name = "N")]
    controllers: Option<u16>,
    /// First client port; controller ports start 100 higher, admin ports 200 higher [default: free ports]
    #[arg(long, value_name = "PORT")]
    base_port: Option<u16>,
    /// Set a broker config on every node of a new cluster; may be repeated
    #[arg(long = "override", value_name = "KEY=VALUE")]
    overrides: Vec<String>,
    /// Maximum time to wait for all nodes to be ready
    #[arg(long, value_name = "TIME", default_value = "60s", value_parser = display::parse_duration)]
    timeout: Duration,
    #[command(flatten)]
    output: Output,
}

impl Args {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        let plan = self.plan()?;
        // Validate first, so that an invalid command creates nothing, not even the lock directory.
        plan.iter().try_for_each(Plan::check)?;
        if !self.ids.is_empty() {
            nodes(&self.home.dir)?;
        }
        let lock = lock(&self.home.dir)?;
        let all = match nodes(&self.home.dir) {
            Ok(found) if plan.is_some() => {
                return Err(LocalError::Exists { dir: self.home.dir, nodes: found.len() }.into());
            }
            Ok(found) => found,
            Err(LocalError::NoCluster(_)) if self.ids.is_empty() => {
                create(&self.home.dir, &plan.unwrap_or_else(|| Plan::of(DEFAULT_NODES)))?
            }
            Err(e) => return Err(e.into()),
        };
        format(&all, &bootstrap_values())?;
        let chosen = pick(&self.home.dir, all.clone(), &self.ids)?;
        start(&chosen, self.timeout)?;
        drop(lock);
        self.report(&all)
    }

    /// Returns the plan for a new cluster, or `None` if no creation flag was given.
    fn plan(&self) -> Result<Option<Plan>, CliError> {
        let mut settings = Vec::new();
        for pair in &self.overrides {
            let (key, value) = pair
                .split_once('=')
                .ok_or_else(|| CliError::usage(format!("invalid --override {pair}: expected KEY=VALUE")))?;
            settings.push((key.trim().to_owned(), value.trim().to_owned()));
        }
        let has_flags = self.nodes.is_some() || self.controllers.is_some() || self.base_port.is_some();
        Ok((has_flags || !settings.is_empty()).then(|| Plan {
            nodes: self.nodes.unwrap_or(DEFAULT_NODES),
            controllers: self.controllers,
            base_port: self.base_port,
            settings,
        }))
    }

    fn report(&self, all: &[Node]) -> Result<Exit, CliError> {
        let mut found = node_statuses(all)?;
        // A node is ready once the controller unfences it, but the other nodes learn of that slightly later.
        let deadline = Instant::now() + PROPAGATION_TIMEOUT;
        while found.iter().any(|node| node.state == NodeState::NotServing) && Instant::now() < deadline {
            std::thread::sleep(Duration::from_millis(50));
            found = node_statuses(all)?;
        }
        let servers: Vec<String> = found.iter().filter_map(|node| node.kafka.clone()).collect();
        self.output.show("local-cluster", &found, || servers.clone(), |wide, style| table(&found, wide, style))?;
        if self.output.is_table() {
            let option = self.home.dir_flag();
            note!("\nexport LOGBUS_BOOTSTRAP_SERVER={}", servers.join(","));
            let registries: Vec<String> = all.iter().filter_map(Node::schema_registry_url).collect();
            if !registries.is_empty() {
                note!("export {}={}", logbus_registry::URL_VARIABLE, registries.join(","));
            }
            note!(
                "stop the cluster with `logbus cluster stop{option}`; `logbus cluster kill 2{option}` simulates a \
                 crash of node 2"
            );
        }
        Ok(Exit::Done)
    }
}

/// Starts all stopped nodes before waiting for any, because none is ready until a majority of the quorum is up.
fn start(nodes: &[Node], timeout: Duration) -> Result<(), CliError> {
    let binary = logbus_platform::process::executable()
        .map_err(|e| CliError::failed(format!("cannot find the logbus executable: {e}")))?;
    let mut started = Vec::new();
    for node in nodes {
        if process_of(node)?.is_none() {
            started.push(spawn(node, &binary)?);
        }
    }
    Ok(wait_until_ready(&mut started, timeout)?)
}
