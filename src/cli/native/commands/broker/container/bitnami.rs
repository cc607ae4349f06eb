//! The variables and defaults of the `bitnami/kafka` image (`libkafka.sh`, `kafka-env.sh`).

pub(super) mod clients;
pub(super) mod sasl;
pub(super) mod stored;
mod tls;
pub(super) mod users;

use std::path::{Path, PathBuf};

use super::defaults::{ONE_REPLICA, set_default};
use super::listeners;
use super::variables::{Variables, on_all_interfaces};
use crate::error::CliError;
use logbus_model::Properties;

/// The prefix of the variables that are settings.
pub(super) const PREFIX: &str = "KAFKA_CFG_";
pub(super) const CONFIG_DIRECTORY: &str = "/opt/bitnami/kafka/config";
const MOUNTED_CONFIG_DIRECTORY: &str = "/bitnami/kafka/config";

/// The variables for users and certificates.
const SECURITY_VARIABLES: &[&str] = &[
    "KAFKA_BROKER_PASSWORD",
    "KAFKA_BROKER_USER",
    "KAFKA_CERTIFICATE_PASSWORD",
    "KAFKA_CFG_TLS_CLIENT_AUTH",
    "KAFKA_CFG_TLS_TYPE",
    "KAFKA_CLIENT_PASSWORDS",
    "KAFKA_CLIENT_USERS",
    "KAFKA_CONTROLLER_PASSWORD",
    "KAFKA_CONTROLLER_USER",
    "KAFKA_INTER_BROKER_PASSWORD",
    "KAFKA_INTER_BROKER_USER",
    "KAFKA_TLS_CLIENT_AUTH",
    "KAFKA_TLS_TRUSTSTORE_FILE",
    "KAFKA_TLS_TYPE",
];

/// The other variables that the image's scripts read.
const SCRIPT_VARIABLES: &[&str] = &[
    "ALLOW_PLAINTEXT_LISTENER",
    "KAFKA_CFG_MAX_PARTITION_FETCH_BYTES",
    "KAFKA_CFG_MAX_REQUEST_SIZE",
    "KAFKA_CLIENT_LISTENER",
    "KAFKA_CLIENT_LISTENER_NAME",
    "KAFKA_CLIENT_SASL_MECHANISM",
    "KAFKA_CLUSTER_ID",
    "KAFKA_ENABLE_KRAFT",
    "KAFKA_INITIAL_CONTROLLERS",
    "KAFKA_KRAFT_CLUSTER_ID",
    "KAFKA_MOUNTED_CONF_DIR",
    "KAFKA_SKIP_KRAFT_STORAGE_INIT",
];

/// The settings whose variable without `CFG_` takes precedence in that image. For the others, it has no effect there.
const ALIASED: &[&str] = &[
    "advertised.listeners",
    "auto.create.topics.enable",
    "broker.id",
    "controller.quorum.bootstrap.servers",
    "controller.quorum.voters",
    "default.replication.factor",
    "delete.topic.enable",
    "inter.broker.listener.name",
    "listener.security.protocol.map",
    "listeners",
    "log.dirs",
    "log.flush.interval.messages",
    "log.flush.interval.ms",
    "log.retention.bytes",
    "log.retention.hours",
    "log.segment.bytes",
    "message.max.bytes",
    "node.id",
    "num.io.threads",
    "num.network.threads",
    "num.partitions",
    "num.recovery.threads.per.data.dir",
    "offsets.topic.replication.factor",
    "process.roles",
    "socket.receive.buffer.bytes",
    "socket.request.max.bytes",
    "socket.send.buffer.bytes",
    "ssl.endpoint.identification.algorithm",
    "transaction.state.log.min.isr",
    "transaction.state.log.replication.factor",
    "zookeeper.connect",
];

/// Variables whose names differ from those of their settings.
const RENAMED: [(&str, &str); 3] = [
    ("KAFKA_LOGS_DIRS", "log.dirs"),
    ("KAFKA_MAX_MESSAGE_BYTES", "message.max.bytes"),
    ("KAFKA_SEGMENT_BYTES", "log.segment.bytes"),
];

/// Returns whether the image turns a variable into `setting`, or would if it knew the configs of logbus.
pub(super) fn is_mapped(variable: &str, setting: &str) -> bool {
    let is_renamed = RENAMED.iter().any(|(name, _)| *name == variable);
    variable.starts_with(PREFIX) || is_renamed || ALIASED.contains(&setting) || setting.starts_with("logbus.")
}

/// Returns a warning that names the variables that the image does not map.
pub(super) fn unmapped_warning(variables: &Variables) -> Option<String> {
    let names = variables.unmapped().join(", ");
    (!names.is_empty())
        .then(|| format!("ignoring {names}, as Bitnami's image does: start the variable of a config with {PREFIX}"))
}

/// Fails if a variable that the image does not map stands for a known config.
pub(super) fn refuse_unmapped(variables: &Variables) -> Result<(), CliError> {
    let known = variables.for_known_settings();
    let mut names = variables.unmapped();
    names.retain(|name| known.contains(name));
    if names.is_empty() {
        return Ok(());
    }

    let renamings = names.iter().map(|name| format!("{name} to {}", name.replacen("KAFKA_", PREFIX, 1)));
    let problem = format!("this node's data may depend on {}, which Bitnami's image ignores", names.join(", "));
    let hint = format!("rename {}, or remove what you do not need", Vec::from_iter(renamings).join(", "));
    Err(CliError::failed(problem).with_hint(hint))
}

/// Returns the config file that the user mounted, or that the image wrote in its place.
pub(super) fn config_file(variables: &Variables) -> Option<PathBuf> {
    if is_for_other_image(variables) {
        return None;
    }
    Directories::of(variables).find("server.properties")
}

/// Returns whether the image's scripts read a variable that is not a setting.
pub(super) fn is_own_variable(name: &str) -> bool {
    SCRIPT_VARIABLES.contains(&name) || is_security_variable(name)
}

fn is_security_variable(name: &str) -> bool {
    SECURITY_VARIABLES.contains(&name) || is_client_auth_variable(name)
}

fn is_client_auth_variable(name: &str) -> bool {
    name.starts_with("KAFKA_TLS_") && name.ends_with("_CLIENT_AUTH")
}

/// Returns the variable whose value is in the file that a `*_FILE` variable names.
pub(super) fn variable_in_file(name: &str) -> Option<&str> {
    let variable = name.strip_suffix("_FILE")?;
    (is_own_variable(variable) || variable == "KAFKA_CFG_SASL_ENABLED_MECHANISMS").then_some(variable)
}

/// Returns whether the variables were written for the image of Apache or Confluent, which ignore Bitnami's.
fn is_for_other_image(variables: &Variables) -> bool {
    let is_set = |name| variables.get(name).is_some();
    is_set("KAFKA_PROCESS_ROLES")
        && !is_set("KAFKA_CFG_PROCESS_ROLES")
        && !is_set("KAFKA_CFG_CONTROLLER_LISTENER_NAMES")
}

/// Returns whether the variables were written for Bitnami's image.
pub(super) fn is_used(variables: &Variables) -> bool {
    // Files for the other images often set a cluster ID under one of Bitnami's names.
    let is_evidence =
        |name: &str| name.starts_with(PREFIX) || (is_own_variable(name) && !name.ends_with("_CLUSTER_ID"));
    variables.names().any(is_evidence) && !is_for_other_image(variables)
}

/// Returns whether a variable is `yes`, `true` or `1`.
pub(super) fn is_enabled(variables: &Variables, name: &str) -> bool {
    variables.get(name).is_some_and(|value| ["yes", "true", "1"].contains(&value.to_ascii_lowercase().as_str()))
}

/// Adds the `KAFKA_CFG_*` variables to the settings of the other variables.
pub(super) fn merge_settings(variables: &Variables, settings: &mut Properties) {
    for (variable, setting) in RENAMED {
        if let Some(value) = variables.get(variable) {
            set_default(settings, setting, value);
            settings.remove(&variable.trim_start_matches("KAFKA_").to_ascii_lowercase().replace('_', "."));
        }
    }
    for (name, value) in variables.settings_with_prefix(PREFIX).iter() {
        if !ALIASED.contains(&name) || !settings.contains(name) {
            settings.set(name, value);
        }
    }
}

/// The directories in which users mount config files and certificates. The first takes precedence.
pub(super) struct Directories(Vec<PathBuf>);

impl Directories {
    pub(super) fn of(variables: &Variables) -> Directories {
        let mounted = variables.get("KAFKA_MOUNTED_CONF_DIR").unwrap_or(MOUNTED_CONFIG_DIRECTORY);
        Directories(vec![mounted.into(), CONFIG_DIRECTORY.into()])
    }

    /// Returns the path of a file, if it exists.
    pub(super) fn find(&self, name: impl AsRef<Path>) -> Option<PathBuf> {
        self.0.iter().map(|directory| directory.join(&name)).find(|path| path.exists())
    }
}

/// Fills in the image's defaults, and the settings for its users and certificates.
pub(super) fn apply_defaults(
    variables: &Variables,
    directories: &Directories,
    properties: &mut Properties,
) -> Result<(), CliError> {
    require_node_id(properties)?;
    apply_node_defaults(properties);
    tls::apply(variables, directories, properties)?;
    sasl::apply(variables, properties)
}

/// Fails if a node of a quorum with several voters has no ID. The default ID may be that of another node.
fn require_node_id(properties: &Properties) -> Result<(), CliError> {
    let has_id = properties.contains("node.id") || properties.contains("broker.id");
    if !has_id && listeners::entries(properties, "controller.quorum.voters").count() > 1 {
        return Err(CliError::failed("the controller quorum has several voters, but this node has no ID")
            .with_hint("set KAFKA_CFG_NODE_ID to a different number on each node"));
    }
    Ok(())
}

fn apply_node_defaults(properties: &mut Properties) {
    // Releases up to 3.4 started from Kafka's sample file for a combined node.
    if properties.contains("controller.quorum.voters") && !properties.contains("zookeeper.connect") {
        set_default(properties, "process.roles", "broker,controller");
    }
    if listeners::entries(properties, "process.roles").any(|role| role == "controller") {
        set_default(properties, "listeners", "PLAINTEXT://:9092,CONTROLLER://:9093");
    }
    // Files for Confluent's image have stray variables of Bitnami's, and rely on the advertised listeners.
    if listeners::entries(properties, "advertised.listeners").any(|listener| !listener.starts_with("PLAINTEXT:")) {
        let derived = on_all_interfaces(properties.get("advertised.listeners").unwrap_or_default());
        set_default(properties, "listeners", &derived);
    }
    set_default(properties, "listeners", "PLAINTEXT://:9092");

    let listeners = listeners::of(properties);
    let has_listener = |name: &str| listeners.iter().any(|listener| listener.name == name);
    if has_listener("INTERNAL") && !has_listener("PLAINTEXT") && !properties.contains("security.inter.broker.protocol")
    {
        set_default(properties, "inter.broker.listener.name", "INTERNAL");
    }

    for name in ONE_REPLICA {
        set_default(properties, name, "1");
    }
}

/// Returns a warning for the variables for users and certificates that have no effect.
///
/// # Errors
/// Fails if the node would accept clients that an ignored variable excludes.
pub(super) fn check_unused(variables: &Variables, properties: &Properties) -> Result<Option<String>, CliError> {
    let mut unused: Vec<&str> = variables.names().filter(|name| is_security_variable(name)).collect();

    if is_used(variables) {
        refuse_open_access(&variables.unmapped(), PREFIX, variables, properties)?;
        let has_sasl = listeners::of(properties).iter().any(listeners::NamedListener::has_sasl);
        unused.retain(|name| !has_sasl && (name.ends_with("_USER") || name.ends_with("_USERS")));
        return Ok((!unused.is_empty()).then(|| {
            format!("ignoring {}: no listener uses SASL, so clients do not need a password", unused.join(", "))
        }));
    }

    let is_ignored = |name: &&str| name.starts_with(PREFIX) || is_security_variable(name);
    refuse_open_access(&variables.names().filter(is_ignored).collect::<Vec<_>>(), "KAFKA_", variables, properties)?;
    Ok((!unused.is_empty()).then(|| {
        format!("ignoring {}: they apply only to a node that is configured with {PREFIX}* variables", unused.join(", "))
    }))
}

/// Fails if one of the `ignored` variables is the only one that requires an authorizer or client certificates. `prefix` is
/// that of the variables that apply.
fn refuse_open_access(
    ignored: &[&str],
    prefix: &str,
    variables: &Variables,
    properties: &Properties,
) -> Result<(), CliError> {
    let has_tls = listeners::of(properties).iter().any(listeners::NamedListener::has_tls);
    let has_client_auth =
        properties.iter().any(|(name, _)| name.ends_with("ssl.client.auth") && !name.starts_with("cfg."));

    for name in ignored {
        let Some(value) = variables.get(name) else { continue };
        let setting = if name.ends_with("_CLIENT_AUTH") && value == "required" && has_tls && !has_client_auth {
            "SSL_CLIENT_AUTH"
        } else if name.ends_with("_AUTHORIZER_CLASS_NAME") && !properties.contains("authorizer.class.name") {
            "AUTHORIZER_CLASS_NAME"
        } else {
            continue;
        };
        let problem = format!("{name} has no effect beside the other variables, which start with {prefix}");
        return Err(CliError::failed(problem).with_hint(format!("set {prefix}{setting}={value} instead, or remove it")));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    const ROLES: (&str, &str) = ("KAFKA_CFG_PROCESS_ROLES", "controller,broker");

    fn completed(pairs: &[(&str, &str)]) -> Properties {
        let variables = Variables::of(pairs);
        let mut properties = variables.settings();
        apply_defaults(&variables, &Directories(Vec::new()), &mut properties).unwrap();
        properties
    }

    #[test]
    fn a_stray_variable_does_not_make_a_file_for_another_image_bitnamis() {
        let is_used = |pairs| is_used(&Variables::of(pairs));
        assert!(is_used(&[ROLES]));
        assert!(is_used(&[("ALLOW_PLAINTEXT_LISTENER", "yes")]));
        assert!(!is_used(&[("KAFKA_KRAFT_CLUSTER_ID", "a")]));
        assert!(!is_used(&[("KAFKA_PROCESS_ROLES", "broker"), ("KAFKA_CFG_NUM_PARTITIONS", "3")]));
    }

    #[test]
    fn only_an_alias_overrides_the_variable_with_cfg() {
        let properties = completed(&[
            ("KAFKA_CFG_NODE_ID", "1"),
            ("KAFKA_NODE_ID", "2"),
            ("KAFKA_CFG_MIN_INSYNC_REPLICAS", "1"),
            ("KAFKA_MIN_INSYNC_REPLICAS", "2"),
            ("KAFKA_MAX_MESSAGE_BYTES", "5"),
        ]);
        assert_eq!(properties.get("node.id"), Some("2"));
        assert_eq!(properties.get("min.insync.replicas"), Some("1"));
        assert_eq!(properties.get("message.max.bytes"), Some("5"));
        assert_eq!(properties.get("max.message.bytes"), None);
    }

    #[test]
    fn a_variable_that_the_image_does_not_map_is_ignored_with_a_warning() {
        let variables = Variables::of(&[ROLES, ("KAFKA_LOG_RETENTION_MS", "60000"), ("KAFKA_NUM_PARTITIONS", "3")]);
        assert_eq!(variables.settings().get("log.retention.ms"), None);
        assert_eq!(variables.settings().get("num.partitions"), Some("3"));
        assert!(unmapped_warning(&variables).unwrap().starts_with("ignoring KAFKA_LOG_RETENTION_MS, as"));
    }

    #[test]
    fn only_an_unmapped_variable_of_a_known_config_is_refused() {
        assert!(refuse_unmapped(&Variables::of(&[ROLES, ("KAFKA_LOG_RETENTION_MS", "60000")])).is_err());
        assert!(refuse_unmapped(&Variables::of(&[ROLES, ("KAFKA_NUM_PARTITIONS", "3"), ("KAFKA_TEAM", "a")])).is_ok());
    }

    #[test]
    fn a_quorum_without_roles_is_a_combined_node_with_one_replica() {
        let properties = completed(&[
            ("KAFKA_CFG_CONTROLLER_QUORUM_VOTERS", "1@kafka:9093"),
            ("KAFKA_ADVERTISED_LISTENERS", "PLAINTEXT://localhost:29092"),
        ]);
        assert_eq!(properties.get("process.roles"), Some("broker,controller"));
        assert_eq!(properties.get("listeners"), Some("PLAINTEXT://:9092,CONTROLLER://:9093"));
        assert_eq!(properties.get("offsets.topic.replication.factor"), Some("1"));
    }

    #[test]
    fn a_file_for_zookeeper_gets_no_roles() {
        let properties = completed(&[("KAFKA_CFG_ZOOKEEPER_CONNECT", "z:2181")]);
        assert_eq!(properties.get("zookeeper.connect"), Some("z:2181"));
        assert_eq!(properties.get("process.roles"), None);
    }

    #[test]
    fn security_variables_without_effect_are_reported() {
        let check = |pairs: &[(&str, &str)]| {
            let variables = Variables::of(pairs);
            check_unused(&variables, &variables.settings()).map_err(|error| error.lines().join("\n"))
        };
        assert!(check(&[ROLES, ("KAFKA_CLIENT_USERS", "ann")]).unwrap().unwrap().contains("no listener uses SASL"));

        let other_image =
            [("KAFKA_PROCESS_ROLES", "broker"), ("KAFKA_LISTENERS", "SSL://:1"), ("KAFKA_TLS_CLIENT_AUTH", "required")];
        assert!(check(&other_image).unwrap_err().contains("KAFKA_SSL_CLIENT_AUTH=required"));
        let authorizer = [other_image[0], ("KAFKA_CFG_AUTHORIZER_CLASS_NAME", "a.B")];
        assert!(check(&authorizer).unwrap_err().contains("set KAFKA_AUTHORIZER_CLASS_NAME=a.B"));
        let unmapped = [ROLES, ("KAFKA_AUTHORIZER_CLASS_NAME", "a.B")];
        assert!(check(&unmapped).unwrap_err().contains("set KAFKA_CFG_AUTHORIZER_CLASS_NAME=a.B"));
    }
}
