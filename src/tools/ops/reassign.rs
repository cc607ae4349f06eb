//! Partition reassignment: plans that copy as little data as possible, and their execution.
//!
//! [`plan`], [`balance`] and [`leaders`] are pure functions from a [`Layout`] to a [`Plan`]. [`file`] reads and writes
//! plans in the JSON format of Kafka's tool, so the two tools can exchange them. [`requests`] talks to the cluster.
//! [`throttle`] sets and clears the same configs as Kafka's tool, and [`prior_throttles`] remembers their earlier
//! values. [`progress`] counts bytes. [`apply`] cancels reassignments and removes their throttles. The commands plan
//! with the crate `logbus-planner`, and run their plans with `logbus-reassignment`.

pub mod apply;
pub mod balance;
pub mod file;
mod layout;
pub mod leaders;
pub mod plan;
pub mod prior_throttles;
pub mod progress;
pub mod requests;
pub mod throttle;

pub use layout::{Layout, Placed, gather};
pub use plan::{Move, Plan, PlanError};

use logbus_client::At;

/// Formats a partition as `topic-partition`.
pub fn name(at: &At) -> String {
    format!("{}-{}", at.0, at.1)
}
