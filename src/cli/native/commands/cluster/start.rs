//! `logbus cluster start`.

use std::time::{Duration, Instant};

use super::ClusterDir;
use super::status::{node_statuses, table};
use crate::display;
use crate::error::{CliError, Exit};
use crate::output::Output;
use logbus_broker::format::bootstrap_values;
use logbus_machine::local_cluster::{
    self, LocalError, Node, NodeState, NodeStatus, Plan, process_of, spawn, wait_until_ready,
};

/// Default size of a new cluster: the smallest that survives the loss of one node.
const DEFAULT_NODES: u16 = 3;
/// Maximum time to wait until every node sees the others as ready.
const PROPAGATION_TIMEOUT: Duration = Duration::from_secs(3);
/// Interval between polls during that time.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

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
pub(crate) struct Args {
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
        let dir = &self.home.dir;

        // Validate first, so that an invalid command creates nothing, not even the lock directory.
        let plan = self.plan()?;
        if let Some(plan) = &plan {
            plan.check()?;
        }
        if !self.ids.is_empty() {
            local_cluster::nodes(dir)?;
        }

        let lock = local_cluster::lock(dir)?;
        let all = self.find_or_create(plan)?;
        local_cluster::format(&all, &bootstrap_values())?;
        let selected = local_cluster::pick(dir, all.clone(), &self.ids)?;
        start(&selected, self.timeout)?;
        drop(lock);

        self.report(&all)
    }

    /// Returns the plan for a new cluster, or `None` if no creation flag was given.
    fn plan(&self) -> Result<Option<Plan>, CliError> {
        let mut settings = Vec::new();
        for pair in &self.overrides {
            let Some((key, value)) = pair.split_once('=') else {
                return Err(CliError::usage(format!("invalid --override {pair}: expected KEY=VALUE")));
            };
            settings.push((key.trim().to_owned(), value.trim().to_owned()));
        }

        let has_flags = self.nodes.is_some() || self.controllers.is_some() || self.base_port.is_some();
        if !has_flags && settings.is_empty() {
            return Ok(None);
        }

        Ok(Some(Plan {
            nodes: self.nodes.unwrap_or(DEFAULT_NODES),
            controllers: self.controllers,
            base_port: self.base_port,
            settings,
        }))
    }

    /// Returns the nodes of the existing cluster, or creates a cluster. A plan applies only to a new one.
    fn find_or_create(&self, plan: Option<Plan>) -> Result<Vec<Node>, LocalError> {
        let dir = &self.home.dir;
        match local_cluster::nodes(dir) {
            Ok(nodes) if plan.is_some() => Err(LocalError::Exists { dir: dir.clone(), nodes: nodes.len() }),
            Err(LocalError::NoCluster(_)) if self.ids.is_empty() => {
                local_cluster::create(dir, &plan.unwrap_or_else(|| Plan::of(DEFAULT_NODES)))
            }
            result => result,
        }
    }

    /// Prints the state of the nodes, and how to connect to them.
    fn report(&self, all: &[Node]) -> Result<Exit, CliError> {
        let statuses = wait_for_propagation(all)?;
        let servers: Vec<String> = statuses.iter().filter_map(|node| node.kafka.clone()).collect();
        let names = || servers.clone();
        self.output.show("local-cluster", &statuses, names, |wide, style| table(&statuses, wide, style))?;
        if !self.output.is_table() {
            return Ok(Exit::Done);
        }

        note!("\nexport LOGBUS_BOOTSTRAP_SERVER={}", servers.join(","));
        let registries: Vec<String> = all.iter().filter_map(Node::schema_registry_url).collect();
        if !registries.is_empty() {
            note!("export {}={}", logbus_registry::URL_VARIABLE, registries.join(","));
        }

        let option = self.home.dir_flag();
        note!(
            "stop the cluster with `logbus cluster stop{option}`; `logbus cluster kill 2{option}` simulates a \
             crash of node 2"
        );
        Ok(Exit::Done)
    }
}

/// Starts all stopped nodes before waiting for any, because none is ready until a majority of the quorum is up.
fn start(nodes: &[Node], timeout: Duration) -> Result<(), CliError> {
    let binary = logbus_platform::process::executable()
        .map_err(|error| CliError::failed(format!("cannot find the logbus executable: {error}")))?;

    let mut started = Vec::new();
    for node in nodes {
        if process_of(node)?.is_none() {
            started.push(spawn(node, &binary)?);
        }
    }

    Ok(wait_until_ready(&mut started, timeout)?)
}

/// Returns the status of the nodes once the cluster lists all that are running, or after a timeout. A node is ready
/// when the controller unfences it, but the other nodes learn of that slightly later.
fn wait_for_propagation(nodes: &[Node]) -> Result<Vec<NodeStatus>, CliError> {
    let mut statuses = node_statuses(nodes)?;

    let deadline = Instant::now() + PROPAGATION_TIMEOUT;
    while statuses.iter().any(|node| node.state == NodeState::NotServing) && Instant::now() < deadline {
        std::thread::sleep(POLL_INTERVAL);
        statuses = node_statuses(nodes)?;
    }
    Ok(statuses)
}
