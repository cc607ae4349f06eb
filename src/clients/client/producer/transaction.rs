//! The state machine of a transactional producer. It does no I/O: it validates each operation and tracks the partitions
//! to add to the transaction.
//!
//! There are two protocols. Either the producer adds partitions at the coordinator before it writes to them, or the
//! brokers add them and each transaction has its own epoch (KIP-890, `transaction.version` 2).

use std::collections::{BTreeMap, BTreeSet};

use crate::{ClientError, Result};
use logbus_model::ErrorCode;

/// The way in which partitions are added to a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Protocol {
    /// The producer sends AddPartitionsToTxn before the first record.
    Explicit,
    /// The leader adds the partition when it receives the first record.
    Implicit,
}

/// The latest Produce version for [`Protocol::Explicit`]. Later versions imply the other protocol.
pub(super) const MAX_EXPLICIT_PRODUCE_VERSION: i16 = 11;
/// The latest EndTxn version for [`Protocol::Explicit`].
pub(super) const MAX_EXPLICIT_END_TXN_VERSION: i16 = 4;
/// The latest TxnOffsetCommit version for [`Protocol::Explicit`].
pub(super) const MAX_EXPLICIT_OFFSET_COMMIT_VERSION: i16 = 4;
/// The latest AddPartitionsToTxn version for clients. Later versions are for brokers.
pub(super) const MAX_CLIENT_ADD_PARTITIONS_VERSION: i16 = 3;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    /// No producer id yet.
    New,
    /// Between transactions.
    Ready,
    /// In a transaction.
    Open,
}

/// The transaction state of a producer.
#[derive(Debug)]
pub(super) struct Transaction {
    id: String,
    protocol: Protocol,
    phase: Phase,
    /// Partitions that have records but are not yet added at the coordinator.
    pending: BTreeSet<(String, i32)>,
    /// Partitions that are in the transaction.
    added: BTreeSet<(String, i32)>,
    /// Whether the transaction includes a group's offsets.
    has_offsets: bool,
}

impl Transaction {
    pub(super) fn new(id: String) -> Transaction {
        let pending = BTreeSet::new();
        let added = BTreeSet::new();
        Transaction { id, protocol: Protocol::Explicit, phase: Phase::New, pending, added, has_offsets: false }
    }

    pub(super) fn id(&self) -> &str {
        &self.id
    }

    pub(super) const fn protocol(&self) -> Protocol {
        self.protocol
    }

    /// Records that a producer id was assigned, which ends any earlier transaction.
    pub(super) fn initialized(&mut self, protocol: Protocol) {
        self.protocol = protocol;
        self.ended();
    }

    /// Begins a transaction. The coordinator learns of it only with the first record.
    pub(super) fn begin(&mut self) -> Result<()> {
        match self.phase {
            Phase::Ready => {
                self.phase = Phase::Open;
                Ok(())
            }
            Phase::New => Err(self.invalid_state("cannot begin a transaction", "the producer has no id yet")),
            Phase::Open => Err(self.invalid_state("cannot begin a transaction", "a transaction is already open")),
        }
    }

    /// Records that a record is about to be sent to a partition.
    pub(super) fn touch(&mut self, topic: &str, partition: i32) -> Result<()> {
        if self.phase != Phase::Open {
            return Err(self.invalid_state("cannot produce", "no transaction is open"));
        }
        let at = (topic.to_owned(), partition);
        if !self.added.contains(&at) {
            match self.protocol {
                Protocol::Explicit => drop(self.pending.insert(at)),
                Protocol::Implicit => drop(self.added.insert(at)),
            }
        }
        Ok(())
    }

    /// Records that offsets are about to be committed in the transaction.
    pub(super) fn add_offsets(&mut self) -> Result<()> {
        if self.phase != Phase::Open {
            return Err(self.invalid_state("cannot commit offsets", "no transaction is open"));
        }
        self.has_offsets = true;
        Ok(())
    }

    /// Returns the partitions that must be added at the coordinator before records are sent to them, by topic.
    pub(super) fn partitions_to_add(&self) -> BTreeMap<String, Vec<i32>> {
        let mut topics: BTreeMap<String, Vec<i32>> = BTreeMap::new();
        for (topic, partition) in &self.pending {
            topics.entry(topic.clone()).or_default().push(*partition);
        }
        topics
    }

    /// Records that the coordinator has added these partitions.
    pub(super) fn on_partitions_added(&mut self, topics: &BTreeMap<String, Vec<i32>>) {
        for (topic, partitions) in topics {
            for &partition in partitions {
                let at = (topic.clone(), partition);
                self.pending.remove(&at);
                self.added.insert(at);
            }
        }
    }

    /// Checks that a transaction is open, and returns whether ending it requires an EndTxn request.
    pub(super) fn end(&self) -> Result<bool> {
        if self.phase != Phase::Open {
            return Err(self.invalid_state("cannot end a transaction", "no transaction is open"));
        }
        Ok(self.has_offsets || !self.added.is_empty())
    }

    /// Records that the transaction has ended.
    pub(super) fn ended(&mut self) {
        self.phase = Phase::Ready;
        self.pending.clear();
        self.added.clear();
        self.has_offsets = false;
    }

    fn invalid_state(&self, what: &str, reason: &str) -> ClientError {
        let text = format!("{reason} (transactional.id {})", self.id);
        ClientError::refused(what, ErrorCode::InvalidTxnState, Some(text))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ready(protocol: Protocol) -> Transaction {
        let mut transaction = Transaction::new("t".into());
        transaction.initialized(protocol);
        transaction
    }

    #[test]
    fn adds_a_partition_once_before_its_first_record() {
        let mut transaction = ready(Protocol::Explicit);
        transaction.begin().unwrap();
        for partition in [0, 3, 0] {
            transaction.touch("a", partition).unwrap();
        }
        transaction.touch("b", 1).unwrap();
        let named = transaction.partitions_to_add();
        assert_eq!(named, BTreeMap::from([("a".into(), vec![0, 3]), ("b".into(), vec![1])]));
        transaction.on_partitions_added(&named);
        transaction.touch("a", 3).unwrap();
        assert!(transaction.partitions_to_add().is_empty());
        assert!(transaction.end().unwrap());
        transaction.ended();
        transaction.begin().unwrap();
        transaction.touch("a", 3).unwrap();
        assert_eq!(transaction.partitions_to_add().len(), 1, "the next transaction adds the partition again");
    }

    #[test]
    fn the_implicit_protocol_sends_only_end_txn() {
        let mut transaction = ready(Protocol::Implicit);
        transaction.begin().unwrap();
        assert!(!transaction.end().unwrap(), "an empty transaction needs no EndTxn");
        transaction.touch("a", 0).unwrap();
        assert!(transaction.partitions_to_add().is_empty() && transaction.end().unwrap());
    }

    #[test]
    fn rejects_invalid_transitions_with_the_transactional_id() {
        let mut transaction = Transaction::new("orders-1".into());
        assert!(transaction.begin().unwrap_err().to_string().contains("no id yet (transactional.id orders-1)"));
        transaction.initialized(Protocol::Explicit);
        assert!(transaction.touch("a", 0).is_err() && transaction.end().is_err());
        transaction.begin().unwrap();
        assert!(transaction.begin().unwrap_err().to_string().contains("already open"));
    }
}
