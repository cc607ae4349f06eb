//! Handlers for the Kafka APIs, one module per family. A handler takes a decoded request, calls the runtime and returns
//! a response.
//!
//! Every request passes through `pipeline`, which looks up its API in `table`.

pub mod acls;
pub mod api_versions;
mod broker_topics;
pub mod brokers;
pub mod call;
mod changes;
mod client_quotas;
pub mod cluster;
pub mod configs;
mod consumer_groups;
pub mod coordinators;
#[cfg(test)]
mod docs;
pub mod elections;
mod envelopes;
pub mod features;
pub mod fetch;
mod fetch_encoder;
mod fetch_replicas;
pub(crate) mod group_context;
pub mod groups;
mod load;
pub mod log_dirs;
mod loggers;
pub mod metadata;
mod metadata_log;
pub mod offsets;
pub(crate) mod on_behalf;
pub mod partitions;
mod peers;
pub mod pipeline;
pub mod produce;
mod produce_codec;
mod produce_transactions;
pub mod reassignments;
mod refusals;
mod registration;
pub mod response;
pub mod sasl;
mod screening;
mod share_deliveries;
mod share_fetch;
mod share_groups;
mod share_offsets;
mod share_state;
mod streams_groups;
pub mod table;
mod tokens;
pub mod topics;
mod transactional_offsets;
mod transactions;
mod users;
mod vote;
mod voters;

pub(crate) use crate::runtime::support::log_limit;
