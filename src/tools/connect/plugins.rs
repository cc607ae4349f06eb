//! Plugins, their config keys, and the results of validation.

use serde::{Deserialize, Serialize};

use crate::config::{CLASS_KEY, Config};
use crate::secrets::{MASK, Secrets};
use crate::trace::shortened;

/// A plugin that is installed on a worker.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Plugin {
    /// The Java class.
    pub class: String,
    /// `source`, `sink`, `converter`, `transformation` and so on.
    #[serde(rename = "type")]
    pub kind: String,
    /// The version, if the plugin reports one.
    pub version: Option<String>,
}

/// A config key that a plugin defines (KIP-769).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct PluginKey {
    /// The key.
    pub name: String,
    /// The type, such as `STRING` or `PASSWORD`.
    #[serde(rename = "type")]
    pub kind: String,
    /// Whether the key must be set.
    pub required: bool,
    /// The default.
    pub default_value: Option<String>,
    /// `HIGH`, `MEDIUM` or `LOW`.
    pub importance: Option<String>,
    /// The description.
    pub documentation: Option<String>,
}

/// A config key that failed validation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct InvalidKey {
    /// The key.
    pub key: String,
    /// The plugin's messages, with secrets masked.
    pub errors: Vec<String>,
}

/// The response to `PUT /connector-plugins/CLASS/config/validate`.
#[derive(Deserialize)]
pub(crate) struct Validation {
    configs: Vec<Validated>,
}

#[derive(Deserialize)]
struct Validated {
    definition: Option<PluginKey>,
    value: Option<ValidatedValue>,
}

#[derive(Deserialize)]
struct ValidatedValue {
    name: String,
    errors: Vec<Option<String>>,
}

/// The keys that the worker itself defines, none of which is secret. They stay visible if a plugin's keys are unknown.
const WORKER_KEYS: [&str; 7] = ["name", "tasks.max", "topic", "topics", "topics.regex", "transforms", "predicates"];

/// Returns the prefix of a plugin's keys, if `key` names the class of one.
fn prefix_of_plugin(key: &str) -> Option<String> {
    let is_chained = ["transforms.", "predicates."].iter().any(|chain| key.starts_with(chain));
    match key {
        CLASS_KEY => Some(String::new()),
        "key.converter" | "value.converter" | "header.converter" => Some(format!("{key}.")),
        _ => {
            key.strip_suffix(".type").filter(|alias| is_chained && alias.contains('.')).map(|alias| format!("{alias}."))
        }
    }
}

/// Returns the class of each plugin in a config, with the prefix of its keys: the connector, its converters, and its
/// transformations and predicates, whether or not they are in use.
pub(crate) fn plugins_of(config: &Config) -> Vec<(String, &str)> {
    let named = config.iter().filter_map(|(key, class)| Some((prefix_of_plugin(key)?, class.as_deref()?.trim())));
    // A transformation may have a key of its own that ends in `.type`, such as TimestampConverter's `target.type`.
    let is_own_key = |prefix: &str| {
        let alias = prefix.trim_end_matches('.');
        let is_in_use = alias.split_once('.').is_some_and(|(chain, name)| {
            config.get(chain).into_iter().flatten().flat_map(|list| list.split(',')).any(|each| each.trim() == name)
        });
        !is_in_use
            && alias.match_indices('.').skip(1).any(|(at, _)| config.contains_key(&format!("{}.type", &alias[..at])))
    };
    named.filter(|(prefix, class)| !class.is_empty() && !is_own_key(prefix)).collect()
}

/// Returns the keys that may belong to the plugin with this prefix.
pub(crate) fn keys_under<'a>(prefix: &'a str, config: &'a Config) -> impl Iterator<Item = &'a String> {
    let prefixes: Vec<String> = plugins_of(config).into_iter().map(|(prefix, _)| prefix).collect();
    config.keys().filter(move |key| {
        let is_of_other = prefixes.iter().any(|other| other.len() > prefix.len() && key.starts_with(other));
        let names_plugin = prefix_of_plugin(key).is_some_and(|own| prefixes.contains(&own));
        key.starts_with(prefix) && !is_of_other && !names_plugin && !WORKER_KEYS.contains(&key.as_str())
    })
}

/// Masks the value in `Invalid value V for configuration K: …`.
fn without_value(message: &str) -> String {
    let rest = message.strip_prefix("Invalid value ").and_then(|rest| rest.rsplit_once(" for configuration "));
    rest.map_or_else(|| message.to_owned(), |(_, rest)| format!("Invalid value {MASK} for configuration {rest}"))
}

const MASKED: &str = "the value contains a mask instead of a secret: give the real value";
const REVEALED: &str = "the new plugin would not hide this secret: remove the key, or give its value again";

impl InvalidKey {
    /// Creates the error for a mask that stands for no stored secret.
    pub(crate) fn masked(key: &str) -> InvalidKey {
        InvalidKey { key: key.to_owned(), errors: vec![MASKED.to_owned()] }
    }

    /// Creates the error for a stored secret that an update would make visible.
    pub(crate) fn revealed(key: &str) -> InvalidKey {
        InvalidKey { key: key.to_owned(), errors: vec![REVEALED.to_owned()] }
    }

    /// Returns whether logbus refused a mask in the value, and so did not send the config to the plugin.
    pub fn needs_secret(&self) -> bool {
        self.errors == [MASKED] || self.errors == [REVEALED]
    }
}

impl PluginKey {
    pub(crate) fn is_password(&self) -> bool {
        self.kind == "PASSWORD"
    }
}

impl Validation {
    /// Returns the keys of type PASSWORD, including those of the connector's transformations.
    pub fn password_keys(&self) -> impl Iterator<Item = String> {
        let keys = self.configs.iter().filter_map(|config| config.definition.as_ref());
        keys.filter(|key| key.is_password()).map(|key| key.name.clone())
    }

    pub fn invalid_keys(self, config: &Config, secrets: &Secrets) -> Vec<InvalidKey> {
        let invalid = |ValidatedValue { name: key, errors }| {
            // The worker validates, and quotes, the secret that a config provider's reference resolves to.
            let has_reference = matches!(config.get(&key), Some(Some(value)) if value.contains("${"));
            let message = |error: &Option<String>| {
                let text = error.as_deref().unwrap_or("invalid");
                shortened(&secrets.mask_text(&if has_reference { without_value(text) } else { text.to_owned() }))
            };
            InvalidKey { errors: errors.iter().map(message).collect(), key }
        };
        self.configs.into_iter().filter_map(|each| each.value).filter(|v| !v.errors.is_empty()).map(invalid).collect()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn each_key_belongs_to_the_plugin_with_the_longest_prefix() {
        let config: Config = serde_json::from_value(json!({
            "name": "a", "connector.class": "Sink", "licence": "x", "value.converter": "Avro", "value.converter.pin": "x",
            "transforms.t.type": "Time", "transforms.t.target.type": "unix",
            "transforms": "t, t.u", "transforms.t.u.type": "Cipher",
        }))
        .unwrap();
        let plugins = plugins_of(&config);
        let described =
            |(prefix, class): &(String, &str)| format!("{class} {:?}", Vec::from_iter(keys_under(prefix, &config)));
        assert_eq!(
            Vec::from_iter(plugins.iter().map(described)),
            [
                r#"Sink ["licence"]"#,
                r#"Time ["transforms.t.target.type"]"#,
                "Cipher []",
                r#"Avro ["value.converter.pin"]"#
            ]
        );
    }

    #[test]
    fn an_error_does_not_quote_the_secret_of_a_config_provider() {
        let errors = ["Invalid value s3cret for configuration tasks.max: Not a number of type INT"];
        let validation = json!({"configs": [{"value": {"name": "tasks.max", "errors": errors}}]});
        let config = Config::from([("tasks.max".to_owned(), Some("${file:/db:password}".to_owned()))]);
        let keys = serde_json::from_value::<Validation>(validation).unwrap().invalid_keys(&config, &Secrets::default());
        assert_eq!(keys[0].errors, ["Invalid value (hidden) for configuration tasks.max: Not a number of type INT"]);
    }
}
