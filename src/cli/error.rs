//! Command errors: a one-line message, an optional hint and an exit code.

use std::io;
use std::path::Path;
use std::process::ExitCode;

use logbus_cli_common::terminal::line_for_err;
use logbus_client::ClientError;
use logbus_client::text_file::how_to_save;
use logbus_model::ErrorCode;
use logbus_ops::OpsError;

pub use logbus_cli_common::Exit;

/// The reason that a command failed.
#[derive(Debug)]
pub struct CliError {
    exit: Exit,
    message: String,
    details: Vec<String>,
    hint: Option<String>,
    /// The error of the operation, from which the console derives an HTTP status.
    cause: Option<Box<OpsError>>,
}

impl CliError {
    /// Creates a general failure.
    pub fn failed(message: impl Into<String>) -> CliError {
        CliError { exit: Exit::Failed, message: message.into(), details: Vec::new(), hint: None, cause: None }
    }

    /// Appends a line to the details.
    #[must_use]
    pub(crate) fn with_extra_detail(mut self, line: String) -> CliError {
        self.details.push(line);
        self
    }

    /// Creates a usage error.
    pub fn usage(message: impl Into<String>) -> CliError {
        CliError { exit: Exit::Usage, ..CliError::failed(message) }
    }

    /// Creates an error for a failed file operation.
    pub fn file(action: &str, path: &Path, error: &io::Error) -> CliError {
        let failed = CliError::failed(format!("cannot {action} {}: {error}", path.display()));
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

    /// Adds a hint about `--help` to a usage error that has no hint yet.
    #[must_use]
    pub fn or_help_of(self, command: &str) -> CliError {
        if self.exit != Exit::Usage || self.has_hint() {
            return self;
        }
        self.with_hint(format!("run `{command} --help` for usage"))
    }

    /// Sets the hint, which names a command or config that helps.
    #[must_use]
    pub fn with_hint(mut self, hint: impl Into<String>) -> CliError {
        self.hint = Some(hint.into());
        self
    }

    /// Returns whether the error has a hint.
    pub fn has_hint(&self) -> bool {
        self.hint.is_some()
    }

    /// Sets the lines to show between the message and the hint.
    #[must_use]
    pub fn with_details(mut self, details: Vec<String>) -> CliError {
        self.details = details;
        self
    }

    /// Prefixes the message with `subject`, unless it already contains it.
    #[must_use]
    pub fn about(mut self, subject: &str) -> CliError {
        if !self.message.contains(subject) {
            self.message = format!("{subject}: {}", self.message);
        }
        self
    }

    /// Sets the exit code.
    #[must_use]
    pub fn with_exit(mut self, exit: Exit) -> CliError {
        self.exit = exit;
        self
    }

    /// Returns the exit code.
    pub const fn exit(&self) -> Exit {
        self.exit
    }

    /// Records the Kafka error code behind the message.
    #[must_use]
    pub(crate) fn with_code(mut self, code: ErrorCode) -> CliError {
        self.cause = Some(Box::new(ClientError::refused(self.message.clone(), code, None).into()));
        self
    }

    /// Returns the error of the operation, if one failed.
    pub(crate) fn cause(&self) -> Option<&OpsError> {
        self.cause.as_deref()
    }

    /// Returns the lines between the message and the hint.
    pub(crate) fn details(&self) -> &[String] {
        &self.details
    }

    /// Returns the hint.
    pub(crate) fn hint(&self) -> Option<&str> {
        self.hint.as_deref()
    }

    /// Returns the message, details and hint as separate lines.
    pub fn lines(&self) -> Vec<String> {
        let hint = self.hint.iter().map(|hint| format!("hint: {hint}"));
        std::iter::once(self.message.clone()).chain(self.details.iter().cloned()).chain(hint).collect()
    }

    /// Prints the error to stderr and returns the exit code.
    pub fn report(&self) -> ExitCode {
        self.print();
        self.exit.into()
    }

    /// Prints the error to stderr.
    pub fn print(&self) {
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

impl std::fmt::Display for CliError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.message)
    }
}

impl From<OpsError> for CliError {
    fn from(error: OpsError) -> CliError {
        let hint = error.hint();
        let exit = match &error {
            OpsError::Client(e) if e.is_unreachable() => Exit::Unreachable,
            // The broker responded but timed out itself, for example because there is no active controller.
            OpsError::Client(e) if e.code() == Some(ErrorCode::RequestTimedOut) => Exit::Unreachable,
            OpsError::Leaderless { .. } => Exit::Unreachable,
            OpsError::Client(ClientError::Config(_)) | OpsError::Invalid(_) => Exit::Usage,
            _ => Exit::Failed,
        };
        let message = error.to_string();
        let details = match &error {
            OpsError::Blocked { details, .. } => details.clone(),
            _ => Vec::new(),
        };
        CliError { exit, message, details, hint, cause: Some(Box::new(error)) }
    }
}

impl From<ClientError> for CliError {
    fn from(error: ClientError) -> CliError {
        OpsError::from(error).into()
    }
}

impl From<io::Error> for CliError {
    fn from(error: io::Error) -> CliError {
        let failed = CliError::failed(error.to_string());
        how_to_save(&error).into_iter().fold(failed, CliError::with_hint)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exit_codes_distinguish_failure_usage_and_unreachable() {
        let exit = |error: ClientError| CliError::from(error).exit;
        assert_eq!(exit(ClientError::refused("x", ErrorCode::InvalidConfig, None)), Exit::Failed);
        assert_eq!(exit(ClientError::Config("x".into())), Exit::Usage);
        assert_eq!(exit(ClientError::Unreachable { tried: vec![] }), Exit::Unreachable);
    }
}
