//! The reasons why an LDAP sign-in fails, and their log lines.

use std::fmt;

use ldap3::LdapError;

use crate::Problem;
use crate::access::policy::{login_ended, wrong_password};
use crate::access::{unauthorized, unavailable};
use logbus_client::security::TlsFailure;
use logbus_model::visible_line;

/// A step of a sign-in.
#[derive(Clone, Copy)]
pub(super) enum Step {
    Input,
    /// Includes the TLS handshake.
    Connect,
    ServiceBind,
    UserSearch,
    UserBind,
    AccountCheck,
    GroupSearch,
    RoleMapping,
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Step::Input => "input validation",
            Step::Connect => "connect",
            Step::ServiceBind => "service account bind",
            Step::UserSearch => "user search",
            Step::UserBind => "user bind",
            Step::AccountCheck => "account check",
            Step::GroupSearch => "group search",
            Step::RoleMapping => "role mapping",
        })
    }
}

/// The reason for a failure that the caller receives.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Refusal {
    /// Also stands for an unknown user and a locked account, so that a caller cannot tell them apart.
    WrongPassword,
    /// The password is right, but it has expired or is temporary.
    PasswordMustChange,
    /// An earlier bind is no longer valid.
    Ended,
    Unavailable,
}

impl From<Refusal> for Problem {
    fn from(refusal: Refusal) -> Problem {
        match refusal {
            Refusal::WrongPassword => wrong_password(),
            Refusal::PasswordMustChange => unauthorized(
                "authentication failed: the password has expired or is temporary; change it in the directory first",
            ),
            Refusal::Ended => login_ended(),
            Refusal::Unavailable => unavailable(
                "the user cannot be verified, because a request to the LDAP directory failed; see the log of logbus \
                 admin",
            ),
        }
    }
}

/// A failed sign-in. Its cause never has the name that was typed, which may be a password in the wrong field.
pub(super) struct Failure {
    step: Step,
    cause: String,
    refusal: Refusal,
    is_connection_failure: bool,
}

impl Failure {
    pub(super) fn new(step: Step, cause: impl Into<String>, refusal: Refusal) -> Failure {
        Failure { step, cause: cause.into(), refusal, is_connection_failure: false }
    }

    /// Creates the failure of credentials that must not be accepted.
    pub(super) fn rejected(step: Step, cause: impl Into<String>) -> Failure {
        Failure::new(step, cause, Refusal::WrongPassword)
    }

    /// Creates the failure of credentials that could not be verified.
    pub(super) fn unavailable(step: Step, cause: impl Into<String>) -> Failure {
        Failure::new(step, cause, Refusal::Unavailable)
    }

    /// Creates the failure of a server that cannot be reached, or does not respond.
    pub(super) fn of_connection(step: Step, cause: impl Into<String>) -> Failure {
        Failure { is_connection_failure: true, ..Failure::unavailable(step, cause) }
    }

    pub(super) const fn is_connection_failure(&self) -> bool {
        self.is_connection_failure
    }

    pub(super) const fn refusal(&self) -> Refusal {
        self.refusal
    }

    /// Logs the cause, and returns the reason for the caller.
    pub(super) fn report(self) -> Refusal {
        self.log();
        self.refusal
    }

    pub(super) fn log_failover(&self, next_url: &str) {
        tracing::warn!("LDAP server failed at {}: {}; trying {next_url}", self.step, visible_line(&self.cause));
    }

    pub(super) fn log(&self) {
        // The cause can quote the directory.
        tracing::warn!("LDAP sign-in failed at {}: {}", self.step, visible_line(&self.cause));
    }
}

/// Describes an error of the LDAP client.
pub(super) fn describe(error: &LdapError) -> String {
    match error {
        LdapError::Io { source } => match TlsFailure::of(source) {
            TlsFailure::Certificate(problem) => format!("TLS handshake failed: {problem}"),
            TlsFailure::NotTls => "TLS handshake failed: the port does not use TLS".to_owned(),
            _ => source.to_string(),
        },
        LdapError::LdapResult { result } => format!("the directory returned {result}"),
        LdapError::OpSend { .. } | LdapError::ResultRecv { .. } | LdapError::EndOfStream => {
            "the directory closed the connection".to_owned()
        }
        other => other.to_string(),
    }
}
