//! Tests of a single broker: client-visible behavior, limits and invalid input.

mod bombs;
mod clients;
mod config;
mod connect;
mod dynamic_settings;
mod hostile;
mod limits;
mod metadata_apis;
mod offsets;
mod partitions;
mod pressure;
mod quotas;
mod rebalances;
mod settings;
mod streams;
mod told;
mod transactions;
mod wire;
