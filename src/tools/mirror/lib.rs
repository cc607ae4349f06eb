//! Everything in `logbus copy` that spans topics. `logbus_transfer::copy` copies each of them.
//!
//! A [`Plan`] has a preflight, after which it runs `once` or as a `standby`. `verify` compares the result with the
//! source. `origins` keeps copies from forming a loop, and `lock` keeps two of them from sharing their state.
//! `mirror_maker` translates a plan into connectors for Kafka Connect.

mod lock;
mod mirror_maker;
mod once;
mod origins;
mod plan;
mod standby;
mod verify;

pub use lock::StateLock;
pub use mirror_maker::{ConnectorConfig, Connectors, Endpoint, MirrorMaker};
pub use once::{Finished, copy_once};
pub use plan::{Plan, Preflight};
pub use standby::{GroupCounts, Health, Notice, Status, TopicStatus, follow};
pub use verify::{TopicCounts, Verification, verify};

use logbus_ops::OpsError;
use logbus_transfer::transfer::TransferError;

type Result<T, E = TransferError> = std::result::Result<T, E>;

fn blocked(message: impl Into<String>, hint: impl Into<String>) -> TransferError {
    OpsError::Blocked { message: message.into(), details: Vec::new(), hint: hint.into() }.into()
}
