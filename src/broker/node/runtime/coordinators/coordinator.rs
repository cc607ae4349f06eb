//! The coordinator runtime. It runs a state machine ([`Machine`]) for each partition of an internal topic that this
//! broker leads: it loads the state from the log, writes its records, runs its timers, and unloads it when leadership
//! is lost.
//!
//! All decisions are made in the state machine. The partitions are accessed through [`CoordinatorLog`].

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

use crate::runtime::broker::Broker;
use logbus_model::{OFFSETS_TOPIC, SHARE_STATE_TOPIC, TRANSACTIONS_TOPIC};
use logbus_state::coordinator::Machine;
use logbus_state::metadata::MetadataUpdate;
use logbus_wire::codec::DecodeError;

pub use engine::Engine;
pub(crate) use engine::EngineSettings;
pub(crate) use live_shard::LiveShard;
pub(crate) use log::{CoordinatorLog, LogFuture};
pub(crate) use pack::Transaction;
pub(crate) use partition_log::PartitionLog;

#[cfg(test)]
pub(crate) use memory::MemoryLog;

/// Applies the `max.message.bytes` of each internal topic to its coordinator.
pub(crate) fn apply_size_limits(broker: &Broker, update: &MetadataUpdate) {
    if update.changes.is_empty() {
        return;
    }
    let limit = |topic| broker.topic_config(&update.new, topic).max_message_bytes as usize;
    broker.groups.engine().set_max_batch_bytes(limit(OFFSETS_TOPIC));
    broker.transactions.engine().set_max_batch_bytes(limit(TRANSACTIONS_TOPIC));
    if let Ok(coordinator) = broker.groups.share_coordinator() {
        coordinator.set_max_batch_bytes(limit(SHARE_STATE_TOPIC));
    }
}

/// A function like [`Persisted::encode`].
pub(crate) type Encoder<M> = fn(&<M as Machine>::Record) -> (Bytes, Option<Bytes>);

/// A state machine whose records are stored in an internal topic.
pub trait Persisted: Machine {
    /// The internal topic that stores the records.
    const TOPIC: &'static str;

    /// Returns the key and value of a record. A missing value is a tombstone.
    fn encode(record: &Self::Record) -> (Bytes, Option<Bytes>);

    /// Returns the encoder for the record versions that the cluster's feature levels allow now.
    fn encoder(&self) -> Encoder<Self> {
        Self::encode
    }

    /// Decodes a record. Returns `None` if this state machine does not handle its key type.
    ///
    /// # Errors
    /// [`DecodeError`] if the record is malformed.
    fn decode(key: &[u8], value: Option<&[u8]>) -> Result<Option<Self::Record>, DecodeError>;

    /// Logs the events that the state machine has recorded since the last call.
    fn log_events(&mut self) {}
}
