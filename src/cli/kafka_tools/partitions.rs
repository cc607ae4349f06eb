//! Tools for topics, partitions and replica placement.

pub mod delete_records;
pub(crate) mod get_offsets;
pub(crate) mod leader_election;
pub mod log_dirs;
pub(crate) mod preferred_election;
pub mod reassign;
pub(super) mod reassign_text;
pub(crate) mod replica_verification;
pub mod topics;
