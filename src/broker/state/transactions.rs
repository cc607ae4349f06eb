//! Transaction coordinator state machine: the transactional IDs of one `__transaction_state` partition (KIP-98,
//! KIP-360, KIP-890).
//!
//! A [`Shard`] is a [`Machine`](crate::coordinator::Machine). A transaction ends in two steps. Once the prepare record
//! is committed, the outcome is final, the client gets its response, and the ID appears in [`Shard::unmarked`]. The
//! runtime then writes the markers to the partitions and sends [`Command::Marked`]. After a failover, the new
//! coordinator finds the same IDs there.

mod command;
mod config;
mod shard;
mod transaction;

#[cfg(test)]
mod histories;
#[cfg(test)]
mod specs;

pub use command::{AddPartitions, Command, End, Init, Producer, TxnResponse, Verify};
pub use config::TransactionConfig;
pub use shard::{Record, Shard};
pub use transaction::{Ending, Level, Partition, Status, Transaction};
