//! This broker's replicas: their appends and reads, the requests that wait for them, and replication.

pub(crate) mod fetch_sessions;
pub(super) mod isr_proposals;
pub mod partition;
pub mod replicas;
pub mod replication;
pub(crate) mod session_changes;
pub(crate) mod waiters;
