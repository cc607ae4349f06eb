//! Random histories of one partition, compared with a model that never compacts. `PROPTEST_CASES` sets how many.

use std::sync::Arc;

use proptest::prelude::*;
use proptest::test_runner::{Config, RngAlgorithm, TestRng, TestRunner};

use super::node::{
    DELETE_RETENTION_MS, LARGE_KEY_TABLE, NOW, Node, Record, Recreated, assignment, clean, latest_values,
};
use logbus_model::{Offset, TimestampMs};
use logbus_state::partition::Isolation;

const DEFAULT_CASES: u32 = 30;
const PRODUCERS: i64 = 2;
const KEYS: std::ops::Range<u8> = 1..12;

/// Steps that name an offset choose it by an index into the valid ones.
#[derive(Clone, Debug)]
enum Step {
    /// `commits` decides the outcome if the batch opens a transaction.
    Send {
        producer: Option<i64>,
        commits: bool,
        records: Vec<(u8, bool)>,
    },
    EndTransaction(i64),
    /// Several short transactions of one producer, each with its outcome, key, and whether that has a value.
    Transactions(i64, Vec<(bool, u8, bool)>),
    /// Ends all transactions, fills a segment and replicates it, so that the cleaner has work to do.
    Settle,
    /// Settles and cleans until tombstones and markers have expired.
    Expire,
    /// Settles and makes several passes with a key table of this many bytes, so that each starts inside a segment.
    CleanInParts(usize),
    Replicate(usize),
    DeleteRecords(usize),
    Retention,
    /// A pass after `delete.retention.ms`. The `meanwhile` steps run at its read or write number `at`, and may end it.
    Clean {
        key_table_bytes: usize,
        at: usize,
        meanwhile: Vec<Step>,
        continues: bool,
    },
    BeginMove,
    ContinueMove(usize),
    AbandonMove,
    /// Removes records above the high watermark.
    Truncate(usize),
    /// Removes all records, as after an unclean election of an empty replica.
    TruncateAll,
    Checkpoint {
        syncs: bool,
    },
    Recreate(Recreated),
    Restart {
        is_clean: bool,
    },
}

/// The steps that can happen during a cleaner pass.
fn concurrent_step() -> impl Strategy<Value = Step> {
    let records = prop::collection::vec((KEYS, prop::bool::weighted(0.6)), 1..4);
    let send = (prop::option::weighted(0.6, 0..PRODUCERS), prop::bool::weighted(0.6), records);
    prop_oneof![
        30 => (0..PRODUCERS, prop::collection::vec((prop::bool::weighted(0.7), KEYS, any::<bool>()), 2..5))
            .prop_map(|(producer, transactions)| Step::Transactions(producer, transactions)),
        35 => send.prop_map(|(producer, commits, records)| Step::Send { producer, commits, records }),
        19 => (0..PRODUCERS).prop_map(Step::EndTransaction),
        14 => Just(Step::Settle),
        10 => (0usize..1000).prop_map(Step::Replicate),
        5 => (0usize..8).prop_map(Step::DeleteRecords),
        1 => Just(Step::Retention),
        5 => Just(Step::BeginMove),
        6 => (1usize..16).prop_map(Step::ContinueMove),
        1 => Just(Step::AbandonMove),
        4 => (0usize..1000).prop_map(Step::Truncate),
        1 => Just(Step::TruncateAll),
        4 => any::<bool>().prop_map(|syncs| Step::Checkpoint { syncs }),
        1 => Just(Step::Recreate(Recreated::WhileRunning)),
    ]
}

fn step() -> impl Strategy<Value = Step> {
    let key_table = prop_oneof![2 => Just(LARGE_KEY_TABLE), 1 => 100usize..900];
    let pass = (key_table, 0usize..16, prop::collection::vec(concurrent_step(), 0..2), prop::bool::weighted(0.9));
    prop_oneof![
        136 => concurrent_step(),
        6 => Just(Step::Expire),
        14 => (100usize..400).prop_map(Step::CleanInParts),
        30 => pass.prop_map(|(key_table_bytes, at, meanwhile, goes_on)| Step::Clean { key_table_bytes, at, meanwhile, continues: goes_on }),
        10 => prop::bool::weighted(0.3).prop_map(|is_clean| Step::Restart { is_clean }),
        1 => prop_oneof![Just(Recreated::InMetadataLog), Just(Recreated::InSnapshot)].prop_map(Step::Recreate),
    ]
}

/// A batch as it was appended. A marker has no records.
struct Batch {
    base: i64,
    producer: Option<i64>,
    commits: bool,
    records: Vec<(u8, bool)>,
}

impl Batch {
    fn end(&self) -> i64 {
        self.base + self.records.len().max(1) as i64
    }
}

/// Broker 1 leads; the test plays its follower, broker 2.
struct World {
    node: Node,
    now: TimestampMs,
    batches: Vec<Batch>,
    start: i64,
    high_watermark: i64,
    has_abandoned_copy: bool,
}

impl World {
    fn end(&self) -> i64 {
        self.batches.last().map_or(0, Batch::end)
    }

    /// Returns the batches of a producer's transaction that has no marker below `limit`, newest first.
    fn open_transaction(&self, producer: i64, limit: i64) -> impl Iterator<Item = &Batch> {
        let own = self.batches.iter().rev().filter(move |batch| batch.producer == Some(producer) && batch.base < limit);
        own.take_while(|batch| !batch.records.is_empty())
    }

    fn append(&mut self, producer: Option<i64>, commits: bool, records: Vec<(u8, bool)>) {
        let open = producer.and_then(|id| self.open_transaction(id, i64::MAX).next());
        let commits = open.map_or(commits || producer.is_none(), |batch| batch.commits);
        match producer {
            Some(id) if records.is_empty() => self.node.end_transaction(id, commits),
            _ => self.node.send(producer, &records),
        }
        self.batches.push(Batch { base: self.end(), producer, commits, records });
    }

    /// Chooses a batch boundary at or above the high watermark.
    fn unreplicated(&self, choice: usize) -> i64 {
        let ends = self.batches.iter().map(Batch::end).filter(|end| *end > self.high_watermark);
        let offsets: Vec<i64> = ends.chain([self.high_watermark]).collect();
        offsets[choice % offsets.len()]
    }

    fn replicate(&mut self, offset: i64) {
        self.high_watermark = self.high_watermark.max(offset);
        self.node.serve(2, Offset(self.high_watermark));
    }

    /// As in Kafka, producer snapshots do not list unreplicated markers. The model has no exact last stable offset
    /// until they are replicated.
    fn after_reload(&mut self) {
        let result = self.node.read(Offset(self.start), Isolation::ReadCommitted, None);
        assert!(result.log_start <= result.last_stable && result.last_stable <= result.high_watermark);
        assert!(result.high_watermark.0 <= self.high_watermark, "the high watermark covers unreplicated records");
        self.replicate(self.batches.iter().rfind(|batch| batch.records.is_empty()).map_or(0, Batch::end));
    }

    fn truncate(&mut self, offset: i64) {
        self.batches.retain(|batch| batch.base < offset);
        (self.start, self.high_watermark) = (self.start.min(offset), self.high_watermark.min(offset));
    }

    fn apply(&mut self, step: Step) {
        match step {
            Step::Send { producer, commits, records } => self.append(producer, commits, records),
            Step::EndTransaction(producer) => self.append(Some(producer), true, Vec::new()),
            Step::Settle => {
                (0..PRODUCERS).for_each(|producer| self.append(Some(producer), true, Vec::new()));
                (0..3).for_each(|_| self.append(None, true, vec![(0, true); 4]));
                self.replicate(self.end());
            }
            Step::Transactions(producer, transactions) => {
                for (commits, key, has_value) in transactions {
                    self.append(Some(producer), commits, vec![(key, has_value)]);
                    self.append(Some(producer), commits, Vec::new());
                }
            }
            Step::Expire => {
                for _ in 0..3 {
                    self.apply(Step::Settle);
                    self.now = self.now + DELETE_RETENTION_MS;
                    self.node.clean(self.now);
                }
            }
            Step::CleanInParts(key_table_bytes) => {
                self.apply(Step::Settle);
                for _ in 0..6 {
                    clean(self.node.replicas(), self.node.partition(), self.now, key_table_bytes, &mut || true);
                }
            }
            Step::Replicate(choice) => self.replicate(self.unreplicated(choice)),
            Step::DeleteRecords(records) => {
                self.start = self.high_watermark.min(self.start + records as i64);
                self.node.delete_records(Offset(self.start));
            }
            Step::Retention => {
                let deleted = self.node.partition().retain(self.now).unwrap();
                self.start = deleted.iter().map(|deleted| deleted.segment.end.0).fold(self.start, i64::max);
            }
            Step::Clean { key_table_bytes, at, mut meanwhile, continues } => {
                self.now = self.now + DELETE_RETENTION_MS;
                let replicas = Arc::clone(self.node.replicas());
                let partition = Arc::clone(self.node.partition());
                let mut calls = 0..;
                clean(&replicas, &partition, self.now, key_table_bytes, &mut || {
                    if calls.next() != Some(at) {
                        return true;
                    }
                    meanwhile.drain(..).for_each(|step| self.apply(step));
                    continues
                });
            }
            // A failed directory takes no new copy before a restart.
            Step::BeginMove if self.has_abandoned_copy => {}
            Step::BeginMove => {
                self.node.begin_move();
                self.node.continue_move(1);
            }
            Step::ContinueMove(steps) => _ = self.node.continue_move(steps),
            Step::AbandonMove => self.has_abandoned_copy |= self.node.abandon_move(),
            Step::Truncate(choice) => {
                self.truncate(self.unreplicated(choice));
                self.node.truncate(Offset(self.end()));
                self.after_reload();
            }
            Step::TruncateAll => {
                self.truncate(0);
                self.node.truncate(Offset::ZERO);
            }
            Step::Checkpoint { syncs } => self.node.checkpoint(syncs),
            Step::Recreate(how) => {
                self.truncate(0);
                self.node.recreate_topic(how);
            }
            Step::Restart { is_clean } => {
                self.node.restart(is_clean);
                self.has_abandoned_copy = false;
                self.after_reload();
            }
        }
    }

    fn check(&self) {
        let result = self.node.read(Offset(self.start), Isolation::ReadCommitted, None);
        let start = result.log_start.0;
        let stable = result.last_stable.0;
        let high_watermark = result.high_watermark.0;
        assert_eq!((start, high_watermark, self.node.end().0), (self.start, self.high_watermark, self.end()));
        assert!(start <= stable && stable <= high_watermark, "{start} <= {stable} <= {high_watermark}");

        // A copy of the log may not know the batches of a transaction that lie below the log start offset.
        let open = || (0..PRODUCERS).flat_map(|producer| self.open_transaction(producer, high_watermark));
        let lowest = open().map(|batch| batch.base).fold(high_watermark, i64::min);
        let highest = open().filter(|batch| batch.end() > start).map(|batch| batch.base).fold(high_watermark, i64::min);
        assert!(
            (lowest..=highest.max(start)).contains(&stable),
            "last stable offset {stable}, not {lowest} to {highest}"
        );

        let committed = self.batches.iter().filter(|batch| batch.commits);
        let records = committed.flat_map(|batch| (batch.base..).zip(&batch.records));
        let visible = records.filter(|(offset, _)| (start..stable).contains(offset));
        let expected: Vec<Record> = visible.map(|(offset, (key, has_value))| (offset, *key, *has_value)).collect();
        let seen = self.node.consume();
        assert!(seen.is_sorted_by(|a, b| a.0 < b.0), "{seen:?}");
        assert_eq!(seen.iter().find(|record| expected.binary_search(record).is_err()), None, "not a committed record");
        assert_eq!(latest_values(&seen), latest_values(&expected));

        // An older record that the cleaner overlooked would come back when its tombstone expires.
        let compacted_up_to = self.node.cleaner_checkpoint();
        let mut keys = std::collections::HashSet::new();
        let mut compacted = seen.iter().take_while(|(offset, ..)| *offset < compacted_up_to.0);
        assert_eq!(
            compacted.find(|(_, key, _)| !keys.insert(*key)),
            None,
            "a key occurs twice below {compacted_up_to}"
        );
    }
}

#[test]
fn read_committed_consumer_matches_the_model() {
    let mut config = Config { failure_persistence: None, max_shrink_iters: 3_000, ..Config::default() };
    if std::env::var_os("PROPTEST_CASES").is_none() {
        config.cases = DEFAULT_CASES;
    }
    let mut runner = TestRunner::new_with_rng(config, TestRng::deterministic_rng(RngAlgorithm::ChaCha));
    let outcome = runner.run(&prop::collection::vec(step(), 1..120), |steps| {
        let node = Node::new(1, assignment(1, 0, &[1, 2], &[1, 2]));
        let mut world =
            World { node, now: NOW, batches: Vec::new(), start: 0, high_watermark: 0, has_abandoned_copy: false };
        for step in steps.into_iter().chain([Step::ContinueMove(100), Step::Expire]) {
            world.apply(step);
            world.check();
        }
        Ok(())
    });
    if let Err(failure) = outcome {
        panic!("{failure:?}");
    }
}
