//! State and transitions of one transactional ID (`TransactionMetadata`).

use std::collections::BTreeSet;
use std::sync::Arc;

use super::command::Producer;
use logbus_model::{ErrorCode, PartitionId, ProducerEpoch, ProducerId, TimestampMs};

/// Highest epoch given to a producer. The one above it is reserved for fencing.
const MAX_PRODUCER_EPOCH: i16 = i16::MAX - 1;

/// A partition that a transaction writes to.
pub type Partition = (Arc<str>, PartitionId);

/// Result of a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ending {
    /// The records become visible to `read_committed` consumers.
    Commit,
    /// The records stay hidden from `read_committed` consumers.
    Abort,
}

/// The `transaction.version` that a client uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Level(pub i16);

impl Level {
    /// Returns whether every EndTxn bumps the producer epoch (KIP-890), so that late requests cannot affect the next
    /// transaction.
    pub(crate) const fn ends_epochs(self) -> bool {
        self.0 >= 2
    }
}

/// Transaction state, with the codes used in `__transaction_state`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Status {
    /// No transaction since the producer was initialized.
    Empty = 0,
    /// A transaction is open.
    Ongoing = 1,
    /// The transaction is committed, and markers are being written.
    PrepareCommit = 2,
    /// The transaction is aborted, and markers are being written.
    PrepareAbort = 3,
    /// The last transaction was committed.
    CompleteCommit = 4,
    /// The last transaction was aborted.
    CompleteAbort = 5,
}

impl Status {
    const ALL: [Status; 6] = [
        Status::Empty,
        Status::Ongoing,
        Status::PrepareCommit,
        Status::PrepareAbort,
        Status::CompleteCommit,
        Status::CompleteAbort,
    ];

    /// Returns the state for a code.
    pub fn from_code(code: i8) -> Option<Status> {
        Status::ALL.into_iter().find(|status| *status as i8 == code)
    }

    /// Returns the name used in responses.
    pub const fn name(self) -> &'static str {
        match self {
            Status::Empty => "Empty",
            Status::Ongoing => "Ongoing",
            Status::PrepareCommit => "PrepareCommit",
            Status::PrepareAbort => "PrepareAbort",
            Status::CompleteCommit => "CompleteCommit",
            Status::CompleteAbort => "CompleteAbort",
        }
    }

    /// Returns whether `name` is a valid state, including those that only Kafka's coordinator uses.
    pub fn is_name(name: &str) -> bool {
        Status::ALL.iter().any(|status| status.name() == name) || ["Dead", "PrepareEpochFence"].contains(&name)
    }

    /// Returns the result whose markers are being written, if any.
    pub const fn marking(self) -> Option<Ending> {
        match self {
            Status::PrepareCommit => Some(Ending::Commit),
            Status::PrepareAbort => Some(Ending::Abort),
            _ => None,
        }
    }

    /// Returns the result of the last transaction, unless a new one has started.
    const fn ended(self) -> Option<Ending> {
        match self {
            Status::CompleteCommit => Some(Ending::Commit),
            Status::CompleteAbort => Some(Ending::Abort),
            _ => None,
        }
    }
}

/// State of a transactional ID. All fields except `last_epoch` are persisted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Transaction {
    /// Current producer ID and epoch.
    pub producer: Producer,
    /// Previous producer ID.
    pub previous_id: ProducerId,
    /// Producer ID to use after the pending EndTxn, if the current one has exhausted its epochs.
    pub next_id: ProducerId,
    /// The epoch before the last bump, which identifies a retry.
    pub last_epoch: ProducerEpoch,
    /// Transaction timeout.
    pub timeout_ms: i32,
    /// Transaction state.
    pub status: Status,
    /// Partitions in the transaction.
    pub partitions: BTreeSet<Partition>,
    /// Start time of the transaction.
    pub started: TimestampMs,
    /// Time of the last update.
    pub updated: TimestampMs,
    /// Transaction version of the client that made the last transition.
    pub level: Level,
}

impl Transaction {
    /// Creates the state for a new transactional ID.
    pub(super) fn new(id: ProducerId, timeout_ms: i32, now: TimestampMs) -> Transaction {
        Transaction {
            producer: Producer { id, epoch: ProducerEpoch(0) },
            previous_id: ProducerId::NONE,
            next_id: ProducerId::NONE,
            last_epoch: ProducerEpoch::NONE,
            timeout_ms,
            status: Status::Empty,
            partitions: BTreeSet::new(),
            started: TimestampMs::NONE,
            updated: now,
            level: Level(0),
        }
    }

    /// Returns whether no epoch is left for another producer instance.
    pub(super) fn is_epoch_exhausted(&self) -> bool {
        self.producer.epoch.0 >= MAX_PRODUCER_EPOCH
    }

    /// Returns whether the next instance needs a new producer ID. A retry of an earlier epoch bump does not.
    pub(super) fn needs_id(&self, expected: Option<ProducerEpoch>) -> bool {
        let is_retry = expected == Some(self.last_epoch) && expected != Some(self.producer.epoch);
        self.is_epoch_exhausted() && !(is_retry && self.producer.epoch.0 <= MAX_PRODUCER_EPOCH)
    }

    /// Returns whether the requester has the current producer ID, or the previous one because it missed the rotation.
    pub(super) fn is_valid_producer_id(&self, requester: Producer) -> bool {
        requester.id == self.producer.id
            || (requester.id == self.previous_id && requester.epoch.0 >= MAX_PRODUCER_EPOCH)
    }

    /// Bumps the epoch for a new producer instance, or for the same one after an error.
    pub(super) fn prepare_epoch_bump(
        &self,
        expected: Option<ProducerEpoch>,
        timeout_ms: i32,
        now: TimestampMs,
    ) -> Result<Transaction, ErrorCode> {
        let current = self.producer.epoch;
        let (epoch, last_epoch) = match expected {
            None => (self.next_epoch(), ProducerEpoch::NONE),
            Some(expected) if expected == current => (self.next_epoch(), current),
            // A retry: the response to the first request was lost.
            Some(expected) if expected == self.last_epoch => (current, self.last_epoch),
            Some(_) => return Err(ErrorCode::ProducerFenced),
        };
        let producer = Producer { epoch, ..self.producer };
        Ok(Transaction { producer, last_epoch, ..self.reset(timeout_ms, now) })
    }

    /// Switches to a new producer ID, because the epochs are exhausted.
    pub(super) fn prepare_id_rotation(
        &self,
        id: ProducerId,
        expected: Option<ProducerEpoch>,
        timeout_ms: i32,
        now: TimestampMs,
    ) -> Result<Transaction, ErrorCode> {
        if expected.is_some_and(|epoch| epoch != self.producer.epoch && epoch != self.last_epoch) {
            return Err(ErrorCode::ProducerFenced);
        }
        Ok(Transaction {
            producer: Producer { id, epoch: ProducerEpoch(0) },
            last_epoch: expected.unwrap_or(ProducerEpoch::NONE),
            ..self.reset(timeout_ms, now)
        })
    }

    fn reset(&self, timeout_ms: i32, now: TimestampMs) -> Transaction {
        Transaction {
            previous_id: self.producer.id,
            next_id: ProducerId::NONE,
            timeout_ms,
            status: Status::Empty,
            partitions: BTreeSet::new(),
            started: TimestampMs::NONE,
            updated: now,
            ..self.clone()
        }
    }

    /// Adds partitions, starting a transaction if none is open.
    pub(super) fn prepare_add_partitions(&self, added: Vec<Partition>, level: Level, now: TimestampMs) -> Transaction {
        let mut next = Transaction { previous_id: self.producer.id, updated: now, level, ..self.clone() };
        if self.status != Status::Ongoing {
            (next.status, next.started) = (Status::Ongoing, now);
        }
        next.partitions.extend(added);
        next
    }

    /// Prepares a commit or abort. `next_id` is the next producer ID if the epochs are exhausted.
    pub(super) fn prepare_end(
        &self,
        ending: Ending,
        level: Level,
        next_id: ProducerId,
        now: TimestampMs,
    ) -> Transaction {
        let (epoch, last_epoch) = match level.ends_epochs() {
            true => (self.next_epoch(), self.producer.epoch),
            false => (self.producer.epoch, self.last_epoch),
        };
        Transaction { last_epoch, level, next_id, ..self.prepared(ending, epoch, now) }
    }

    /// Prepares an abort that fences the producer. With `transaction.version` 2, the producer can request the new epoch
    /// and continue.
    pub(super) fn prepare_fence(&self, level: Level, now: TimestampMs) -> Transaction {
        let last_epoch = if level.ends_epochs() { self.producer.epoch } else { ProducerEpoch::NONE };
        Transaction { last_epoch, level, ..self.prepared(Ending::Abort, self.next_epoch(), now) }
    }

    fn prepared(&self, ending: Ending, epoch: ProducerEpoch, now: TimestampMs) -> Transaction {
        let status = match ending {
            Ending::Commit => Status::PrepareCommit,
            Ending::Abort => Status::PrepareAbort,
        };
        Transaction {
            producer: Producer { epoch, ..self.producer },
            previous_id: self.producer.id,
            status,
            // An abort without an open transaction starts and ends an empty one.
            started: if self.status == Status::Ongoing { self.started } else { now },
            updated: now,
            ..self.clone()
        }
    }

    /// Completes the transaction after all markers are written.
    pub(super) fn prepare_complete(&self, now: TimestampMs) -> Transaction {
        let status = match self.status {
            Status::PrepareCommit => Status::CompleteCommit,
            _ => Status::CompleteAbort,
        };
        Transaction {
            producer: self.next_producer(),
            previous_id: self.producer.id,
            next_id: ProducerId::NONE,
            status,
            partitions: BTreeSet::new(),
            updated: now,
            ..self.clone()
        }
    }

    /// Returns the producer ID and epoch that apply once the pending EndTxn completes.
    pub(super) fn next_producer(&self) -> Producer {
        match self.next_id {
            ProducerId::NONE => self.producer,
            id => Producer { id, epoch: ProducerEpoch(0) },
        }
    }

    /// Returns whether `producer` holds the id and epoch that the pending EndTxn returned. It must retry until the markers
    /// are written. After an epoch overflow, that id is not yet the id of this transaction.
    pub(super) fn awaits_markers(&self, producer: Producer) -> bool {
        self.status.marking().is_some() && self.level.ends_epochs() && producer == self.next_producer()
    }

    fn next_epoch(&self) -> ProducerEpoch {
        ProducerEpoch(self.producer.epoch.0.saturating_add(1))
    }

    /// Returns whether an EndTxn is a retry of one that already bumped the epoch.
    fn is_end_retry(&self, requester: Producer) -> bool {
        let next_epoch =
            requester.id == self.producer.id && self.producer.epoch.0 == requester.epoch.0.saturating_add(1);
        let next_id =
            requester.id == self.previous_id && requester.epoch.0 == MAX_PRODUCER_EPOCH && self.producer.epoch.0 == 0;
        next_epoch || next_id
    }

    /// Validates an EndTxn.
    pub(super) fn validate_end(&self, requester: Producer, ending: Ending, level: Level) -> EndVerdict {
        if level.ends_epochs() && self.awaits_markers(requester) {
            return EndVerdict::Rejected(ErrorCode::ConcurrentTransactions);
        }
        if level.ends_epochs() {
            self.validate_end_v2(requester, ending)
        } else {
            self.validate_end_v1(requester, ending)
        }
    }

    /// Validates an EndTxn from a client that keeps its epoch across transactions. A late request is indistinguishable
    /// from one for the next transaction.
    fn validate_end_v1(&self, requester: Producer, ending: Ending) -> EndVerdict {
        if requester.id != self.producer.id {
            return EndVerdict::Rejected(ErrorCode::InvalidProducerIdMapping);
        }
        if requester.epoch != self.producer.epoch {
            return EndVerdict::Rejected(ErrorCode::ProducerFenced);
        }
        match self.status {
            Status::Ongoing => EndVerdict::Proceed,
            status if status.ended() == Some(ending) => EndVerdict::AlreadyEnded,
            status if status.marking() == Some(ending) => EndVerdict::Rejected(ErrorCode::ConcurrentTransactions),
            _ => EndVerdict::Rejected(ErrorCode::InvalidTxnState),
        }
    }

    fn validate_end_v2(&self, requester: Producer, ending: Ending) -> EndVerdict {
        let is_retry = self.is_end_retry(requester);
        let is_current = requester == self.producer;
        if requester.id != self.producer.id && !is_retry {
            return EndVerdict::Rejected(ErrorCode::InvalidProducerIdMapping);
        }
        let is_valid_epoch = match self.status {
            Status::Ongoing | Status::Empty => is_current,
            Status::PrepareCommit | Status::PrepareAbort => is_retry,
            Status::CompleteCommit | Status::CompleteAbort => is_retry || is_current,
        };
        if !is_valid_epoch {
            return EndVerdict::Rejected(ErrorCode::ProducerFenced);
        }
        match self.status {
            Status::Ongoing => EndVerdict::Proceed,
            status if status.marking() == Some(ending) => EndVerdict::Rejected(ErrorCode::ConcurrentTransactions),
            // No epoch is left to fence a producer that continues with this one.
            status if is_retry && status.ended().is_some() && self.producer.epoch.0 > MAX_PRODUCER_EPOCH => {
                EndVerdict::Rejected(ErrorCode::ProducerFenced)
            }
            status if is_retry && status.ended() == Some(ending) => EndVerdict::AlreadyEnded,
            // No transaction is open. The epoch bump fences any writes still in flight.
            Status::Empty | Status::CompleteCommit | Status::CompleteAbort if !is_retry && ending == Ending::Abort => {
                EndVerdict::Proceed
            }
            _ => EndVerdict::Rejected(ErrorCode::InvalidTxnState),
        }
    }
}

/// Result of validating an EndTxn.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum EndVerdict {
    /// The request ends a transaction, which may be empty.
    Proceed,
    /// The request is a retry of a completed EndTxn.
    AlreadyEnded,
    /// The request is rejected.
    Rejected(ErrorCode),
}
