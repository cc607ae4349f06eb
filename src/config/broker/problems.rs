//! What is wrong with settings: what stops a node, and what an operator should hear.

use std::fmt;

use super::super::listener::ListenerError;
use super::super::setting::{Scope, Setting};
use super::super::table;
use super::super::value::ValueError;

/// Settings that cannot start a node.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[allow(missing_docs)]
pub enum ConfigError {
    #[error(transparent)]
    Value(#[from] ValueError),
    #[error(transparent)]
    Listener(#[from] ListenerError),
    #[error("node.id is {node} but broker.id is {broker}: give one of them, or the same number")]
    TwoIds { node: i32, broker: i32 },
    #[error("{0} names the listener {1}, which neither listeners nor listener.security.protocol.map knows")]
    UnknownListener(&'static str, String),
    #[error("{smaller} ({less}) must be below {larger} ({more})")]
    Order { smaller: &'static str, less: i64, larger: &'static str, more: i64 },
    /// Settings that contradict each other, in Kafka's words; Kafka says `requirement failed: ` before them.
    #[error("{0}")]
    Requirement(String),
    /// The same without those words.
    #[error("{0}")]
    Conflict(String),
    #[error(
        "logbus.admin.listener is `{0}`: write host:port, for example 127.0.0.1:8082, or NAME://host:port, or leave it empty \
         to turn it off"
    )]
    AdminListener(String),
}

impl ConfigError {
    /// The message that Kafka sends when the settings are changed while the broker runs.
    pub fn as_kafka_says(&self) -> String {
        match self {
            ConfigError::Requirement(sentence) => format!("requirement failed: {sentence}"),
            other => other.to_string(),
        }
    }
}

/// What an operator should hear about a setting that does not stop the node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Warning {
    /// No setting has that name.
    Unknown {
        /// The name as given.
        name: String,
        /// The name that was likely meant.
        nearest: Option<&'static str>,
    },
    /// The setting belongs to what logbus does not serve yet.
    Awaits {
        /// The setting.
        name: String,
        /// What it belongs to.
        what: &'static str,
    },
    /// Kafka knows the setting and logbus has no use for it.
    Ignored {
        /// The setting.
        name: String,
        /// What it is about.
        doc: &'static str,
    },
    /// Kafka 4 took the setting away.
    Removed(String),
}

impl fmt::Display for Warning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Warning::Unknown { name, nearest: Some(nearest) } => {
                write!(f, "unknown setting {name}: did you mean {nearest}?")
            }
            Warning::Unknown { name, nearest: None } => write!(f, "unknown setting {name}: it has no effect"),
            Warning::Awaits { name, what } => {
                write!(f, "setting {name} has no effect yet: logbus does not serve {what}")
            }
            Warning::Ignored { name, doc } => write!(f, "setting {name} has no effect in logbus: {doc}"),
            Warning::Removed(name) => write!(f, "setting {name} was removed in Kafka 4: it has no effect"),
        }
    }
}

/// Settings of the authorizer. Kafka's brokers do not list them among their own.
const OF_AUTHORIZER: &[&str] = &["super.users", "allow.everyone.if.no.acl.found"];

/// Settings of releases before Kafka 4 that still stand in many files.
const REMOVED: &[&str] = &[
    "zookeeper.",
    "inter.broker.protocol.version",
    "log.message.format.version",
    "log.message.timestamp.difference.max.ms",
    "log.message.downconversion.enable",
    "control.plane.listener.name",
    "controlled.shutdown.max.retries",
    "controlled.shutdown.retry.backoff.ms",
    "broker.id.generation.enable",
    "reserved.broker.max.id",
    "password.encoder.",
    "auto.include.jmx.reporter",
    "leader.imbalance.per.broker.percentage",
    "delegation.token.master.key",
    "offsets.commit.required.acks",
    "group.coordinator.new.enable",
];

/// Strips the SASL mechanism from the settings that may be given for one mechanism.
fn without_mechanism(name: &str) -> &str {
    let Some((mechanism, setting)) = name.split_once('.') else { return name };
    let is_per_mechanism = match mechanism {
        "oauthbearer" if setting.starts_with("sasl.") || setting.starts_with("ssl.") => true,
        "oauthbearer" | "plain" | "scram-sha-256" | "scram-sha-512" => setting == "connections.max.reauth.ms",
        _ => false,
    };
    if is_per_mechanism { setting } else { name }
}

/// What there is to say of a setting by its name alone.
pub(super) fn warning(name: &str) -> Option<Warning> {
    let base = without_mechanism(table::listener_base_name(name).unwrap_or(name));
    match table::find(Scope::Broker, base) {
        Some(Setting { awaits: Some(what), .. }) => Some(Warning::Awaits { name: name.to_owned(), what }),
        Some(setting) if setting.ignored => Some(Warning::Ignored { name: name.to_owned(), doc: setting.doc }),
        Some(_) => None,
        None if OF_AUTHORIZER.contains(&base) || crate::is_provider_setting(name) => None,
        None if REMOVED
            .iter()
            .any(|removed| base == *removed || (removed.ends_with('.') && base.starts_with(removed))) =>
        {
            Some(Warning::Removed(name.to_owned()))
        }
        None => Some(Warning::Unknown { name: name.to_owned(), nearest: table::nearest(Scope::Broker, base) }),
    }
}
