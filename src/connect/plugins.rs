//! Plugins, their config keys, and the results of validation.

use serde::{Deserialize, Serialize};

use crate::secrets::Secrets;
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
pub struct Validation {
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

    pub fn invalid_keys(self, secrets: &Secrets) -> Vec<InvalidKey> {
        let values = self.configs.into_iter().filter_map(|config| config.value).filter(|v| !v.errors.is_empty());
        let message = |error: &Option<String>| shortened(&secrets.mask_text(error.as_deref().unwrap_or("invalid")));
        values.map(|value| InvalidKey { errors: value.errors.iter().map(message).collect(), key: value.name }).collect()
    }
}
