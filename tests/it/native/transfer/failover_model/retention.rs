//! Changes cleanup policies and retention in either cluster, trims topics, and fails over and back, in a random order.
//!
//! After retention and compaction have run, a cluster lacks a record only if the operator has deleted it there. A fail
//! back may also delete it, if the other cluster keeps it or `--discard` names its topic.

use std::collections::{BTreeMap, BTreeSet};

use logbus::client::{ClientConfig, Cluster};
use logbus::model::TimestampMs;
use logbus::ops::configs::{self, Resource};
use logbus::wire::batch::{BatchBuilder, BuilderOptions, RecordToWrite};
use proptest::prelude::Rng as _;
use proptest::test_runner::{RngAlgorithm, TestRng};

use super::super::{Running, Side, runtime, sides};
use super::{Counts, run_seeds, values};
use crate::support::harness::wait_until;

const DAY_MS: i64 = 86_400_000;
/// Every batch starts a segment, and retention and the cleaner run at once.
const BROKER_CONFIG: [&str; 4] = [
    "log.retention.check.interval.ms=50",
    "log.initial.task.delay.ms=0",
    "log.roll.ms=1",
    "log.cleaner.min.cleanable.ratio=0",
];
/// The topics of the applications. The first destination already has `shared`, as a compacted topic of another team.
const TOPICS: [&str; 3] = ["ledger", "prices", "shared"];
/// A topic of that team which no copy selects.
const TEAM_TOPIC: &str = "team.keys";
/// The topic whose records and configs show how far the standby has got.
const SIGNAL: &str = "zz-signal";
/// All records are 30 days old, so each retention but the unlimited one deletes them.
const CHANGES: [&str; 5] = [
    "cleanup.policy=delete",
    "cleanup.policy=compact",
    "cleanup.policy=compact,delete",
    "retention.ms=86400000",
    "retention.ms=-1",
];
const KINDS: [&str; 8] = [
    "standby",
    "config",
    "config under a standby",
    "trim",
    "deleted by the operator",
    "fail back",
    "refused",
    "discarded",
];

/// What a topic has after retention and compaction. A value is its key, a colon and a number.
#[derive(Clone, Default)]
struct Kept {
    values: BTreeSet<String>,
    is_compacted: bool,
}

impl Kept {
    /// Returns whether it has the record, or with `is_compacted` any record with that key.
    fn has(&self, value: &str, is_compacted: bool) -> bool {
        self.values.contains(value) || is_compacted && self.values.iter().any(|other| key(other) == key(value))
    }
}

fn key(value: &str) -> &str {
    value.split(':').next().unwrap()
}

/// A topic of one of the two clusters.
type Place = (usize, &'static str);

/// What a step may delete.
enum Allowed {
    Nothing,
    /// Any record of this topic.
    Named(Place),
    /// The records of the old cluster that the other one keeps, and all records of the discarded topics.
    FailBack {
        old: usize,
        discarded: Vec<&'static str>,
    },
}

struct Model {
    sides: [Side; 2],
    /// The index of the cluster that applications use.
    active: usize,
    random: TestRng,
    /// The number of the state directory.
    generation: usize,
    next: i64,
    kept: BTreeMap<Place, Kept>,
    /// The records that a topic's own configs have given up. The broker may remove them even after another change.
    doomed: BTreeSet<(Place, String)>,
    /// The topics that have been compacted at some time.
    cleaned: BTreeSet<Place>,
    story: Vec<String>,
    counts: Counts,
}

/// Returns the effective configs of a topic, or none if it does not exist.
fn configs_of(side: &Side, topic: &str) -> BTreeMap<String, String> {
    let cluster = Cluster::new(ClientConfig::new(vec![side.broker.bootstrap()]));
    let described = runtime().block_on(configs::describe(&cluster, &[Resource::topic(topic)], false)).unwrap();
    let entries = described.into_iter().flat_map(|each| each.result.unwrap_or_default());
    entries.filter_map(|entry| Some((entry.name, entry.value?))).collect()
}

impl Model {
    fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.random.next_u32() as usize % choices.len()]
    }

    fn note(&mut self, kind: &'static str) {
        *self.counts.entry(kind).or_default() += 1;
    }

    #[track_caller]
    fn check(&self, holds: bool, what: &str) {
        assert!(holds, "{what}\n{:#?}", self.story);
    }

    /// Runs a command whose failure is acceptable. Returns its exit code and its messages.
    fn run(&mut self, side: usize, line: &str) -> (i32, String) {
        let ran = self.sides[side].run(line, "");
        self.story.push(format!("in cluster {side}, `{line}` exits with {}", ran.code));
        (ran.code, ran.err)
    }

    /// Waits for retention, and returns what a topic keeps. The result is computed where the broker takes longer: the
    /// cleaner spares the active segment, and a segment that it has rewritten may expire by the time of its file.
    fn settle(&mut self, place: Place) -> Kept {
        let (side, topic) = (&self.sides[place.0], place.1);
        let configs = configs_of(side, topic);
        let Some(policy) = configs.get("cleanup.policy") else { return Kept::default() };
        let is_compacted = policy.contains("compact");
        let expires = policy.contains("delete") && configs["retention.ms"] != "-1";
        if is_compacted {
            self.cleaned.insert(place);
        }
        if expires && !self.cleaned.contains(&place) {
            self.check(wait_until(|| values(side, topic).is_empty()), &format!("retention spares {place:?}"));
        }

        let mut kept = Kept { is_compacted, ..Kept::default() };
        for value in values(side, topic).into_iter().rev() {
            if expires || is_compacted && kept.has(&value, true) {
                self.doomed.insert((place, value));
            } else {
                kept.values.insert(value);
            }
        }
        kept
    }

    /// Checks that the last step has deleted only what it may.
    fn check_records(&mut self, allowed: &Allowed) {
        let places = [0, 1].into_iter().flat_map(|side| TOPICS.map(|topic| (side, topic))).chain([(1, TEAM_TOPIC)]);
        let now: BTreeMap<Place, Kept> = places.map(|place| (place, self.settle(place))).collect();
        for (place, before) in std::mem::replace(&mut self.kept, now.clone()) {
            let (side, topic) = place;
            for value in before.values.iter().filter(|value| !now[&place].has(value, before.is_compacted)) {
                match allowed {
                    Allowed::Named(named) if *named == place => self.note("deleted by the operator"),
                    Allowed::FailBack { old, discarded } if *old == side && topic != TEAM_TOPIC => self.check(
                        discarded.contains(&topic) || now[&(1 - side, topic)].has(value, before.is_compacted),
                        &format!("the fail back has deleted the last copy of {value} in {topic}"),
                    ),
                    _ => self.check(
                        self.doomed.contains(&(place, value.clone())),
                        &format!("nothing has announced that cluster {side} deletes {value} in {topic}"),
                    ),
                }
            }
        }
    }

    fn append(&mut self, (side, topic): Place, key: &str) -> String {
        self.next += 1;
        let value = format!("{key}:{}", self.next);
        let timestamp = TimestampMs(TimestampMs::now().0 - 30 * DAY_MS + self.next * 1_000);
        let mut builder = BatchBuilder::new(BuilderOptions::default());
        let (key, bytes) = (Some(key.as_bytes()), Some(value.as_bytes()));
        builder.append(&RecordToWrite { timestamp, key, value: bytes, ..RecordToWrite::default() });
        assert_eq!(self.sides[side].client().produce(topic, 0, builder.build().unwrap()).error_code, 0);
        value
    }

    fn produce(&mut self) {
        for topic in TOPICS {
            for _ in 0..self.pick(&[1, 2, 3]) {
                let key = self.pick(&["a", "b", "c"]);
                self.append((self.active, topic), key);
            }
        }
        self.story.push(format!("applications write to cluster {}", self.active));
        self.check_records(&Allowed::Nothing);
    }

    /// Starts the standby, and waits until it has copied a new record and noted its topics.
    fn start_standby(&mut self) -> Running {
        let value = self.append((self.active, SIGNAL), "signal");
        let line = format!(
            "copy * * @TO --exclude team.* --state s{} --create-topics --accept-gaps --follow --sync-interval 100ms",
            self.generation
        );
        self.story.push(format!("in cluster {}, `{line}` starts", self.active));
        let (standby, passive) = (self.sides[self.active].spawn(&line), &self.sides[1 - self.active]);
        standby.wait(|| values(passive, SIGNAL).contains(&value) && passive.offset("logbus-standby", SIGNAL).is_some());
        standby
    }

    fn run_standby(&mut self) {
        self.start_standby().stop();
        self.note("standby");
        self.check_records(&Allowed::Nothing);
    }

    fn set_config(&mut self, side: usize) -> Place {
        let (topic, change) = (self.pick(&TOPICS), self.pick(&CHANGES));
        self.run(side, &format!("configs set --topic {topic} {change} --yes"));
        (side, topic)
    }

    fn change_config_under_standby(&mut self) {
        let mut standby = self.start_standby();
        self.check_records(&Allowed::Nothing);
        let place = self.set_config(self.active);
        // A sync handles the topics in the order of their names.
        let limit = (2_000_000 + self.next).to_string();
        self.sides[self.active].done(&format!("configs set --topic {SIGNAL} max.message.bytes={limit}"));
        standby.wait(|| configs_of(&self.sides[1 - self.active], SIGNAL)["max.message.bytes"] == limit);
        standby.stop();
        self.note("config under a standby");
        self.check_records(&Allowed::Named(place));
    }

    /// Does what an operator does by mistake, or when the disks fill.
    fn operate(&mut self, side: usize) {
        let place = if self.pick(&[true, true, false]) {
            self.note("config");
            self.set_config(side)
        } else {
            let topic = self.pick(&TOPICS);
            let extent = self.pick(&["--all", "--offset 1"]);
            if self.run(side, &format!("topics trim {topic} {extent} --execute")).0 == 0 {
                self.note("trim");
            }
            (side, topic)
        };
        self.check_records(&Allowed::Named(place));
    }

    /// Gives a topic in one cluster the cleanup policy that it has in the other.
    fn align_policies(&mut self, topic: &'static str) {
        let side = self.pick(&[0, 1]);
        let policy = configs_of(&self.sides[1 - side], topic)["cleanup.policy"].clone();
        let (code, err) = self.run(side, &format!("configs set --topic {topic} cleanup.policy={policy} --yes"));
        self.check(code == 0, &err);
        self.check_records(&Allowed::Named((side, topic)));
    }

    /// Follows the runbook, after which the old cluster is the standby.
    fn fail_over_and_back(&mut self) {
        self.run_standby();
        let old = self.active;
        self.run(1 - old, "failover --execute");
        self.produce();
        self.active = 1 - old;
        self.produce();
        let generation = self.generation;
        self.run(old, &format!("recover @TO --exclude team.* --state s{generation} --overwrite * --execute"));
        self.check_records(&Allowed::Nothing);
        for _ in 0..self.pick(&[0, 1, 2]) {
            let side = self.pick(&[self.active, self.active, old]);
            self.operate(side);
        }

        let line = format!("failback --from-bootstrap-server {} --execute", self.sides[old].other.0);
        let (mut code, mut err) = self.run(old, &line);
        while let Some(topic) = TOPICS.into_iter().find(|topic| err.contains(&format!("topic {topic} has cleanup."))) {
            self.check_records(&Allowed::Nothing);
            self.align_policies(topic);
            (code, err) = self.run(old, &line);
        }
        let is_named = |topic: &&str| code == 1 && err.lines().any(|line| line.trim().starts_with(*topic));
        let discarded = Vec::from_iter(TOPICS.into_iter().filter(is_named));
        if !discarded.is_empty() {
            self.note("refused");
            self.check_records(&Allowed::Nothing);
            (code, err) = self.run(old, &format!("{line} --discard {}", discarded.join(",")));
        }
        self.check(code == 0, &err);
        self.note(if discarded.is_empty() { "fail back" } else { "discarded" });
        self.check_records(&Allowed::FailBack { old, discarded });
        self.generation += 1;
        self.run_standby();
    }

    fn step(&mut self) {
        match self.pick(&[0, 1, 2, 2, 3, 4, 4]) {
            0 => self.produce(),
            1 => self.run_standby(),
            2 => {
                let side = self.pick(&[0, 1]);
                self.operate(side);
            }
            3 => self.change_config_under_standby(),
            _ => self.fail_over_and_back(),
        }
    }
}

fn run(seed: u32, steps: usize) -> Counts {
    let mut model = Model {
        sides: sides([&BROKER_CONFIG, &BROKER_CONFIG]).into(),
        active: 0,
        random: TestRng::from_seed(RngAlgorithm::ChaCha, &seed.to_be_bytes().repeat(8)),
        generation: 0,
        next: 0,
        kept: BTreeMap::new(),
        doomed: BTreeSet::new(),
        cleaned: BTreeSet::new(),
        story: vec![format!("FAILOVER_SEEDS={seed}..{}", seed + 1)],
        counts: Counts::new(),
    };
    let (unlimited, compacted) = ("retention.ms=-1", "cleanup.policy=compact");
    let shared = model.pick(&["retention.ms=86400000", unlimited, compacted, compacted]);
    for (topic, config) in [("ledger", unlimited), ("prices", compacted), ("shared", shared), (SIGNAL, unlimited)] {
        model.sides[0].client().create(topic, 1, &[config]);
    }
    for topic in ["shared", TEAM_TOPIC] {
        model.sides[1].client().create(topic, 1, &[compacted]);
        model.append((1, topic), "team");
    }
    model.produce();
    (0..steps).for_each(|_| model.step());
    model.counts
}

#[test]
#[ignore = "slow: make test-full"]
fn only_the_operator_deletes_records() {
    run_seeds("100..160", &KINDS, |seed| run(seed, 5));
}
