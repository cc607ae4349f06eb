//! `logbus cluster`: inspects any cluster, and runs a local cluster of broker processes.

mod describe;
mod history;
mod pause;
mod start;
mod status;
mod stop;

use std::path::PathBuf;

use clap::Subcommand;

use crate::actions::Actions;
use crate::error::{CliError, Exit};
use logbus_machine::local_cluster::{LocalError, Node, nodes, pick};
use logbus_model::shell_word;

/// Subcommands of `logbus cluster`.
#[derive(Debug, Subcommand)]
pub(crate) enum Verb {
    /// Show the ID, controller and brokers of a cluster
    Describe(describe::DescribeArgs),
    /// Print the cluster ID
    Id(describe::IdArgs),
    /// Create a local cluster, or start its stopped nodes
    Start(start::Args),
    /// Stop local nodes with a controlled shutdown
    Stop(stop::StopArgs),
    /// Kill local nodes (SIGKILL) to simulate a crash
    Kill(stop::KillArgs),
    /// Pause local nodes (SIGSTOP) to simulate a stalled machine
    Pause(pause::PauseArgs),
    /// Resume paused local nodes (SIGCONT)
    Resume(pause::ResumeArgs),
    /// Show the state, address and role of each local node
    Status(status::Args),
    /// Show leader, ISR and config changes from a metadata log (offline)
    History(history::Args),
}

impl Verb {
    /// Runs the subcommand.
    ///
    /// # Errors
    /// Fails if the cluster or node does not exist, or if a process fails to start or stop.
    pub fn run(self) -> Result<Exit, CliError> {
        match self {
            Verb::Describe(args) => args.run(),
            Verb::Id(args) => args.run(),
            Verb::Start(args) => args.run(),
            Verb::Stop(args) => args.run(),
            Verb::Kill(args) => args.run(),
            Verb::Pause(args) => args.run(),
            Verb::Resume(args) => args.run(),
            Verb::Status(args) => args.run(),
            Verb::History(args) => args.run(),
        }
    }
}

/// Location of a local cluster.
#[derive(Debug, clap::Args)]
struct ClusterDir {
    /// Directory of the local cluster
    #[arg(short, long, value_name = "DIR", default_value = "./logbus-cluster")]
    dir: PathBuf,
}

impl ClusterDir {
    /// Returns the nodes with the given IDs, or all nodes if `ids` is empty.
    fn nodes(&self, ids: &[i32]) -> Result<Vec<Node>, CliError> {
        Ok(pick(&self.dir, nodes(&self.dir)?, ids)?)
    }

    /// Returns the `--dir` flag for hints, or an empty string for the default directory.
    fn dir_flag(&self) -> String {
        if self.dir.as_os_str() == "./logbus-cluster" {
            String::new()
        } else {
            format!(" --dir {}", shell_word(&self.dir.to_string_lossy()))
        }
    }
}

/// Prints the result for each node and returns the overall exit code.
fn summarize(mut actions: Actions<'_>, results: Vec<(i32, Result<String, LocalError>)>) -> Result<Exit, CliError> {
    for (id, result) in results {
        match result {
            Ok(message) => actions.succeeded(&id.to_string(), &message)?,
            Err(error) => actions.failed(&id.to_string(), &error.into()),
        }
    }
    actions.finish("")
}

impl From<LocalError> for CliError {
    fn from(error: LocalError) -> CliError {
        let message = error.to_string();
        match error {
            LocalError::File { action, path, source } => CliError::file(action, &path, &source),
            LocalError::NoCluster(_) => {
                CliError::failed(message).with_hint("`logbus cluster start --nodes 3 --dir DIR` creates one")
            }
            LocalError::Exists { .. } => CliError::failed(message).with_hint(
                "start it without creation flags such as --nodes; its configuration is in \
                     DIR/node-N/server.properties",
            ),
            LocalError::NoNode { .. } => CliError::failed(message).with_hint("`logbus cluster status` lists the nodes"),
            LocalError::Settings { .. } => {
                CliError::failed(message).with_hint("docs/reference/settings.md lists every setting")
            }
            LocalError::Plan(_) => CliError::usage(message),
            LocalError::Format(_) => {
                CliError::failed(message).with_hint("`logbus storage info DIR` shows what a directory contains")
            }
            LocalError::Busy(_) => CliError::failed(message).with_hint("wait for the other command to finish"),
            LocalError::Ended { log, .. } => {
                CliError::failed(message).with_details(log).with_hint("see DIR/node-N/broker.log for the full log")
            }
            LocalError::Late { log, .. } => CliError::failed(message)
                .with_exit(Exit::Unreachable)
                .with_details(log)
                .with_hint("`logbus cluster status` shows the state of the nodes; increase --timeout to wait longer"),
            LocalError::Signal { .. } => {
                CliError::failed(message).with_hint("run the command as the user that started the node")
            }
        }
    }
}
