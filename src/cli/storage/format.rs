//! `logbus storage format`.

use std::path::PathBuf;

use crate::error::{CliError, Exit};
use crate::output::say;
use logbus_broker::format::bootstrap_values;
use logbus_client::text_file::not_text;
use logbus_config::{BrokerConfig, Role};
use logbus_kafka_tools::node::storage_scram;
use logbus_log::LogError;
use logbus_log::files::MetaProperties;
use logbus_log::storage::{FormatError, FormatRequest, VoterEndpoint, format_storage};
use logbus_model::{Properties, TimestampMs, Uuid, address};
use logbus_wire::records::metadata::MetadataRecord;

/// Prepare data directories for a node; `logbus broker` without --config does it by itself
#[derive(Debug, clap::Args)]
pub struct Args {
    /// Kafka's server.properties: log.dirs, metadata.log.dir and node.id are taken from it
    #[arg(short, long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// Data directory, when there is no file
    #[arg(long, value_name = "DIR", conflicts_with = "config")]
    data_dir: Option<PathBuf>,
    /// The node's id, when there is no file
    #[arg(long, value_name = "ID", conflicts_with = "config")]
    node_id: Option<i32>,
    /// The cluster's id, as `logbus storage random-uuid` prints them; a fresh one without it
    #[arg(short = 't', long, value_name = "ID", env = "LOGBUS_CLUSTER_ID")]
    cluster_id: Option<String>,
    /// Leave directories alone that are formatted for this node and cluster
    #[arg(short = 'g', long)]
    ignore_formatted: bool,
    /// Join a quorum that exists instead of being a quorum of one
    #[arg(short = 'N', long)]
    no_initial_controllers: bool,
    /// Fail instead of starting a separate cluster if the configuration names other controllers; for service managers
    #[arg(long)]
    unattended: bool,
    /// Create a SCRAM user, as SCRAM-SHA-256=[name=alice,password=secret]; may be repeated
    #[arg(short = 'S', long, value_name = "CREDENTIAL")]
    add_scram: Vec<String>,
}

impl Args {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        let config = self.load()?;
        if let Some(id) = &self.cluster_id {
            id.parse::<Uuid>().map_err(|e| CliError::usage(e.to_string()))?;
        }
        let (log_dirs, metadata_dir) = (config.log_dirs(), config.metadata_log_dir());
        let metadata_cluster = found_cluster(std::slice::from_ref(&metadata_dir))?;
        let is_new_node = metadata_cluster.is_none();
        // A directory that is formatted says which cluster the others belong to.
        let known_cluster = match self.cluster_id.clone().or(metadata_cluster) {
            None => found_cluster(&log_dirs)?,
            known => known,
        };
        let mut bootstrap = bootstrap_values();
        // Not a value parser: clap would repeat the argument, and so the password, in its error.
        for user in &self.add_scram {
            let credential =
                storage_scram::parse(user).map_err(|error| CliError::usage(format!("invalid --add-scram: {error}")))?;
            bootstrap.push(MetadataRecord::UserScramCredentialRecord(credential).to_value(0));
        }
        let alone = controller_endpoints(&config);
        // Voters that the configuration names are not written down: every node has the same line.
        let is_sole_voter = !self.no_initial_controllers
            && config.controller_quorum_voters().is_empty()
            && config.has_role(Role::Controller);
        if names_other_controllers(&config) {
            if known_cluster.is_none() {
                self.refuse_or_warn(
                    "the configuration names other controllers, but no cluster id was given; they reject a node with a different id",
                    "give every node the same id, with --cluster-id or LOGBUS_CLUSTER_ID (the systemd service reads it from \
                     /etc/default/logbus); `logbus storage random-uuid` generates one",
                )?;
            }
            if is_sole_voter && is_new_node {
                self.refuse_or_warn(
                    "controller.quorum.bootstrap.servers names other controllers, but this node would be the only voter of its own quorum",
                    "format one controller with `logbus kafka-storage format --standalone`, and the others with \
                     --no-initial-controllers",
                )?;
            }
        }
        let cluster_id = known_cluster.unwrap_or_else(|| Uuid::random().to_string());
        let request = FormatRequest {
            cluster_id: &cluster_id,
            node_id: config.node_id(),
            log_dirs: &log_dirs,
            metadata_dir: &metadata_dir,
            bootstrap: &bootstrap,
            sole_voter: is_sole_voter.then_some(&alone),
            ignore_formatted: self.ignore_formatted,
            now: TimestampMs::now(),
        };
        let report = format_storage(&request, &mut Uuid::random).map_err(|e| {
            let hint = match &e {
                FormatError::AlreadyFormatted(_) => "--ignore-formatted formats the others and leaves these",
                _ => "`logbus storage info DIR` shows what a directory holds",
            };
            CliError::failed(e.to_string()).with_hint(hint)
        })?;
        for dir in &report.already {
            note!("{} is formatted already", dir.display());
        }
        if !self.add_scram.is_empty() && !(is_new_node && config.has_role(Role::Controller)) {
            note!(
                "warning: --add-scram only takes effect on a new controller; add users to a running cluster with `logbus users set-scram`"
            );
        }
        for (dir, id) in &report.formatted {
            say(&format!(
                "formatted {} for node {} of cluster {cluster_id}, directory id {id}\n",
                dir.display(),
                config.node_id()
            ))?;
        }
        Ok(Exit::Done)
    }

    /// A person may be formatting the first node of a new cluster on purpose; a service manager cannot know that.
    fn refuse_or_warn(&self, problem: &str, hint: &str) -> Result<(), CliError> {
        if self.unattended {
            return Err(CliError::failed(problem).with_hint(hint));
        }
        note!("warning: {problem}\nhint: {hint}");
        Ok(())
    }

    fn load(&self) -> Result<BrokerConfig, CliError> {
        let mut properties = match &self.config {
            None => Properties::new(),
            Some(path) => {
                let bytes = std::fs::read(path).map_err(|e| CliError::file("read", path, &e))?;
                Properties::read_of_node(&bytes).map_err(|e| CliError::file("read", path, &not_text(e)))?
            }
        };
        if let Some(dir) = &self.data_dir {
            properties.set("log.dirs", &dir.display().to_string());
        }
        if let Some(id) = self.node_id {
            properties.set("node.id", &id.to_string());
        }
        let (config, warnings) = BrokerConfig::from_properties(&properties)
            .map_err(|e| CliError::failed(e.to_string()).with_hint("docs/settings.md lists every setting"))?;
        for warning in warnings {
            note!("warning: {warning}");
        }
        Ok(config)
    }
}

fn damaged(error: LogError) -> CliError {
    CliError::failed(error.to_string()).with_hint("`logbus storage info DIR` shows what a directory holds")
}

fn found_cluster(dirs: &[PathBuf]) -> Result<Option<String>, CliError> {
    for dir in dirs {
        if let Some(meta) = MetaProperties::read(dir).map_err(damaged)? {
            return Ok(Some(meta.cluster_id));
        }
    }
    Ok(None)
}

/// Returns whether the node is configured to be part of a quorum with a controller other than itself.
fn names_other_controllers(config: &BrokerConfig) -> bool {
    let own_voter = format!("{}@", config.node_id());
    let own_listeners = config.listeners().iter().filter(|listener| config.is_controller_listener(&listener.name));
    let own_addresses: Vec<String> = own_listeners
        .chain(config.advertised_controller_listeners())
        .flat_map(|listener| {
            [listener.host.as_str(), "localhost", "127.0.0.1"].map(|host| address(host, listener.port))
        })
        .collect();
    !config.has_role(Role::Controller)
        || config.controller_quorum_voters().iter().any(|voter| !voter.starts_with(&own_voter))
        || config.controller_quorum_bootstrap_servers().iter().any(|server| !own_addresses.contains(server))
}

/// Where other voters will reach this node's controller, if it has a listener for that.
fn controller_endpoints(config: &BrokerConfig) -> Vec<VoterEndpoint> {
    let controllers = config.listeners().iter().filter(|listener| config.is_controller_listener(&listener.name));
    let endpoint = |l: &logbus_config::Listener| VoterEndpoint {
        listener: l.name.clone(),
        host: if l.host.is_empty() { "localhost".to_owned() } else { l.host.clone() },
        port: l.port,
    };
    controllers.map(endpoint).collect()
}
