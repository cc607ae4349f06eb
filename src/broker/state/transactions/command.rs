//! What is asked of the machine, and what it answers.
//!
//! It and `transaction` name each other: they are the vocabulary of one machine.

use std::sync::Arc;

use super::transaction::{Ending, Level, Partition};
use logbus_model::{ErrorCode, ProducerEpoch, ProducerId};

/// One instance of a producer: a later one has a higher epoch, or another id.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Producer {
    /// Its id.
    pub id: ProducerId,
    /// Its epoch.
    pub epoch: ProducerEpoch,
}

/// InitProducerId with a transactional id.
#[derive(Clone, Debug)]
pub struct Init {
    /// The transactional id.
    pub id: Arc<str>,
    /// After which time without an end its transactions are aborted.
    pub timeout_ms: i32,
    /// Who the producer takes itself for, where it says so (KIP-360).
    pub expected: Option<Producer>,
    /// A producer id that nobody has, once the machine has said that it needs one.
    pub unused: Option<ProducerId>,
}

/// AddPartitionsToTxn of one transaction; AddOffsetsToTxn names the partition of the group's offsets.
#[derive(Clone, Debug)]
pub struct AddPartitions {
    /// The transactional id.
    pub id: Arc<str>,
    /// Who asks.
    pub producer: Producer,
    /// What the transaction will write to.
    pub partitions: Vec<Partition>,
    /// How the client speaks of transactions.
    pub level: Level,
}

/// Whether partitions belong to a transaction: what a leader asks before it takes the first batch.
#[derive(Clone, Debug)]
pub struct Verify {
    /// The transactional id.
    pub id: Arc<str>,
    /// Who writes.
    pub producer: Producer,
    /// What it writes to.
    pub partitions: Vec<Partition>,
}

/// EndTxn.
#[derive(Clone, Debug)]
pub struct End {
    /// The transactional id.
    pub id: Arc<str>,
    /// Who asks.
    pub producer: Producer,
    /// How the transaction ends.
    pub ending: Ending,
    /// How the client speaks of transactions.
    pub level: Level,
    /// As in [`Init`].
    pub unused: Option<ProducerId>,
}

/// What is asked.
#[derive(Clone, Debug)]
pub enum Command {
    /// A producer begins.
    Init(Init),
    /// A transaction grows.
    AddPartitions(AddPartitions),
    /// A leader asks.
    Verify(Verify),
    /// A transaction ends.
    End(End),
    /// All markers of an end are written.
    Marked {
        /// The transactional id.
        id: Arc<str>,
        /// Whose markers they were.
        producer: Producer,
    },
}

/// What is answered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Answer {
    /// To [`Command::Init`] and [`Command::End`]: who the producer is from now on.
    Producer(Result<Producer, ErrorCode>),
    /// To the same: come again with an unused producer id.
    NeedsProducerId,
    /// To [`Command::Verify`]: a code for each partition, in order.
    Verified(Vec<ErrorCode>),
    /// To the others.
    Done(ErrorCode),
}
