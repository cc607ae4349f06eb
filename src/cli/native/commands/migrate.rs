//! `logbus migrate`.

mod check;
mod jmx;
mod kerberos;
mod node_file;
mod plan;
pub(crate) mod runbook;
mod set_aside;
mod status;

use std::path::PathBuf;

use clap::{Subcommand, ValueEnum};

use self::node_file::NodeConfig;
use crate::connection::ConnectionArgs;
use crate::error::{CliError, Exit};
use crate::output::Output;
use logbus_broker::server::preflight::max_feature_level;
use logbus_client::{ClientConfig, Cluster};
use logbus_model::ErrorCode;
use logbus_ops::cluster::Side;
use logbus_ops::migration::{self, Finding, Software, Status};
use logbus_ops::{OpsError, quorum};

/// Subcommands of `logbus migrate`.
#[derive(Debug, Subcommand)]
pub(crate) enum Verb {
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
pub(crate) struct Nodes {
    /// The server.properties of each node; dedicated controllers are reached with their credentials
    #[arg(value_name = "FILE")]
    files: Vec<PathBuf>,
    #[command(flatten)]
    output: Output,
    #[command(flatten)]
    connect: ConnectionArgs,
}

/// The arguments of `check` and `plan`.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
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

impl Destination {
    const fn software(self) -> Software {
        match self {
            Destination::Logbus => Software::Logbus,
            Destination::Kafka => Software::Kafka,
        }
    }
}

impl Nodes {
    fn read_files(&self) -> Result<Vec<NodeConfig>, CliError> {
        self.files.iter().map(|path| NodeConfig::read(path)).collect()
    }
}

/// Describes the nodes. Without an active controller, it also returns the error with which the command must end.
async fn describe(cluster: &Cluster, files: &[NodeConfig]) -> Result<(Status, Option<CliError>), CliError> {
    let mut controllers: Option<(String, ClientConfig)> = None;
    for file in files {
        if controllers.is_none() {
            controllers = file.controllers(cluster.config()).await;
        }
    }
    let exit = match migration::status(cluster, controllers.as_ref()).await {
        Ok(status) => return Ok((status, None)),
        Err(OpsError::Client(error)) if error.code() == Some(ErrorCode::NotController) => CliError::from(error).exit(),
        Err(error @ OpsError::Blocked { .. }) => return Err(CliError::from(error).with_exit(Exit::ConditionFails)),
        Err(other) => return Err(other.into()),
    };
    let mut quorum = quorum::describe_soon(cluster, Side::Brokers).await?;
    if quorum.is_led() {
        return Ok((migration::status(cluster, controllers.as_ref()).await?, None));
    }
    if quorum.voters.is_empty() {
        quorum.nodes = files.iter().flat_map(NodeConfig::voters).collect();
    }
    let status = migration::leaderless_status(cluster, Side::Brokers, &quorum, controllers.as_ref()).await?;
    let hint = status.election_hint().unwrap_or_else(|| {
        "a majority of the voters must run the same software; pass their server.properties to check them".to_owned()
    });
    let error = CliError::failed(format!("cluster {} has no active controller", quorum.cluster_id));
    Ok((status, Some(error.with_exit(exit).with_hint(hint))))
}

/// Runs the checks of the cluster and of the nodes' files.
async fn check_nodes(
    cluster: &Cluster,
    status: &Status,
    to: Software,
    files: &[NodeConfig],
) -> Result<Vec<Finding>, OpsError> {
    let needs_handover =
        status.voters().count() > 1 && status.voters().any(|node| node.software != Some(Software::Logbus));

    let mut checked = Vec::new();
    let mut storage = Vec::new();
    for file in files {
        if to == Software::Kafka {
            storage.push(file.storage_in_kafka());
            continue;
        }
        let (findings, tiered) = file.check(needs_handover).await;
        checked.push(findings);
        storage.push(tiered);
    }
    let mut findings = migration::check(cluster, status, to, &checked, &storage, max_feature_level).await?;
    if to == Software::Kafka {
        findings.extend(set_aside::check(cluster, status).await);
    } else {
        findings.extend(jmx::check(status));
    }
    Ok(findings)
}

impl Args {
    const fn to(&self) -> Software {
        self.to.software()
    }

    fn check(&self) -> Result<(Status, Vec<Finding>), CliError> {
        let files = self.nodes.read_files()?;
        self.nodes.connect.run_with_spinner::<_, CliError, _>("checking the cluster", |cluster| async move {
            let (status, no_controller) = describe(&cluster, &files).await?;
            if let Some(error) = no_controller {
                return Err(error);
            }
            let findings = check_nodes(&cluster, &status, self.to(), &files).await?;
            Ok((status, findings))
        })
    }
}
