//! A consumer for share groups (KIP-932), in which the broker delivers records and waits for an acknowledgement of
//! each.
//!
//! `member` maintains the membership, `session` tracks the share session with each leader, `records` holds the acquired
//! records, and [`ShareConsumer`] ties them together. As with the regular consumer, no task outlives its request, so
//! the caller must call [`ShareConsumer::poll`] more often than the session timeout.

mod consumer;
mod member;
mod records;
mod session;

pub use consumer::{Acknowledged, ShareConfig, ShareConsumer};
pub use records::{ShareRecord, ShareRecords};
pub use session::Acknowledge;
