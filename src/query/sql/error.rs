//! The errors of a statement.

use logbus_client::ClientError;
use logbus_ops::OpsError;
use logbus_registry::RegistryError;

/// The result type of this crate.
pub type Result<T, E = SqlError> = std::result::Result<T, E>;

/// The reason why a statement failed.
#[derive(Clone, Debug, thiserror::Error)]
pub enum SqlError {
    /// The statement is invalid or unsupported.
    #[error("{message}")]
    Invalid {
        /// The problem.
        message: String,
        /// The suggested fix.
        hint: Option<String>,
    },
    /// The statement is valid, but could not be completed.
    #[error("{message}")]
    Failed {
        /// The problem.
        message: String,
        /// The suggested fix.
        hint: Option<String>,
    },
    /// A part of the data is unavailable, and partial results are not allowed.
    #[error("{0}")]
    Unavailable(String),
    /// The statement exceeded one of its [`crate::Limits`].
    #[error("{0}")]
    LimitExceeded(String),
    /// The statement was cancelled.
    #[error("the query was cancelled")]
    Cancelled,
    /// The cluster was unreachable or rejected a request.
    #[error(transparent)]
    Cluster(#[from] OpsError),
    /// The Schema Registry was unreachable or rejected a request.
    #[error(transparent)]
    Registry(#[from] RegistryError),
}

impl SqlError {
    pub(crate) fn invalid(message: impl Into<String>, hint: impl Into<String>) -> SqlError {
        SqlError::Invalid { message: message.into(), hint: Some(hint.into()) }
    }

    pub(crate) fn failed(message: impl Into<String>, hint: impl Into<String>) -> SqlError {
        SqlError::Failed { message: message.into(), hint: Some(hint.into()) }
    }

    /// Returns advice for the user.
    pub fn hint(&self) -> Option<String> {
        match self {
            SqlError::Invalid { hint, .. } | SqlError::Failed { hint, .. } => hint.clone(),
            SqlError::LimitExceeded(_) => {
                Some("read fewer records, for example with WHERE timestamp > ago('1h'), or use `logbus sql`".into())
            }
            SqlError::Cluster(error) => error.hint(),
            SqlError::Registry(error) => error.hint(),
            SqlError::Unavailable(_) | SqlError::Cancelled => None,
        }
    }
}

impl From<ClientError> for SqlError {
    fn from(error: ClientError) -> SqlError {
        SqlError::Cluster(error.into())
    }
}

impl From<rusqlite::Error> for SqlError {
    fn from(error: rusqlite::Error) -> SqlError {
        let message = sqlite_message(&error);
        let hint = match error.sqlite_error_code() {
            Some(rusqlite::ErrorCode::DiskFull | rusqlite::ErrorCode::CannotOpen) => {
                Some("sorts and joins use temporary files; set TMPDIR to a directory with free space".to_owned())
            }
            _ if message == "malformed JSON" => {
                Some("a record is not JSON; skip such records with WHERE json_valid(value)".to_owned())
            }
            _ => None,
        };
        SqlError::Failed { message, hint }
    }
}

/// Returns SQLite's message without the statement, which the user has in front of them.
pub(crate) fn sqlite_message(error: &rusqlite::Error) -> String {
    match error {
        rusqlite::Error::SqlInputError { msg, .. } => msg.clone(),
        other => other.to_string(),
    }
}
