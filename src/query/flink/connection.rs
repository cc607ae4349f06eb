//! Turns the client's configs into the table options that let Flink reach the cluster and the Schema Registry.

use crate::table::{HIDDEN, TableOption};
use crate::{FlinkError, Result};
use logbus_client::{Guard, Properties};
use logbus_registry::URL_CONFIG;

const KAFKA_PACKAGE: &str = "org.apache.kafka.";
/// The prefix of Kafka's classes in flink-sql-connector-kafka.
const SHADED_PREFIX: &str = "org.apache.flink.kafka.shaded.";
const JAAS_CONFIG: &str = "sasl.jaas.config";
const MASK_CONFIG: &str = "logbus.mask.fields";
const REGISTRY_PREFIX: &str = "schema.registry.";
const AVRO_PREFIX: &str = "value.avro-confluent.";

/// The way in which Flink connects to the cluster.
#[derive(Clone, Default)]
pub struct Connection {
    pub(crate) kafka: Vec<TableOption>,
    /// The options of the format `avro-confluent`.
    pub(crate) registry: Vec<TableOption>,
}

impl Connection {
    /// Takes the TLS and SASL configs from `properties`. `is_secret` selects the configs that must not be printed.
    ///
    /// # Errors
    /// [`FlinkError::Invalid`] if the properties need something that Flink cannot do.
    pub fn new(bootstrap: &str, properties: &Properties, is_secret: fn(&str) -> bool) -> Result<Connection> {
        if properties.get(MASK_CONFIG).is_some_and(|fields| !fields.is_empty()) {
            return Err(FlinkError::invalid(
                format!("Flink reads the records itself, and cannot hide the fields in {MASK_CONFIG}"),
                "use a profile without masks, if you may see these fields",
            ));
        }
        let mut kafka = vec![TableOption::new("properties.bootstrap.servers", bootstrap)];
        for (key, value) in properties.iter() {
            if key == "security.protocol" || key.starts_with("ssl.") || key.starts_with("sasl.") {
                let value = shaded(key, value.trim());
                kafka.push(TableOption { key: format!("properties.{key}"), value, is_secret: is_secret(key) });
            }
        }
        Ok(Connection { kafka, registry: Vec::new() })
    }

    /// Adds the Schema Registry at `url`, which Flink reaches at `flink_url`.
    #[must_use]
    pub fn with_registry(
        mut self,
        url: &str,
        flink_url: &str,
        properties: &Properties,
        is_secret: fn(&str) -> bool,
    ) -> Connection {
        // As in the registry's client, configured credentials are only for the configured registry.
        let has_credentials = match properties.get(URL_CONFIG) {
            Some(configured) => configured.trim_end_matches('/') == url.trim_end_matches('/'),
            None => properties.get(Guard::PROFILE).is_none(),
        };
        let mut configs = Properties::default();
        for (key, value) in properties.iter().filter(|(key, _)| has_credentials || !logbus_registry::is_credential(key))
        {
            let bare = key.strip_prefix(REGISTRY_PREFIX).unwrap_or(key);
            if bare.starts_with("basic.auth.") || bare.starts_with("bearer.auth.") {
                configs.set(bare, value.trim());
            } else if bare != key && bare.starts_with("ssl.") {
                configs.set(key, value.trim());
            }
        }
        // Confluent's client ignores credentials unless their source is configured.
        let is_in_url = flink_url.contains('@');
        if is_in_url {
            configs.set("basic.auth.credentials.source", "URL");
        } else if configs.get("basic.auth.user.info").is_some() {
            configs.set("basic.auth.credentials.source", "USER_INFO");
        } else if configs.get("bearer.auth.token").is_some() {
            configs.set("bearer.auth.credentials.source", "STATIC_TOKEN");
        }
        self.registry.push(TableOption {
            key: format!("{AVRO_PREFIX}url"),
            value: flink_url.into(),
            is_secret: is_in_url,
        });
        self.registry.extend(configs.iter().map(|(key, value)| TableOption {
            key: format!("{AVRO_PREFIX}properties.{key}"),
            value: value.to_owned(),
            is_secret: is_secret(key),
        }));
        self
    }

    fn secrets(&self) -> impl Iterator<Item = &str> {
        let options = self.kafka.iter().chain(&self.registry);
        options.filter(|option| option.is_secret && !option.value.is_empty()).map(|option| option.value.as_str())
    }

    /// Returns whether table definitions can contain passwords, keys or tokens.
    pub fn has_secrets(&self) -> bool {
        self.secrets().next().is_some()
    }

    /// Removes the secrets from a message of Flink's.
    pub(crate) fn redact(&self, text: &str) -> String {
        self.secrets().fold(text.to_owned(), |text, secret| text.replace(secret, HIDDEN))
    }
}

/// Returns a value with the name that its class has in the connector.
fn shaded(key: &str, value: &str) -> String {
    let names_class = (key == JAAS_CONFIG || key.ends_with(".class")) && value.starts_with(KAFKA_PACKAGE);
    if names_class { format!("{SHADED_PREFIX}{value}") } else { value.to_owned() }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn options(configs: &str, registry: &str) -> Vec<String> {
        let properties = Properties::parse(configs.as_bytes()).unwrap();
        let is_secret = |key: &str| key == JAAS_CONFIG;
        let connection = Connection::new("b:1", &properties, is_secret).unwrap();
        let Connection { kafka, registry } = connection.with_registry(registry, registry, &properties, is_secret);
        kafka.iter().chain(&registry).map(|option| format!("{}={}", option.key, option.value)).collect()
    }

    #[test]
    fn only_the_class_of_a_login_module_is_shaded() {
        let options = options("acks=1\nsasl.jaas.config= org.apache.kafka.M required p=\"org.apache.kafka.\";", "r");
        let expected = "org.apache.flink.kafka.shaded.org.apache.kafka.M required p=\"org.apache.kafka.\";";
        assert_eq!(options[1], format!("properties.sasl.jaas.config={expected}"));
        assert!(!options.concat().contains("acks"));
    }

    #[test]
    fn registry_credentials_are_only_for_the_configured_registry() {
        let configs = "schema.registry.url=http://a\nschema.registry.basic.auth.user.info=ann:pw";
        let own = options(configs, "http://a/").concat();
        assert!(own.contains("properties.basic.auth.user.info=ann:pw") && own.contains("source=USER_INFO"));
        assert!(!options(configs, "http://b").concat().contains("ann"));
    }
}
