//! The tools for a whole cluster: its brokers, features, quorum and transactions.

pub mod admin;
pub(crate) mod broker_api_versions;
pub(crate) mod cluster_tool;
pub(crate) mod connect_topics;
pub mod features;
pub mod quorum;
pub mod transactions;

pub use logbus_kafka_common::cluster::{
    Failure, STILL_UNRESOLVED, Settings, block_on, client_config, connect, is_coordinator_unavailable, load,
    properties_of, resolved, settings_of, subscribed, unreadable_file_message, warn_if_incomplete,
};
