//! `logbus runbook migrate`, which uses the checks of `logbus migrate`.

use std::path::PathBuf;

use super::node_file::NodeConfig;
use super::{Destination, check, check_nodes, describe};
use crate::commands::runbook::{Common, parse_hook};
use crate::error::{CliError, Exit};
use logbus_actions::{ActionError, Failure};
use logbus_client::Cluster;
use logbus_ops::migration::{Finding, Software, Status};
use logbus_runbooks::hook::Hook;
use logbus_runbooks::runbook::migrate::{Checks, Migrate};
use logbus_runbooks::runbook::{self, Conclusion, Outcome};

#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:
  logbus runbook migrate --to kafka --steps 1 logbus-cluster/node-*/server.properties")]
pub(crate) struct Args {
    /// The server.properties of each node
    #[arg(value_name = "FILE")]
    files: Vec<PathBuf>,
    /// The software to migrate to
    #[arg(long, value_name = "SOFTWARE")]
    to: Destination,
    /// Shell command that stops $SOFTWARE (kafka or logbus) on node $ID, and waits until it has exited
    #[arg(long, value_name = "COMMAND", value_parser = parse_hook, required_if_eq("execute", "true"))]
    stop_with: Option<Hook>,
    /// Shell command that starts $SOFTWARE on node $ID
    #[arg(long, value_name = "COMMAND", value_parser = parse_hook, required_if_eq("execute", "true"))]
    start_with: Option<Hook>,
    /// Stop after this many nodes; 1 gives a canary
    #[arg(long, value_name = "N")]
    steps: Option<usize>,
    #[command(flatten)]
    common: Common,
}

impl Args {
    pub(crate) fn run(self) -> Result<Exit, CliError> {
        let checks = NodeFiles(self.files.iter().map(|path| NodeConfig::read(path)).collect::<Result<_, _>>()?);
        let hooks = self.stop_with.zip(self.start_with);
        self.common.run(&Migrate { to: self.to.software(), hooks, steps: self.steps, checks })
    }
}

struct NodeFiles(Vec<NodeConfig>);

impl Checks for NodeFiles {
    async fn status(&self, cluster: &Cluster) -> runbook::Result<Status> {
        match Box::pin(describe(cluster, &self.0)).await {
            Ok((status, None)) => Ok(status),
            Ok((_, Some(error))) | Err(error) => Err(conclude(&error)),
        }
    }

    async fn blockers(&self, cluster: &Cluster, status: &Status, to: Software) -> runbook::Result<Vec<Finding>> {
        Ok(check::blockers(&check_nodes(cluster, status, to, &self.0).await?).cloned().collect())
    }
}

/// Ends the runbook with the text and the exit code that `logbus migrate` has for an error.
fn conclude(error: &CliError) -> Conclusion {
    let mut lines = error.lines();
    let failure = match error.exit() {
        Exit::ConditionFails => return Outcome::Unresolved.because(lines.join("; ")),
        Exit::Unreachable => Failure::Unreachable,
        _ => Failure::Other,
    };
    let hint = lines.pop_if(|_| error.has_hint()).map(|line| line.trim_start_matches("hint: ").to_owned());
    ActionError { failure, hint, ..ActionError::failed(lines.join("; ")) }.into()
}
