//! The empty files in a metadata directory that record how a node in a container has used it.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use crate::commands::storage::format::names_other_controllers;
use crate::error::CliError;
use logbus_config::{BrokerConfig, Role};
use logbus_log::files::{RESERVE_FILE, WRITTEN_CHECKPOINT};

/// Marks the data of a node that is its own quorum.
const SINGLE_NODE_FILE: &str = "logbus-single-node";
/// Marks the data of a single node that ran a file for ZooKeeper, whose other brokers may now form a quorum.
const ZOOKEEPER_FILE: &str = "logbus-ran-with-zookeeper";
/// Marks the data of a node that has run with only the variables that Bitnami's image maps. Up to 0.7.0, all applied.
const MAPPED_VARIABLES_FILE: &str = "logbus-mapped-variables";
/// Marks the directory of a broker that has found another in its ZooKeeper, which may be recreated without that knowledge.
const OTHER_BROKERS_FILE: &str = "logbus-other-brokers";

/// Fails if the directory's history forbids this quorum.
pub(super) fn check_quorum(config: &BrokerConfig) -> Result<(), CliError> {
    let dir = config.metadata_log_dir();

    // Its metadata log has the same epochs as that of a new quorum, with other records. Only a node that was meant for
    // KRaft may have converted its own quorum to a dynamic one, which others can join.
    let may_have_grown = config.controller_quorum_voters().is_empty() && !dir.join(ZOOKEEPER_FILE).exists();
    if is_single_node(&dir) && !may_have_grown && names_other_controllers(config) {
        let problem = format!("{} has the data of a single node, which cannot join other controllers", dir.display());
        return Err(CliError::failed(problem).with_hint(
            "give this node a new volume; to keep its records, run it alone on the old one and use `logbus copy`",
        ));
    }

    let marker = dir.join(OTHER_BROKERS_FILE);
    if marker.exists() && is_alone(config) {
        return Err(CliError::failed("this node would be a cluster of its own, but its ZooKeeper had another broker")
            .with_hint(format!(
                "set KAFKA_PROCESS_ROLES and KAFKA_CONTROLLER_QUORUM_VOTERS on each broker, as in \
                 packaging/compose/three-nodes.yaml; if this is the only broker now, remove {}",
                marker.display()
            )));
    }
    Ok(())
}

pub(super) fn record_zookeeper(dir: &Path) -> io::Result<()> {
    create(dir, ZOOKEEPER_FILE)
}

/// The broker that has the data is not marked, so it remains the only one that can start.
pub(super) fn record_other_brokers(dir: &Path) -> io::Result<()> {
    if is_single_node(dir) {
        return Ok(());
    }
    create(dir, OTHER_BROKERS_FILE)
}

fn is_alone(config: &BrokerConfig) -> bool {
    let is_combined = config.has_role(Role::Broker) && config.has_role(Role::Controller);
    is_combined && config.controller_quorum_voters().len() == 1 && !names_other_controllers(config)
}

/// Returns whether a node without `process.roles` may start on the directory.
pub(super) fn is_single_node(dir: &Path) -> bool {
    dir.join(SINGLE_NODE_FILE).exists()
}

pub(super) fn record_single_node(config: &BrokerConfig) -> io::Result<()> {
    let dir = config.metadata_log_dir();
    match (is_alone(config), is_single_node(&dir)) {
        (true, false) => create(&dir, SINGLE_NODE_FILE),
        (false, true) => fs::remove_file(dir.join(SINGLE_NODE_FILE)),
        _ => Ok(()),
    }
}

/// Returns whether logbus, and not only Kafka, has run on the directory.
pub(super) fn has_run_logbus(dir: &Path) -> bool {
    dir.join(WRITTEN_CHECKPOINT).exists() || dir.join(RESERVE_FILE).exists()
}

/// Returns whether the data in these directories may depend on variables that Bitnami's image ignores.
pub(super) fn may_depend_on_ignored_variables(dirs: &[PathBuf]) -> bool {
    let is_marked = dirs.iter().any(|dir| dir.join(MAPPED_VARIABLES_FILE).exists());
    !is_marked && dirs.iter().any(|dir| has_run_logbus(dir))
}

pub(super) fn record_mapped_variables(dir: &Path) -> io::Result<()> {
    create(dir, MAPPED_VARIABLES_FILE)
}

/// The directory is synced, because the node's own files must not survive a power cut without the marker.
fn create(dir: &Path, name: &str) -> io::Result<()> {
    if dir.join(name).exists() {
        return Ok(());
    }
    fs::create_dir_all(dir)?;
    fs::write(dir.join(name), "")?;
    fs::File::open(dir)?.sync_all()
}
