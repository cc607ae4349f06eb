//! `logbus cluster stop` and `logbus cluster kill`.

use std::time::{Duration, Instant};

use super::{ClusterDir, summarize};
use crate::actions::Actions;
use crate::display;
use crate::error::{CliError, Exit};
use crate::output::Output;
use logbus_machine::local_cluster::{LocalError, Node, Process, Signal, lock, process_of, send, wait_for_end};

/// Maximum wait after SIGKILL. The process exits as soon as the kernel schedules it.
const KILL_TIMEOUT: Duration = Duration::from_secs(10);

/// Stop local nodes with a controlled shutdown
#[derive(Debug, clap::Args)]
pub(crate) struct StopArgs {
    /// Nodes to stop [default: all nodes]
    #[arg(value_name = "NODE")]
    ids: Vec<i32>,
    #[command(flatten)]
    home: ClusterDir,
    /// Maximum time to wait for the nodes to stop
    #[arg(long, value_name = "TIME", default_value = "60s", value_parser = display::parse_duration)]
    timeout: Duration,
    #[command(flatten)]
    output: Output,
}

/// Kill local nodes (SIGKILL) to simulate a crash
#[derive(Debug, clap::Args)]
pub(crate) struct KillArgs {
    /// Nodes to kill
    #[arg(required = true, value_name = "NODE")]
    ids: Vec<i32>,
    #[command(flatten)]
    home: ClusterDir,
    #[command(flatten)]
    output: Output,
}

impl StopArgs {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        let nodes = self.home.nodes(&self.ids)?;
        let _lock = lock(&self.home.dir)?;
        let actions = Actions::new(&self.output, "stop", "node", false)?;

        // A paused process only handles SIGTERM after SIGCONT.
        terminate(actions, &nodes, &[Signal::TERM, Signal::CONT], "stopped", self.timeout)
    }
}

impl KillArgs {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        let nodes = self.home.nodes(&self.ids)?;
        let _lock = lock(&self.home.dir)?;
        let actions = Actions::new(&self.output, "kill", "node", false)?;

        terminate(actions, &nodes, &[Signal::KILL], "killed", KILL_TIMEOUT)
    }
}

fn terminate(
    actions: Actions<'_>,
    nodes: &[Node],
    signals: &[Signal],
    verb: &str,
    timeout: Duration,
) -> Result<Exit, CliError> {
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

    let mut results = Vec::new();
    for (node, signalled) in signalled {
        let result = signalled.and_then(|process| match process {
            None => Ok(format!("node {} is already down", node.id)),
            Some(process) => {
                wait_for_end(node, &process, deadline, timeout).map(|()| format!("{verb} node {}", node.id))
            }
        });
        results.push((node.id, result));
    }
    summarize(actions, results)
}
