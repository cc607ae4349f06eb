//! When a node must exit, and what it reports to health checks.

mod exits;
mod readiness;

pub use exits::{DiskState, ExitReason, ExitRules, NodeDirectory};
pub use readiness::{NodeStatus, Readiness};
