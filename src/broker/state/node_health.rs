//! When a node must exit, and what it reports to health checks and to the controller.

mod delays;
mod exits;
mod readiness;
mod waiting_writes;

pub use delays::{DelayWindow, UsualRoundTrip};
pub use exits::{DiskState, ExitReason, ExitRules, NodeDirectory};
pub use readiness::{NodeStatus, Readiness};
pub use waiting_writes::{WaitingWrites, WriteProgress};
