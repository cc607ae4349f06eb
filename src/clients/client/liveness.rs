//! What is known about a broker that this client cannot reach.

use std::fmt;

use serde::{Serialize, Serializer};

/// The evidence that an unreachable broker is not down. Its partitions are as the cluster's metadata lists them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Liveness {
    /// It is running. Only the connections from this machine fail.
    Running,
    /// The cluster lists it as live, and reports nothing else about it. It may have stopped within its session timeout.
    Listed,
}

/// The reason why a broker is unreachable.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FailureReason {
    /// The error of the connection.
    pub error: String,
    /// The evidence that the broker is not down.
    pub liveness: Option<Liveness>,
}

impl FailureReason {
    /// Creates a reason without evidence that the broker is running.
    pub fn new(error: impl Into<String>) -> FailureReason {
        FailureReason { error: error.into(), liveness: None }
    }
}

impl fmt::Display for FailureReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.error)?;
        f.write_str(match self.liveness {
            Some(Liveness::Running) => "; the cluster is up, but this address does not work from this machine",
            Some(Liveness::Listed) => "; the cluster still lists it as live",
            None => "",
        })
    }
}

impl Serialize for FailureReason {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}
