//! Tools for consumer, share and streams groups.

pub mod consumer;
pub(super) mod consumer_text;
pub(super) mod list;
pub(super) mod offset_deletion;
pub(super) mod options;
pub(super) mod resets;
pub mod share;
pub(super) mod share_text;
pub mod streams;
pub(super) mod streams_actions;
pub(crate) mod streams_reset;
pub(super) mod streams_text;
pub(super) mod streams_topology;
