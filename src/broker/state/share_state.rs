//! Share coordinator state machine (KIP-932): the delivery state of the share partitions that map to one partition of
//! `__share_group_state`.
//!
//! The group coordinator initializes and deletes a share partition. The leader of its topic partition reads it once, and
//! then writes what consumers acknowledge. The state epoch fences writers after a reset of the offsets, and the leader
//! epoch fences former leaders.
//!
//! The log holds snapshots of a share partition, each followed by updates. It cannot be compacted, so
//! [`Shard::checkpoint`] makes its old records redundant instead.

mod batches;
mod key;
mod partition;
mod shard;

#[cfg(test)]
pub(crate) mod testing;
#[cfg(test)]
mod tests;

pub use key::SharePartitionKey;
pub use shard::{Shard, ShareStateConfig};
