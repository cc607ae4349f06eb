//! The defaults of a node in a container.

use super::listeners::{self, entries};
use super::variables::variable_name;
use crate::commands::storage::format::names_other_controllers;
use crate::error::CliError;
use logbus_config::{BrokerConfig, Role, SecurityProtocol};
use logbus_model::Properties;

const CONTROLLER_PORT: u16 = 9093;

/// The internal topics of a single node.
pub(super) const ONE_REPLICA: [&str; 5] = [
    "offsets.topic.replication.factor",
    "transaction.state.log.replication.factor",
    "transaction.state.log.min.isr",
    "share.coordinator.state.topic.replication.factor",
    "share.coordinator.state.topic.min.isr",
];

/// Fills in the settings that are missing.
///
/// A configuration without `process.roles` is completed to a single node. Kafka's image does that only for an empty
/// configuration, and fails otherwise.
pub(super) fn apply(properties: &mut Properties) -> Result<(), CliError> {
    if !properties.contains("process.roles") {
        refuse_cluster_member(properties)?;
        complete_single_node(properties);
    }
    add_local_controller(properties);

    // `confluent-local` maps this name by default.
    if entries(properties, "listeners").any(|listener| listener.starts_with("PLAINTEXT_HOST:")) {
        let protocols = "PLAINTEXT:PLAINTEXT,PLAINTEXT_HOST:PLAINTEXT,CONTROLLER:PLAINTEXT";
        set_default(properties, "listener.security.protocol.map", protocols);
    }
    // Kafka's image opens no such port, and containers on the host's network would compete for it.
    set_default(properties, "logbus.admin.listener", "");
    Ok(())
}

/// Returns a warning if the node may be the only broker, but its internal topics need Kafka's default of three.
pub(super) fn replication_warning(config: &BrokerConfig) -> Option<String> {
    let may_be_alone = config.has_role(Role::Broker) && !names_other_controllers(config);
    (may_be_alone && config.raw("offsets.topic.replication.factor").is_none()).then(|| {
        format!(
            "consumer groups do not work until three brokers run; on a single node, set {}",
            one_replica_variables()
        )
    })
}

fn one_replica_variables() -> String {
    ONE_REPLICA.map(|name| format!("{}=1", variable_name(name))).join(" ")
}

/// Fails if the configuration is meant for a cluster, whose nodes would each start a cluster of their own.
fn refuse_cluster_member(properties: &Properties) -> Result<(), CliError> {
    let has_other_voters = properties.contains("controller.quorum.voters") && !is_only_voter(properties);
    if has_other_voters || properties.contains("controller.quorum.bootstrap.servers") {
        return Err(CliError::failed("a controller quorum is configured, but process.roles is not set")
            .with_hint("set KAFKA_PROCESS_ROLES to broker, controller or broker,controller"));
    }
    Ok(())
}

/// Fails if a node that would be alone expects other brokers, as in a file from which only ZooKeeper was removed.
pub(super) fn refuse_several_replicas(properties: &Properties) -> Result<(), CliError> {
    let factor = properties.get("offsets.topic.replication.factor").and_then(|text| text.trim().parse::<i16>().ok());
    let has_quorum = properties.contains("process.roles") || properties.contains("controller.quorum.voters");
    if has_quorum || factor.is_none_or(|factor| factor <= 1) {
        return Ok(());
    }
    let problem = "offsets.topic.replication.factor needs several brokers, but this node would be a cluster of its own";
    Err(CliError::failed(problem).with_hint(
        "set KAFKA_PROCESS_ROLES and KAFKA_CONTROLLER_QUORUM_VOTERS on each broker, as in \
         packaging/compose/three-nodes.yaml; for a single broker, set KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR=1",
    ))
}

/// Files for `confluent-local` name their one controller, and rely on that image's default roles.
fn is_only_voter(properties: &Properties) -> bool {
    let voters: Vec<&str> = entries(properties, "controller.quorum.voters").collect();
    let has_listener = entries(properties, "listeners").any(|listener| listener.starts_with("CONTROLLER:"));
    has_listener && matches!(voters[..], [voter] if voter.starts_with(&format!("{}@", node_id(properties))))
}

pub(super) fn node_id(properties: &Properties) -> &str {
    properties.get("node.id").or(properties.get("broker.id")).unwrap_or("1").trim()
}

/// Configures a static quorum of one voter, like Kafka's image, so that either can start on the other's data.
fn complete_single_node(properties: &mut Properties) {
    let id = node_id(properties).to_owned();
    let port = controller_port(properties.get("listeners").unwrap_or_default());
    properties.set("process.roles", "broker,controller");
    set_default(properties, "controller.quorum.voters", &format!("{id}@localhost:{port}"));
    set_default(properties, "node.id", &id);
    set_default(properties, "controller.listener.names", "CONTROLLER");
    if !properties.contains("listeners") {
        properties.set("listeners", "PLAINTEXT://:9092");
        set_default(properties, "advertised.listeners", "PLAINTEXT://localhost:9092");
    }
    if !is_secured(properties) {
        add_controller_entry(properties, "listener.security.protocol.map", "CONTROLLER:PLAINTEXT");
    }
    for name in ONE_REPLICA {
        set_default(properties, name, "1");
    }
}

/// Adds the controller listener of a single node, also after a script has replaced the listeners of the effective file.
///
/// A secured node gets none, because it would be open to every local user. Its broker calls the controller directly.
fn add_local_controller(properties: &mut Properties) {
    if is_secured(properties) {
        return;
    }

    let voter = format!("{}@localhost:", node_id(properties));
    let port = properties.get("controller.quorum.voters").and_then(|voters| voters.strip_prefix(&voter));
    let Some(port) = port.and_then(|port| port.parse::<u16>().ok()) else { return };
    let is_controller = entries(properties, "process.roles").any(|role| role == "controller");

    if is_controller && entries(properties, "controller.listener.names").eq(["CONTROLLER"]) {
        add_controller_entry(properties, "listeners", &format!("CONTROLLER://localhost:{port}"));
        add_controller_entry(properties, "listener.security.protocol.map", "CONTROLLER:PLAINTEXT");
    }
}

fn is_secured(properties: &Properties) -> bool {
    listeners::of(properties).iter().any(|listener| listener.protocol != SecurityProtocol::Plaintext)
}

/// Returns whether the configuration is that of a combined node that names no other controller.
pub(super) fn is_single_node(properties: &Properties) -> bool {
    let has_role = |name| entries(properties, "process.roles").any(|role| role == name);
    let is_combined = !properties.contains("process.roles") || (has_role("broker") && has_role("controller"));

    let own_voter = format!("{}@", node_id(properties));
    let is_only_voter = entries(properties, "controller.quorum.voters").all(|voter| voter.starts_with(&own_voter));

    let is_own_address = |address: &str| {
        let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
        let is_advertised = entries(properties, "advertised.listeners").any(|own| own.contains(&format!("//{host}:")));
        is_advertised || matches!(host, "localhost" | "127.0.0.1")
    };
    let servers: Vec<&str> = entries(properties, "controller.quorum.bootstrap.servers").collect();
    is_combined && is_only_voter && servers.len() <= 1 && servers.into_iter().all(is_own_address)
}

/// Returns the controller listener's port, or else the first free one from 9093. Testcontainers gives 9093 to clients.
fn controller_port(listeners: &str) -> u16 {
    let own = listeners.split(',').find(|listener| listener.trim().starts_with("CONTROLLER:"));
    if let Some(port) = own.and_then(|listener| listener.trim().rsplit_once(':')?.1.parse().ok()) {
        return port;
    }

    let others = listeners.split(',').map(str::trim);
    let taken: Vec<u16> = others.filter_map(|listener| listener.rsplit_once(':')?.1.parse().ok()).collect();
    (CONTROLLER_PORT..=u16::MAX).find(|port| !taken.contains(port)).unwrap_or(CONTROLLER_PORT)
}

/// Appends `entry` to a list that is set and lacks the controller listener.
fn add_controller_entry(properties: &mut Properties, name: &str, entry: &str) {
    if let Some(list) = properties.get(name).filter(|list| !list.to_ascii_uppercase().contains("CONTROLLER:")) {
        properties.set(name, &format!("{list},{entry}"));
    }
}

pub(super) fn set_default(properties: &mut Properties, name: &str, value: &str) {
    if !properties.contains(name) {
        properties.set(name, value);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
    fn a_secured_single_node_gets_no_open_controller_listener() {
        let mapped = "listeners=A://:1\nlistener.security.protocol.map=A:SSL\ninter.broker.listener.name=A";
        for text in [mapped, "listeners=SASL_PLAINTEXT://:1"] {
            assert_eq!(completed(text).unwrap().listeners().len(), 1, "{text}");
        }

        let mut unmapped = Properties::parse_str(&mapped.replace("A://:1", "A://:1,CONTROLLER://:2"));
        apply(&mut unmapped).unwrap();
        let error = BrokerConfig::from_properties(&unmapped).unwrap_err().to_string();
        assert!(error.contains("listener CONTROLLER has no security protocol"), "{error}");
    }

    #[test]
    fn a_single_node_has_both_roles_and_names_no_other_controller() {
        let is_single = |text: &str| is_single_node(&Properties::parse_str(text));
        let bootstrap = "advertised.listeners=A://a:1\ncontroller.quorum.bootstrap.servers";

        assert!(is_single("") && is_single("controller.quorum.voters=1@a:2") && is_single(&format!("{bootstrap}=a:2")));
        assert!(!is_single("process.roles=controller") && !is_single("controller.quorum.voters=1@a:2,2@b:2"));
        assert!(!is_single(&format!("{bootstrap}=b:2")) && !is_single(&format!("{bootstrap}=a:2,a:3")));
    }

    #[test]
    fn a_node_with_roles_gets_kafkas_defaults() {
        let text = "process.roles=broker\nnode.id=2\ncontroller.quorum.voters=1@c:9093\nlogbus.admin.listener=:8082";
        let config = completed(text).unwrap();
        assert_eq!(config.raw("offsets.topic.replication.factor"), None);
        assert_eq!(config.admin_listener(), Some(("", 8082)));
    }

    #[test]
    fn the_controller_of_a_single_node_avoids_the_ports_of_other_listeners() {
        assert_eq!(controller_port("A://:9093, B://[::]:9094"), 9095);
        assert_eq!(controller_port("A://:9092,CONTROLLER://:29093"), 29093);
    }

    #[test]
    fn a_lone_node_whose_groups_need_three_brokers_is_warned() {
        let node = "process.roles=broker,controller\nlisteners=PLAINTEXT://:9092,CONTROLLER://:9093\n\
                    controller.quorum.voters=1@a:9093";
        let warning = |more| replication_warning(&completed(&format!("{node}{more}")).unwrap());
        assert!(warning("").unwrap().contains("KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR=1"));
        assert_eq!(warning(",2@b:9093"), None);
        assert_eq!(warning("\noffsets.topic.replication.factor=3"), None);
    }

    #[test]
    fn the_only_voter_needs_no_roles() {
        let text =
            "controller.quorum.voters=1@k:29093\nlisteners=PLAINTEXT://k:1,PLAINTEXT_HOST://:2,CONTROLLER://k:29093";
        assert_eq!(completed(text).unwrap().controller_quorum_voters(), ["1@k:29093"]);
        assert!(completed(&format!("{text}\nnode.id=2")).is_err());
    }

    #[test]
    fn a_node_that_expects_other_brokers_needs_a_quorum() {
        let check = |text: &str| refuse_several_replicas(&Properties::parse_str(text));
        assert!(check("broker.id=2\noffsets.topic.replication.factor=3").is_err());
        assert!(check("broker.id=2\noffsets.topic.replication.factor=1").is_ok());
        assert!(check("process.roles=broker\noffsets.topic.replication.factor=3").is_ok());
    }

    #[test]
    fn a_member_of_a_cluster_does_not_become_a_single_node() {
        let error = completed("controller.quorum.voters=1@a:1,2@b:1").unwrap_err().lines().join("\n");
        assert!(error.contains("process.roles is not set"), "{error}");
    }
}
