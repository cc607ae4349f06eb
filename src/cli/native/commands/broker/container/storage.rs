//! Formats new log directories with `CLUSTER_ID`.

use std::path::PathBuf;

use tracing::{info, warn};

use super::variables::{BITNAMI_CLUSTER_ID, Variables};
use crate::commands::storage::format::{controller_endpoints, names_other_controllers};
use crate::error::CliError;
use logbus_broker::format::bootstrap_values;
use logbus_config::{BrokerConfig, Role};
use logbus_log::files::MetaProperties;
use logbus_log::storage::{FormatError, FormatRequest, format_storage};
use logbus_model::{TimestampMs, Uuid};

/// The cluster ID of Kafka's image. Nodes without `CLUSTER_ID` rely on all having the same one.
const DEFAULT_CLUSTER_ID: &str = logbus_client::DEFAULT_CLUSTER_ID;

/// Formats the directories that are not formatted yet, and verifies that the others belong to this node.
pub(in crate::commands::broker) fn format_if_new(config: &BrokerConfig, variables: &Variables) -> Result<(), CliError> {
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
    let is_sole_voter = is_new_controller && config.controller_quorum_voters().is_empty();
    if is_sole_voter && names_other_controllers(config) {
        return Err(CliError::failed(
            "cannot format a controller of a dynamic quorum, because its first voters are unknown",
        )
        .with_hint("set KAFKA_CONTROLLER_QUORUM_VOTERS, or run `kafka-storage.sh format` before the broker starts"));
    }
    // The stored ID comes before Bitnami's variable, because earlier releases formatted without reading that.
    let bitnami_id = variables.get(BITNAMI_CLUSTER_ID);
    let cluster_id = variables.get("CLUSTER_ID").or(stored_id.as_deref()).or(bitnami_id).unwrap_or(DEFAULT_CLUSTER_ID);
    if bitnami_id.is_some_and(|id| id != cluster_id) {
        warn!("{BITNAMI_CLUSTER_ID} has no effect, because this node's cluster ID is {cluster_id}: set it to that ID");
    }
    let endpoints = controller_endpoints(config);
    let request = FormatRequest {
        cluster_id,
        node_id: config.node_id(),
        log_dirs: &dirs,
        metadata_dir: &metadata_dir,
        bootstrap: &bootstrap_values(),
        sole_voter: is_sole_voter.then_some(&endpoints),
        ignore_formatted: true,
        now: TimestampMs::now(),
    };
    for (dir, _) in format_storage(&request, &mut Uuid::random).map_err(failure)?.formatted {
        info!(dir = %dir.display(), cluster_id, "formatted storage directory");
    }
    Ok(())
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
            format_if_new(&config, &Variables::of(&[("CLUSTER_ID", cluster_id)]))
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
    fn a_dynamic_quorum_is_formatted_only_if_the_node_is_its_only_controller() {
        let node = Node::new();
        let several = "controller.quorum.bootstrap.servers=a:9093,b:9093";
        assert!(node.start(&["a"], several, "").unwrap_err().contains("kafka-storage.sh format"));
        assert_eq!(node.meta("a"), None);
        node.start(&["a"], "controller.quorum.bootstrap.servers=localhost:9093", "").unwrap();
        node.start(&["a"], several, "").unwrap();
    }
}
