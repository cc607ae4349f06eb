//! Migration of a running cluster between Apache Kafka and logbus, one node at a time. Nothing here changes a cluster.

mod check;
mod clients;
mod dynamic_configs;
mod leaderless;
mod plan;
mod power_cuts;
mod status;
mod tiered;
mod topic_configs;
mod versions;

pub use crate::configs::software::Software;
pub use check::{Finding, NodeFile, check};
pub use clients::CLIENTS_CHECK;
pub use leaderless::leaderless_status;
pub use plan::{Plan, QuorumEffect, Step, plan};
pub use power_cuts::{POWER_CUT_CHECK, power_cut_warning};
pub use status::{Node, Status, status};
pub use tiered::NodeStorage;
