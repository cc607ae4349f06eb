//! The REST API below `/v3`, with one module per resource. Handlers translate HTTP into `ops` calls.

mod acls;
mod client_quotas;
mod cluster;
mod configs;
mod consumers;
mod elections;
#[cfg(test)]
pub(crate) mod error_statuses;
pub(crate) mod evidence;
mod group_offsets;
mod group_roles;
mod groups;
pub(crate) mod health;
mod input;
mod log_dirs;
pub(crate) mod openapi;
mod partitions;
mod produce;
mod query;
mod reassignments;
pub(crate) mod records;
mod resource;
pub(crate) mod routes;
mod runner;
mod snapshot;
mod topics;
mod transactions;
mod users;
