//! Errors in a config, and warnings about settings without effect.

use std::fmt;

use super::super::listener::ListenerError;
use super::super::value::ValueError;

/// A config error that prevents the node from starting.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ConfigError {
    #[error(transparent)]
    Value(#[from] ValueError),
    #[error(transparent)]
    Listener(#[from] ListenerError),
    #[error("node.id ({node}) and broker.id ({broker}) differ: set only one of them, or set both to the same value")]
    TwoIds { node: i32, broker: i32 },
    #[error("{0} refers to listener {1}, which is not defined in listeners or listener.security.protocol.map")]
    UnknownListener(&'static str, String),
    #[error("{smaller} ({less}) must be less than {larger} ({more})")]
    Order { smaller: &'static str, less: i64, larger: &'static str, more: i64 },
    /// Conflicting settings, with Kafka's message. Kafka prefixes it with `requirement failed: `.
    #[error("{0}")]
    Requirement(String),
    /// Conflicting settings, for which Kafka's message has no prefix.
    #[error("{0}")]
    Conflict(String),
    #[error(
        "invalid logbus.admin.listener `{0}`: use host:port (for example 127.0.0.1:8082), NAME://host:port, or an \
         empty value to disable the admin daemon"
    )]
    AdminListener(String),
}

impl ConfigError {
    /// Returns the message that Kafka sends when a dynamic config change causes this error.
    pub fn kafka_message(&self) -> String {
        match self {
            ConfigError::Requirement(message) => format!("requirement failed: {message}"),
            other => other.to_string(),
        }
    }
}

/// A setting without effect. Only one that [weakens security](Warning::weakens_security) prevents startup.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Warning {
    /// The setting is unknown.
    Unknown {
        /// The name as given.
        name: String,
        /// The most similar known name.
        nearest: Option<&'static str>,
    },
    /// The setting belongs to a feature that logbus does not support yet.
    Awaits {
        /// The setting.
        name: String,
        /// The unsupported feature.
        what: &'static str,
    },
    /// The setting is a Kafka setting that has no effect in logbus.
    Ignored {
        /// The setting.
        name: String,
        /// The setting's description, or the reason that it has no effect.
        doc: &'static str,
    },
    /// The setting names a Java class that restricts clients.
    Safeguard {
        /// The setting.
        name: String,
        /// What applies in place of the class, and what to do.
        advice: &'static str,
    },
    /// The setting was removed in Kafka 4.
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
                write!(f, "setting {name} has no effect yet: logbus does not support {what}")
            }
            Warning::Ignored { name, doc } => write!(f, "setting {name} has no effect in logbus: {doc}"),
            Warning::Safeguard { name, advice } => {
                write!(f, "setting {name} names a Java class that logbus cannot run: {advice}")
            }
            Warning::Removed(name) => write!(f, "setting {name} was removed in Kafka 4: it has no effect"),
        }
    }
}
