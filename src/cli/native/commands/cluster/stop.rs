//! `logbus cluster stop` and `logbus cluster kill`.

use std::time::{Duration, Instant};

use super::{ClusterDir, summarize};
use crate::display;
use crate::error::{CliError, Exit};
use logbus_machine::local_cluster::{LocalError, Node, Process, Signal, lock, process_of, send, wait_for_end};

/// Maximum wait after SIGKILL. The process exits as soon as the kernel schedules it.
const KILL_TIMEOUT: Duration = Duration::from_secs(10);

/// Stop local nodes with a controlled shutdown
#[derive(Debug, clap::Args)]
pub struct StopArgs {
    /// Nodes to stop [default: all nodes]
    #[arg(value_name = "NODE")]
    ids: Vec<i32>,
    #[command(flatten)]
    home: ClusterDir,
    /// Maximum time to wait for the nodes to stop
    #[arg(long, value_name = "TIME", default_value = "60s", value_parser = display::parse_duration)]
    timeout: Duration,
}

/// Kill local nodes (SIGKILL) to simulate a crash
#[derive(Debug, clap::Args)]
pub struct KillArgs {
    /// Nodes to kill
    #[arg(required = true, value_name = "NODE")]
    ids: Vec<i32>,
    #[command(flatten)]
    home: ClusterDir,
}

impl StopArgs {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        let nodes = self.home.nodes(&self.ids)?;
        let _lock = lock(&self.home.dir)?;
        // A paused process only handles SIGTERM after SIGCONT.
        terminate(&nodes, &[Signal::TERM, Signal::CONT], "stopped", self.timeout)
    }
}

impl KillArgs {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        let nodes = self.home.nodes(&self.ids)?;
        let _lock = lock(&self.home.dir)?;
        terminate(&nodes, &[Signal::KILL], "killed", KILL_TIMEOUT)
    }
}

fn terminate(nodes: &[Node], signals: &[Signal], verb: &str, timeout: Duration) -> Result<Exit, CliError> {
    let deadline = Instant::now() + timeout;
    // Signal all nodes before waiting for any, because they share one timeout.
    let signal = |node: &Node| -> Result<Option<Process>, LocalError> {
        let process = process_of(node)?;
        if let Some(process) = &process {
            signals.iter().try_for_each(|signal| send(node, process, *signal))?;
        }
        Ok(process)
    };
    let signalled: Vec<_> = nodes.iter().map(|node| (node, signal(node))).collect();
    let results = signalled.into_iter().map(|(node, signalled)| match signalled {
        Ok(None) => (format!("node {} is already down", node.id), Ok(())),
        Ok(Some(process)) => (format!("{verb} node {}", node.id), wait_for_end(node, &process, deadline, timeout)),
        Err(e) => (String::new(), Err(e)),
    });
    summarize(results.collect())
}
