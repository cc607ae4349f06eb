//! The console's changes to SCRAM users.

use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::Value;

use logbus_actions::configs::impact::SECRET;
use logbus_actions::credentials::AlterCredential;
use logbus_actions::{ActionError, Result};
use logbus_model::ScramMechanism;
use logbus_ops::scram::Change;

/// Maximum length of a password.
const MAX_PASSWORD_BYTES: usize = 1_024;

/// A password. It is never serialized, and no error repeats it.
#[derive(Clone)]
pub(crate) struct Password(String);

impl Serialize for Password {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(SECRET)
    }
}

impl<'de> Deserialize<'de> for Password {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Password, D::Error> {
        match Value::deserialize(deserializer)? {
            Value::String(text) if text.len() > MAX_PASSWORD_BYTES => {
                Err(D::Error::custom(format!("the password is longer than {MAX_PASSWORD_BYTES} bytes")))
            }
            // The equivalent command reads one line.
            Value::String(text) if text.contains(['\n', '\r']) => {
                Err(D::Error::custom("the password has a line break"))
            }
            Value::String(text) => Ok(Password(text)),
            _ => Err(D::Error::custom("the password must be a string")),
        }
    }
}

pub(super) fn set(
    user: String,
    mechanism: &str,
    iterations: Option<i32>,
    password: Password,
) -> Result<AlterCredential> {
    AlterCredential::set(user, parse_mechanism(mechanism)?, iterations, password.0)
}

pub(super) fn delete(user: String, mechanism: &str) -> Result<AlterCredential> {
    Ok(AlterCredential(user, Change::Delete(parse_mechanism(mechanism)?)))
}

fn parse_mechanism(name: &str) -> Result<ScramMechanism> {
    ScramMechanism::from_name(name)
        .ok_or_else(|| ActionError::usage("invalid mechanism: expected SCRAM-SHA-256 or SCRAM-SHA-512"))
}
