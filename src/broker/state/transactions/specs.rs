//! Scenario tests of the transaction coordinator's guarantees.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::*;
use crate::coordinator::{Machine, Now, Outcome, Token};
use logbus_model::{ErrorCode, ProducerEpoch, ProducerId, TimestampMs};

pub(super) const ID: &str = "payments";
const TV1: Level = Level(1);
const TV2: Level = Level(2);

/// A shard with its log and clock. Writes commit immediately.
pub(super) struct Harness {
    pub(super) shard: Shard,
    pub(super) log: Vec<Record>,
    pub(super) now: Now,
    pub(super) responses: BTreeMap<Token, TxnResponse>,
    ids: i64,
}

impl Harness {
    pub(super) fn new() -> Harness {
        let now = Now { monotonic: 0, wall: TimestampMs(1_000_000) };
        let mut shard = Shard::new(Arc::new(TransactionConfig::default()));
        assert!(shard.loaded(now).is_empty());
        Harness { shard, log: Vec::new(), now, responses: BTreeMap::new(), ids: 1_000 }
    }

    pub(super) fn take(&mut self, outcome: Outcome<Record, TxnResponse>) {
        for record in outcome.records {
            self.log.push(record.clone());
            assert!(self.shard.apply(record, self.now).is_empty());
        }
        self.responses.extend(outcome.replies.into_iter().map(|reply| (reply.to, reply.answer)));
    }

    pub(super) fn send(&mut self, command: Command) -> TxnResponse {
        let to = Token(u64::try_from(self.log.len()).unwrap());
        let outcome = self.shard.handle(to, command, self.now);
        self.take(outcome);
        self.responses.remove(&to).unwrap()
    }

    pub(super) fn init(&mut self, expected: Option<Producer>) -> Result<Producer, ErrorCode> {
        let mut init = Init { id: ID.into(), timeout_ms: 60_000, expected, unused: None };
        loop {
            match self.send(Command::Init(init.clone())) {
                TxnResponse::NeedsProducerId => init.unused = Some(self.unused_id()),
                TxnResponse::Producer(producer) => return producer,
                other => panic!("{other:?}"),
            }
        }
    }

    pub(super) fn add(&mut self, producer: Producer, partition: i32, level: Level) -> ErrorCode {
        let partitions = vec![("orders".into(), partition)];
        match self.send(Command::AddPartitions(AddPartitions { id: ID.into(), producer, partitions, level })) {
            TxnResponse::Done(code) => code,
            other => panic!("{other:?}"),
        }
    }

    pub(super) fn end(&mut self, producer: Producer, ending: Ending, level: Level) -> Result<Producer, ErrorCode> {
        let mut end = End { id: ID.into(), producer, ending, level, unused: None };
        loop {
            match self.send(Command::End(end.clone())) {
                TxnResponse::NeedsProducerId => end.unused = Some(self.unused_id()),
                TxnResponse::Producer(producer) => return producer,
                other => panic!("{other:?}"),
            }
        }
    }

    fn unused_id(&mut self) -> ProducerId {
        self.ids += 1;
        ProducerId(self.ids)
    }

    /// Writes the pending markers, and returns the producer, result and partitions of each transaction.
    pub(super) fn write_markers(&mut self) -> Vec<(Producer, Ending, Vec<i32>)> {
        let waiting: Vec<(Arc<str>, Transaction)> =
            self.shard.unmarked().map(|(id, transaction)| (Arc::clone(id), transaction.clone())).collect();
        let mut marks = Vec::new();
        for (id, transaction) in waiting {
            let producer = transaction.producer;
            let partitions = transaction.partitions.iter().map(|(_, partition)| *partition).collect();
            marks.push((producer, transaction.status.marking().unwrap(), partitions));
            assert_eq!(self.send(Command::Marked { id, producer }), TxnResponse::Done(ErrorCode::None));
        }
        marks
    }

    /// Fails over to a new coordinator, which loads the log. The log does not store `last_epoch`.
    pub(super) fn fail_over(&mut self) {
        self.shard = Shard::new(Arc::new(TransactionConfig::default()));
        for mut record in self.log.clone() {
            if let Some(transaction) = &mut record.value {
                transaction.last_epoch = ProducerEpoch::NONE;
            }
            assert!(self.shard.apply(record, self.now).is_empty());
        }
        assert!(self.shard.loaded(self.now).is_empty());
    }

    pub(super) fn advance(&mut self, ms: u64) {
        self.now.monotonic += ms;
        self.now.wall = self.now.wall + i64::try_from(ms).unwrap();
        for outcome in self.shard.tick(self.now) {
            self.take(outcome);
        }
    }

    /// Sets the producer's epoch directly.
    pub(super) fn set_epoch(&mut self, epoch: i16) -> Producer {
        let mut known = self.shard.transaction(ID).unwrap().clone();
        known.producer.epoch = ProducerEpoch(epoch);
        let producer = known.producer;
        self.take(Outcome { records: vec![Record { id: ID.into(), value: Some(known) }], ..Outcome::default() });
        producer
    }
}

fn at(id: i64, epoch: i16) -> Producer {
    Producer { id: ProducerId(id), epoch: ProducerEpoch(epoch) }
}

#[test]
fn end_txn_responds_after_prepare_and_bumps_the_epoch() {
    let mut harness = Harness::new();
    let producer = harness.init(None).unwrap();
    assert_eq!(producer, at(1_001, 0));
    assert_eq!((harness.add(producer, 0, TV2), harness.add(producer, 3, TV2)), (ErrorCode::None, ErrorCode::None));
    let next = harness.end(producer, Ending::Commit, TV2).unwrap();
    assert_eq!(next, at(1_001, 1));
    assert_eq!(harness.add(next, 0, TV2), ErrorCode::ConcurrentTransactions, "the markers are not written yet");
    assert_eq!(harness.write_markers(), [(next, Ending::Commit, vec![0, 3])]);
    assert_eq!(harness.shard.transaction(ID).unwrap().status, Status::CompleteCommit);
    assert_eq!(harness.add(next, 0, TV2), ErrorCode::None);
}

#[test]
fn older_clients_keep_their_epoch_across_transactions() {
    let mut harness = Harness::new();
    let producer = harness.init(None).unwrap();
    harness.add(producer, 0, TV1);
    assert_eq!(harness.end(producer, Ending::Abort, TV1), Ok(producer));
    assert_eq!(harness.end(producer, Ending::Abort, TV1), Err(ErrorCode::ConcurrentTransactions));
    assert_eq!(harness.write_markers(), [(producer, Ending::Abort, vec![0])]);
    assert_eq!(harness.end(producer, Ending::Abort, TV1), Ok(producer), "the response may have been lost");
    assert_eq!(harness.end(producer, Ending::Commit, TV1), Err(ErrorCode::InvalidTxnState));
}

#[test]
fn new_instance_aborts_the_open_transaction_and_fences_the_old_one() {
    let mut harness = Harness::new();
    let first = harness.init(None).unwrap();
    harness.add(first, 0, TV2);
    assert_eq!(harness.init(None), Err(ErrorCode::ConcurrentTransactions), "the abort comes first");
    assert_eq!(harness.init(None), Err(ErrorCode::ConcurrentTransactions), "the markers are not written yet");
    assert_eq!(harness.write_markers(), [(at(1_001, 1), Ending::Abort, vec![0])]);
    let second = harness.init(None).unwrap();
    assert_eq!(second, at(1_001, 2));
    assert_eq!(harness.add(first, 0, TV2), ErrorCode::ProducerFenced);
    assert_eq!(harness.end(first, Ending::Commit, TV2), Err(ErrorCode::ProducerFenced));
    assert_eq!(harness.end(first, Ending::Commit, TV1), Err(ErrorCode::ProducerFenced));
}

#[test]
fn late_end_txn_does_not_affect_the_next_transaction() {
    let mut harness = Harness::new();
    let first = harness.init(None).unwrap();
    harness.add(first, 0, TV2);
    let second = harness.end(first, Ending::Commit, TV2).unwrap();
    harness.write_markers();
    assert_eq!(harness.end(first, Ending::Commit, TV2), Ok(second), "a retry gets the same response");
    harness.add(second, 7, TV2);
    for ending in [Ending::Commit, Ending::Abort] {
        assert_eq!(harness.end(first, ending, TV2), Err(ErrorCode::ProducerFenced));
    }
    assert_eq!(harness.shard.transaction(ID).unwrap().status, Status::Ongoing);
}

#[test]
fn abort_without_a_transaction_bumps_the_epoch() {
    let mut harness = Harness::new();
    let producer = harness.init(None).unwrap();
    let next = harness.end(producer, Ending::Abort, TV2).unwrap();
    assert_eq!((next, harness.write_markers()), (at(1_001, 1), vec![(next, Ending::Abort, vec![])]));
    assert_eq!(harness.end(next, Ending::Commit, TV2), Err(ErrorCode::InvalidTxnState));
}

#[test]
fn retried_init_gets_the_same_epoch() {
    let mut harness = Harness::new();
    let first = harness.init(None).unwrap();
    let again = harness.init(Some(first)).unwrap();
    assert_eq!((again, harness.init(Some(first))), (at(1_001, 1), Ok(again)));
    assert_eq!(harness.init(Some(at(1_001, 7))), Err(ErrorCode::ProducerFenced));
    assert_eq!(harness.init(Some(at(5, 0))), Err(ErrorCode::ProducerFenced));
}

#[test]
fn epoch_overflow_rotates_the_producer_id() {
    let mut harness = Harness::new();
    harness.init(None).unwrap();
    let last = harness.set_epoch(i16::MAX - 1);
    harness.add(last, 0, TV2);
    let next = harness.end(last, Ending::Commit, TV2).unwrap();
    assert_eq!(next, at(1_002, 0));
    assert_eq!(harness.write_markers(), [(at(1_001, i16::MAX), Ending::Commit, vec![0])]);
    assert_eq!(harness.end(last, Ending::Commit, TV2), Ok(next), "a retry gets the same response");
    let last = harness.set_epoch(i16::MAX - 1);
    assert_eq!(harness.init(Some(last)), Ok(at(1_003, 0)));
    assert_eq!(harness.init(Some(last)), Ok(at(1_003, 0)), "a retry gets the same response");
    harness.set_epoch(i16::MAX - 1);
    harness.add(at(1_003, i16::MAX - 1), 0, TV2);
    assert_eq!(harness.init(None), Err(ErrorCode::ConcurrentTransactions));
    assert_eq!(harness.write_markers(), [(at(1_003, i16::MAX), Ending::Abort, vec![0])]);
    let late = harness.end(at(1_003, i16::MAX - 1), Ending::Abort, TV2);
    assert_eq!(late, Err(ErrorCode::ProducerFenced), "a producer with the maximum epoch could not be fenced");
    assert_eq!(harness.init(None), Ok(at(1_004, 0)));
}

#[test]
fn new_epoch_must_retry_until_the_markers_are_written() {
    for (epoch, fails_over) in [(7, false), (i16::MAX - 1, false), (i16::MAX - 1, true)] {
        let mut harness = Harness::new();
        harness.init(None).unwrap();
        let before = harness.set_epoch(epoch);
        harness.add(before, 0, TV2);
        let next = harness.end(before, Ending::Commit, TV2).unwrap();
        if fails_over {
            harness.fail_over();
        }
        let retry = ErrorCode::ConcurrentTransactions;
        let verify = Verify { id: ID.into(), producer: next, partitions: vec![("orders".into(), 0)] };
        assert_eq!(harness.add(next, 0, TV2), retry, "epoch {epoch}");
        assert_eq!(harness.send(Command::Verify(verify)), TxnResponse::Verified(vec![retry]));
        assert_eq!(harness.end(next, Ending::Abort, TV2), Err(retry));
        assert_eq!(harness.init(Some(next)), Err(retry));
        assert_eq!(harness.end(before, Ending::Commit, TV2), Err(retry));
        assert_eq!(harness.add(at(5, 0), 0, TV2), ErrorCode::InvalidProducerIdMapping);
        harness.write_markers();
        assert_eq!(harness.add(next, 0, TV2), ErrorCode::None);
    }
}

#[test]
fn timed_out_transaction_is_aborted_and_its_producer_can_recover() {
    let mut harness = Harness::new();
    let producer = harness.init(None).unwrap();
    harness.add(producer, 0, TV2);
    harness.advance(60_000);
    assert_eq!(harness.write_markers(), []);
    harness.advance(10_000);
    assert_eq!(harness.write_markers(), [(at(1_001, 1), Ending::Abort, vec![0])]);
    assert_eq!(harness.end(producer, Ending::Commit, TV2), Err(ErrorCode::InvalidTxnState));
    assert_eq!(harness.init(Some(producer)), Ok(at(1_001, 1)));
}

#[test]
fn new_coordinator_completes_prepared_transactions() {
    let mut harness = Harness::new();
    let producer = harness.init(None).unwrap();
    harness.add(producer, 0, TV2);
    let next = harness.end(producer, Ending::Commit, TV2).unwrap();
    harness.fail_over();
    assert_eq!(harness.write_markers(), [(next, Ending::Commit, vec![0])]);
    assert_eq!(harness.end(producer, Ending::Commit, TV2), Ok(next));
    harness.fail_over();
    assert_eq!(harness.write_markers(), []);
}

#[test]
fn unused_transactional_ids_expire() {
    let mut harness = Harness::new();
    let producer = harness.init(None).unwrap();
    harness.advance(6 * 24 * 3_600_000);
    assert!(harness.shard.transaction(ID).is_some());
    harness.advance(24 * 3_600_000);
    assert_eq!(harness.shard.transaction(ID), None);
    assert_eq!(harness.add(producer, 0, TV2), ErrorCode::InvalidProducerIdMapping);
}

#[test]
fn verifies_partitions_of_a_transaction() {
    let mut harness = Harness::new();
    let producer = harness.init(None).unwrap();
    harness.add(producer, 2, TV1);
    let partitions = vec![("orders".into(), 2), ("orders".into(), 3)];
    let verify = |producer| Command::Verify(Verify { id: ID.into(), producer, partitions: partitions.clone() });
    assert_eq!(
        harness.send(verify(producer)),
        TxnResponse::Verified(vec![ErrorCode::None, ErrorCode::TransactionAbortable])
    );
    assert_eq!(harness.send(verify(at(1_001, 9))), TxnResponse::Verified(vec![ErrorCode::ProducerFenced; 2]));
}

#[test]
fn pending_write_blocks_transitions_and_failed_write_has_no_effect() {
    let mut harness = Harness::new();
    let producer = harness.init(None).unwrap();
    let add = AddPartitions { id: ID.into(), producer, partitions: vec![("orders".into(), 0)], level: TV2 };
    let held = harness.shard.handle(Token(900), Command::AddPartitions(add), harness.now);
    assert_eq!(harness.end(producer, Ending::Commit, TV2), Err(ErrorCode::ConcurrentTransactions));
    assert_eq!(harness.init(None), Err(ErrorCode::ConcurrentTransactions));
    let failed = harness.shard.write_failed(held.records, held.replies, ErrorCode::NotEnoughReplicas, harness.now);
    harness.take(failed);
    assert_eq!(harness.responses.remove(&Token(900)), Some(TxnResponse::Done(ErrorCode::CoordinatorNotAvailable)));
    assert_eq!(harness.shard.transaction(ID).unwrap().status, Status::Empty);
    assert_eq!(harness.add(producer, 0, TV2), ErrorCode::None);
}

#[test]
fn rejects_invalid_timeouts() {
    let mut harness = Harness::new();
    for timeout_ms in [0, -1, 900_001] {
        let init = Init { id: ID.into(), timeout_ms, expected: None, unused: None };
        assert_eq!(harness.send(Command::Init(init)), TxnResponse::Producer(Err(ErrorCode::InvalidTransactionTimeout)));
    }
}
