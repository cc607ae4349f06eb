//! The defaults of a node in a container.

use crate::error::CliError;
use logbus_model::Properties;

/// Where Kafka stores data if `log.dirs` is not set. Existing Compose files mount their volumes there.
const KAFKA_LOG_DIR: &str = "/tmp/kafka-logs";
/// Where Kafka's image stores data if it has no configuration at all.
const SINGLE_NODE_LOG_DIR: &str = "/tmp/kraft-combined-logs";
const CONTROLLER_ADDRESS: &str = "localhost:9093";

/// The internal topics of a single node.
const ONE_REPLICA: [&str; 5] = [
    "offsets.topic.replication.factor",
    "transaction.state.log.replication.factor",
    "transaction.state.log.min.isr",
    "share.coordinator.state.topic.replication.factor",
    "share.coordinator.state.topic.min.isr",
];

/// Fills in the settings that are missing. Returns the log directory if it is a default.
///
/// A configuration without `process.roles` is completed to a single node. Kafka's image does that only for an empty
/// configuration, and fails otherwise.
pub(in crate::broker) fn apply(properties: &mut Properties) -> Result<Option<&'static str>, CliError> {
    let is_single_node = !properties.contains("process.roles");
    if is_single_node {
        refuse_cluster_member(properties)?;
        complete_single_node(properties);
    }
    // Kafka's image opens no such port, and containers on the host's network would compete for it.
    set_default(properties, "logbus.admin.listener", "");
    if properties.contains("log.dirs") || properties.contains("log.dir") {
        return Ok(None);
    }
    let log_dir = if is_single_node { SINGLE_NODE_LOG_DIR } else { KAFKA_LOG_DIR };
    properties.set("log.dirs", log_dir);
    Ok(Some(log_dir))
}

/// Fails if the configuration is meant for a cluster, whose nodes would each start a cluster of their own.
fn refuse_cluster_member(properties: &Properties) -> Result<(), CliError> {
    let (problem, hint) = if properties.contains("zookeeper.connect") {
        ("zookeeper.connect is set, but logbus supports only KRaft", logbus_config::ZOOKEEPER_ROUTES)
    } else if properties.iter().any(|(name, _)| name.starts_with("cfg.")) {
        (
            "KAFKA_CFG_* variables belong to Bitnami's image, but logbus follows the apache/kafka image",
            "remove CFG_ from their names, and see docs/containers.md",
        )
    } else if properties.contains("controller.quorum.voters")
        || properties.contains("controller.quorum.bootstrap.servers")
    {
        (
            "a controller quorum is configured, but process.roles is not set",
            "set KAFKA_PROCESS_ROLES to broker, controller or broker,controller",
        )
    } else {
        return Ok(());
    };
    Err(CliError::failed(problem).with_hint(hint))
}

/// Configures a static quorum of one voter, like Kafka's image, so that either can start on the other's data.
fn complete_single_node(properties: &mut Properties) {
    let id = properties.get("node.id").or(properties.get("broker.id")).unwrap_or("1").trim().to_owned();
    properties.set("process.roles", "broker,controller");
    properties.set("controller.quorum.voters", &format!("{id}@{CONTROLLER_ADDRESS}"));
    set_default(properties, "node.id", &id);
    set_default(properties, "controller.listener.names", "CONTROLLER");
    if !properties.contains("listeners") {
        properties.set("listeners", "PLAINTEXT://:9092");
        set_default(properties, "advertised.listeners", "PLAINTEXT://localhost:9092");
    }
    add_controller_entry(properties, "listeners", &format!("CONTROLLER://{CONTROLLER_ADDRESS}"));
    add_controller_entry(properties, "listener.security.protocol.map", "CONTROLLER:PLAINTEXT");
    for name in ONE_REPLICA {
        set_default(properties, name, "1");
    }
}

/// Appends `entry` to a list that is set and lacks the controller listener.
fn add_controller_entry(properties: &mut Properties, name: &str, entry: &str) {
    if let Some(list) = properties.get(name).filter(|list| !list.contains("CONTROLLER:")) {
        properties.set(name, &format!("{list},{entry}"));
    }
}

fn set_default(properties: &mut Properties, name: &str, value: &str) {
    if !properties.contains(name) {
        properties.set(name, value);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use logbus_config::BrokerConfig;

    fn completed(text: &str) -> Result<BrokerConfig, CliError> {
        let mut properties = Properties::parse_str(text);
        apply(&mut properties)?;
        Ok(BrokerConfig::from_properties(&properties).unwrap().0)
    }

    #[test]
    fn no_configuration_gives_the_single_node_of_kafkas_image() {
        let config = completed("").unwrap();
        assert_eq!(config.raw("listeners"), Some("PLAINTEXT://:9092,CONTROLLER://localhost:9093"));
        assert_eq!(config.raw("advertised.listeners"), Some("PLAINTEXT://localhost:9092"));
        assert_eq!(config.raw("log.dirs"), Some(SINGLE_NODE_LOG_DIR));
        assert_eq!(config.raw("offsets.topic.replication.factor"), Some("1"));
        assert_eq!(config.admin_listener(), None);
    }

    #[test]
    fn a_few_settings_are_completed_to_a_single_node() {
        let text = "broker.id=7\nlisteners=A://:1\nlistener.security.protocol.map=A:PLAINTEXT\n\
                    inter.broker.listener.name=A\nlog.dir=/data";
        let config = completed(text).unwrap();
        assert_eq!(config.controller_quorum_voters(), ["7@localhost:9093"]);
        assert_eq!(config.listeners().len(), 2);
        assert_eq!(config.log_dirs(), [std::path::Path::new("/data")]);
    }

    #[test]
    fn a_node_with_roles_gets_kafkas_defaults() {
        let text = "process.roles=broker\nnode.id=2\ncontroller.quorum.voters=1@c:9093\nlogbus.admin.listener=:8082";
        let config = completed(text).unwrap();
        assert_eq!(config.raw("log.dirs"), Some(KAFKA_LOG_DIR));
        assert_eq!(config.raw("offsets.topic.replication.factor"), None);
        assert_eq!(config.admin_listener(), Some(("", 8082)));
    }

    #[test]
    fn a_member_of_a_cluster_does_not_become_a_single_node() {
        for (text, cause) in [
            ("zookeeper.connect=z:2181", "only KRaft"),
            ("cfg.process.roles=broker", "Bitnami"),
            ("controller.quorum.voters=1@a:1,2@b:1", "process.roles is not set"),
        ] {
            let error = completed(text).unwrap_err().lines().join("\n");
            assert!(error.contains(cause), "{error}");
        }
    }
}
