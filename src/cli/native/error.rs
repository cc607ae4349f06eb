//! Command errors: a one-line message, an optional hint and an exit code.

use std::io;
use std::path::Path;
use std::process::ExitCode;

use logbus_actions::{ActionError, Failure};
use logbus_cli_common::terminal::line_for_err;
use logbus_client::ClientError;
use logbus_client::shortfall::{Part, Shortfall};
use logbus_model::ErrorCode;
use logbus_ops::OpsError;
use logbus_ops::workflows::offset_reset::OffsetsError;

pub use logbus_cli_common::Exit;

/// The reason that a command failed.
#[derive(Debug)]
pub struct CliError {
    exit: Exit,
    message: String,
    details: Vec<String>,
    hint: Option<String>,
}

impl CliError {
    /// Creates a general failure.
    pub(crate) fn failed(message: impl Into<String>) -> CliError {
        // Kafka's sentence sounds like a wrong broker, but the client has already found the leaders.
        let unknown = ErrorCode::UnknownTopicOrPartition.message();
        let message = message.into().replace(unknown, "there is no such topic or partition");
        CliError { exit: Exit::Failed, message, details: Vec::new(), hint: None }
    }

    /// Creates a usage error.
    pub(crate) fn usage(message: impl Into<String>) -> CliError {
        CliError { exit: Exit::Usage, ..CliError::failed(message) }
    }

    /// Creates an error for a failed file operation.
    pub(crate) fn file(action: &str, path: &Path, error: &io::Error) -> CliError {
        ActionError::file(action, path, error).into()
    }

    /// Adds a hint about `--help` to a usage error that has no hint yet.
    #[must_use]
    pub(crate) fn or_help_of(self, command: &str) -> CliError {
        if self.exit != Exit::Usage || self.has_hint() {
            return self;
        }
        self.with_hint(format!("run `{command} --help` for usage"))
    }

    /// Sets the hint, which names a command or config that helps.
    #[must_use]
    pub(crate) fn with_hint(mut self, hint: impl Into<String>) -> CliError {
        self.hint = Some(hint.into());
        self
    }

    /// Sets the hint, unless the error has its own.
    #[must_use]
    pub(crate) fn or_hint(self, hint: impl Into<String>) -> CliError {
        if self.has_hint() { self } else { self.with_hint(hint) }
    }

    /// Converts the error of a request to what the result lacks because of it.
    pub(crate) fn into_shortfall(self, part: Part) -> Shortfall {
        let fact = Vec::from_iter(std::iter::once(self.message).chain(self.details)).join("; ");
        Shortfall::new(part, fact, self.hint.unwrap_or_default())
    }

    /// Returns whether the error has a hint.
    pub(crate) fn has_hint(&self) -> bool {
        self.hint.is_some()
    }

    /// Sets the lines to show between the message and the hint.
    #[must_use]
    pub(crate) fn with_details(mut self, details: Vec<String>) -> CliError {
        self.details = details;
        self
    }

    /// Prefixes the message with `subject`, unless it already contains it.
    #[must_use]
    pub(crate) fn about(mut self, subject: &str) -> CliError {
        if !self.message.contains(subject) {
            self.message = format!("{subject}: {}", self.message);
        }
        self
    }

    /// Sets the exit code.
    #[must_use]
    pub(crate) fn with_exit(mut self, exit: Exit) -> CliError {
        self.exit = exit;
        self
    }

    /// Returns the exit code.
    pub(crate) const fn exit(&self) -> Exit {
        self.exit
    }

    /// Returns the message, details and hint as separate lines.
    pub(crate) fn lines(&self) -> Vec<String> {
        let hint = self.hint.iter().map(|hint| format!("hint: {hint}"));
        std::iter::once(self.message.clone()).chain(self.details.iter().cloned()).chain(hint).collect()
    }

    /// Prints the error to stderr and returns the exit code.
    pub(crate) fn report(&self) -> ExitCode {
        self.print();
        self.exit.into()
    }

    /// Prints the error to stderr.
    pub(crate) fn print(&self) {
        crate::nearest::note_error(&self.message);
        // Escape newlines so that a resource name cannot forge a line of output.
        note!("error: {}", line_for_err(&self.message));
        for line in &self.details {
            note!("  {}", line_for_err(line));
        }
        if let Some(hint) = &self.hint {
            note!("hint: {}", line_for_err(hint));
        }
    }
}

/// Ends a bounded output that its reader has cut short. `| head` is no error, but the result is not whole.
pub(crate) fn closed_output() -> Exit {
    static NOTED: std::sync::Once = std::sync::Once::new();
    NOTED.call_once(|| note!("note: the output was closed before its end"));
    Exit::Partly
}

impl std::fmt::Display for CliError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.message)
    }
}

impl From<ActionError> for CliError {
    fn from(ActionError { failure, message, details, hint, .. }: ActionError) -> CliError {
        let exit = match failure {
            Failure::Usage => Exit::Usage,
            Failure::Unreachable => Exit::Unreachable,
            Failure::Unconfirmed | Failure::Other => Exit::Failed,
        };
        CliError { exit, message, details, hint }
    }
}

/// Converts errors as actions do, so that a command that only reads reports them in the same way.
macro_rules! from_action_errors {
    ($($error:ty),*) => {$(
        impl From<$error> for CliError {
            fn from(error: $error) -> CliError {
                ActionError::from(error).into()
            }
        }
    )*};
}

from_action_errors!(OpsError, ClientError, OffsetsError, logbus_connect::ConnectError, logbus_registry::RegistryError);

impl From<io::Error> for CliError {
    fn from(error: io::Error) -> CliError {
        ActionError::io(&error).into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use logbus_model::ErrorCode;

    #[test]
    fn exit_codes_distinguish_failure_usage_and_unreachable() {
        let exit = |error: ClientError| CliError::from(error).exit;
        assert_eq!(exit(ClientError::refused("x", ErrorCode::InvalidConfig, None)), Exit::Failed);
        assert_eq!(exit(ClientError::Config("x".into())), Exit::Usage);
        assert_eq!(exit(ClientError::Unreachable { tried: vec![] }), Exit::Unreachable);
    }
}
