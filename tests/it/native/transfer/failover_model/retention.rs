//! Changes cleanup policies and retention in either cluster, trims topics, cuts over, and fails over and back, in a random order.
//!
//! After retention and compaction have run, a cluster lacks a record only if the operator has deleted it there. A fail
//! back may also delete it, if the other cluster keeps it or `--discard` names its topic. If a recovery or a cutover exits
//! with 0, the destination keeps every record that it was to copy. A second team's topics, copy and fence stay untouched.

mod team;

use std::collections::{BTreeMap, BTreeSet};

use logbus_client::{ClientConfig, Cluster};
use logbus_model::TimestampMs;
use logbus_ops::configs::{self, Resource};
use logbus_wire::batch::{BatchBuilder, BuilderOptions, RecordToWrite};
use proptest::prelude::Rng as _;
use proptest::test_runner::{RngAlgorithm, TestRng};

use self::team::Team;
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
/// The topics of the applications' copy, as its commands select them.
const SELECTION: &str = "* --exclude team.*";
/// The options with which a copy may write to `shared`. A cutover must still fail if that loses records.
const SHARED: &str = "--append --allow-partial";
/// The topic whose records and configs show how far the standby has got.
const SIGNAL: &str = "zz-signal";
/// Old records are 30 days old, so each retention but the unlimited one deletes them. The others are an hour old.
const CHANGES: [&str; 5] = [
    "cleanup.policy=delete",
    "cleanup.policy=compact",
    "cleanup.policy=compact,delete",
    "retention.ms=86400000",
    "retention.ms=-1",
];
const KINDS: [&str; 14] = [
    "standby",
    "cutover",
    "recovered",
    "no recovery",
    "safe fail back",
    "team with a standby",
    "team with a fence",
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

    /// Like [`Kept::has`], but an earlier record of the key does not count.
    fn has_current(&self, value: &str, is_compacted: bool) -> bool {
        let is_later = |other: &String| key(other) == key(value) && number(other) > number(value);
        self.values.contains(value) || is_compacted && self.values.iter().any(is_later)
    }
}

fn number(value: &str) -> i64 {
    value.split_once(':').unwrap().1.parse().unwrap()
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
    /// The keys whose records have recent timestamps.
    recent_keys: &'static [&'static str],
    team: Team,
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

        let is_old = |value: &String| !self.recent_keys.contains(&key(value));
        if expires && !self.cleaned.contains(&place) && values(side, topic).iter().all(is_old) {
            self.check(wait_until(|| values(side, topic).is_empty()), &format!("retention spares {place:?}"));
        }

        let all = values(side, topic);
        let mut kept = Kept { is_compacted, ..Kept::default() };
        for (index, value) in all.iter().enumerate() {
            let is_replaced = is_compacted && all[index + 1..].iter().any(|later| key(later) == key(value));
            // Retention deletes only from the start of a log.
            let is_expired = expires && is_old(value) && kept.values.is_empty();
            if is_replaced || is_expired {
                self.doomed.insert((place, value.clone()));
            } else {
                kept.values.insert(value.clone());
            }
        }
        kept
    }

    /// Checks that the other cluster keeps each record of `source` that is `wanted` and that `source` itself keeps.
    fn check_copied(&self, source: usize, wanted: impl Fn(&str) -> bool) {
        for topic in TOPICS {
            let original = &self.kept[&(source, topic)];
            let copy = &self.kept[&(1 - source, topic)];
            for value in original.values.iter().filter(|value| wanted(value)) {
                let has_it = copy.has_current(value, original.is_compacted);
                self.check(has_it, &format!("exit code 0, but the destination does not keep {value} in {topic}"));
            }
        }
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
                        discarded.contains(&topic) || now[&(1 - side, topic)].has_current(value, before.is_compacted),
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
        let age_ms = if self.recent_keys.contains(&key) { DAY_MS / 24 } else { 30 * DAY_MS };
        let timestamp = TimestampMs(TimestampMs::now().0 - age_ms + self.next * 1_000);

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
            "copy * {SELECTION} @TO --state s{} --create-topics --accept-gaps {SHARED} --follow --sync-interval 100ms",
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

    /// Follows the runbook, after which the old cluster is the standby.
    fn fail_over_and_back(&mut self) {
        self.run_standby();
        let old = self.active;
        self.run(1 - old, &format!("failover {SELECTION} --execute"));

        let last_copied = self.next;
        if self.pick(&[true, true, false]) {
            self.produce();
        }
        self.active = 1 - old;
        self.produce();

        if self.pick(&[true, true, false]) {
            let overwrite = self.pick(&[" --overwrite *", ""]);
            let line = format!("recover {SELECTION} @TO --state s{}{overwrite} --execute", self.generation);
            let (code, _) = self.run(old, &line);
            self.check_records(&Allowed::Nothing);
            if code == 0 {
                self.check_copied(old, |value| number(value) > last_copied);
                self.note("recovered");
            }
        } else {
            self.note("no recovery");
        }

        self.fail_back();
    }

    /// Moves the applications without a fence, if both checks pass. The old cluster is then the standby.
    fn cut_over(&mut self) {
        if self.pick(&[true, false]) {
            self.run_standby();
        }
        self.produce();

        let old = self.active;
        let copy = format!("copy * {SELECTION} @TO --state s{} --create-topics {SHARED}", self.generation);
        let codes = ["--translate-offsets", "--verify"].map(|more| self.run(old, &format!("{copy} {more}")).0);
        self.check_records(&Allowed::Nothing);
        if codes != [0, 0] {
            return;
        }
        self.check_copied(old, |_| true);
        self.note("cutover");

        self.active = 1 - old;
        self.produce();
        self.fail_back();
    }

    /// Returns whether the active cluster has the configs of a topic in the old one, and keeps every record that is there.
    fn is_safe_to_empty(&self, topic: &'static str) -> bool {
        let old = &self.sides[1 - self.active];
        let kept = &self.kept[&(self.active, topic)];
        let has_records = values(old, topic).iter().all(|value| kept.has_current(value, kept.is_compacted));
        has_records && configs_of(old, topic) == configs_of(&self.sides[self.active], topic)
    }

    fn fail_back(&mut self) {
        let old = 1 - self.active;
        for _ in 0..self.pick(&[0, 0, 1, 2]) {
            let side = self.pick(&[self.active, self.active, old]);
            self.operate(side);
        }
        let configs = TOPICS.map(|topic| configs_of(&self.sides[old], topic));
        let safe = Vec::from_iter(TOPICS.into_iter().filter(|topic| self.is_safe_to_empty(topic)));

        let line = format!("failback {SELECTION} --from-bootstrap-server {} --execute", self.sides[old].other.0);
        let (mut code, mut err) = self.run(old, &line);
        let is_named = |topic: &&str| code == 1 && err.lines().any(|line| line.trim().starts_with(*topic));
        let discarded = Vec::from_iter(TOPICS.into_iter().filter(is_named));
        for topic in safe {
            self.check(!discarded.contains(&topic), &format!("a safe fail back of {topic} is refused: {err}"));
            self.note("safe fail back");
        }
        if !discarded.is_empty() {
            self.note("refused");
            self.check_records(&Allowed::Nothing);
            (code, err) = self.run(old, &format!("{line} --discard {}", discarded.join(",")));
        }

        self.check(code == 0, &err);
        self.note(if discarded.is_empty() { "fail back" } else { "discarded" });
        self.check_records(&Allowed::FailBack { old, discarded });
        let has_same_configs = configs == TOPICS.map(|topic| configs_of(&self.sides[old], topic));
        self.check(has_same_configs, "the fail back has changed a config");

        self.generation += 1;
        self.run_standby();
    }

    fn step(&mut self) {
        match self.pick(&[0, 1, 2, 2, 3, 4, 5, 5]) {
            0 => self.produce(),
            1 => self.run_standby(),
            2 => {
                let side = self.pick(&[0, 1]);
                self.operate(side);
            }
            3 => self.change_config_under_standby(),
            4 => self.cut_over(),
            _ => self.fail_over_and_back(),
        }

        if let Some(change) = self.team.find_change(&self.sides) {
            self.check(false, &change);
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
        recent_keys: &[],
        team: Team::default(),
        kept: BTreeMap::new(),
        doomed: BTreeSet::new(),
        cleaned: BTreeSet::new(),
        story: vec![format!("FAILOVER_SEEDS={seed}..{}", seed + 1)],
        counts: Counts::new(),
    };
    model.recent_keys = model.pick(&[&[][..], &["c"], &["b", "c"], &["a", "b", "c", "team"]]);

    let (unlimited, compacted) = ("retention.ms=-1", "cleanup.policy=compact");
    let shared = model.pick(&["retention.ms=86400000", unlimited, compacted, compacted]);
    for (topic, config) in [("ledger", unlimited), ("prices", compacted), ("shared", shared), (SIGNAL, unlimited)] {
        model.sides[0].client().create(topic, 1, &[config]);
    }
    for topic in ["shared", TEAM_TOPIC] {
        model.sides[1].client().create(topic, 1, &[compacted]);
        model.append((1, topic), "team");
    }

    let is_fenced = model.pick(&[false, false, true]);
    model.team = Team::start(&model.sides, is_fenced);
    model.note(if is_fenced { "team with a fence" } else { "team with a standby" });

    model.produce();
    (0..steps).for_each(|_| model.step());
    model.counts
}

#[test]
#[ignore = "slow: make test-full"]
fn only_the_operator_deletes_records() {
    run_seeds("120..160", &KINDS, |seed| run(seed, 5));
}
