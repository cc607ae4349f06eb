//! Group coordinator state machine: the groups and committed offsets of one `__consumer_offsets` partition.
//!
//! A [`Shard`] is a [`Machine`](crate::coordinator::Machine). Replaying its log rebuilds the offsets and each group's
//! last persisted metadata. As in Kafka, requests waiting for a rebalance and all timers are in memory only, and are
//! lost with the partition's leadership.
//!
//! Classic groups are in `group` and the modules of their requests. [`consumer`], [`share`] and [`streams`] groups build
//! on `modern`.

mod command;
mod config;
pub mod consumer;
mod environment;
mod events;
mod group;
mod join;
mod leave;
mod member;
mod modern;
mod offset_requests;
mod offsets;
mod open_transactions;
mod query;
mod rebalance;
mod record;
mod replacement;
mod shard;
pub mod share;
pub mod streams;
mod subscription;
mod sync;
mod timer;

#[cfg(test)]
mod harness;
#[cfg(test)]
mod properties;
#[cfg(test)]
mod specs;

#[cfg(test)]
pub(crate) use command::Reply;
pub use command::{
    Command, Commit, DeleteOffsets, GroupResponse, Heartbeat, Join, JoinResult, JoinedMember, Leave, LeaveResult,
    Leaving, Outcome, PartitionCommit, Protocol, Sync, SyncResult,
};
pub use config::GroupConfig;
pub use environment::{Environment, GroupConfigs, ProtocolConfigs};
pub use events::GroupEvent;
pub use group::GroupState;
pub use modern::{GroupError, GroupType, JOIN_EPOCH};
#[cfg(test)]
pub(crate) use modern::{LEAVE_EPOCH, STATIC_LEAVE_EPOCH};
pub use query::{GroupDescription, GroupListing, MemberDescription};
pub use record::{CommittedOffset, GroupMetadata, MemberMetadata, Record, classic_group_record};
pub use shard::Shard;
