//! The console's changes to SCRAM users: their passwords, and the warnings about locking the daemon or the caller out.

use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::Value;

use super::maintenance::Maintenance;
use crate::clusters::ClusterContext;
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

/// Returns a warning if a request changes the credential of the daemon, and one if it changes the caller's own user.
pub(super) fn lockout_warnings(caller: &ClusterContext, request: &Maintenance) -> Vec<String> {
    let (user, mechanism) = match request {
        Maintenance::SetPassword { user, mechanism, .. } => (user, Some(mechanism.as_str())),
        Maintenance::DeleteUser { user, mechanism } => (user, mechanism.as_deref()),
        _ => return Vec::new(),
    };
    let sasl = caller.managed.config.client.config().security.sasl.as_ref();
    let is_daemon = sasl.is_some_and(|sasl| {
        let is_changed = mechanism.map_or(sasl.mechanism().starts_with("SCRAM-"), |name| name == sasl.mechanism());
        is_changed && sasl.user() == Some(user)
    });
    let signed_in = caller.identity.user.as_deref().filter(|_| caller.identity.kafka_user.is_some());
    let is_caller = signed_in.is_some_and(|name| name == user || name.strip_prefix("User:") == Some(user));
    let warnings = [
        is_daemon.then(|| {
            format!(
                "the admin daemon itself authenticates as user {user}. It loses access to this cluster when it next \
                 connects, until its configuration has a valid credential"
            )
        }),
        is_caller.then(|| format!("you are signed in as user {user}, so this may end your session")),
    ];
    warnings.into_iter().flatten().collect()
}
