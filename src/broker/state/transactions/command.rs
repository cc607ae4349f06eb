//! Request and response types of the transaction coordinator.
//!
//! This module and `transaction` depend on each other, because together they define the state machine's types.

use std::sync::Arc;

use super::transaction::{Ending, Level, Partition};
use logbus_model::{ErrorCode, ProducerEpoch, ProducerId};

/// One producer instance. A later instance has a higher epoch or a different ID.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Producer {
    /// Producer ID.
    pub id: ProducerId,
    /// Producer epoch.
    pub epoch: ProducerEpoch,
}

/// InitProducerId with a transactional id.
#[derive(Clone, Debug)]
pub struct Init {
    /// The transactional id.
    pub id: Arc<str>,
    /// Transaction timeout.
    pub timeout_ms: i32,
    /// The producer's current ID and epoch, if it sent them (KIP-360).
    pub expected: Option<Producer>,
    /// A fresh producer ID, supplied after [`TxnResponse::NeedsProducerId`].
    pub unused: Option<ProducerId>,
}

/// AddPartitionsToTxn for one transaction. AddOffsetsToTxn adds the group's `__consumer_offsets` partition.
#[derive(Clone, Debug)]
pub struct AddPartitions {
    /// The transactional id.
    pub id: Arc<str>,
    /// The requesting producer.
    pub producer: Producer,
    /// Partitions to add.
    pub partitions: Vec<Partition>,
    /// The client's transaction version.
    pub level: Level,
}

/// A leader's check, before it appends a transaction's first batch, that partitions belong to the transaction.
#[derive(Clone, Debug)]
pub struct Verify {
    /// The transactional id.
    pub id: Arc<str>,
    /// The writing producer.
    pub producer: Producer,
    /// Partitions to verify.
    pub partitions: Vec<Partition>,
}

/// EndTxn.
#[derive(Clone, Debug)]
pub struct End {
    /// The transactional id.
    pub id: Arc<str>,
    /// The requesting producer.
    pub producer: Producer,
    /// Commit or abort.
    pub ending: Ending,
    /// The client's transaction version.
    pub level: Level,
    /// As in [`Init`].
    pub unused: Option<ProducerId>,
}

/// A request to the transaction coordinator.
#[derive(Clone, Debug)]
pub enum Command {
    /// InitProducerId.
    Init(Init),
    /// AddPartitionsToTxn or AddOffsetsToTxn.
    AddPartitions(AddPartitions),
    /// Verification by a partition leader.
    Verify(Verify),
    /// EndTxn.
    End(End),
    /// All markers of a transaction have been written.
    Marked {
        /// The transactional id.
        id: Arc<str>,
        /// Producer ID and epoch in the markers.
        producer: Producer,
    },
}

/// A response from the transaction coordinator.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TxnResponse {
    /// For [`Command::Init`] and [`Command::End`]: the producer ID and epoch to use from now on.
    Producer(Result<Producer, ErrorCode>),
    /// For the same commands: retry with a fresh producer ID.
    NeedsProducerId,
    /// For [`Command::Verify`]: one error code per partition, in request order.
    Verified(Vec<ErrorCode>),
    /// For all other commands.
    Done(ErrorCode),
}
