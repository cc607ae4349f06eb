//! The group coordinator's machine: classic groups and committed offsets of one `__consumer_offsets` partition.
//!
//! A [`Shard`] is a [`Machine`](crate::coordinator::Machine). Its log rebuilds offsets and the last persisted metadata of each
//! group. Who waits for a rebalance, and every timer, is soft: it lives with the leadership of the partition and is gone with
//! it, as in Kafka.

mod command;
mod config;
mod events;
mod group;
mod join;
mod leave;
mod member;
mod offsets;
mod open_transactions;
mod query;
mod rebalance;
mod record;
mod replacement;
mod shard;
mod subscription;
mod sync;
mod timer;

#[cfg(test)]
mod harness;
#[cfg(test)]
mod properties;
#[cfg(test)]
mod specs;

pub use command::{
    Answer, Command, Commit, DeleteOffsets, Heartbeat, Join, JoinAnswer, JoinedMember, Leave, LeaveAnswer, Leaving,
    Outcome, PartitionCommit, Protocol, Reply, Sync, SyncAnswer,
};
pub use config::GroupConfig;
pub use events::GroupEvent;
pub use group::GroupState;
pub use query::{GroupDescription, GroupListing, MemberDescription};
pub use record::{CommittedOffset, GroupMetadata, MemberMetadata, Record};
pub use shard::Shard;
