//! Encodings of the records that Kafka persists: the metadata log, `__consumer_offsets`, `__transaction_state`,
//! `__share_group_state`, `__remote_log_metadata`, control records, and the payloads of the classic consumer protocol.
//! Other crates interpret them.

pub mod consumer_assignment;
pub mod consumer_group;
pub mod consumer_protocol;
pub mod control;
pub mod legacy_offsets;
pub mod metadata;
pub mod offsets;
pub mod quorum_state;
pub mod remote_log;
pub mod share_group;
pub mod streams_group;
pub mod transaction;
pub mod voters;

#[cfg(test)]
mod tests;
