//! Pure state machines of the broker and controller. They take commands, records, time and IDs as arguments, and return
//! records, responses and effects.
//!
//! This crate uses no tokio, files, sockets, clocks, randomness, locks or logging.

pub mod access;
mod compat;
pub mod controller;
pub mod coordinator;
#[doc(hidden)]
pub mod divergence;
pub mod fetch_session;
pub mod group_commit;
pub mod groups;
#[doc(hidden)]
pub mod lost_data;
pub mod metadata;
pub mod moves;
#[doc(hidden)]
pub mod node_health;
pub mod partition;
pub mod produce;
pub mod quotas;
#[doc(hidden)]
pub mod reconcile;
#[doc(hidden)]
pub mod repair;
pub mod replication;
pub mod share_partition;
pub mod share_state;
pub mod transactions;
pub mod voters;
