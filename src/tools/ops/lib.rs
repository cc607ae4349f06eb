//! Administrative operations on any Kafka-compatible cluster, structured as request -> plan -> result.
//!
//! The native commands, the Kafka-named tools, the REST API and the TUI all call these functions. Results are plain
//! structs with enough detail for each frontend. This crate never prints, prompts or exits.

pub mod acls;
pub mod authorization;
pub mod batching;
pub mod brokers;
pub mod causes;
pub mod cluster;
pub mod cluster_identity;
pub mod configs;
mod coordinators;
pub mod csv;
pub mod doctor;
pub mod elections;
pub mod error;
pub mod evidence;
pub mod features;
pub mod groups;
pub mod health;
pub mod in_sync;
pub mod isr;
pub mod lag;
pub mod load;
mod log_comparison;
pub mod log_dirs;
mod log_size;
pub mod manifest;
pub mod metrics;
pub mod migration;
pub mod offsets;
pub mod quorum;
pub mod quotas;
pub mod reassign;
pub mod records;
mod recoveries;
mod remote_metadata;
pub mod replica_offsets;
pub mod replica_verification;
pub mod report;
pub mod restart;
pub mod scram;
pub mod throttle;
pub mod tiering;
pub mod times;
pub mod tokens;
pub mod topic_patterns;
pub mod topics;
pub mod transactions;
pub mod undo;
pub mod usage;
pub mod workflows;

pub use error::{OpsError, Outcome, Refusal, Result};
