//! Migration of a running cluster between Apache Kafka and logbus, one node at a time. Nothing here changes a cluster.

mod check;
mod dynamic_configs;
mod leaderless;
mod plan;
mod status;
mod tiered;
mod topic_configs;
mod versions;

use std::fmt;

use serde::Serialize;

#[doc(hidden)]
pub use check::check_with_storage;
pub use check::{Finding, NodeFile, check};
#[doc(hidden)]
pub use leaderless::leaderless_status;
pub use plan::{Plan, QuorumEffect, Step, plan};
pub(crate) use status::broker_software;
pub use status::{Node, Status, status};
#[doc(hidden)]
pub use tiered::NodeStorage;

/// The software that a node runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Software {
    /// Apache Kafka.
    Kafka,
    /// logbus.
    Logbus,
}

impl Software {
    /// Returns the other software.
    pub const fn other(self) -> Software {
        match self {
            Software::Kafka => Software::Logbus,
            Software::Logbus => Software::Kafka,
        }
    }
}

impl fmt::Display for Software {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Software::Kafka => "Kafka",
            Software::Logbus => "logbus",
        })
    }
}
