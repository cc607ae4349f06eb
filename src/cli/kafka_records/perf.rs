//! Performance test tools.

pub mod consumer;
pub(super) mod consumer_report;
pub mod e2e_latency;
pub(super) mod options;
pub mod producer;
pub(super) mod producer_plan;
pub(super) mod producer_stats;
pub mod share_consumer;
