//! Tests of a single broker: client-visible behavior, limits and invalid input.

mod backpressure;
mod bombs;
pub mod clients;
mod config;
mod config_usage;
mod config_warnings;
mod connect;
mod coordinator_limits;
mod coordinator_load;
mod dynamic_configs;
mod error_codes;
mod fetch_sessions;
mod from_env;
mod group_types;
mod limits;
mod malformed_requests;
mod metadata_apis;
mod offsets;
mod partitions;
mod platform;
mod quotas;
mod rebalances;
mod share_delivery;
mod streams;
mod transactions;
mod wire;
mod zookeeper_config;
