//! Placeholders in a broker's config, and how their resolved values stay out of errors.
//!
//! The operator wrote the file, so its non-sensitive values are shown resolved, as in Kafka. A dynamic config comes over the
//! network and can point any setting at any secret, so its resolved values are never shown.

use std::collections::BTreeMap;

use super::super::describe::Source;
use super::super::providers::Providers;
use super::super::value::ValueError;
use super::{BrokerConfig, ConfigError};

/// Dynamic settings that cannot have placeholders. Most are read directly from the metadata, where nothing is resolved.
const LITERAL_WHEN_DYNAMIC: [&str; 7] = [
    "min.insync.replicas",
    "unclean.leader.election.enable",
    "cordoned.log.dirs",
    "leader.replication.throttled.rate",
    "follower.replication.throttled.rate",
    "replica.alter.log.dirs.io.max.bytes.per.second",
    // Its host names are sent to name servers, which would disclose a resolved secret.
    "max.connections.per.ip.overrides",
];

/// The settings of one source: the file, the cluster-wide defaults, or the dynamic config of one broker.
#[derive(Clone, Default)]
pub(super) struct Layer {
    /// The values, with placeholders resolved.
    pub(super) values: BTreeMap<String, String>,
    /// The original text of the values that had placeholders.
    templates: BTreeMap<String, String>,
}

impl Layer {
    /// Resolves the settings of the config file.
    pub(super) fn from_file(values: BTreeMap<String, String>) -> Result<Layer, ConfigError> {
        let providers = file_providers(&values);
        Layer::resolve(values, &providers)
    }

    /// Resolves dynamic settings with the providers of the file, and with those that they declare themselves.
    pub(super) fn dynamic(values: BTreeMap<String, String>, file: &Layer) -> Result<Layer, ConfigError> {
        let has_placeholder = |name: &str| values.get(name).is_some_and(|value| crate::has_placeholder(value));
        if let Some(name) = LITERAL_WHEN_DYNAMIC.into_iter().find(|name| has_placeholder(name)) {
            return Err(ConfigError::Conflict(format!(
                "a dynamic {name} cannot use a placeholder: set the value itself"
            )));
        }
        let own = Providers::automatic(|name| values.get(name).map(String::as_str));
        Layer::resolve(values, &own.with(&file_providers(&file.values)))
    }

    fn resolve(mut values: BTreeMap<String, String>, providers: &Providers) -> Result<Layer, ConfigError> {
        let mut templates = BTreeMap::new();
        for (name, value) in &mut values {
            let resolved = providers.resolve(name, value).map_err(|error| ConfigError::Conflict(error.to_string()))?;
            if let Some(resolved) = resolved {
                templates.insert(name.clone(), std::mem::replace(value, resolved));
            }
        }
        Ok(Layer { values, templates })
    }

    /// Returns the names of the settings that had placeholders.
    pub(super) fn resolved_names(&self) -> impl Iterator<Item = &str> {
        self.templates.keys().map(String::as_str)
    }

    /// Returns this layer without the settings that had placeholders.
    pub(super) fn literals(&self) -> Layer {
        let mut values = self.values.clone();
        values.retain(|name, _| !self.templates.contains_key(name));
        Layer { values, templates: BTreeMap::new() }
    }

    /// Shows the placeholder instead of the resolved value in an error about an invalid value of this layer.
    pub(super) fn hide_value(&self, error: ConfigError) -> ConfigError {
        match error {
            ConfigError::Value(ValueError::Invalid { name, value, problem }) => {
                let value = self.templates.get(&name).cloned().unwrap_or(value);
                ValueError::Invalid { name, value, problem }.into()
            }
            other => other,
        }
    }
}

fn file_providers(values: &BTreeMap<String, String>) -> Providers {
    Providers::from_broker_file(|name| values.get(name).map(String::as_str))
}

impl BrokerConfig {
    /// Returns the original text of a dynamic value that had placeholders.
    pub(crate) fn dynamic_template(&self, source: Source, name: &str) -> Option<&String> {
        match source {
            Source::DynamicBroker => self.inner.dynamic_broker.templates.get(name),
            Source::DynamicDefaultBroker => self.inner.dynamic_cluster.templates.get(name),
            _ => None,
        }
    }

    /// Makes an error about the settings of a `family` (`ssl.` or `sasl.`) safe to log and to return to a client. Such an
    /// error may quote any part of a value, so it is withheld if one of them comes from a dynamic placeholder. Store and key
    /// passwords are never quoted.
    pub fn redact(&self, family: &str, error: String) -> String {
        let mut names = self.inner.dynamic_broker.resolved_names().chain(self.inner.dynamic_cluster.resolved_names());
        match names.find(|name| name.contains(family) && !name.ends_with(".password")) {
            Some(name) => format!(
                "the {family}* settings cannot be used; the cause is hidden because it may show what {name} resolves to"
            ),
            None => error,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::describe::{describe_broker, describe_topic};
    use crate::providers::tests::{DECLARATIONS, Secrets};
    use logbus_model::Properties;

    fn file(secrets: &Secrets, text: &str) -> Result<BrokerConfig, ConfigError> {
        let (config, warnings) = BrokerConfig::from_properties(&Properties::parse_str(&secrets.fill(text)))?;
        assert_eq!(warnings, []);
        Ok(config)
    }

    fn dynamic(secrets: &Secrets, file: &BrokerConfig, text: &str) -> Result<BrokerConfig, ConfigError> {
        file.with_dynamic([], Properties::parse_str(&secrets.fill(text)).iter())
    }

    #[test]
    fn the_file_is_resolved_once_and_only_its_sensitive_values_are_hidden() {
        let secrets = Secrets::new();
        let text = format!(
            "{DECLARATIONS}broker.rack=${{dir:@/open:rack}}\nnode.id=${{file:@/open/app.properties:threads}}\n\
             ssl.key.password=${{file:@/open/app.properties:nested}}\nssl.keystore.password=${{dir:@/open-not:token}}"
        );
        let config = dynamic(&secrets, &file(&secrets, &text).unwrap(), "log.cleaner.threads=2").unwrap();
        assert_eq!((config.raw("broker.rack"), config.node_id().get()), (Some("rack-a"), 3));
        assert_eq!(config.raw("ssl.key.password"), Some("${env:PATH}"));
        let described = format!("{:?}", describe_broker(&config, false));
        assert!(described.contains("rack-a") && !described.contains("s3cret"), "{described}");
    }

    #[test]
    fn rejects_unresolved_or_invalid_placeholder_without_showing_the_value() {
        let secrets = Secrets::new();
        let error = file(&secrets, "ssl.key.password=${env:PATH}").unwrap_err().to_string();
        assert!(error.starts_with("cannot resolve ${env:PATH} in ssl.key.password"), "{error}");
        let error = file(&secrets, &format!("{DECLARATIONS}num.partitions=${{dir:@/open-not:token}}")).unwrap_err();
        let expected =
            "Invalid value ${dir:@/open-not:token} for configuration num.partitions: Not a number of type INT";
        assert_eq!(error.to_string(), secrets.fill(expected));
    }

    #[test]
    fn dynamic_placeholders_take_effect_but_are_described_as_written() {
        let secrets = Secrets::new();
        let settings = "log.retention.ms=${file:@/open/app.properties:threads}\n\
                        listener.name.a.ssl.keystore.type=${dir:@/open-not:token}\nssl.cipher.suites=${dir:@/open-not:token}";
        for (in_file, with_settings) in [(DECLARATIONS, ""), ("", DECLARATIONS)] {
            let file = file(&secrets, in_file).unwrap();
            let settings = Properties::parse_str(&secrets.fill(&format!("{with_settings}{settings}")));
            for config in [file.with_dynamic(settings.iter(), []), file.with_dynamic([], settings.iter())] {
                let config = config.unwrap();
                assert_eq!(config.log_retention_ms(), 3);
                let described = format!("{:?}", [describe_broker(&config, false), describe_broker(&config, true)]);
                assert!(described.contains("open-not:token}") && !described.contains("s3cret"), "{described}");
                let retention = describe_topic(&config, []).into_iter().find(|entry| entry.name == "retention.ms");
                assert_eq!(retention.unwrap().value.as_deref(), settings.get("log.retention.ms"));
                assert!(!config.redact("ssl.", "S3CRET".to_owned()).contains("S3CRET"));
                assert_eq!(config.redact("sasl.", "cause".to_owned()), "cause");
            }
        }
    }

    #[test]
    fn errors_about_dynamic_placeholders_show_no_part_of_the_value() {
        let secrets = Secrets::new();
        let file = file(&secrets, DECLARATIONS).unwrap();
        for name in [
            "log.cleaner.threads",
            "log.cleanup.policy",
            "max.connections.per.ip.overrides",
            "listeners",
            "min.insync.replicas",
            "cordoned.log.dirs",
        ] {
            let error =
                dynamic(&secrets, &file, &format!("{name}=${{dir:@/open-not:token}},x")).unwrap_err().to_string();
            assert!(error.contains(name) && !error.contains("s3cret"), "{error}");
        }
        let unrelated = dynamic(&secrets, &file, "ssl.cipher.suites=${dir:@/open-not:token}\nlog.roll.ms=0");
        assert_eq!(unrelated.unwrap_err().to_string(), "log.roll.ms must be greater than or equal to 1");
    }

    #[test]
    fn a_dynamic_config_cannot_widen_the_limits_of_a_provider_in_the_file() {
        let secrets = Secrets::new();
        let file = file(&secrets, &format!("{DECLARATIONS}config.providers.dir.param.allowed.paths=@/open")).unwrap();
        for widening in ["", DECLARATIONS] {
            let text = format!("{widening}config.providers.dir.param.allowed.paths=@\na=${{dir:@/open-not:token}}");
            assert!(dynamic(&secrets, &file, &text).unwrap_err().to_string().contains("allowed.paths"));
        }
    }
}
