//! The transaction coordinator's machine: the transactional ids of one `__transaction_state` partition (KIP-98, KIP-360,
//! KIP-890).
//!
//! A [`Shard`] is a [`Machine`](crate::coordinator::Machine). An end is written in two steps: once the first is committed
//! nothing can change it any more, whoever asked is answered, and the id is among the [`Shard::unmarked`]; whoever runs the
//! machine writes markers into the partitions, and says so with [`Command::Marked`]. A machine that took over in the middle
//! finds the same ids there.

mod command;
mod config;
mod shard;
mod transaction;

#[cfg(test)]
mod histories;
#[cfg(test)]
mod specs;

pub use command::{AddPartitions, Answer, Command, End, Init, Producer, Verify};
pub use config::TransactionConfig;
pub use shard::{Record, Shard};
pub use transaction::{Ending, Level, Partition, Status, Transaction};
