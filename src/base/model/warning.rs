//! Warnings, which never change an exit code.
//!
//! A warning must say why the result is whole and right in spite of it, so each constructor names such a reason. There
//! is none for a result that is short, wrong or duplicated. Do the right thing then, refuse before any change, or
//! report a `Shortfall`.

use std::fmt;

use serde::{Serialize, Serializer};

/// The reason why a warning has no bearing on the result.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Harmless {
    /// It is an effect of the change that the user has ordered or is asked to confirm.
    Effect,
    /// The command still waits or retries, and fails if the cause lasts.
    Retry,
    /// It is a fact about the cluster or a file that was noticed beside a complete result.
    Observation,
    /// A setting is not used, and the result would be the same with it.
    Unused,
    /// Only a convenience is affected, such as a history file or a hint.
    Convenience,
}

/// A message about something that has no bearing on the result.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[must_use]
pub struct Warning {
    /// The message, without a prefix.
    pub text: String,
    pub reason: Harmless,
}

impl Warning {
    /// See [`Harmless::Effect`].
    pub fn effect(text: impl Into<String>) -> Warning {
        Warning { text: text.into(), reason: Harmless::Effect }
    }

    /// See [`Harmless::Retry`].
    pub fn retry(text: impl Into<String>) -> Warning {
        Warning { text: text.into(), reason: Harmless::Retry }
    }

    /// See [`Harmless::Observation`].
    pub fn observation(text: impl Into<String>) -> Warning {
        Warning { text: text.into(), reason: Harmless::Observation }
    }

    /// See [`Harmless::Unused`].
    pub fn unused(text: impl Into<String>) -> Warning {
        Warning { text: text.into(), reason: Harmless::Unused }
    }

    /// See [`Harmless::Convenience`].
    pub fn convenience(text: impl Into<String>) -> Warning {
        Warning { text: text.into(), reason: Harmless::Convenience }
    }

    /// Starts the message with what it is about.
    pub fn about(self, subject: &str) -> Warning {
        Warning { text: format!("{subject}: {}", self.text), ..self }
    }

    /// Returns the line that a terminal shows. No other code writes this prefix.
    pub fn line(&self) -> String {
        format!("warning: {}", self.text)
    }
}

impl fmt::Display for Warning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

impl Serialize for Warning {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&self.text)
    }
}
