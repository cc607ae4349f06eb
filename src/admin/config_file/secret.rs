//! A value in the config file that may come from another file or from the environment.

use std::fmt;
use std::path::PathBuf;

use serde::de::value::MapAccessDeserializer;
use serde::de::{Error, MapAccess, Visitor};
use serde::{Deserialize, Deserializer};

use logbus_actions::ActionError;
use logbus_client::read_text;

/// `TEXT`, `{file: PATH}` or `{env: NAME}`.
#[derive(Clone)]
pub enum Secret {
    /// The value itself.
    Text(String),
    /// A number or a boolean. YAML does not keep its spelling: `0x10` is 16.
    Unquoted(String),
    /// A file that holds the value.
    File(PathBuf),
    /// An environment variable that holds the value.
    Env(String),
}

impl Secret {
    /// Returns the value of the secret setting `name`.
    pub fn read(self, name: &str) -> Result<String, ActionError> {
        if let Secret::Unquoted(_) = self {
            return Err(ActionError::usage(format!("{name} is a number or a boolean")).with_hint("put it in quotes"));
        }
        self.read_any(name)
    }

    /// Checks the secret setting `name`, and returns it in a form that follows changes of its file.
    pub(crate) fn follow(self, name: &str) -> Result<logbus_client::Secret, ActionError> {
        let value = self.clone().read(name)?;
        Ok(if let Secret::File(path) = self {
            logbus_client::Secret::File(path)
        } else {
            logbus_client::Secret::Text(value)
        })
    }

    /// Returns the value of the setting `name`, which may be a number.
    pub fn read_any(self, name: &str) -> Result<String, ActionError> {
        let (value, source) = match self {
            Secret::Text(text) | Secret::Unquoted(text) => return Ok(text),
            Secret::File(path) => {
                let text = read_text(&path).map_err(|e| ActionError::file("read", &path, &e).about(name))?;
                (text.trim_end().to_owned(), format!("the file {} is empty", path.display()))
            }
            // A template may have put the secret itself in place of the name.
            Secret::Env(variable) if !variable.chars().all(|c| c.is_ascii_alphanumeric() || "_-.".contains(c)) => {
                return Err(ActionError::usage(format!("{name}: `env` must be the name of a variable, not its value")));
            }
            Secret::Env(variable) => (
                std::env::var(&variable).unwrap_or_default(),
                format!("the environment variable {variable} is not set, or is empty"),
            ),
        };
        if value.is_empty() { Err(ActionError::usage(format!("{name}: {source}"))) } else { Ok(value) }
    }
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Reference {
    file: Option<PathBuf>,
    env: Option<String>,
}

impl<'de> Deserialize<'de> for Secret {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Secret, D::Error> {
        deserializer.deserialize_any(SecretVisitor)
    }
}

struct SecretVisitor;

impl<'de> Visitor<'de> for SecretVisitor {
    type Value = Secret;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("text, `{file: PATH}` or `{env: NAME}`")
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<Secret, E> {
        Ok(Secret::Text(text.to_owned()))
    }

    fn visit_unit<E: Error>(self) -> Result<Secret, E> {
        Err(Error::custom("the value is missing; write \"\" for an empty one"))
    }

    fn visit_bool<E: Error>(self, value: bool) -> Result<Secret, E> {
        Ok(Secret::Unquoted(value.to_string()))
    }

    fn visit_i64<E: Error>(self, value: i64) -> Result<Secret, E> {
        Ok(Secret::Unquoted(value.to_string()))
    }

    fn visit_u64<E: Error>(self, value: u64) -> Result<Secret, E> {
        Ok(Secret::Unquoted(value.to_string()))
    }

    fn visit_f64<E: Error>(self, value: f64) -> Result<Secret, E> {
        Ok(Secret::Unquoted(value.to_string()))
    }

    fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<Secret, A::Error> {
        match Reference::deserialize(MapAccessDeserializer::new(map))? {
            Reference { file: Some(path), env: None } => Ok(Secret::File(path)),
            Reference { file: None, env: Some(variable) } => Ok(Secret::Env(variable)),
            _ => Err(Error::custom("expected either `file` or `env`")),
        }
    }
}
