//! How the action of a tool ends when it does not end well.

use std::io;

use crate::cluster::Failure;
use crate::grammar::jopt::OptionError;
use crate::grammar::usage::Stop;

/// What Java's futures wrap a failure into.
pub(crate) const EXECUTION: &str = "java.util.concurrent.ExecutionException";
/// What the tools wrap that into in some places.
pub(crate) const RUNTIME: &str = "java.lang.RuntimeException";

pub(crate) enum ActionError {
    /// The exception that reaches the tool's own handler.
    Failed(Failure),
    Stop(Stop),
}

impl From<Failure> for ActionError {
    fn from(failure: Failure) -> ActionError {
        ActionError::Failed(failure)
    }
}

impl From<io::Error> for ActionError {
    fn from(error: io::Error) -> ActionError {
        ActionError::Stop(Stop::Io(error))
    }
}

/// An option that is read where the tool catches everything: a value that is none ends it as a refusal does.
impl From<OptionError> for ActionError {
    fn from(error: OptionError) -> ActionError {
        Failure::of(&format!("joptsimple.{}", error.exception()), error.to_string()).into()
    }
}

/// What makes no sense is told with the table of options.
pub(crate) fn misused(message: impl Into<String>) -> ActionError {
    ActionError::Stop(Stop::Usage(message.into()))
}
