//! Everything in `logbus copy` that spans topics. `logbus_transfer::copy` copies each of them.
//!
//! A [`Plan`] has a preflight with its `refusals`, after which it runs `once` or as a `standby`. `verify` compares the result with the
//! source, as `entries`. A standby follows `configs`, and leaves `notes` in the destination, from which `origins` finds
//! loops. A `failover` turns them into a `fence`, and `failback` empties the topics that have moved.
//! `lock` keeps two copies from sharing their state.
//! `mirror_maker` translates a plan into connectors for Kafka Connect.

mod configs;
mod entries;
pub mod failback;
pub mod failover;
mod fence;
mod lock;
mod mirror_maker;
mod notes;
mod once;
mod origins;
mod plan;
mod purged;
mod refusals;
mod standby;
mod verify;

pub use lock::StateLock;
pub use mirror_maker::{ConnectorConfig, Connectors, Endpoint, MirrorMaker};
pub use once::{Finished, copy_once};
pub use plan::{Plan, Preflight};
pub use standby::{GroupCounts, Health, Status, TopicStatus, follow};
pub use verify::{TopicCounts, Verification, verify};

use logbus_ops::OpsError;
use logbus_transfer::transfer::TransferError;

/// Maximum number of topics that a message names.
const MAX_LISTED: usize = 5;

type Result<T, E = TransferError> = std::result::Result<T, E>;

fn blocked(message: impl Into<String>, hint: impl Into<String>) -> TransferError {
    OpsError::Blocked { message: message.into(), details: Vec::new(), hint: hint.into() }.into()
}

/// Joins the first few names, and counts the others.
fn listed(names: &[String]) -> String {
    let (first, others) = names.split_at(names.len().min(MAX_LISTED));
    let others = if others.is_empty() { String::new() } else { format!(" and {} more", others.len()) };
    format!("{}{others}", first.join(", "))
}

/// Returns an error and what to do about it, in one line.
fn with_hint(error: &TransferError) -> String {
    let (details, hint) = match error {
        TransferError::Ops(error @ OpsError::Blocked { details, .. }) => (details.first(), error.hint()),
        TransferError::Ops(error) => (None, error.hint()),
        TransferError::Registry(error) => (None, error.hint()),
    };
    let detail = details.map(|first| format!(" ({first})")).unwrap_or_default();
    format!("{error}{detail}{}", hint.map(|hint| format!("; {hint}")).unwrap_or_default())
}
