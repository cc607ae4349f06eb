//! Pure state machines of the broker and controller. They take commands, records, time and IDs as arguments, and return
//! records, responses and effects.
//!
//! This crate uses no tokio, files, sockets, clocks, randomness, locks or logging.

pub mod access;
pub mod controller;
pub mod coordinator;
pub mod divergence;
pub mod fetch_session;
pub mod group_commit;
pub mod groups;
pub mod lost_data;
pub mod metadata;
pub mod moves;
pub mod node_health;
pub mod partition;
pub mod produce;
pub mod quotas;
pub mod reconcile;
pub mod repair;
pub mod replication;
pub mod share_partition;
pub mod share_state;
pub mod sync_queue;
pub mod transactions;
pub mod voters;
