//! Translates `KAFKA_*` environment variables into settings (`KafkaDockerWrapper.getServerConfigsFromEnv`).

use std::collections::BTreeMap;

use super::{bitnami, listeners, secrets};
use crate::error::CliError;
use logbus_client::text_file::{read_text, reason};
use logbus_config::{Scope, Type, table};
use logbus_model::{CollectRows as _, Properties};

const PREFIX: &str = "KAFKA_";
const LISTENERS: &str = "KAFKA_LISTENERS";
pub(super) const ADVERTISED_LISTENERS: &str = "KAFKA_ADVERTISED_LISTENERS";

/// Variables that are not settings. `KAFKA_OPTS` is read where a JVM would use a system property, as for the JAAS file.
/// The image sets the paths for scripts that were written for Bitnami's.
const NOT_SETTINGS: &[&str] = &[
    "KAFKA_BASE_DIR",
    "KAFKA_CERTS_DIR",
    "KAFKA_CONF_DIR",
    "KAFKA_CONF_FILE",
    "KAFKA_DATA_DIR",
    "KAFKA_HOME",
    "KAFKA_INITSCRIPTS_DIR",
    "KAFKA_OPTS",
    "KAFKA_VERSION",
    "KAFKA_VOLUME_DIR",
];

/// The variables that Kafka's images read. Has no `Debug`, because values may be secrets.
pub(super) struct Variables {
    values: BTreeMap<String, String>,
}

impl Variables {
    /// Reads the environment. Like the JVM, it replaces bytes that are not UTF-8.
    pub(super) fn of_process() -> Variables {
        let text = |word: std::ffi::OsString| word.to_string_lossy().into_owned();
        Variables::new(std::env::vars_os().map(|(name, value)| (text(name), text(value))).to_map())
    }

    fn new(mut all: BTreeMap<String, String>) -> Variables {
        all.retain(|name, value| {
            ["CLUSTER_ID", "ALLOW_PLAINTEXT_LISTENER"].contains(&name.as_str())
                || (name.starts_with(PREFIX) && !is_service_link(name, value))
        });
        Variables { values: all }
    }

    /// Replaces each of Bitnami's `*_FILE` variables with the variable whose value is in that file.
    pub(super) fn read_files(&mut self) -> Result<(), CliError> {
        let names: Vec<String> = self.values.keys().cloned().collect();
        for name in &names {
            let Some(variable) = bitnami::variable_in_file(name) else { continue };
            let Some(path) = self.values.remove(name).filter(|path| !path.is_empty()) else { continue };
            // Bitnami's image continues with its well-known default password here.
            let value = read_text(&path).map_err(|error| {
                CliError::failed(format!("cannot read the file that {name} names: {}", reason(&error)))
                    .with_hint(format!("mount a readable file there, or set {variable} instead"))
            })?;
            self.values.insert(variable.to_owned(), value);
        }
        Ok(())
    }

    #[cfg(test)]
    pub(super) fn of(pairs: &[(&str, &str)]) -> Variables {
        Variables::new(pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect())
    }

    /// Returns a variable without surrounding white space, or `None` if it is unset or empty.
    pub(super) fn get(&self, name: &str) -> Option<&str> {
        self.values.get(name).map(|value| value.trim()).filter(|value| !value.is_empty())
    }

    /// Returns the first of these variables that is set.
    pub(super) fn first(&self, names: &[&str]) -> Option<&str> {
        names.iter().find_map(|name| self.get(name))
    }

    pub(super) fn names(&self) -> impl Iterator<Item = &str> {
        self.values.keys().map(String::as_str)
    }

    pub(super) fn names_jaas_file(&self) -> bool {
        self.get("KAFKA_OPTS").is_some_and(|options| options.contains("-Djava.security.auth.login.config="))
    }

    /// Returns the settings that apply.
    pub(super) fn settings(&self) -> Properties {
        self.settings_without(self.unmapped())
    }

    /// Returns the settings of all variables, including those that Bitnami's image ignores.
    pub(super) fn all_settings(&self) -> Properties {
        self.settings_without(Vec::new())
    }

    /// Returns the variables that the other images would turn into settings, but Bitnami's ignores.
    pub(super) fn unmapped(&self) -> Vec<&str> {
        if !bitnami::is_used(self) {
            return Vec::new();
        }
        let is_unmapped = |name: &&str| setting_name(name, PREFIX).is_some_and(|s| !bitnami::is_mapped(name, &s));
        self.names().filter(is_unmapped).collect()
    }

    fn settings_without(&self, ignored: Vec<&str>) -> Properties {
        let mut settings = self.settings_with_prefix(PREFIX);
        for setting in ignored.into_iter().filter_map(|name| setting_name(name, PREFIX)) {
            settings.remove(&setting);
        }

        let advertised = settings.get("advertised.listeners").filter(|list| !list.is_empty()).map(str::to_owned);
        if advertised.is_none() {
            settings.remove("advertised.listeners");
        }

        let is_only_controller = self.get("KAFKA_PROCESS_ROLES") == Some("controller");
        if bitnami::is_used(self) {
            bitnami::merge_settings(self, &mut settings);
        } else if let Some(advertised) = advertised
            && self.get(LISTENERS).is_none()
            && !is_only_controller
        {
            settings.set("listeners", &on_all_interfaces(&advertised));
        }

        self.repair_listener_settings(&mut settings);
        settings
    }

    /// Returns the settings of the variables with one prefix.
    pub(super) fn settings_with_prefix(&self, prefix: &str) -> Properties {
        // In a file for another image, `KAFKA_CFG_*` variables are reported as unknown settings.
        let skips_cfg = prefix == PREFIX && bitnami::is_used(self);
        let included = self.values.iter().filter(|(name, _)| !(skips_cfg && name.starts_with(bitnami::PREFIX)));

        let mut settings = Properties::new();
        for (variable, value) in included {
            if let Some(name) = setting_name(variable, prefix) {
                settings.set(&name, &without_empty_items(&name, setting_value(value)));
            }
        }
        settings
    }

    fn repair_listener_settings(&self, settings: &mut Properties) {
        // In the other images, the users of the JAAS file apply, because the variable has no effect.
        let keeps_jaas_file = self.names_jaas_file() && !bitnami::is_used(self);
        let listeners = listeners::of(settings);
        for (name, value) in settings.clone().iter() {
            if let Some(intended) = listeners::intended_setting(name, &listeners)
                && !settings.contains(&intended)
                && !(keeps_jaas_file && name.ends_with("sasl.jaas.config"))
            {
                settings.remove(name);
                settings.set(&intended, value);
            }
        }
    }

    /// Returns the names of the variables for Confluent Server and for the REST Proxy of `confluent-local`.
    pub(super) fn for_confluent(&self) -> Vec<&str> {
        self.names().filter(|name| is_for_confluent(name)).collect()
    }

    /// Returns the names of the variables that only a JVM or Log4j would read.
    pub(super) fn for_jvm(&self) -> Vec<&str> {
        self.names().filter(|name| is_for_jvm(name)).collect()
    }

    /// Returns the names of the variables that stand for a known setting. Applications have `KAFKA_*` variables too.
    pub(super) fn for_known_settings(&self) -> Vec<&str> {
        let is_known = |name: String| name.starts_with("listener.name.") || table::find(Scope::Broker, &name).is_some();
        self.names().filter(|name| setting_name(name, PREFIX).is_some_and(is_known)).collect()
    }
}

/// Returns the setting that a variable names: `_` is a dot, `__` an underscore and `___` a dash.
fn setting_name(variable: &str, prefix: &str) -> Option<String> {
    let is_for_script =
        NOT_SETTINGS.contains(&variable) || secrets::is_reference(variable) || bitnami::is_own_variable(variable);
    if is_for_script || is_for_jvm(variable) || is_for_confluent(variable) {
        return None;
    }
    let name = variable.strip_prefix(prefix)?.to_ascii_lowercase();
    Some(name.replace('_', ".").replace("...", "-").replace("..", "_"))
}

/// Returns the variable for a setting whose name has no underscore or dash.
pub(super) fn variable_name(setting: &str) -> String {
    format!("{PREFIX}{}", setting.replace('.', "_").to_ascii_uppercase())
}

/// Decodes a value like one in a properties file, into which Kafka's image copies it.
///
/// A line break without a backslash stays in the value. In a file it would turn the rest of a JAAS entry or a PEM key
/// into the names of unknown settings, which are logged.
pub(super) fn setting_value(text: &str) -> String {
    let mut entry = "value=".to_owned();
    let mut separator = "";
    for line in text.trim().lines().flat_map(|line| line.split('\r')) {
        entry.push_str(separator);
        entry.push_str(line);
        let backslashes = line.len() - line.trim_end_matches('\\').len();
        separator = if backslashes % 2 == 1 { "\n" } else { "\\n" };
    }
    Properties::parse_str(&entry).remove("value").unwrap_or_default()
}

/// Drops the empty items of a list, as earlier releases of Kafka did. Scripts that build a list often leave a comma at its end.
fn without_empty_items(setting: &str, value: String) -> String {
    let is_list = setting == "listener.security.protocol.map"
        || table::find(Scope::Broker, setting).is_some_and(|setting| setting.kind == Type::List);
    if !is_list {
        return value;
    }
    value.split(',').filter(|item| !item.trim().is_empty()).collect::<Vec<_>>().join(",")
}

fn is_for_confluent(name: &str) -> bool {
    name.starts_with("KAFKA_CONFLUENT_") || name.starts_with("KAFKA_REST_")
}

fn is_for_jvm(name: &str) -> bool {
    const PREFIXES: [&str; 3] = ["KAFKA_JMX_", "KAFKA_LOG4J_", "KAFKA_TOOLS_LOG4J_"];
    name != "KAFKA_OPTS"
        && (name.ends_with("_OPTS") || name == "KAFKA_DEBUG" || PREFIXES.iter().any(|prefix| name.starts_with(prefix)))
}

/// Returns whether Kubernetes added the variable to describe a Service whose name starts with `kafka`.
fn is_service_link(name: &str, value: &str) -> bool {
    let describes_port = name.split("_PORT_").skip(1).any(|rest| rest.starts_with(|c: char| c.is_ascii_digit()));
    name.ends_with("_SERVICE_HOST")
        || name.contains("_SERVICE_PORT")
        || describes_port
        || (name.ends_with("_PORT") && value.contains("://"))
}

/// Replaces the host of each listener with the wildcard address.
pub(super) fn on_all_interfaces(listeners: &str) -> String {
    let rebind = |listener: &str| {
        let (name, address) = listener.split_once("://")?;
        Some(format!("{name}://0.0.0.0:{}", address.rsplit_once(':')?.1))
    };
    // A malformed listener is kept, so that validation reports it.
    let listeners = listeners.split(',').map(|listener| rebind(listener).unwrap_or_else(|| listener.to_owned()));
    listeners.collect::<Vec<_>>().join(",")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn underscores_become_dots_underscores_and_dashes() {
        for (variable, setting) in [
            ("KAFKA_LOG_RETENTION_HOURS", "log.retention.hours"),
            ("KAFKA_LISTENER_NAME_SASL__SSL_SSL_CLIENT_AUTH", "listener.name.sasl_ssl.ssl.client.auth"),
            (
                "KAFKA_LISTENER_NAME_A_SCRAM___SHA___256_SASL_JAAS_CONFIG",
                "listener.name.a.scram-sha-256.sasl.jaas.config",
            ),
            ("KAFKA_LISTENER_NAME_A_SCRAM-SHA-256_SASL_JAAS_CONFIG", "listener.name.a.scram-sha-256.sasl.jaas.config"),
            ("KAFKA_process_roles", "process.roles"),
        ] {
            assert_eq!(setting_name(variable, PREFIX).as_deref(), Some(setting));
        }
    }

    #[test]
    fn variables_of_the_jvm_of_tools_and_of_kubernetes_are_not_settings() {
        let variables = Variables::of(&[
            ("CLUSTER_ID", "a"),
            ("KAFKA_OPTS", "-Da=b"),
            ("KAFKA_HEAP_OPTS", "-Xmx1g"),
            ("KAFKA_JMX_PORT", "9101"),
            ("KAFKA_LOG4J_ROOT_LOGLEVEL", "WARN"),
            ("KAFKA_HOME", "/opt/kafka"),
            ("KAFKA_SSL_KEY_CREDENTIALS", "file"),
            ("KAFKA_PORT", "tcp://10.0.0.1:9092"),
            ("KAFKA_PORT_9092_TCP_ADDR", "10.0.0.1"),
            ("KAFKA_UI_SERVICE_HOST", "10.0.0.2"),
            ("KAFKA_SERVICE_PORT_CLIENT", "9092"),
            ("PATH", "/bin"),
            ("KAFKA_CONFLUENT_LICENSE_TOPIC_REPLICATION_FACTOR", "1"),
            ("KAFKA_SASL_KERBEROS_SERVICE_NAME", "kafka"),
        ]);
        assert_eq!(variables.settings().iter().collect::<Vec<_>>(), [("sasl.kerberos.service.name", "kafka")]);
        assert_eq!(variables.for_jvm(), ["KAFKA_HEAP_OPTS", "KAFKA_JMX_PORT", "KAFKA_LOG4J_ROOT_LOGLEVEL"]);
    }

    #[test]
    fn values_have_the_escapes_of_a_properties_file_and_may_span_lines() {
        assert_eq!(setting_value(r"RULE:^CN=(\\w+)$/$1/"), r"RULE:^CN=(\w+)$/$1/");
        assert_eq!(setting_value("Module required \\\r\n  password=\"x\";\r\n"), "Module required password=\"x\";");
        assert_eq!(setting_value("Module required\n  password=\"x\";\n"), "Module required\n  password=\"x\";");
        assert_eq!(setting_value(r"BEGIN\nkey\nEND"), "BEGIN\nkey\nEND");
        assert_eq!(setting_value(""), "");
    }

    #[test]
    fn listeners_default_to_the_advertised_ports_on_all_interfaces() {
        let listeners = |more: &[(&str, &str)]| {
            let pairs = [&[(ADVERTISED_LISTENERS, "A://kafka:9092,B://[::1]:9094")], more].concat();
            Variables::of(&pairs).settings().remove("listeners")
        };
        assert_eq!(listeners(&[]).as_deref(), Some("A://0.0.0.0:9092,B://0.0.0.0:9094"));
        assert_eq!(listeners(&[(LISTENERS, "")]), listeners(&[]));
        assert_eq!(listeners(&[(LISTENERS, "A://:1")]).as_deref(), Some("A://:1"));
        assert_eq!(listeners(&[("KAFKA_PROCESS_ROLES", "controller")]), None);
    }

    #[test]
    fn an_empty_value_is_a_setting_except_for_the_advertised_listeners() {
        let variables =
            Variables::of(&[("KAFKA_SSL_ENDPOINT_IDENTIFICATION_ALGORITHM", ""), (ADVERTISED_LISTENERS, "")]);
        assert_eq!(variables.settings().iter().collect::<Vec<_>>(), [("ssl.endpoint.identification.algorithm", "")]);
    }

    #[test]
    fn a_list_may_end_with_a_comma() {
        let settings =
            Variables::of(&[(ADVERTISED_LISTENERS, "A://k:1,B://k:2,"), ("KAFKA_BROKER_RACK", "a,")]).settings();
        assert_eq!(settings.get("advertised.listeners"), Some("A://k:1,B://k:2"));
        assert_eq!(settings.get("listeners"), Some("A://0.0.0.0:1,B://0.0.0.0:2"));
        assert_eq!(settings.get("broker.rack"), Some("a,"));
    }

    #[test]
    fn variables_of_applications_are_not_reported_as_ignored_settings() {
        let variables = Variables::of(&[("KAFKA_TOPIC", "a"), ("KAFKA_OPTS", "b"), ("KAFKA_NODE_ID", "1")]);
        assert_eq!(variables.for_known_settings(), ["KAFKA_NODE_ID"]);
    }
}
