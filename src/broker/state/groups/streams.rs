//! Streams groups (KIP-1071).
//!
//! The first member of a Kafka Streams application sends its topology. The coordinator derives the tasks and the
//! internal topics from it (`topology`, `layout`), computes a target assignment (`target`, `assignor`), and moves each
//! member towards its target, one heartbeat at a time (`heartbeat`, `reconcile`).

mod assignor;
mod describe;
mod endpoints;
mod group;
mod heartbeat;
mod layout;
mod member;
mod reconcile;
mod records;
mod request;
mod sizing;
mod target;
mod tasks;
mod topology;

#[cfg(test)]
mod harness;
#[cfg(test)]
mod model;
#[cfg(test)]
mod specs;

pub use assignor::ASSIGNOR_NAME;
pub(super) use group::StreamsGroup;
pub use heartbeat::HeartbeatResult;
pub use request::{Heartbeat, topics_of};

use logbus_wire::messages::streams_group_heartbeat::Status;

/// Configs of a streams group.
#[derive(Clone, Debug)]
pub struct StreamsGroupConfig {
    /// `streams.session.timeout.ms`.
    pub session_timeout_ms: i32,
    /// `streams.heartbeat.interval.ms`.
    pub heartbeat_interval_ms: i32,
    /// `streams.assignment.interval.ms`: the minimum time between two target assignments.
    pub assignment_interval_ms: i32,
    /// `streams.initial.rebalance.delay.ms`: how long an empty group waits for more members.
    pub initial_rebalance_delay_ms: i32,
    /// `streams.num.standby.replicas`.
    pub num_standby_replicas: usize,
    /// `streams.rack.aware.assignment.tags`: the client tags that every member should have.
    pub rack_aware_assignment_tags: Vec<String>,
    /// `streams.task.offset.interval.ms`, which is passed on to the members.
    pub task_offset_interval_ms: i32,
    /// `streams.acceptable.recovery.lag`, which is passed on to the members.
    pub acceptable_recovery_lag: i64,
    /// `group.streams.max.size`.
    pub max_size: usize,
}

impl Default for StreamsGroupConfig {
    fn default() -> StreamsGroupConfig {
        StreamsGroupConfig {
            session_timeout_ms: 45_000,
            heartbeat_interval_ms: 5_000,
            assignment_interval_ms: 1_000,
            initial_rebalance_delay_ms: 3_000,
            num_standby_replicas: 0,
            rack_aware_assignment_tags: Vec::new(),
            task_offset_interval_ms: 60_000,
            acceptable_recovery_lag: 10_000,
            max_size: i32::MAX as usize,
        }
    }
}

/// A condition that a successful heartbeat reports to the member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StatusCode {
    /// The member's topology epoch is lower than the group's.
    StaleTopology = 0,
    /// A source topic does not exist.
    MissingSourceTopics = 1,
    /// Topics are not copartitioned, or an internal topic has the wrong number of partitions.
    IncorrectlyPartitionedTopics = 2,
    /// A repartition or changelog topic does not exist yet.
    MissingInternalTopics = 3,
    /// A member requested that the whole application shuts down.
    ShutdownApplication = 4,
    /// The target assignment waits for the initial rebalance delay or the assignment interval.
    AssignmentDelayed = 5,
    /// The member lacks one of `streams.rack.aware.assignment.tags`.
    MissingClientTags = 6,
}

impl StatusCode {
    fn with(self, detail: impl Into<String>) -> Status {
        Status { status_code: self as i8, status_detail: detail.into() }
    }
}
