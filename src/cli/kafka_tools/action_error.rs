//! The error type of a tool's action.

use std::io;

use logbus_kafka_common::cluster::Failure;
use logbus_kafka_common::grammar::jopt::OptionError;
use logbus_kafka_common::grammar::usage::Stop;

/// The exception that Java futures wrap a failure in.
pub(crate) const EXECUTION: &str = "java.util.concurrent.ExecutionException";
/// The exception that some tools wrap [`EXECUTION`] in.
pub(crate) const RUNTIME: &str = "java.lang.RuntimeException";

pub(crate) enum ActionError {
    /// An exception that the tool's own handler catches.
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

/// For options that are read inside the tool's catch-all handler, where an invalid value fails like any other error.
impl From<OptionError> for ActionError {
    fn from(error: OptionError) -> ActionError {
        Failure::new(&format!("joptsimple.{}", error.exception()), error.to_string()).into()
    }
}

/// Returns a usage error, which is printed with the option table.
pub(crate) fn usage_error(message: impl Into<String>) -> ActionError {
    ActionError::Stop(Stop::Usage(message.into()))
}
