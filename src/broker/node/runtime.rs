//! Tasks, timers and file I/O that drive the state machines: partitions and their logs, this broker's replicas, the
//! controller and the coordinators. This layer is thin; the decisions are made in `state`.
//!
//! The folders group the modules by subject. Code names each module as `runtime::NAME`, whatever its folder.

pub mod broker;
mod cluster;
mod coordinators;
mod monitoring;
mod partitions;
mod security;
mod storage;
mod support;
#[cfg(test)]
mod tests;

pub(crate) use cluster::config_warnings;
pub use cluster::{config_rules, controller, controller_link, lifecycle, metadata, peers, quorum};
pub(crate) use coordinators::share_state;
pub use coordinators::{coordinator, groups, internal_topics, producer_ids, share_fetch, transactions};
pub(crate) use monitoring::clients;
pub use monitoring::{activity, durations, metrics, request_times};
pub(crate) use partitions::fetch_sessions;
pub use partitions::{partition, replicas, replication, session_changes, waiters};
pub use security::{access, audit, authentication, origin, quotas};
pub(crate) use storage::storage_notices;
use storage::writeback;
pub use storage::{
    cleaner, directory_reports, housekeeping, log_dirs, moves, offset_checkpoints, page_cache, pending_maintenance,
};
pub(crate) use support::{join, log_limit, log_rate_limiter, memory, request_timer};
pub use support::{response_cache, workers};

#[doc(hidden)]
pub use storage::tiering;

pub use partition::flusher;

pub use crate::compat::runtime::*;
