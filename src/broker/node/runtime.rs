//! Tasks, timers and file I/O that drive the state machines: partitions and their logs, this broker's replicas, the
//! controller and the coordinators. This layer is thin; the decisions are made in `state`.

pub mod access;
pub mod audit;
pub mod authentication;
pub mod broker;
pub mod cleaner;
pub(crate) mod clients;
pub mod config_rules;
pub(crate) mod config_warnings;
pub mod controller;
pub mod controller_link;
pub mod coordinator;
pub mod directory_reports;
mod disk_usage;
pub mod durations;
pub mod groups;
pub mod housekeeping;
pub mod internal_topics;
mod isr_proposals;
pub(crate) mod join;
pub mod lifecycle;
pub mod log_dirs;
pub(crate) mod log_limit;
pub(crate) mod log_rate_limiter;
pub(crate) mod memory;
pub mod metadata;
pub mod metrics;
pub mod moves;
pub mod offset_checkpoints;
pub mod origin;
pub mod page_cache;
pub mod partition;
pub mod peers;
pub mod pending_maintenance;
pub mod producer_ids;
pub mod quorum;
pub mod quotas;
pub mod replicas;
pub mod replication;
pub mod request_times;
pub mod response_cache;
pub mod session_changes;
mod set_aside;
pub mod share_fetch;
pub(crate) mod share_state;
pub(crate) mod storage_notices;
#[doc(hidden)]
pub mod tiering;
pub mod transactions;
pub mod waiters;
pub mod workers;
mod writeback;

#[cfg(test)]
mod tests;

pub use partition::flusher;

pub use crate::compat::runtime::*;
