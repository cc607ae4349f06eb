//! Errors of Connect requests, with hints on what to do next.

use logbus_client::ClientError;
use logbus_model::plural;

use crate::plugins::InvalidKey;

/// The result type of this crate.
pub type Result<T, E = ConnectError> = std::result::Result<T, E>;

/// The reason why a Connect request failed. No message contains a secret.
#[derive(Clone, Debug, thiserror::Error)]
pub enum ConnectError {
    /// An invalid client config, or a change that the profile forbids.
    #[error(transparent)]
    Client(#[from] ClientError),
    /// No worker responded.
    #[error("cannot reach Kafka Connect at {}", .tried.iter().map(|(url, why)| format!("{url} ({why})")).collect::<Vec<_>>().join(", "))]
    Unreachable {
        /// Each worker, with the reason why it failed.
        tried: Vec<(String, logbus_http_client::ServerError)>,
    },
    /// A change was sent, but no response arrived.
    #[error("no response from Kafka Connect at {url} ({why}); the change may have been applied")]
    OutcomeUnknown {
        /// The worker.
        url: String,
        /// The cause.
        why: String,
    },
    /// The worker requires other credentials.
    #[error("Kafka Connect at {url} denied access (HTTP {status})")]
    Denied {
        /// The worker.
        url: String,
        /// The HTTP status.
        status: u16,
        /// Whether credentials are configured, but for another URL.
        credentials_withheld: bool,
    },
    /// The connector does not exist.
    #[error("connector {0} does not exist")]
    UnknownConnector(String),
    /// The worker returned an error.
    #[error("Kafka Connect returned HTTP {status}: {message}")]
    Refused {
        /// The HTTP status.
        status: u16,
        /// The worker's message.
        message: String,
    },
    /// The response is not one that Connect sends.
    #[error("unexpected response from {url}: {why}")]
    Malformed {
        /// The worker.
        url: String,
        /// The problem.
        why: String,
    },
    /// The plugin rejects the config.
    #[error("the config of connector {name} has {}", plural(.keys.len(), "invalid key"))]
    InvalidConfig {
        /// The connector.
        name: String,
        /// The keys and their errors.
        keys: Vec<InvalidKey>,
    },
    /// The caller's input is invalid. No change was sent.
    #[error("{0}")]
    Invalid(String),
}

impl ConnectError {
    /// Returns whether a worker refused the request because of a rebalance, so that it can be repeated.
    pub(crate) fn is_rebalancing(&self) -> bool {
        match self {
            // Connect also returns 409 for a name that is taken.
            ConnectError::Refused { status: 409, message } => !message.contains("already exists"),
            // Some endpoints do not map `RebalanceNeededException` to 409.
            ConnectError::Refused { status: 500, message } => message.contains("because a rebalance is expected"),
            _ => false,
        }
    }

    /// Returns whether Connect did not respond.
    pub const fn is_unreachable(&self) -> bool {
        matches!(self, ConnectError::Unreachable { .. } | ConnectError::OutcomeUnknown { .. })
    }

    /// Returns whether a worker accepted the connection, but the TLS handshake failed.
    pub fn is_tls_failure(&self) -> bool {
        matches!(self, ConnectError::Unreachable { tried } if logbus_http_client::has_tls_failure(tried))
    }

    /// Returns a hint on what the operator can do.
    pub fn hint(&self) -> Option<String> {
        let hint = match self {
            ConnectError::Client(ClientError::Security(_)) => "check the logbus.connect.ssl.* configs",
            ConnectError::Client(error) => return error.hint(),
            _ if self.is_tls_failure() => {
                "check the URL's scheme, logbus.connect.ssl.truststore.location and logbus.connect.ssl.keystore.location"
            }
            ConnectError::Unreachable { .. } => "check that the worker is running and that the URL is right",
            ConnectError::OutcomeUnknown { .. } => "check the state with `logbus connect list` before you try again",
            ConnectError::Denied { credentials_withheld: true, .. } => {
                "the configured credentials are sent only to the workers in logbus.connect.url; add this URL there"
            }
            ConnectError::Denied { .. } => {
                "check logbus.connect.username and logbus.connect.password in the profile or the --command-config file"
            }
            ConnectError::UnknownConnector(_) => "`logbus connect list` shows the existing connectors",
            ConnectError::Malformed { .. } => "check that the URL is that of a Connect worker, usually on port 8083",
            _ if self.is_rebalancing() => "the workers may be rebalancing; try again",
            ConnectError::Refused { status: 500.., .. } => "see the worker's log for the cause",
            ConnectError::Refused { status: 404 | 405, .. } => {
                "check the name, and that the workers' Kafka version has this API"
            }
            ConnectError::Refused { .. } => "correct the input and try again",
            _ => return None,
        };
        Some(hint.to_owned())
    }
}
