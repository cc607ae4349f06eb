//! Membership of share groups (KIP-932).
//!
//! Members share partitions, so there is nothing to revoke: a member gets its target assignment at its next heartbeat. A
//! partition is assigned only after the share coordinator has initialized its state. The group decides such a change as a
//! [`StateChange`], which the runtime carries out and reports to `Shard::finish_share_state_change`.

mod assignor;
mod deleted;
mod group;
mod heartbeat;
mod offsets;
mod records;
mod topics;

#[cfg(test)]
mod model;
#[cfg(test)]
mod tests;

pub(super) use deleted::DeletedShareGroups;
pub(super) use group::ShareGroup;
pub use topics::{StateAction, StateChange, TopicChange};

/// Configs of a share group.
#[derive(Clone, Debug)]
pub struct ShareGroupConfig {
    /// `share.session.timeout.ms`.
    pub session_timeout_ms: i32,
    /// `share.heartbeat.interval.ms`.
    pub heartbeat_interval_ms: i32,
    /// `share.assignment.interval.ms`.
    pub assignment_interval_ms: i32,
    /// `group.share.initialize.retry.interval.ms`: how long the group waits for the result of a [`StateChange`].
    pub initialize_retry_interval_ms: i32,
    /// `group.share.max.size`.
    pub max_size: usize,
}

impl Default for ShareGroupConfig {
    fn default() -> ShareGroupConfig {
        ShareGroupConfig {
            session_timeout_ms: 45_000,
            heartbeat_interval_ms: 5_000,
            assignment_interval_ms: 1_000,
            initialize_retry_interval_ms: 30_000,
            max_size: 200,
        }
    }
}
