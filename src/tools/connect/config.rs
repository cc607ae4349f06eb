//! Connector configs: the files that define them, and the differences between them.

use std::collections::{BTreeMap, BTreeSet};

use logbus_model::{CollectRows, Properties, text};
use serde::Serialize;
use serde_json::{Map, Value};

use crate::error::{ConnectError, Result};
use crate::secrets::Secrets;

/// The key with the connector's name.
pub const NAME_KEY: &str = "name";
/// The key with the connector's plugin.
pub const CLASS_KEY: &str = "connector.class";

/// A connector's config. Connect distinguishes a null value from a missing key.
pub type Config = BTreeMap<String, Option<String>>;

/// The contents of a connector file.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Definition {
    /// The config, including `name` if the file has one.
    pub config: Config,
    /// The state to create the connector in (KIP-980).
    pub initial_state: Option<String>,
}

impl Definition {
    /// Parses `{"name": …, "config": {…}}`, a flat JSON object, or a `.properties` file.
    ///
    /// # Errors
    /// [`ConnectError::Invalid`] if the bytes are none of these.
    pub fn parse(bytes: &[u8]) -> Result<Definition> {
        let invalid = |error: text::NotText| ConnectError::Invalid(error.to_string());
        // A properties file may be in ISO-8859-1, so only its own reader decides whether it is text.
        if text::decode_lossy(bytes).trim_start().starts_with(['{', '[']) {
            let value = serde_json::from_str(&text::decode(bytes).map_err(invalid)?);
            return Definition::from_json(value.map_err(|e| ConnectError::Invalid(format!("invalid JSON: {e}")))?);
        }
        let properties = Properties::read(bytes).map_err(invalid)?;
        let config = properties.iter().map(|(key, value)| (key.to_owned(), Some(value.to_owned()))).to_map();
        Ok(Definition { config, initial_state: None })
    }

    /// Reads either of the JSON forms.
    ///
    /// # Errors
    /// [`ConnectError::Invalid`] if the value is not a connector config.
    fn from_json(value: Value) -> Result<Definition> {
        let Value::Object(mut outer) = value else {
            return Err(ConnectError::Invalid("expected a JSON object with one connector's config".to_owned()));
        };
        // The output of `logbus connect describe -o json` is a valid input.
        if let Some(Value::Object(described)) = outer.get_mut("data") {
            outer = std::mem::take(described);
        }
        let Some(Value::Object(inner)) = outer.get_mut("config") else {
            return Ok(Definition { config: flat_config(outer)?, initial_state: None });
        };
        let config = flat_config(std::mem::take(inner))?;
        let text = |key| outer.get(key).and_then(Value::as_str);
        let mut definition = Definition { config, initial_state: text("initial_state").map(str::to_owned) };
        match (text(NAME_KEY), definition.name()) {
            (Some(name), Some(inner)) if name != inner => {
                return Err(ConnectError::Invalid(format!("the connector has two names, {name} and {inner}")));
            }
            (Some(name), _) => drop(definition.config.insert(NAME_KEY.to_owned(), Some(name.to_owned()))),
            (None, _) => {}
        }
        Ok(definition)
    }

    /// Returns the connector's name, if the config has one.
    pub fn name(&self) -> Option<&str> {
        self.config.get(NAME_KEY)?.as_deref()
    }
}

fn flat_config(fields: Map<String, Value>) -> Result<Config> {
    let entry = |(key, value): (String, Value)| match value {
        Value::Null => Ok((key, None)),
        Value::String(text) => Ok((key, Some(text))),
        Value::Bool(_) | Value::Number(_) => Ok((key, Some(value.to_string()))),
        Value::Array(_) | Value::Object(_) => {
            Err(ConnectError::Invalid(format!("the value of {key} must be a string; write a list as \"a,b\"")))
        }
    };
    fields.into_iter().map(entry).try_to_map()
}

/// A difference between two configs, with secrets masked. A changed secret has the same text on both sides.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Change {
    /// The key.
    pub key: String,
    /// The current value, or `None` if the key is added.
    pub before: Option<String>,
    /// The new value, or `None` if the key is removed.
    pub after: Option<String>,
}

/// Returns the differences, sorted by key.
pub(crate) fn diff(before: &Config, after: &Config, secrets: &Secrets) -> Vec<Change> {
    let keys: BTreeSet<&String> = before.keys().chain(after.keys()).to_set();
    let change = |key: &String| {
        let shown = |config: &Config| {
            config.get(key).map(|value| value.as_ref().map_or("null".to_owned(), |text| secrets.mask_value(key, text)))
        };
        Change { key: key.clone(), before: shown(before), after: shown(after) }
    };
    keys.into_iter().filter(|key| before.get(*key) != after.get(*key)).map(change).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_file_formats_give_the_same_config() {
        let expected: Config = [("name", "a"), ("tasks.max", "2")].map(|(k, v)| (k.into(), Some(v.into()))).into();
        for text in [
            r#"{"name": "a", "config": {"tasks.max": 2}}"#,
            "\u{feff}\r\n{\"name\": \"a\", \"tasks.max\": \"2\"}\r\n",
            "\u{feff}# a comment\r\nname=a\r\ntasks.max = 2\r\n",
        ] {
            let utf16: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
            assert_eq!(Definition::parse(text.as_bytes()).unwrap().config, expected, "{text}");
            if text.starts_with('\u{feff}') {
                assert_eq!(Definition::parse(&utf16).unwrap().config, expected, "{text}");
            }
        }
    }

    #[test]
    fn invalid_files_name_the_problem() {
        for (text, problem) in [
            ("{\"a\": 1,}", "line 1 column 9"),
            ("[]", "expected a JSON object"),
            (r#"{"topics": ["a"]}"#, "topics must be a string"),
            (r#"{"name": "a", "config": {"name": "b"}}"#, "two names"),
        ] {
            let error = Definition::parse(text.as_bytes()).err().unwrap().to_string();
            assert!(error.contains(problem), "{error}");
        }
    }
}
