//! The HTTP services of a cluster, whose URL an option or a variable can replace.

use logbus_client::Properties;

/// A service that belongs to a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Service {
    /// The Schema Registry.
    Registry,
    /// Kafka Connect.
    Connect,
}

impl Service {
    /// Returns the variable with its URLs.
    pub const fn variable(self) -> &'static str {
        match self {
            Service::Registry => logbus_registry::URL_VARIABLE,
            Service::Connect => "LOGBUS_CONNECT_URL",
        }
    }

    /// Returns its name in messages.
    pub const fn noun(self) -> &'static str {
        match self {
            Service::Registry => "registry",
            Service::Connect => "Connect",
        }
    }

    /// Returns the configs that have its URLs, with their values.
    pub(crate) fn urls(self, properties: &Properties) -> impl Iterator<Item = (&str, &str)> {
        properties.iter().filter(move |(key, _)| match self {
            Service::Registry => *key == logbus_registry::URL_CONFIG,
            Service::Connect => logbus_connect::is_url_config(key),
        })
    }
}

/// The service that a command contacts, and the URLs that may replace the configured ones.
#[derive(Clone, Debug)]
pub struct ServiceInput {
    /// The service.
    pub service: Service,
    /// The value of its option.
    pub typed: Option<String>,
    /// The value of its variable.
    pub variable: Option<String>,
}
