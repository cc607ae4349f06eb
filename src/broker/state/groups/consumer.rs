//! Consumer groups (KIP-848).
//!
//! A change of members, subscriptions or topics bumps the group epoch. An assignor then computes the target assignment
//! for that epoch (`target`). Each member converges on its target through its own heartbeats (`reconcile`): it first
//! revokes what it must give up, and gets a partition only after the previous owner has released it.
//!
//! A consumer group can also have members that use the classic protocol (`classic_members`). The first member with the
//! consumer protocol upgrades a classic group, and the last one to leave downgrades it (`migration`).

mod assignor;
mod classic_members;
mod describe;
mod group;
mod heartbeat;
mod member;
mod migration;
mod re2;
mod reconcile;
mod records;
mod regex;
mod target;

#[cfg(test)]
mod tests;

pub use assignor::Assignor;
pub(super) use group::ConsumerGroup;
pub use heartbeat::{Client, validate_heartbeat};
pub use regex::TopicFilter;

/// Configs of a consumer group, with Kafka's defaults.
#[derive(Clone, Debug)]
pub struct ConsumerGroupConfig {
    /// `consumer.session.timeout.ms`.
    pub session_timeout_ms: i32,
    /// `consumer.heartbeat.interval.ms`.
    pub heartbeat_interval_ms: i32,
    /// `consumer.assignment.interval.ms`: the minimum time between two target assignments.
    pub assignment_interval_ms: i32,
    /// `group.consumer.max.size`.
    pub max_size: usize,
    /// `group.consumer.assignors`. The first is the default.
    pub assignors: Vec<Assignor>,
    /// `group.consumer.regex.refresh.interval.ms`.
    pub regex_refresh_interval_ms: i32,
    /// Whether `group.consumer.migration.policy` allows a classic group with members to become a consumer group.
    pub allows_upgrade: bool,
    /// Whether it allows the reverse.
    pub allows_downgrade: bool,
    /// `max.message.bytes` of `__consumer_offsets`. It limits a conversion, and the records of all types of group.
    pub max_batch_bytes: usize,
}

impl Default for ConsumerGroupConfig {
    fn default() -> ConsumerGroupConfig {
        ConsumerGroupConfig {
            session_timeout_ms: 45_000,
            heartbeat_interval_ms: 5_000,
            assignment_interval_ms: 1_000,
            max_size: i32::MAX as usize,
            assignors: vec![Assignor::Uniform, Assignor::Range],
            regex_refresh_interval_ms: 600_000,
            allows_upgrade: true,
            allows_downgrade: true,
            max_batch_bytes: 1_048_588,
        }
    }
}
