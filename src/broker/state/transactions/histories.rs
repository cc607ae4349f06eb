//! Randomized test with two producers that share a transactional ID, their coordinator and three partitions. Requests
//! are lost or delayed, coordinators and leaders change, and epochs overflow. `read_committed` consumers must see each
//! committed record exactly once, and no transaction may hang.

use std::collections::BTreeSet;

use logbus_log::producers::{AppendOrigin, Judgement, ProducerRules, ProducerStates};
use logbus_model::{ErrorCode, LeaderEpoch, Offset, Sequence, TimestampMs};
use logbus_wire::batch::{Attributes, BatchHeader, EndTxnMarker, TimestampType};
use logbus_wire::compression::Codec;
use proptest::prelude::*;
use proptest::test_runner::{RngAlgorithm, TestError, TestRng, TestRunner};

use super::specs::{ID, World};
use super::*;
use crate::partition::{Ticket, Verifications};

const LEVEL: Level = Level(2);
const PARTITIONS: usize = 3;
const TIMEOUT_MS: u64 = 60_000;

#[derive(Clone, Debug)]
enum Step {
    Init,
    Write(usize),
    End(Ending),
    /// A delayed request arrives.
    Arrives(usize),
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
enum Fate {
    Answered,
    AnswerLost,
    HeldUp,
}

/// Injected bugs that the test must detect.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Planted {
    /// A delayed EndTxn ends the next transaction.
    LateEndCounts,
    /// A partition accepts a transaction's first batch without verification.
    NobodyVouches,
    /// A delayed marker ends the next transaction.
    LateMarkerCounts,
}

type History = (i16, Vec<(usize, Fate, Step)>);

fn histories() -> impl Strategy<Value = History> {
    let ending = prop_oneof![3 => Just(Ending::Commit), 1 => Just(Ending::Abort)];
    let step = prop_oneof![
        2 => Just(Step::Init),
        8 => (0..PARTITIONS).prop_map(Step::Write),
        5 => ending.prop_map(Step::End),
        3 => (0..8usize).prop_map(Step::Arrives),
        5 => (0..=PARTITIONS, any::<bool>()).prop_map(|(reached, is_noted)| Step::Mark { reached, is_noted }),
        1 => Just(Step::NewCoordinator),
        1 => (0..PARTITIONS).prop_map(Step::NewLeader),
        1 => (0..TIMEOUT_MS * 3 / 2).prop_map(Step::Pass),
    ];
    let fate = prop_oneof![6 => Just(Fate::Answered), 1 => Just(Fate::AnswerLost), 1 => Just(Fate::HeldUp)];
    let first_epoch = prop_oneof![Just(0), i16::MAX - 6..i16::MAX];
    (first_epoch, proptest::collection::vec((0..2usize, fate, step), 1..100))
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

enum Late {
    Command(Command),
    Write(Write),
    /// A write that the coordinator has verified.
    Vouched(Write, Option<Ticket>),
    Marker(Marker),
}

#[derive(Default)]
struct Partition {
    producers: ProducerStates,
    tickets: Verifications,
    log: Vec<(BatchHeader, Content)>,
}

enum Content {
    Record(usize),
    Marker(EndTxnMarker),
}

impl Partition {
    fn append(&mut self, mut header: BatchHeader, content: Content) {
        header.base_offset = Offset(i64::try_from(self.log.len()).unwrap());
        self.take(&header, &content);
        self.tickets.end(header.producer_id);
        self.log.push((header, content));
    }

    fn take(&mut self, header: &BatchHeader, content: &Content) {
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
    fn seen(&self) -> (Vec<usize>, Option<Offset>) {
        let (mut committed, mut open) = (Vec::new(), Vec::new());
        for (header, content) in &self.log {
            match content {
                Content::Record(record) => open.push((header.producer_id, header.base_offset, *record)),
                Content::Marker(end) => {
                    let ended = open.extract_if(.., |(of, ..)| *of == header.producer_id);
                    committed.extend(ended.filter(|_| end.committed).map(|(.., record)| record));
                }
            }
        }
        (committed, open.first().map(|(_, offset, _)| *offset))
    }
}

#[derive(Default)]
struct Program {
    producer: Option<Producer>,
    transaction: usize,
    sequences: [i32; PARTITIONS],
    /// The request without a response. The producer retries it before sending anything else.
    writing: Option<Write>,
    ending: Option<Ending>,
}

/// The requests and responses that a producer saw for one transaction.
#[derive(Default)]
struct Truth {
    acknowledged: BTreeSet<usize>,
    asked: Option<Ending>,
    told: Option<Ending>,
}

struct Cluster {
    world: World,
    coordinator_epoch: i32,
    partitions: [Partition; PARTITIONS],
    late: Vec<Late>,
    transactions: Vec<Truth>,
    /// The transaction of each record.
    records: Vec<usize>,
    planted: Option<Planted>,
}

impl Cluster {
    /// Creates a cluster whose coordinator already has the transactional ID at this producer epoch.
    fn new(epoch: i16, planted: Option<Planted>) -> Cluster {
        let mut world = World::new();
        world.init(None).unwrap();
        world.worn_to(epoch);
        Cluster {
            world,
            coordinator_epoch: 0,
            partitions: Default::default(),
            late: Vec::new(),
            transactions: Vec::new(),
            records: Vec::new(),
            planted,
        }
    }

    fn program(&mut self, producer: Producer) -> Program {
        self.transactions.push(Truth::default());
        Program { producer: Some(producer), transaction: self.transactions.len() - 1, ..Program::default() }
    }

    fn step(&mut self, program: &mut Program, fate: Fate, step: Step) {
        match (step, program.producer) {
            (Step::Init, _) => {
                let init = Command::Init(Init { id: ID.into(), timeout_ms: 60_000, expected: None, unused: None });
                if let Some(Ok(producer)) = self.ask(fate, init) {
                    *program = self.program(producer);
                }
            }
            (Step::Write(partition), Some(producer)) if program.ending.is_none() => {
                let write = program.writing.unwrap_or_else(|| {
                    self.records.push(program.transaction);
                    let (record, sequence) = (self.records.len() - 1, program.sequences[partition]);
                    Write { record, transaction: program.transaction, producer, partition, sequence }
                });
                program.writing = Some(write);
                match self.send(fate, write) {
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
                self.transactions[program.transaction].asked = Some(ending);
                let end = Command::End(End { id: ID.into(), producer, ending, level: LEVEL, unused: None });
                match self.ask(fate, end) {
                    Some(Ok(next)) => {
                        self.transactions[program.transaction].told = Some(ending);
                        *program = self.program(next);
                    }
                    None | Some(Err(ErrorCode::ConcurrentTransactions)) => {}
                    Some(Err(_)) => program.producer = None,
                }
            }
            (Step::Arrives(which), _) if which < self.late.len() => {
                let late = self.late.swap_remove(which);
                self.arrive(late);
            }
            (Step::Mark { reached, is_noted }, _) => self.mark(reached, is_noted, fate == Fate::HeldUp),
            (Step::NewCoordinator, _) => {
                self.world.fail_over();
                self.coordinator_epoch += 1;
            }
            (Step::NewLeader(partition), _) => {
                let Partition { log, .. } = std::mem::take(&mut self.partitions[partition]);
                log.into_iter().for_each(|(header, content)| self.partitions[partition].append(header, content));
            }
            (Step::Pass(ms), _) => self.world.pass(ms),
            _ => {}
        }
    }

    /// Sends a request to the coordinator and returns the response, if it arrives.
    fn ask(&mut self, fate: Fate, command: Command) -> Option<Result<Producer, ErrorCode>> {
        if fate == Fate::HeldUp {
            self.late.push(Late::Command(command));
            return None;
        }
        let answer = match command {
            Command::Init(init) => self.world.init(init.expected),
            Command::End(end) => self.world.end(end.producer, end.ending, end.level),
            other => panic!("{other:?}"),
        };
        Some(answer).filter(|_| fate == Fate::Answered)
    }

    fn send(&mut self, fate: Fate, write: Write) -> Option<Result<(), ErrorCode>> {
        if fate == Fate::HeldUp {
            // Delay the write either before or after verification.
            let late = if write.record.is_multiple_of(2) { Ok(None) } else { self.vouch(&write).map(Some) };
            self.late.extend(late.map(|ticket| match ticket {
                None => Late::Write(write),
                Some(ticket) => Late::Vouched(write, ticket),
            }));
            return None;
        }
        let answer = self.vouch(&write).and_then(|ticket| self.append(&write, ticket));
        Some(answer).filter(|_| fate == Fate::Answered)
    }

    /// Verifies a transaction's first batch and returns its guard.
    fn vouch(&mut self, write: &Write) -> Result<Option<Ticket>, ErrorCode> {
        let partition = &mut self.partitions[write.partition];
        if partition.is_open(write.producer) {
            return Ok(None);
        }
        let ticket = partition.tickets.begin(write.producer.id, self.world.now.wall);
        let index = i32::try_from(write.partition).unwrap();
        match self.world.add(write.producer, index, LEVEL) {
            ErrorCode::None => Ok(Some(ticket)),
            _ if self.planted == Some(Planted::NobodyVouches) => Ok(Some(ticket)),
            refusal => Err(refusal),
        }
    }

    fn append(&mut self, write: &Write, ticket: Option<Ticket>) -> Result<(), ErrorCode> {
        let (partition, header) = (&mut self.partitions[write.partition], write.header());
        if !partition.is_open(write.producer) && !partition.tickets.admits(write.producer.id, ticket) {
            return Err(ErrorCode::InvalidTxnState);
        }
        let rules = ProducerRules { origin: AppendOrigin::Client, transaction_v2: true };
        match partition.producers.judge(&header, rules) {
            Ok(Judgement::Append) => partition.append(header, Content::Record(write.record)),
            Ok(Judgement::Duplicate(_)) => {}
            Err(_) => return Err(ErrorCode::InvalidProducerEpoch),
        }
        Ok(())
    }

    /// Writes markers. If `is_repeated` is set, duplicates arrive later.
    fn mark(&mut self, reached: usize, is_noted: bool, is_repeated: bool) {
        let Some(transaction) = self.world.shard.unmarked().map(|(_, transaction)| transaction.clone()).next() else {
            return;
        };
        let (producer, committed) = (transaction.producer, transaction.status.marking() == Some(Ending::Commit));
        let end = EndTxnMarker { committed, coordinator_epoch: self.coordinator_epoch };
        for (_, partition) in transaction.partitions.iter().take(reached) {
            let marker = Marker { partition: usize::try_from(*partition).unwrap(), producer, end };
            assert!(self.end_in(marker), "{marker:?} from the current coordinator was rejected");
            self.late.extend(is_repeated.then_some(Late::Marker(marker)));
        }
        if is_noted && reached >= transaction.partitions.len() {
            self.world.ask(Command::Marked { id: ID.into(), producer });
        }
    }

    /// Returns whether the partition accepted the marker.
    fn end_in(&mut self, Marker { partition, producer, end }: Marker) -> bool {
        let (partition, header) = (&mut self.partitions[partition], header(producer, Sequence::NONE, true));
        let transaction_v2 = self.planted != Some(Planted::LateMarkerCounts);
        let rules = ProducerRules { origin: AppendOrigin::Coordinator, transaction_v2 };
        let is_taken = partition.producers.judge_marker(&header, end, rules).is_ok();
        if is_taken {
            partition.append(header, Content::Marker(end));
        }
        is_taken
    }

    /// Delivers a delayed request whose sender no longer waits for the response.
    fn arrive(&mut self, late: Late) {
        match late {
            Late::Command(Command::End(mut end)) if self.planted == Some(Planted::LateEndCounts) => {
                end.producer = self.world.shard.transaction(ID).unwrap().producer;
                self.ask(Fate::AnswerLost, Command::End(end));
            }
            Late::Command(command) => drop(self.ask(Fate::AnswerLost, command)),
            Late::Write(write) => drop(self.send(Fate::AnswerLost, write)),
            Late::Vouched(write, ticket) => drop(self.append(&write, ticket)),
            Late::Marker(marker) => drop(self.end_in(marker)),
        }
    }

    fn check_stable_offsets(&self) {
        for partition in &self.partitions {
            let end = Offset(i64::try_from(partition.log.len()).unwrap());
            assert_eq!(partition.producers.first_unstable_offset(end), partition.seen().1);
        }
    }

    /// Delivers all delayed requests and lets open transactions time out.
    fn settle(&mut self) {
        while let Some(late) = self.late.pop() {
            self.arrive(late);
        }
        for _ in 0..2 {
            self.mark(PARTITIONS, true, false);
            self.world.pass(TIMEOUT_MS + 30_000);
        }
        self.mark(PARTITIONS, true, false);
        assert_eq!(self.world.shard.unmarked().count(), 0);
    }

    fn check_what_is_seen(&self) {
        let seen: Vec<(Vec<usize>, Option<Offset>)> = self.partitions.iter().map(Partition::seen).collect();
        assert!(seen.iter().all(|(_, open)| open.is_none()), "a transaction stays open: {seen:?}");
        let mut of: Vec<BTreeSet<usize>> = vec![BTreeSet::new(); self.transactions.len()];
        for record in seen.into_iter().flat_map(|(records, _)| records) {
            assert!(of[self.records[record]].insert(record), "record {record} is duplicated");
        }
        for (seen, truth) in of.iter().zip(&self.transactions) {
            let is_whole = *seen == truth.acknowledged;
            match (truth.told, truth.asked) {
                (Some(Ending::Commit), _) => assert!(is_whole, "committed {:?}, {seen:?} seen", truth.acknowledged),
                (None, Some(Ending::Commit)) => {
                    assert!(is_whole || seen.is_empty(), "a transaction is partly visible: {seen:?}")
                }
                _ => assert!(seen.is_empty(), "uncommitted records are visible: {seen:?}"),
            }
        }
    }
}

fn run((first_epoch, steps): History, planted: Option<Planted>) {
    let mut cluster = Cluster::new(first_epoch, planted);
    let mut programs = [Program::default(), Program::default()];
    for (who, fate, step) in steps {
        cluster.step(&mut programs[who], fate, step);
        cluster.check_stable_offsets();
    }
    cluster.settle();
    cluster.check_what_is_seen();
    let epochs: Vec<Producer> =
        cluster.world.log.iter().filter_map(|record| Some(record.value.as_ref()?.producer)).collect();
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
    for planted in [Planted::LateEndCounts, Planted::NobodyVouches, Planted::LateMarkerCounts] {
        let config =
            ProptestConfig { cases: 20_000, max_shrink_iters: 0, failure_persistence: None, ..Default::default() };
        let mut runner = TestRunner::new_with_rng(config, TestRng::deterministic_rng(RngAlgorithm::ChaCha));
        let outcome = runner.run(&histories(), |history| {
            run(history, Some(planted));
            Ok(())
        });
        assert!(matches!(outcome, Err(TestError::Fail(..))), "{planted:?} was not detected");
    }
}
