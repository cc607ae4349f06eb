//! Shared value types: newtypes with invariants, and Kafka's error codes. This crate has no I/O, protocol or policy
//! code.

pub mod acl;
mod address;
mod base64;
pub mod durations;
mod encodings;
mod error_code;
pub mod feature_levels;
pub mod format;
mod ids;
mod offset;
mod plural;
mod principal;
mod properties;
mod rows;
mod scram;
mod suggested_command;
pub mod text;
mod topic;
mod visible;
mod warning;

pub use address::address;
pub use base64::{base64_decode, base64_encode};
pub use encodings::{java_double, percent_encoded};
pub use error_code::ErrorCode;
pub use ids::{BrokerId, ProducerEpoch, ProducerId, Sequence, Uuid, UuidParseError, uuid_as_text};
pub use offset::{LeaderEpoch, Offset, TimestampMs};
pub use plural::plural;
pub use principal::Principal;
pub use properties::Properties;
pub use rows::{CollectRows, SortRows};
pub use scram::ScramMechanism;
pub use suggested_command::{SuggestedCommand, shell_quoted, shell_word};
pub use topic::{
    OFFSETS_TOPIC, PartitionId, SHARE_STATE_TOPIC, TRANSACTIONS_TOPIC, TopicName, TopicNameError, TopicPartition,
    java_key_hash, java_string_hash, partition_for_coordinator, partition_for_key,
};
pub use visible::{visible, visible_line};
pub use warning::{Harmless, Warning};
