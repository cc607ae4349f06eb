//! Formats new log directories with the cluster ID, the first voters and the SCRAM users of the variables.

use std::net::{SocketAddr, ToSocketAddrs as _, UdpSocket};
use std::path::PathBuf;

use tracing::{info, warn};

use super::bitnami;
use super::variables::Variables;
use crate::commands::storage::format::{controller_endpoints, names_other_controllers};
use crate::error::CliError;
use logbus_broker::format::bootstrap_values;
use logbus_broker::server::host_name;
use logbus_config::{BrokerConfig, Role};
use logbus_kafka_tools::node::storage_scram;
use logbus_log::files::{META_PROPERTIES_FILE, MetaProperties};
use logbus_log::storage::{FormatError, FormatRequest, InitialVoter, VoterEndpoint, format_with_voters};
use logbus_model::{SortRows as _, TimestampMs, Uuid};
use logbus_wire::records::metadata::MetadataRecord;

/// The cluster ID of Kafka's image. Nodes without `CLUSTER_ID` rely on all having the same one.
const DEFAULT_CLUSTER_ID: &str = logbus_client::DEFAULT_CLUSTER_ID;

/// Fails if `KAFKA_INITIAL_CONTROLLERS` would make a node that has lost its volume found its running cluster again.
pub(super) async fn refuse_second_quorum(config: &BrokerConfig, variables: &Variables) -> Result<(), CliError> {
    let is_dynamic = config.has_role(Role::Controller) && config.controller_quorum_voters().is_empty();
    if !is_dynamic || config.metadata_log_dir().join(META_PROPERTIES_FILE).exists() {
        return Ok(());
    }

    if matches!(&initial_voters(config, variables)?[..], [voter] if voter.id == config.node_id().get()) {
        let cluster_id = cluster_id(variables, None);
        logbus_client::node::refuse_second_quorum(config, cluster_id).await.map_err(CliError::failed)?;
    }
    Ok(())
}

/// Formats the directories that are not formatted yet, and verifies that the others belong to this node.
pub(super) fn format_if_new(
    config: &BrokerConfig,
    variables: &Variables,
    scram_credentials: &[String],
) -> Result<(), CliError> {
    if bitnami::is_enabled(variables, "KAFKA_SKIP_KRAFT_STORAGE_INIT") {
        return Ok(());
    }

    let metadata_dir = config.metadata_log_dir();
    let metadata = MetaProperties::read(&metadata_dir).map_err(|error| failure(error.into()))?;
    let is_new_controller = metadata.is_none() && config.has_role(Role::Controller);
    // The metadata directory comes first, so that an interrupted run is not mistaken for the loss of that directory.
    let mut dirs: Vec<PathBuf> = vec![metadata_dir.clone()];
    let mut stored_id = metadata.map(|meta| meta.cluster_id);
    for dir in config.log_dirs().into_iter().filter(|dir| *dir != metadata_dir) {
        // The broker reports a directory that it cannot read, and starts without it.
        let Ok(meta) = MetaProperties::read(&dir) else { continue };
        stored_id = stored_id.or(meta.map(|meta| meta.cluster_id));
        dirs.push(dir);
    }
    // With an empty metadata log, the node would not know the topics in the other directories.
    if is_new_controller && stored_id.is_some() {
        let problem =
            format!("the metadata directory {} is empty, but other log directories are not", metadata_dir.display());
        return Err(CliError::failed(problem)
            .with_hint("mount its volume; it is the first entry of log.dirs unless metadata.log.dir is set"));
    }

    let is_dynamic = is_new_controller && config.controller_quorum_voters().is_empty();
    let voters = if is_dynamic { initial_voters(config, variables)? } else { Vec::new() };
    let is_sole_voter = is_dynamic && voters.is_empty();
    let mut endpoints = controller_endpoints(config);
    if let Some(host) = own_bootstrap_host(config) {
        for endpoint in &mut endpoints {
            host.clone_into(&mut endpoint.host);
        }
    } else if is_sole_voter && names_other_controllers(config) {
        return Err(CliError::failed(
            "cannot format a controller of a dynamic quorum, because its first voters are unknown",
        )
        .with_hint("set KAFKA_CONTROLLER_QUORUM_VOTERS, or run `kafka-storage.sh format` before the broker starts"));
    }

    let mut bootstrap = bootstrap_values();
    if is_new_controller {
        for credential in scram_credentials {
            // The parser's error can quote the password.
            let record = storage_scram::parse(credential).map_err(|_| {
                CliError::failed("cannot create a SCRAM user from the variables")
                    .with_hint("remove commas from KAFKA_INTER_BROKER_PASSWORD and KAFKA_CONTROLLER_PASSWORD")
            })?;
            bootstrap.push(MetadataRecord::UserScramCredentialRecord(record).to_value(0));
        }
    }

    let cluster_id = cluster_id(variables, stored_id.as_deref());
    let request = FormatRequest {
        cluster_id,
        node_id: config.node_id(),
        log_dirs: &dirs,
        metadata_dir: &metadata_dir,
        bootstrap: &bootstrap,
        sole_voter: is_sole_voter.then_some(&endpoints),
        ignore_formatted: true,
        now: TimestampMs::now(),
    };
    for (dir, _) in format_with_voters(&request, &voters, &mut Uuid::random).map_err(failure)?.formatted {
        info!(dir = %dir.display(), cluster_id, "formatted storage directory");
    }
    Ok(())
}

/// Returns the ID of the metadata directory, or `None` if it is not formatted.
pub(super) fn directory_id(config: &BrokerConfig) -> Result<Option<Uuid>, CliError> {
    let meta = MetaProperties::read(&config.metadata_log_dir()).map_err(|error| failure(error.into()))?;
    Ok(meta.and_then(|meta| meta.directory_id))
}

fn cluster_id<'a>(variables: &'a Variables, stored: Option<&'a str>) -> &'a str {
    let names: &[&str] = if bitnami::is_used(variables) {
        &["KAFKA_CLUSTER_ID", "KAFKA_KRAFT_CLUSTER_ID"]
    } else {
        &["KAFKA_KRAFT_CLUSTER_ID"]
    };
    let bitnami_id = variables.first(names);

    // The stored ID comes before Bitnami's variables, as in that image.
    let cluster_id = variables.get("CLUSTER_ID").or(stored).or(bitnami_id).unwrap_or(DEFAULT_CLUSTER_ID);
    if bitnami_id.is_some_and(|id| id != cluster_id) {
        let names = names.join(" or ");
        warn!("{names} has no effect, because this node's cluster ID is {cluster_id}: set it to that ID");
    }
    cluster_id
}

/// Parses Bitnami's `KAFKA_INITIAL_CONTROLLERS`.
fn initial_voters(config: &BrokerConfig, variables: &Variables) -> Result<Vec<InitialVoter>, CliError> {
    let Some(list) = variables.get("KAFKA_INITIAL_CONTROLLERS") else { return Ok(Vec::new()) };
    let listener = config.controller_listener_names().first().cloned().unwrap_or_default();
    let parse = |entry: &str| {
        let (id, rest) = entry.trim().split_once('@')?;
        let (address, directory_id) = rest.rsplit_once(':')?;
        let (host, port) = address.rsplit_once(':')?;
        let host = host.trim_matches(['[', ']']).to_owned();
        let endpoint = VoterEndpoint { listener: listener.clone(), host, port: port.parse().ok()? };
        Some(InitialVoter { id: id.parse().ok()?, directory_id: directory_id.parse().ok()?, endpoint })
    };

    let voters: Option<Vec<InitialVoter>> = list.split(',').map(parse).collect();
    let mut voters = voters.ok_or_else(|| {
        CliError::failed(format!("invalid KAFKA_INITIAL_CONTROLLERS {list}"))
            .with_hint("list each controller as ID@HOST:PORT:DIRECTORY_ID")
    })?;
    voters.sort_rows_by_key(|voter| voter.id);
    Ok(voters)
}

/// Returns the host of the only bootstrap server, if that is this node under its container's name.
fn own_bootstrap_host(config: &BrokerConfig) -> Option<&str> {
    let [server] = config.controller_quorum_bootstrap_servers() else { return None };
    let (host, port) = server.rsplit_once(':')?;
    let is_own_port = controller_endpoints(config).iter().any(|endpoint| endpoint.port.to_string() == port);
    let is_advertised = config.advertised_listeners().iter().any(|listener| listener.host == host);
    (is_own_port && (is_advertised || host == host_name() || is_local(host))).then_some(host)
}

/// Returns whether all addresses of a name, such as that of a Compose service, belong to this container.
fn is_local(host: &str) -> bool {
    let addresses: Vec<_> = (host, 0).to_socket_addrs().into_iter().flatten().collect();
    // Only an address of this host can be bound. Other nodes cannot reach the controller at a loopback address.
    let is_own = |address: &SocketAddr| !address.ip().is_loopback() && UdpSocket::bind(address).is_ok();
    !addresses.is_empty() && addresses.iter().all(is_own)
}

fn failure(error: FormatError) -> CliError {
    let hint = match &error {
        FormatError::Foreign { node_id, cluster_id, .. } => {
            format!("set KAFKA_NODE_ID={node_id} and CLUSTER_ID={cluster_id}, or mount this node's own volume")
        }
        _ => {
            let user = rustix::process::geteuid().as_raw();
            format!("set KAFKA_LOG_DIRS to a volume that user {user} can write to, such as /var/lib/kafka/data")
        }
    };
    CliError::failed(error.to_string()).with_hint(hint)
}

#[cfg(test)]
mod tests {
    use super::*;
    use logbus_model::Properties;

    const VOTERS: &str = "controller.quorum.voters=1@a:9093,2@b:9093";

    struct Node(tempfile::TempDir);

    impl Node {
        fn new() -> Node {
            Node(tempfile::tempdir().unwrap())
        }

        fn start(&self, dirs: &[&str], quorum: &str, cluster_id: &str) -> Result<(), String> {
            let dirs: Vec<String> = dirs.iter().map(|dir| self.0.path().join(dir).display().to_string()).collect();
            let text = format!(
                "process.roles=broker,controller\nlisteners=PLAINTEXT://:9092,CONTROLLER://:9093\nlog.dirs={}\n{quorum}",
                dirs.join(",")
            );
            let (config, _) = BrokerConfig::from_properties(&Properties::parse_str(&text)).unwrap();
            format_if_new(&config, &Variables::of(&[("CLUSTER_ID", cluster_id)]), &[])
                .map_err(|error| error.lines().join("\n"))
        }

        fn meta(&self, dir: &str) -> Option<MetaProperties> {
            MetaProperties::read(&self.0.path().join(dir)).unwrap()
        }
    }

    #[test]
    fn formats_once_with_the_default_cluster_id() {
        let node = Node::new();
        node.start(&["a"], VOTERS, "").unwrap();
        let first = node.meta("a").unwrap();
        assert_eq!(first.cluster_id, DEFAULT_CLUSTER_ID);
        node.start(&["a"], VOTERS, "").unwrap();
        assert_eq!(node.meta("a"), Some(first));
    }

    #[test]
    fn a_new_directory_gets_the_stored_cluster_id_and_another_id_is_rejected() {
        let node = Node::new();
        node.start(&["a"], VOTERS, "my-cluster").unwrap();
        let error = node.start(&["a", "b"], VOTERS, "other").unwrap_err();
        assert!(error.contains("CLUSTER_ID=my-cluster"), "{error}");
        node.start(&["a", "b"], VOTERS, "").unwrap();
        assert_eq!(node.meta("b").unwrap().cluster_id, "my-cluster");
    }

    #[test]
    fn a_controller_that_has_data_gets_no_empty_metadata_log() {
        let node = Node::new();
        node.start(&["a"], VOTERS, "").unwrap();
        assert!(node.start(&["b", "a"], VOTERS, "").unwrap_err().contains("mount its volume"));
        assert_eq!(node.meta("b"), None);
    }

    #[test]
    fn a_node_that_is_its_only_bootstrap_server_forms_a_quorum() {
        let quorum = "controller.quorum.bootstrap.servers=192.0.2.1:9093\nadvertised.listeners=PLAINTEXT://";
        assert!(Node::new().start(&["a"], &format!("{quorum}other:9092"), "").is_err());
        Node::new().start(&["a"], &format!("{quorum}192.0.2.1:9092"), "").unwrap();
    }

    #[test]
    fn a_dynamic_quorum_is_formatted_only_if_the_node_is_its_only_controller() {
        let node = Node::new();
        let several = "controller.quorum.bootstrap.servers=a:9093,b:9093";
        assert!(node.start(&["a"], several, "").unwrap_err().contains("kafka-storage.sh format"));
        assert_eq!(node.meta("a"), None);
        node.start(&["a"], "controller.quorum.bootstrap.servers=localhost:9093", "").unwrap();
        node.start(&["a"], several, "").unwrap();
    }
}
