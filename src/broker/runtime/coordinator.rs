//! Runs a coordinator's machine ([`Machine`]) on the partitions of its internal topic that this broker leads: loads it from
//! the log, writes for it, keeps its time, and ends it with the leadership.
//!
//! What to do is decided in the machine. The partitions themselves are reached through [`CoordinatorLog`].

mod clock;
mod engine;
mod live_shard;
mod load;
mod log;
mod pack;
mod partition_log;

#[cfg(test)]
mod memory;

use bytes::Bytes;

use logbus_state::coordinator::Machine;
use logbus_wire::codec::DecodeError;

pub use engine::{Engine, EngineSettings};
pub use live_shard::LiveShard;
pub use log::{CoordinatorLog, LogFuture};
pub use pack::Transaction;
pub use partition_log::PartitionLog;

#[cfg(test)]
pub(crate) use memory::MemoryLog;

/// A machine whose records have a form on disk.
pub trait Persisted: Machine {
    /// The internal topic that holds them.
    const TOPIC: &'static str;

    /// Key and value of a record; no value is a tombstone.
    fn encode(record: &Self::Record) -> (Bytes, Option<Bytes>);

    /// Reads a record. None if its key is of a type that this machine does not keep.
    ///
    /// # Errors
    /// [`DecodeError`] where it is not what its type says.
    fn decode(key: &[u8], value: Option<&[u8]>) -> Result<Option<Self::Record>, DecodeError>;

    /// Logs the events that the machine has recorded since the last call.
    fn log_events(&mut self) {}
}
