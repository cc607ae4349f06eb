//! Errors of operations, and per-item results of batch operations.

use serde::Serialize;

use logbus_client::shortfall::{Part, RequestError, Shortfall};
use logbus_client::{ClientError, ErrorKind, error_text};
use logbus_model::ErrorCode;

/// The result of an operation.
pub type Result<T, E = OpsError> = std::result::Result<T, E>;

/// An error from an operation.
#[derive(Clone, Debug, thiserror::Error)]
pub enum OpsError {
    /// The cluster was unreachable or rejected the request.
    #[error(transparent)]
    Client(#[from] ClientError),
    /// The request is invalid.
    #[error("{0}")]
    Invalid(String),
    /// The operation is unsafe in the cluster's current state.
    #[error("{message}")]
    Blocked {
        /// The reason.
        message: String,
        /// The blocking items, one per line.
        details: Vec<String>,
        /// The suggested fix.
        hint: String,
    },
    /// Partitions that the operation needs have no leader: an election is in progress, or no in-sync replica is up.
    #[error("The partitions \"{partitions}\" have no leader")]
    Leaderless {
        /// Comma-separated `topic-partition` names.
        partitions: String,
    },
    /// These partitions do not exist, as comma-separated `topic-partition` names.
    #[error("The partitions \"{0}\" do not exist")]
    UnknownPartitions(String),
    /// An object store does not respond, which says nothing about the backup in it.
    #[error("{0}")]
    StoreOutage(String),
}

impl OpsError {
    /// Creates an [`OpsError::Blocked`] without details.
    pub fn blocked(message: impl Into<String>, hint: impl Into<String>) -> OpsError {
        OpsError::Blocked { message: message.into(), details: Vec::new(), hint: hint.into() }
    }

    /// Creates the error for a task that panicked.
    pub fn task_failed(error: &tokio::task::JoinError) -> OpsError {
        OpsError::blocked(format!("internal error: {error}"), "this is a bug in logbus; please report it")
    }

    /// Converts the error of one read to what the whole result lacks because of it.
    pub fn into_shortfall(self, part: Part) -> Shortfall {
        match self {
            OpsError::Client(error) => Shortfall::of_error(part, error),
            other => Shortfall::new(part, other.to_string(), other.hint().unwrap_or_default()),
        }
    }

    /// Classifies the error.
    pub fn kind(&self) -> ErrorKind {
        match self {
            OpsError::Client(e) => e.kind(),
            OpsError::Leaderless { .. } | OpsError::StoreOutage(_) => ErrorKind::Unreachable,
            OpsError::Invalid(_) | OpsError::UnknownPartitions(_) | OpsError::Blocked { .. } => ErrorKind::Other,
        }
    }

    /// Returns whether a retry may succeed, for example because a broker is down or has stale metadata.
    pub fn is_retriable(&self) -> bool {
        let passes = |code: ErrorCode| code.is_retriable();
        match self {
            OpsError::Client(e) => e.is_unreachable() || e.code().is_some_and(passes),
            OpsError::Leaderless { .. } | OpsError::StoreOutage(_) => true,
            OpsError::Invalid(_) | OpsError::UnknownPartitions(_) | OpsError::Blocked { .. } => false,
        }
    }

    /// Returns advice for the operator.
    pub fn hint(&self) -> Option<String> {
        match self {
            OpsError::Client(e) => e.hint(),
            OpsError::Blocked { hint, .. } => Some(hint.clone()),
            OpsError::Leaderless { .. } => Some(
                "start a broker that has an in-sync replica of them (`logbus isr` shows which), or wait longer with \
                 --timeout"
                    .into(),
            ),
            OpsError::StoreOutage(_) => {
                Some("check the endpoint and the network, or raise --bucket-timeout; then run the command again".into())
            }
            OpsError::Invalid(_) | OpsError::UnknownPartitions(_) => None,
        }
    }
}

impl RequestError for OpsError {
    fn kind(&self) -> ErrorKind {
        OpsError::kind(self)
    }

    fn hint(&self) -> Option<String> {
        OpsError::hint(self)
    }
}

/// An error that the cluster returned for one item of a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refusal {
    /// The protocol error code.
    pub code: ErrorCode,
    /// The broker's error message, if any.
    pub message: Option<String>,
}

impl Refusal {
    /// Returns `Ok` for error code 0.
    ///
    /// # Errors
    /// A `Refusal` for any other code.
    pub fn check(code: i16, message: Option<String>) -> Result<(), Refusal> {
        match ErrorCode::from_code(code) {
            ErrorCode::None => Ok(()),
            code => Err(Refusal { code, message: message.filter(|m| !m.is_empty()) }),
        }
    }

    /// Returns the broker's message, or the default message of the code.
    pub fn text(&self) -> &str {
        error_text(self.code, self.message.as_deref())
    }

    /// Classifies the error.
    pub const fn kind(&self) -> ErrorKind {
        ErrorKind::of(self.code)
    }

    /// Converts this into the error of a single operation on `subject`.
    pub fn about(self, subject: impl Into<String>) -> OpsError {
        ClientError::refused(subject, self.code, self.message).into()
    }
}

impl Serialize for Refusal {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        use serde::ser::SerializeStruct as _;
        let mut out = serializer.serialize_struct("Refusal", 2)?;
        out.serialize_field("code", self.code.name())?;
        out.serialize_field("message", self.text())?;
        out.end()
    }
}

/// The result for one named item.
#[derive(Clone, Debug, Serialize)]
pub struct Outcome<T = ()> {
    /// The item's name.
    pub name: String,
    /// The result.
    #[serde(flatten, serialize_with = "serialize_outcome", bound(serialize = "T: Serialize"))]
    pub result: Result<T, Refusal>,
}

#[derive(Serialize)]
#[serde(rename_all = "snake_case")]
enum SerializedOutcome<'a, T> {
    Done(&'a T),
    Refused(&'a Refusal),
}

fn serialize_outcome<T: Serialize, S: serde::Serializer>(
    result: &Result<T, Refusal>,
    out: S,
) -> Result<S::Ok, S::Error> {
    match result {
        Ok(value) => SerializedOutcome::Done(value).serialize(out),
        Err(refusal) => SerializedOutcome::<T>::Refused(refusal).serialize(out),
    }
}
