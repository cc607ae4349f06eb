//! The errors of actions, from which the frontends derive exit codes and HTTP statuses.

use std::io;
use std::path::Path;

use crate::Undo;
use logbus_client::text_file::how_to_save;
use logbus_client::{ClientError, ErrorKind};
use logbus_connect::{CLASS_KEY, ConnectError, InvalidKey};
use logbus_model::ErrorCode;
use logbus_ops::OpsError;
use logbus_ops::workflows::offset_reset::OffsetsError;
use logbus_registry::RegistryError;

/// The result type of this crate.
pub type Result<T, E = ActionError> = std::result::Result<T, E>;

/// The class of an error.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Failure {
    /// The input is invalid.
    Usage,
    /// A server did not respond in time.
    Unreachable,
    /// The change deletes records or cannot be undone, and the user has not confirmed it.
    Unconfirmed,
    /// Any other failure.
    #[default]
    Other,
}

/// The reason that an action failed.
#[derive(Clone, Debug, Default)]
pub struct ActionError {
    /// The class.
    pub failure: Failure,
    /// One line that names the thing and what happened.
    pub message: String,
    /// Further lines.
    pub details: Vec<String>,
    /// What to do next.
    pub hint: Option<String>,
    /// Whether the hint may name flags, and so helps only the user of a command.
    pub hint_is_for_commands: bool,
    /// The Kafka error code that fits best.
    pub code: Option<ErrorCode>,
    /// The error of the operation.
    pub cause: Option<Box<OpsError>>,
}

impl ActionError {
    /// Creates a general failure.
    pub fn failed(message: impl Into<String>) -> ActionError {
        ActionError { message: message.into(), ..ActionError::default() }
    }

    /// Creates the error for invalid input.
    pub fn usage(message: impl Into<String>) -> ActionError {
        ActionError { failure: Failure::Usage, ..ActionError::failed(message) }
    }

    /// Creates the error for a change that the cluster's state does not allow.
    pub fn blocked(message: String, hint: impl Into<String>) -> ActionError {
        OpsError::Blocked { message, details: Vec::new(), hint: hint.into() }.into()
    }

    /// Creates an error for a failed file operation.
    pub fn file(action: &str, path: &Path, error: &io::Error) -> ActionError {
        let failed = ActionError::failed(format!("cannot {action} {}: {error}", path.display()));
        if let Some(hint) = how_to_save(error) {
            return failed.with_hint(hint);
        }
        failed.with_hint(match error.kind() {
            io::ErrorKind::NotFound if path.is_relative() => "check the path; it is relative to the current directory",
            io::ErrorKind::NotFound => "check the path",
            io::ErrorKind::PermissionDenied => "run the command as the user that owns the file",
            _ => "check the path's type and permissions with `ls -ld`",
        })
    }

    /// Creates an error for a failure of the standard streams.
    pub fn io(error: &io::Error) -> ActionError {
        how_to_save(error).into_iter().fold(ActionError::failed(error.to_string()), ActionError::with_hint)
    }

    /// Sets a hint that helps in every frontend.
    #[must_use]
    pub fn with_hint(self, hint: impl Into<String>) -> ActionError {
        ActionError { hint: Some(hint.into()), hint_is_for_commands: false, ..self }
    }

    /// Sets the lines to show between the message and the hint.
    #[must_use]
    pub(crate) fn with_details(self, details: Vec<String>) -> ActionError {
        ActionError { details, ..self }
    }

    /// Prefixes the message with `subject`, unless it already contains it.
    #[must_use]
    pub fn about(mut self, subject: &str) -> ActionError {
        if !self.message.contains(subject) {
            self.message = format!("{subject}: {}", self.message);
        }
        self
    }

    /// Sets the Kafka error code.
    #[must_use]
    pub fn with_code(self, code: ErrorCode) -> ActionError {
        ActionError { code: Some(code), ..self }
    }

    /// Adds how to undo the part of a change that may have been made.
    pub(crate) fn with_undo(mut self, undo: Option<Undo>) -> ActionError {
        self.details.extend(undo.and_then(|undo| undo.hint()));
        self
    }

    /// Classifies the error as the client does.
    pub fn kind(&self) -> ErrorKind {
        self.cause.as_deref().map(OpsError::kind).or(self.code.map(ErrorKind::of)).unwrap_or(ErrorKind::Other)
    }

    /// Returns whether a guard of the profile forbids the action.
    pub(crate) fn is_guarded(&self) -> bool {
        matches!(self.cause.as_deref(), Some(OpsError::Client(ClientError::Guarded { .. })))
    }

    /// Returns whether the action is valid, but the cluster's state does not allow it now.
    pub(crate) fn is_conflict(&self) -> bool {
        matches!(self.cause.as_deref(), Some(OpsError::Blocked { .. }))
            || matches!(self.code, Some(ErrorCode::NonEmptyGroup | ErrorCode::PreferredLeaderNotAvailable))
    }
}

impl From<OpsError> for ActionError {
    fn from(error: OpsError) -> ActionError {
        let code = if let OpsError::Client(e) = &error { e.code() } else { None };
        let failure = match &error {
            OpsError::Client(e) if e.is_unreachable() => Failure::Unreachable,
            // The broker responded but timed out itself, for example because there is no active controller.
            _ if code == Some(ErrorCode::RequestTimedOut) => Failure::Unreachable,
            OpsError::Leaderless { .. } | OpsError::StoreOutage(_) => Failure::Unreachable,
            OpsError::Client(ClientError::Config(_)) | OpsError::Invalid(_) | OpsError::UnknownPartitions(_) => {
                Failure::Usage
            }
            _ => Failure::Other,
        };
        let (details, hint_is_for_commands) = match &error {
            OpsError::Blocked { details, .. } => (details.clone(), false),
            _ => (Vec::new(), true),
        };
        let message = error.to_string();
        let hint = error.hint();
        ActionError { failure, message, details, hint, hint_is_for_commands, code, cause: Some(Box::new(error)) }
    }
}

impl From<ClientError> for ActionError {
    fn from(error: ClientError) -> ActionError {
        OpsError::from(error).into()
    }
}

impl From<OffsetsError> for ActionError {
    fn from(OffsetsError { cause, undo_file }: OffsetsError) -> ActionError {
        ActionError::from(cause).with_undo(undo_file.map(Undo::Offsets))
    }
}

impl From<ConnectError> for ActionError {
    fn from(error: ConnectError) -> ActionError {
        let mut failed =
            ActionError { hint: error.hint(), hint_is_for_commands: true, ..ActionError::failed(error.to_string()) };
        if error.is_unreachable() && !error.is_tls_failure() {
            failed.failure = Failure::Unreachable;
        }
        let code = match error {
            ConnectError::Client(error) => return ActionError { hint: failed.hint, ..error.into() },
            ConnectError::Invalid(message) => return ActionError::usage(message),
            ConnectError::InvalidConfig { keys, .. } => {
                let lines = keys.iter().flat_map(|key| key.errors.iter().map(|error| format!("{}: {error}", key.key)));
                failed.details = lines.collect();
                if keys.iter().any(InvalidKey::needs_secret) {
                    return ActionError { failure: Failure::Usage, ..failed };
                }
                failed = failed.with_hint(match keys.iter().any(|key| key.key == CLASS_KEY) {
                    true => "`logbus connect plugins` lists the installed plugins",
                    false => "`logbus connect plugins CLASS` describes a plugin's keys",
                });
                ErrorCode::InvalidRequest
            }
            ConnectError::UnknownConnector(_) | ConnectError::Refused { status: 404, .. } => {
                ErrorCode::ResourceNotFound
            }
            ConnectError::Refused { status: 409, .. } => ErrorCode::RebalanceInProgress,
            ConnectError::Refused { status: ..500, .. } => ErrorCode::InvalidRequest,
            // Never 401, which the console would take for the end of the user's own session.
            ConnectError::Denied { .. } => ErrorCode::ClusterAuthorizationFailed,
            _ => ErrorCode::BrokerNotAvailable,
        };
        failed.with_code(code)
    }
}

impl From<RegistryError> for ActionError {
    fn from(error: RegistryError) -> ActionError {
        let failure = if error.is_unavailable() { Failure::Unreachable } else { Failure::Other };
        let code = match &error {
            _ if error.is_unavailable() => None,
            _ if error.is_not_found() => Some(ErrorCode::ResourceNotFound),
            RegistryError::Denied { .. } => Some(ErrorCode::ClusterAuthorizationFailed),
            RegistryError::Invalid(_) | RegistryError::Refused { .. } => Some(ErrorCode::InvalidRequest),
            _ => None,
        };
        let failed = match &error {
            RegistryError::Client(error) => error.clone().into(),
            _ => ActionError { failure, code, ..ActionError::failed(error.to_string()) },
        };
        ActionError { hint: error.hint(), hint_is_for_commands: true, ..failed }
    }
}

/// Returns a function that converts an error, and gives it this hint if it has none.
pub(crate) fn or_hint(hint: impl Into<String>) -> impl FnOnce(OpsError) -> ActionError {
    |error| if error.hint().is_some() { error.into() } else { ActionError::from(error).with_hint(hint) }
}
