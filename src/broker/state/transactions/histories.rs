//! Randomized test with two producers that share a transactional ID, their coordinator and three partitions. Requests
//! are lost or delayed, coordinators and leaders change, and epochs overflow. `read_committed` consumers must see each
//! committed record exactly once, and no transaction may hang.

use std::collections::BTreeSet;

use logbus_log::producers::{AppendDecision, AppendOrigin, ProducerRules, ProducerStates};
use logbus_model::{ErrorCode, LeaderEpoch, Offset, Sequence, TimestampMs};
use logbus_wire::batch::{Attributes, BatchHeader, EndTxnMarker, TimestampType};
use logbus_wire::compression::Codec;
use proptest::prelude::*;
use proptest::test_runner::{RngAlgorithm, TestError, TestRng, TestRunner};

use super::specs::{Harness, ID};
use super::*;
use crate::partition::{VerificationGuard, Verifications};

const LEVEL: Level = Level(2);
const PARTITIONS: usize = 3;
const TIMEOUT_MS: u64 = 60_000;

#[derive(Clone, Debug)]
enum Step {
    Init,
    Write(usize),
    End(Ending),
    /// A delayed request arrives.
    DeliverDelayed(usize),
    /// Markers are written to `reached` partitions. The coordinator records completion only if that is all of them and
    /// it survives.
    Mark {
        reached: usize,
        is_noted: bool,
    },
    NewCoordinator,
    NewLeader(usize),
    Pass(u64),
}

/// Network outcome of a request.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Delivery {
    Delivered,
    ResponseLost,
    Delayed,
}

/// Injected bugs that the test must detect.
#[derive(Clone, Copy, Debug, PartialEq)]
enum InjectedBug {
    /// A delayed EndTxn ends the next transaction.
    LateEndCounts,
    /// A partition accepts a transaction's first batch without verification.
    NoVerification,
    /// A delayed marker ends the next transaction.
    LateMarkerCounts,
}

type History = (i16, Vec<(usize, Delivery, Step)>);

fn histories() -> impl Strategy<Value = History> {
    let ending = prop_oneof![3 => Just(Ending::Commit), 1 => Just(Ending::Abort)];
    let step = prop_oneof![
        2 => Just(Step::Init),
        8 => (0..PARTITIONS).prop_map(Step::Write),
        5 => ending.prop_map(Step::End),
        3 => (0..8usize).prop_map(Step::DeliverDelayed),
        5 => (0..=PARTITIONS, any::<bool>()).prop_map(|(reached, is_noted)| Step::Mark { reached, is_noted }),
        1 => Just(Step::NewCoordinator),
        1 => (0..PARTITIONS).prop_map(Step::NewLeader),
        1 => (0..TIMEOUT_MS * 3 / 2).prop_map(Step::Pass),
    ];
    let delivery =
        prop_oneof![6 => Just(Delivery::Delivered), 1 => Just(Delivery::ResponseLost), 1 => Just(Delivery::Delayed)];
    let first_epoch = prop_oneof![Just(0), i16::MAX - 6..i16::MAX];
    (first_epoch, proptest::collection::vec((0..2usize, delivery, step), 1..100))
}

/// A record in flight, with its global index, transaction and producer.
#[derive(Clone, Copy, Debug)]
struct Write {
    record: usize,
    transaction: usize,
    producer: Producer,
    partition: usize,
    sequence: i32,
}

impl Write {
    fn header(&self) -> BatchHeader {
        header(self.producer, Sequence(self.sequence), false)
    }
}

fn header(producer: Producer, base_sequence: Sequence, is_control: bool) -> BatchHeader {
    BatchHeader {
        base_offset: Offset::ZERO,
        length: 0,
        leader_epoch: LeaderEpoch(0),
        crc: 0,
        attributes: Attributes::new(Codec::None, TimestampType::CreateTime, true, is_control),
        last_offset_delta: 0,
        base_timestamp: TimestampMs::NONE,
        max_timestamp: TimestampMs::NONE,
        producer_id: producer.id,
        producer_epoch: producer.epoch,
        base_sequence,
        record_count: 1,
    }
}

#[derive(Clone, Copy, Debug)]
struct Marker {
    partition: usize,
    producer: Producer,
    end: EndTxnMarker,
}

enum DelayedRequest {
    Command(Command),
    Write(Write),
    /// A write that the coordinator has verified.
    Verified(Write, Option<VerificationGuard>),
    Marker(Marker),
}

#[derive(Default)]
struct Partition {
    producers: ProducerStates,
    verifications: Verifications,
    log: Vec<(BatchHeader, Content)>,
}

enum Content {
    Record(usize),
    Marker(EndTxnMarker),
}

impl Partition {
    fn append(&mut self, mut header: BatchHeader, content: Content) {
        header.base_offset = Offset(i64::try_from(self.log.len()).unwrap());
        self.apply(&header, &content);
        self.verifications.end(header.producer_id);
        self.log.push((header, content));
    }

    fn apply(&mut self, header: &BatchHeader, content: &Content) {
        match content {
            Content::Record(_) => self.producers.apply(header),
            Content::Marker(end) => {
                if let Some(ended) = self.producers.apply_marker(header, *end) {
                    self.producers.complete(&ended);
                }
            }
        }
    }

    fn is_open(&self, producer: Producer) -> bool {
        let entry = self.producers.get(producer.id);
        entry.is_some_and(|entry| entry.txn_first_offset.is_some() && entry.epoch == producer.epoch)
    }

    /// Scans the log for the committed records and the first offset of the earliest open transaction.
    fn read_committed(&self) -> (Vec<usize>, Option<Offset>) {
        let mut committed = Vec::new();
        let mut open = Vec::new();
        for (header, content) in &self.log {
            match content {
                Content::Record(record) => open.push((header.producer_id, header.base_offset, *record)),
                Content::Marker(end) => {
                    let ended = open.extract_if(.., |(producer_id, ..)| *producer_id == header.producer_id);
                    committed.extend(ended.filter(|_| end.committed).map(|(.., record)| record));
                }
            }
        }
        (committed, open.first().map(|(_, offset, _)| *offset))
    }
}

#[derive(Default)]
struct TestProducer {
    producer: Option<Producer>,
    transaction: usize,
    sequences: [i32; PARTITIONS],
    /// The request without a response. The producer retries it before sending anything else.
    writing: Option<Write>,
    ending: Option<Ending>,
}

/// The requests and responses that a producer saw for one transaction.
#[derive(Default)]
struct Expected {
    acknowledged: BTreeSet<usize>,
    requested: Option<Ending>,
    confirmed: Option<Ending>,
}

struct Cluster {
    coordinator: Harness,
    coordinator_epoch: i32,
    partitions: [Partition; PARTITIONS],
    delayed: Vec<DelayedRequest>,
    transactions: Vec<Expected>,
    /// The transaction of each record.
    records: Vec<usize>,
    bug: Option<InjectedBug>,
}

impl Cluster {
    /// Creates a cluster whose coordinator already has the transactional ID at this producer epoch.
    fn new(epoch: i16, bug: Option<InjectedBug>) -> Cluster {
        let mut world = Harness::new();
        world.init(None).unwrap();
        world.set_epoch(epoch);
        Cluster {
            coordinator: world,
            coordinator_epoch: 0,
            partitions: Default::default(),
            delayed: Vec::new(),
            transactions: Vec::new(),
            records: Vec::new(),
            bug,
        }
    }

    fn program(&mut self, producer: Producer) -> TestProducer {
        self.transactions.push(Expected::default());
        TestProducer { producer: Some(producer), transaction: self.transactions.len() - 1, ..TestProducer::default() }
    }

    fn step(&mut self, program: &mut TestProducer, delivery: Delivery, step: Step) {
        match (step, program.producer) {
            (Step::Init, _) => {
                let init = Command::Init(Init { id: ID.into(), timeout_ms: 60_000, expected: None, unused: None });
                if let Some(Ok(producer)) = self.send_to_coordinator(delivery, init) {
                    *program = self.program(producer);
                }
            }
            (Step::Write(partition), Some(producer)) if program.ending.is_none() => {
                let write = program.writing.unwrap_or_else(|| {
                    self.records.push(program.transaction);
                    let record = self.records.len() - 1;
                    let sequence = program.sequences[partition];
                    Write { record, transaction: program.transaction, producer, partition, sequence }
                });
                program.writing = Some(write);
                match self.send(delivery, write) {
                    Some(Ok(())) => {
                        program.writing = None;
                        program.sequences[write.partition] += 1;
                        self.transactions[write.transaction].acknowledged.insert(write.record);
                    }
                    None | Some(Err(ErrorCode::ConcurrentTransactions)) => {}
                    Some(Err(_)) => program.producer = None,
                }
            }
            // A producer commits only after all its writes are acknowledged.
            (Step::End(ending), Some(producer)) if program.writing.is_none() || ending == Ending::Abort => {
                let ending = *program.ending.get_or_insert(ending);
                self.transactions[program.transaction].requested = Some(ending);
                let end = Command::End(End { id: ID.into(), producer, ending, level: LEVEL, unused: None });
                match self.send_to_coordinator(delivery, end) {
                    Some(Ok(next)) => {
                        self.transactions[program.transaction].confirmed = Some(ending);
                        *program = self.program(next);
                    }
                    None | Some(Err(ErrorCode::ConcurrentTransactions)) => {}
                    Some(Err(_)) => program.producer = None,
                }
            }
            (Step::DeliverDelayed(which), _) if which < self.delayed.len() => {
                let late = self.delayed.swap_remove(which);
                self.deliver(late);
            }
            (Step::Mark { reached, is_noted }, _) => {
                self.write_markers(reached, is_noted, delivery == Delivery::Delayed)
            }
            (Step::NewCoordinator, _) => {
                self.coordinator.fail_over();
                self.coordinator_epoch += 1;
            }
            (Step::NewLeader(partition), _) => {
                let Partition { log, .. } = std::mem::take(&mut self.partitions[partition]);
                log.into_iter().for_each(|(header, content)| self.partitions[partition].append(header, content));
            }
            (Step::Pass(ms), _) => self.coordinator.advance(ms),
            _ => {}
        }
    }

    /// Sends a request to the coordinator and returns the response, if it arrives.
    fn send_to_coordinator(&mut self, delivery: Delivery, command: Command) -> Option<Result<Producer, ErrorCode>> {
        if delivery == Delivery::Delayed {
            self.delayed.push(DelayedRequest::Command(command));
            return None;
        }
        let response = match command {
            Command::Init(init) => self.coordinator.init(init.expected),
            Command::End(end) => self.coordinator.end(end.producer, end.ending, end.level),
            other => panic!("{other:?}"),
        };
        (delivery == Delivery::Delivered).then_some(response)
    }

    fn send(&mut self, delivery: Delivery, write: Write) -> Option<Result<(), ErrorCode>> {
        if delivery == Delivery::Delayed {
            // Delay the write either before or after verification.
            let late = if write.record.is_multiple_of(2) { Ok(None) } else { self.verify(&write).map(Some) };
            self.delayed.extend(late.map(|guard| match guard {
                None => DelayedRequest::Write(write),
                Some(guard) => DelayedRequest::Verified(write, guard),
            }));
            return None;
        }
        let response = self.verify(&write).and_then(|guard| self.append(&write, guard));
        (delivery == Delivery::Delivered).then_some(response)
    }

    /// Verifies a transaction's first batch and returns its guard.
    fn verify(&mut self, write: &Write) -> Result<Option<VerificationGuard>, ErrorCode> {
        let partition = &mut self.partitions[write.partition];
        if partition.is_open(write.producer) {
            return Ok(None);
        }
        let guard = partition.verifications.begin(write.producer.id, self.coordinator.now.wall);
        let index = i32::try_from(write.partition).unwrap();
        match self.coordinator.add(write.producer, index, LEVEL) {
            ErrorCode::None => Ok(Some(guard)),
            _ if self.bug == Some(InjectedBug::NoVerification) => Ok(Some(guard)),
            refusal => Err(refusal),
        }
    }

    fn append(&mut self, write: &Write, guard: Option<VerificationGuard>) -> Result<(), ErrorCode> {
        let partition = &mut self.partitions[write.partition];
        let header = write.header();
        if !partition.is_open(write.producer) && !partition.verifications.admits(write.producer.id, guard) {
            return Err(ErrorCode::InvalidTxnState);
        }
        let rules = ProducerRules { origin: AppendOrigin::Client, transaction_v2: true };
        match partition.producers.validate(&header, rules) {
            Ok(AppendDecision::Append) => partition.append(header, Content::Record(write.record)),
            Ok(AppendDecision::Duplicate(_)) => {}
            Err(_) => return Err(ErrorCode::InvalidProducerEpoch),
        }
        Ok(())
    }

    /// Writes markers. If `is_repeated` is set, duplicates arrive later.
    fn write_markers(&mut self, reached: usize, is_noted: bool, is_repeated: bool) {
        let Some(transaction) = self.coordinator.shard.unmarked().map(|(_, transaction)| transaction.clone()).next()
        else {
            return;
        };
        let producer = transaction.producer;
        let committed = transaction.status.marking() == Some(Ending::Commit);
        let end = EndTxnMarker { committed, coordinator_epoch: self.coordinator_epoch };
        for (_, partition) in transaction.partitions.iter().take(reached) {
            let marker = Marker { partition: usize::try_from(*partition).unwrap(), producer, end };
            assert!(self.append_marker(marker), "{marker:?} from the current coordinator was rejected");
            self.delayed.extend(is_repeated.then_some(DelayedRequest::Marker(marker)));
        }
        if is_noted && reached >= transaction.partitions.len() {
            self.coordinator.send(Command::Marked { id: ID.into(), producer });
        }
    }

    /// Returns whether the partition accepted the marker.
    fn append_marker(&mut self, Marker { partition, producer, end }: Marker) -> bool {
        let partition = &mut self.partitions[partition];
        let header = header(producer, Sequence::NONE, true);
        let transaction_v2 = self.bug != Some(InjectedBug::LateMarkerCounts);
        let rules = ProducerRules { origin: AppendOrigin::Coordinator, transaction_v2 };
        let is_taken = partition.producers.validate_marker(&header, end, rules).is_ok();
        if is_taken {
            partition.append(header, Content::Marker(end));
        }
        is_taken
    }

    /// Delivers a delayed request whose sender no longer waits for the response.
    fn deliver(&mut self, late: DelayedRequest) {
        match late {
            DelayedRequest::Command(Command::End(mut end)) if self.bug == Some(InjectedBug::LateEndCounts) => {
                end.producer = self.coordinator.shard.transaction(ID).unwrap().producer;
                self.send_to_coordinator(Delivery::ResponseLost, Command::End(end));
            }
            DelayedRequest::Command(command) => drop(self.send_to_coordinator(Delivery::ResponseLost, command)),
            DelayedRequest::Write(write) => drop(self.send(Delivery::ResponseLost, write)),
            DelayedRequest::Verified(write, guard) => drop(self.append(&write, guard)),
            DelayedRequest::Marker(marker) => drop(self.append_marker(marker)),
        }
    }

    fn check_stable_offsets(&self) {
        for partition in &self.partitions {
            let end = Offset(i64::try_from(partition.log.len()).unwrap());
            assert_eq!(partition.producers.first_unstable_offset(end), partition.read_committed().1);
        }
    }

    /// Delivers all delayed requests and lets open transactions time out.
    fn settle(&mut self) {
        while let Some(late) = self.delayed.pop() {
            self.deliver(late);
        }
        for _ in 0..2 {
            self.write_markers(PARTITIONS, true, false);
            self.coordinator.advance(TIMEOUT_MS + 30_000);
        }
        self.write_markers(PARTITIONS, true, false);
        assert_eq!(self.coordinator.shard.unmarked().count(), 0);
    }

    fn check_visible_records(&self) {
        let seen: Vec<(Vec<usize>, Option<Offset>)> = self.partitions.iter().map(Partition::read_committed).collect();
        assert!(seen.iter().all(|(_, open)| open.is_none()), "a transaction stays open: {seen:?}");
        let mut by_transaction: Vec<BTreeSet<usize>> = vec![BTreeSet::new(); self.transactions.len()];
        for record in seen.into_iter().flat_map(|(records, _)| records) {
            assert!(by_transaction[self.records[record]].insert(record), "record {record} is duplicated");
        }
        for (seen, expected) in by_transaction.iter().zip(&self.transactions) {
            let is_whole = *seen == expected.acknowledged;
            match (expected.confirmed, expected.requested) {
                (Some(Ending::Commit), _) => assert!(is_whole, "committed {:?}, {seen:?} seen", expected.acknowledged),
                (None, Some(Ending::Commit)) => {
                    assert!(is_whole || seen.is_empty(), "a transaction is partly visible: {seen:?}")
                }
                _ => assert!(seen.is_empty(), "uncommitted records are visible: {seen:?}"),
            }
        }
    }
}

fn run((first_epoch, steps): History, bug: Option<InjectedBug>) {
    let mut cluster = Cluster::new(first_epoch, bug);
    let mut programs = [TestProducer::default(), TestProducer::default()];
    for (index, delivery, step) in steps {
        cluster.step(&mut programs[index], delivery, step);
        cluster.check_stable_offsets();
    }
    cluster.settle();
    cluster.check_visible_records();
    let epochs: Vec<Producer> =
        cluster.coordinator.log.iter().filter_map(|record| Some(record.value.as_ref()?.producer)).collect();
    assert!(epochs.is_sorted_by_key(|producer| (producer.id.0, producer.epoch.0)), "an epoch decreased: {epochs:?}");
}

proptest! {
    #[test]
    fn consumers_see_exactly_the_committed_records(history in histories()) {
        run(history, None);
    }
}

#[test]
fn detects_injected_bugs() {
    for bug in [InjectedBug::LateEndCounts, InjectedBug::NoVerification, InjectedBug::LateMarkerCounts] {
        let config =
            ProptestConfig { cases: 20_000, max_shrink_iters: 0, failure_persistence: None, ..Default::default() };
        let mut runner = TestRunner::new_with_rng(config, TestRng::deterministic_rng(RngAlgorithm::ChaCha));
        let outcome = runner.run(&histories(), |history| {
            run(history, Some(bug));
            Ok(())
        });
        assert!(matches!(outcome, Err(TestError::Fail(..))), "{bug:?} was not detected");
    }
}
