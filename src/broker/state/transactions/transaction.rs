//! One transactional id, and how it moves from state to state (`TransactionMetadata`).

use std::collections::BTreeSet;
use std::sync::Arc;

use super::command::Producer;
use logbus_model::{ErrorCode, PartitionId, ProducerEpoch, ProducerId, TimestampMs};

/// The last epoch that a producer is given; the one behind it is left to fence it.
const LAST_EPOCH: i16 = i16::MAX - 1;

/// A partition that a transaction writes to.
pub type Partition = (Arc<str>, PartitionId);

/// How a transaction ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ending {
    /// Readers of committed records are given what it wrote.
    Commit,
    /// They are not.
    Abort,
}

/// `transaction.version`, as a client follows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Level(pub i16);

impl Level {
    /// Whether each end takes the producer to another epoch (KIP-890), so that nothing late belongs to the next transaction.
    pub const fn ends_epochs(self) -> bool {
        self.0 >= 2
    }
}

/// Where a transactional id stands, with the numbers of `__transaction_state`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Status {
    /// No transaction since the producer began.
    Empty = 0,
    /// One is open.
    Ongoing = 1,
    /// It is committed, and markers are being written.
    PrepareCommit = 2,
    /// It is aborted, and markers are being written.
    PrepareAbort = 3,
    /// The last one was committed.
    CompleteCommit = 4,
    /// The last one was aborted.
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

    /// The state with this number.
    pub fn from_code(code: i8) -> Option<Status> {
        Status::ALL.into_iter().find(|status| *status as i8 == code)
    }

    /// Its name in answers.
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

    /// Whether a state has this name, be it one that only Kafka's coordinators know.
    pub fn is_name(name: &str) -> bool {
        Status::ALL.iter().any(|status| status.name() == name) || ["Dead", "PrepareEpochFence"].contains(&name)
    }

    /// The end that is being marked.
    pub const fn marking(self) -> Option<Ending> {
        match self {
            Status::PrepareCommit => Some(Ending::Commit),
            Status::PrepareAbort => Some(Ending::Abort),
            _ => None,
        }
    }

    /// How the last transaction ended, if nothing began since.
    const fn ended(self) -> Option<Ending> {
        match self {
            Status::CompleteCommit => Some(Ending::Commit),
            Status::CompleteAbort => Some(Ending::Abort),
            _ => None,
        }
    }
}

/// What is known of a transactional id. All but `last_epoch` is in the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Transaction {
    /// Whose it is.
    pub producer: Producer,
    /// The producer id before this one.
    pub previous_id: ProducerId,
    /// The producer id that the end under way leads to, as this one has no epochs left.
    pub next_id: ProducerId,
    /// The epoch that the producer had when it asked for the one that it has: it may ask again.
    pub last_epoch: ProducerEpoch,
    /// After which time without an end its transactions are aborted.
    pub timeout_ms: i32,
    /// Where it stands.
    pub status: Status,
    /// What the transaction writes to.
    pub partitions: BTreeSet<Partition>,
    /// When the transaction began.
    pub started: TimestampMs,
    /// When anything changed.
    pub updated: TimestampMs,
    /// How the client that moved it last speaks of transactions.
    pub level: Level,
}

impl Transaction {
    /// A transactional id that nobody used before.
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

    /// Whether there is no epoch left for another instance of the producer.
    pub(super) fn is_worn_out(&self) -> bool {
        self.producer.epoch.0 >= LAST_EPOCH
    }

    /// Whether the next instance needs another producer id. One that asks again for an epoch that it was given does not.
    pub(super) fn needs_id(&self, expected: Option<ProducerEpoch>) -> bool {
        let asks_again = expected == Some(self.last_epoch) && expected != Some(self.producer.epoch);
        self.is_worn_out() && !(asks_again && self.producer.epoch.0 <= LAST_EPOCH)
    }

    /// Whether who asks may be the producer of this id: the one of today, or the one of before that never learnt of its new id.
    pub(super) fn knows(&self, asking: Producer) -> bool {
        asking.id == self.producer.id || (asking.id == self.previous_id && asking.epoch.0 >= LAST_EPOCH)
    }

    /// Another instance of the producer begins, or the same one after an error.
    pub(super) fn begun_again(
        &self,
        expected: Option<ProducerEpoch>,
        timeout_ms: i32,
        now: TimestampMs,
    ) -> Result<Transaction, ErrorCode> {
        let current = self.producer.epoch;
        let (epoch, last_epoch) = match expected {
            None => (self.epoch_after(), ProducerEpoch::NONE),
            Some(expected) if expected == current => (self.epoch_after(), current),
            // The answer to its first question was lost.
            Some(expected) if expected == self.last_epoch => (current, self.last_epoch),
            Some(_) => return Err(ErrorCode::ProducerFenced),
        };
        let producer = Producer { epoch, ..self.producer };
        Ok(Transaction { producer, last_epoch, ..self.emptied(timeout_ms, now) })
    }

    /// The producer goes on under another id, as this one has no epochs left.
    pub(super) fn renamed(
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
            ..self.emptied(timeout_ms, now)
        })
    }

    fn emptied(&self, timeout_ms: i32, now: TimestampMs) -> Transaction {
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

    /// Partitions join the transaction, which begins with the first.
    pub(super) fn grown(&self, added: Vec<Partition>, level: Level, now: TimestampMs) -> Transaction {
        let mut grown = Transaction { previous_id: self.producer.id, updated: now, level, ..self.clone() };
        if self.status != Status::Ongoing {
            (grown.status, grown.started) = (Status::Ongoing, now);
        }
        grown.partitions.extend(added);
        grown
    }

    /// The transaction ends. `next_id` is where the producer goes on, if this epoch was its id's last.
    pub(super) fn ending(&self, ending: Ending, level: Level, next_id: ProducerId, now: TimestampMs) -> Transaction {
        let (epoch, last_epoch) = match level.ends_epochs() {
            true => (self.epoch_after(), self.producer.epoch),
            false => (self.producer.epoch, self.last_epoch),
        };
        Transaction { last_epoch, level, next_id, ..self.prepared(ending, epoch, now) }
    }

    /// The transaction is aborted without its producer, which is fenced by it. One of a cluster where ends take producers to
    /// another epoch may ask for that and go on.
    pub(super) fn fenced(&self, level: Level, now: TimestampMs) -> Transaction {
        let last_epoch = if level.ends_epochs() { self.producer.epoch } else { ProducerEpoch::NONE };
        Transaction { last_epoch, level, ..self.prepared(Ending::Abort, self.epoch_after(), now) }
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
            // An abort without a transaction begins and ends one.
            started: if self.status == Status::Ongoing { self.started } else { now },
            updated: now,
            ..self.clone()
        }
    }

    /// All markers are written.
    pub(super) fn completed(&self, now: TimestampMs) -> Transaction {
        let status = match self.status {
            Status::PrepareCommit => Status::CompleteCommit,
            _ => Status::CompleteAbort,
        };
        Transaction {
            producer: self.after_the_end(),
            previous_id: self.producer.id,
            next_id: ProducerId::NONE,
            status,
            partitions: BTreeSet::new(),
            updated: now,
            ..self.clone()
        }
    }

    /// Who the producer is once the end under way is complete.
    pub(super) fn after_the_end(&self) -> Producer {
        match self.next_id {
            ProducerId::NONE => self.producer,
            id => Producer { id, epoch: ProducerEpoch(0) },
        }
    }

    /// Returns whether `producer` holds the id and epoch that the pending EndTxn returned. It must retry until the markers
    /// are written. After an epoch overflow, that id is not yet the id of this transaction.
    pub(super) fn awaits_markers(&self, producer: Producer) -> bool {
        self.status.marking().is_some() && self.level.ends_epochs() && producer == self.after_the_end()
    }

    fn epoch_after(&self) -> ProducerEpoch {
        ProducerEpoch(self.producer.epoch.0.saturating_add(1))
    }

    /// Whether an EndTxn is one that was answered before, and the answer lost: the end took the producer to the next epoch.
    fn has_ended_for(&self, asking: Producer) -> bool {
        let next_epoch = asking.id == self.producer.id && self.producer.epoch.0 == asking.epoch.0.saturating_add(1);
        let next_id = asking.id == self.previous_id && asking.epoch.0 == LAST_EPOCH && self.producer.epoch.0 == 0;
        next_epoch || next_id
    }

    /// What becomes of an EndTxn.
    pub(super) fn judge_end(&self, asking: Producer, ending: Ending, level: Level) -> EndVerdict {
        if level.ends_epochs() && self.awaits_markers(asking) {
            return EndVerdict::Refused(ErrorCode::ConcurrentTransactions);
        }
        if level.ends_epochs() { self.judge_end_of_epoch(asking, ending) } else { self.judge_plain_end(asking, ending) }
    }

    /// Of a client whose epoch outlives its transactions: a late request cannot be told from one of the next transaction.
    fn judge_plain_end(&self, asking: Producer, ending: Ending) -> EndVerdict {
        if asking.id != self.producer.id {
            return EndVerdict::Refused(ErrorCode::InvalidProducerIdMapping);
        }
        if asking.epoch != self.producer.epoch {
            return EndVerdict::Refused(ErrorCode::ProducerFenced);
        }
        match self.status {
            Status::Ongoing => EndVerdict::Ends,
            status if status.ended() == Some(ending) => EndVerdict::Ended,
            status if status.marking() == Some(ending) => EndVerdict::Refused(ErrorCode::ConcurrentTransactions),
            _ => EndVerdict::Refused(ErrorCode::InvalidTxnState),
        }
    }

    fn judge_end_of_epoch(&self, asking: Producer, ending: Ending) -> EndVerdict {
        let (is_again, is_current) = (self.has_ended_for(asking), asking == self.producer);
        if asking.id != self.producer.id && !is_again {
            return EndVerdict::Refused(ErrorCode::InvalidProducerIdMapping);
        }
        let is_its_own = match self.status {
            Status::Ongoing | Status::Empty => is_current,
            Status::PrepareCommit | Status::PrepareAbort => is_again,
            Status::CompleteCommit | Status::CompleteAbort => is_again || is_current,
        };
        if !is_its_own {
            return EndVerdict::Refused(ErrorCode::ProducerFenced);
        }
        match self.status {
            Status::Ongoing => EndVerdict::Ends,
            status if status.marking() == Some(ending) => EndVerdict::Refused(ErrorCode::ConcurrentTransactions),
            // No epoch is left that would fence whoever goes on with this one.
            status if is_again && status.ended().is_some() && self.producer.epoch.0 > LAST_EPOCH => {
                EndVerdict::Refused(ErrorCode::ProducerFenced)
            }
            status if is_again && status.ended() == Some(ending) => EndVerdict::Ended,
            // Nothing was written, and what may be on its way to a partition is fenced by the next epoch.
            Status::Empty | Status::CompleteCommit | Status::CompleteAbort if !is_again && ending == Ending::Abort => {
                EndVerdict::Ends
            }
            _ => EndVerdict::Refused(ErrorCode::InvalidTxnState),
        }
    }
}

/// What becomes of an EndTxn.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum EndVerdict {
    /// It ends a transaction, be it an empty one.
    Ends,
    /// It did so before.
    Ended,
    /// It changes nothing.
    Refused(ErrorCode),
}
