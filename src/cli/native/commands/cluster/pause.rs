//! `logbus cluster pause` and `logbus cluster resume`.

use super::{ClusterDir, summarize};
use crate::actions::Actions;
use crate::error::{CliError, Exit};
use crate::output::Output;
use logbus_machine::local_cluster::{LocalError, Node, Signal, lock, process_of, send};

/// Pause local nodes (SIGSTOP) to simulate a stalled machine
#[derive(Debug, clap::Args)]
pub(crate) struct PauseArgs {
    /// Nodes to pause
    #[arg(required = true, value_name = "NODE")]
    ids: Vec<i32>,
    #[command(flatten)]
    home: ClusterDir,
    #[command(flatten)]
    output: Output,
}

/// Resume paused local nodes (SIGCONT)
#[derive(Debug, clap::Args)]
pub(crate) struct ResumeArgs {
    /// Nodes to resume [default: all paused nodes]
    #[arg(value_name = "NODE")]
    ids: Vec<i32>,
    #[command(flatten)]
    home: ClusterDir,
    #[command(flatten)]
    output: Output,
}

impl PauseArgs {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        let actions = Actions::new(&self.output, "pause", "node", false)?;
        signal(actions, &self.home, &self.ids, Signal::STOP, "paused")
    }
}

impl ResumeArgs {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        let actions = Actions::new(&self.output, "resume", "node", false)?;
        signal(actions, &self.home, &self.ids, Signal::CONT, "resumed")
    }
}

fn signal(actions: Actions<'_>, home: &ClusterDir, ids: &[i32], signal: Signal, verb: &str) -> Result<Exit, CliError> {
    let nodes = home.nodes(ids)?;
    let _lock = lock(&home.dir)?;
    let signal_node = |node: &Node| -> Result<String, LocalError> {
        let Some(process) = process_of(node)? else { return Ok(format!("node {} is down", node.id)) };
        send(node, &process, signal)?;
        Ok(format!("{verb} node {}", node.id))
    };
    summarize(actions, nodes.iter().map(|node| (node.id, signal_node(node))).collect())
}
