//! Errors of registry requests, with hints on what to do next.

use logbus_client::ClientError;
use logbus_http_client::ServerError;
use logbus_http_client::{Failure, MAX_RESPONSE_BYTES};

/// The result type of this crate.
pub type Result<T, E = RegistryError> = std::result::Result<T, E>;

/// The reason why a registry operation failed.
#[derive(Clone, Debug, thiserror::Error)]
pub enum RegistryError {
    /// An invalid client config, or a change that the profile forbids.
    #[error(transparent)]
    Client(#[from] ClientError),
    /// No server responded. Lists each URL with its cause.
    #[error("cannot reach the Schema Registry at {}", .0.iter().map(|(url, why)| format!("{url} ({why})")).collect::<Vec<_>>().join(", "))]
    Unreachable(Vec<(String, ServerError)>),
    /// A change was sent, but no response arrived.
    #[error("no response from the Schema Registry at {url} ({why}); the change may have been applied")]
    OutcomeUnknown {
        /// The server.
        url: String,
        /// The cause.
        why: String,
    },
    /// The registry requires other credentials.
    #[error("the Schema Registry at {url} denied access: {message}")]
    Denied {
        /// The server.
        url: String,
        /// The server's message, or the HTTP status.
        message: String,
        /// Whether credentials are configured, but for another URL.
        credentials_withheld: bool,
    },
    /// The registry returned an error.
    #[error("{message}")]
    Refused {
        /// The HTTP status.
        status: u16,
        /// The registry's error code, such as 40401.
        code: u32,
        /// The registry's message.
        message: String,
    },
    /// The response is not one that a registry sends.
    #[error("unexpected response from {url}: {why}")]
    Malformed {
        /// The server.
        url: String,
        /// The problem.
        why: String,
    },
    /// A schema file cannot be read.
    #[error("cannot read {0}: {1}")]
    Unreadable(String, String),
    /// A schema or another input is invalid.
    #[error("{0}")]
    Invalid(String),
}

impl From<Failure> for RegistryError {
    fn from(failure: Failure) -> RegistryError {
        match failure {
            Failure::Unreachable(tried) => RegistryError::Unreachable(tried),
            Failure::OutcomeUnknown { url, why } => RegistryError::OutcomeUnknown { url, why },
            Failure::TooLarge(url) => {
                RegistryError::Malformed { url, why: format!("it is larger than {} MiB", MAX_RESPONSE_BYTES >> 20) }
            }
        }
    }
}

impl RegistryError {
    /// Returns whether the registry reported that a subject, version, schema or setting does not exist. A plain 404
    /// proves nothing, because any web server sends it.
    pub const fn is_not_found(&self) -> bool {
        matches!(self, RegistryError::Refused { code: 40401..=40409, .. })
    }

    /// Returns whether the registry did not respond, is overloaded, or could not reach its store.
    pub const fn is_unavailable(&self) -> bool {
        use RegistryError::{OutcomeUnknown, Refused, Unreachable};
        matches!(self, Unreachable(_) | OutcomeUnknown { .. } | Refused { status: 408 | 429 | 500.., .. })
    }

    /// Returns a hint on what the operator can do.
    pub fn hint(&self) -> Option<String> {
        let hint = match self {
            RegistryError::Client(ClientError::Security(_)) => {
                "check the schema.registry.ssl.* and bearer.auth.* configs"
            }
            RegistryError::Client(error) => return error.hint(),
            RegistryError::Unreachable(tried)
                if tried.iter().any(|(_, why)| matches!(why, ServerError::NoToken(_))) =>
            {
                "check the bearer.auth.* configs and the source of the tokens"
            }
            RegistryError::Unreachable(tried) if logbus_http_client::has_tls_failure(tried) => {
                "check the URL's scheme and schema.registry.ssl.truststore.location"
            }
            RegistryError::Unreachable(_) => {
                "check that the registry is running, or pass its URL with --schema-registry"
            }
            RegistryError::OutcomeUnknown { .. } => "check the state with `logbus schemas list` before you try again",
            RegistryError::Denied { credentials_withheld: true, .. } => {
                "the configured credentials are sent only to the servers in schema.registry.url; add this URL there"
            }
            RegistryError::Denied { .. } => {
                "check basic.auth.user.info or bearer.auth.* in the profile or the --command-config file"
            }
            RegistryError::Unreadable(..) => "check the path and its permissions with `ls -l`",
            RegistryError::Malformed { .. } => "check that the URL is that of a Schema Registry",
            RegistryError::Refused { code: 40401 | 40403, .. } => "`logbus schemas list` shows the subjects",
            RegistryError::Refused { code: 40402, .. } => "`logbus schemas list SUBJECT` shows the versions",
            RegistryError::Refused { code: 42205, .. } => "`logbus schemas mode SUBJECT` shows and changes the mode",
            RegistryError::Refused { status: 429, .. } => "the registry limits the request rate; raise --timeout",
            RegistryError::Refused { status: 500.., .. } => "check the registry's Kafka cluster with `logbus health`",
            RegistryError::Refused { .. } | RegistryError::Invalid(_) => return None,
        };
        Some(hint.to_owned())
    }
}
