//! `logbus migrate`.

mod check;
mod node_file;
mod plan;
mod status;

use std::path::PathBuf;

use clap::{Subcommand, ValueEnum};

use self::node_file::NodeConfig;
use super::connect::Connect;
use super::error::{CliError, Exit};
use super::output::Output;
use logbus_broker::server::preflight::max_feature_level;
use logbus_client::{ClientConfig, Cluster};
use logbus_ops::OpsError;
use logbus_ops::migration::{self, Finding, Software, Status};

/// Subcommands of `logbus migrate`.
#[derive(Debug, Subcommand)]
pub enum Verb {
    /// Check whether the cluster can be migrated (exit code 5 if not)
    #[command(after_help = "Examples:
  logbus migrate check logbus-cluster/node-*/server.properties
  logbus migrate check --to kafka")]
    Check(Args),
    /// Show the remaining steps, with the check and the rollback for each
    #[command(after_help = "Examples:
  logbus migrate plan logbus-cluster/node-*/server.properties
  logbus migrate plan --to kafka")]
    Plan(Args),
    /// Show what each node runs (exit code 5 unless all are in sync)
    #[command(after_help = "Examples:
  logbus migrate status
  logbus migrate status -o json")]
    Status(Nodes),
}

impl Verb {
    /// Runs the subcommand.
    pub fn run(self) -> Result<Exit, CliError> {
        match self {
            Verb::Check(args) => check::run(&args),
            Verb::Plan(args) => plan::run(&args),
            Verb::Status(nodes) => status::run(&nodes),
        }
    }
}

/// The cluster and its nodes' files.
#[derive(Debug, clap::Args)]
pub struct Nodes {
    /// The server.properties of each node; dedicated controllers are reached with their credentials
    #[arg(value_name = "FILE")]
    files: Vec<PathBuf>,
    #[command(flatten)]
    output: Output,
    #[command(flatten)]
    connect: Connect,
}

/// The arguments of `check` and `plan`.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// The software to migrate to
    #[arg(long, value_name = "SOFTWARE", default_value = "logbus")]
    to: Destination,
    #[command(flatten)]
    nodes: Nodes,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Destination {
    Logbus,
    Kafka,
}

impl Nodes {
    fn read_files(&self) -> Result<Vec<NodeConfig>, CliError> {
        self.files.iter().map(|path| NodeConfig::read(path)).collect()
    }
}

async fn describe(cluster: &Cluster, files: &[NodeConfig]) -> Result<Status, CliError> {
    let controllers: Option<(String, ClientConfig)> = files.iter().find_map(|file| file.controllers(cluster.config()));
    migration::status(cluster, controllers.as_ref()).await.map_err(|error| match error {
        OpsError::Blocked { .. } => CliError::from(error).with_exit(Exit::ConditionFails),
        other => other.into(),
    })
}

impl Args {
    const fn to(&self) -> Software {
        match self.to {
            Destination::Logbus => Software::Logbus,
            Destination::Kafka => Software::Kafka,
        }
    }

    fn check(&self) -> Result<(Status, Vec<Finding>), CliError> {
        let files = self.nodes.read_files()?;
        self.nodes.connect.run_with_spinner::<_, CliError, _>("checking the cluster", |cluster| async move {
            let status = describe(&cluster, &files).await?;
            let mut checked = Vec::new();
            for file in files.iter().filter(|_| self.to() == Software::Logbus) {
                checked.push(file.check(status.voters().count()).await);
            }
            let findings = migration::check(&cluster, &status, self.to(), &checked, max_feature_level).await?;
            Ok((status, findings))
        })
    }
}
