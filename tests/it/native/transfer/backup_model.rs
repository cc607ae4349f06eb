//! Plays random histories of one backup with several topics, and compares every verdict with what the test produced.
//!
//! `BACKUP_SEEDS=7` repeats one history of the slow test, and `BACKUP_SEEDS=100..300` plays a range.

mod old_records;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::ops::Range;
use std::path::PathBuf;

use logbus_model::TimestampMs;
use logbus_wire::batch::{BatchBuilder, BuilderOptions, RecordToWrite};
use proptest::prelude::Rng as _;
use proptest::test_runner::{RngAlgorithm, TestRng};
use rustix::process::Signal;
use serde_json::Value;

use super::{Side, sides};
use crate::support::harness::{CommandResult, wait_for_exit, wait_until};

const STEPS: u64 = 20;
const DAY_MS: i64 = 86_400_000;
const TOMBSTONE_RETENTION_MS: i64 = 300;
/// The name, the number of partitions, and `retention.ms` unless the topic is compacted. The last one is created later.
const TOPICS: [(&str, usize, Option<i64>); 4] =
    [("orders", 2, Some(DAY_MS)), ("clicks", 1, Some(200)), ("prices", 1, None), ("audit", 1, Some(DAY_MS))];
const GROUPS: [&str; 2] = ["billing", "search"];
/// What must have taken effect in a set of histories.
const EFFECTS: [&str; 22] = [
    "produce",
    "tombstone",
    "new topic",
    "whole run",
    "run with --topic",
    "run with --exclude",
    "killed run",
    "pruned records",
    "damaged file",
    "missing file",
    "complete verdict",
    "incomplete verdict",
    "stale topic",
    "restored group",
    "restore beside damage",
    "restore to a covered time",
    "restore beyond the backup",
    "refused restore",
    "refused redrive",
    "copy",
    "replay",
    "expired records",
];

type Counts = BTreeMap<&'static str, usize>;
type Names = BTreeSet<&'static str>;

/// The timestamp is unique, so it identifies a record at any offset.
#[derive(Clone, Debug, PartialEq)]
struct Record {
    timestamp: i64,
    key: String,
    value: Option<String>,
}

#[derive(Default)]
struct Topic {
    retention_ms: Option<i64>,
    /// The records of each partition. The index is the offset.
    logs: Vec<Vec<Record>>,
    /// The time at which each record was written, by its timestamp, which may be days earlier.
    written_ms: BTreeMap<i64, i64>,
    /// The committed offsets in partition 0.
    groups: BTreeMap<&'static str, usize>,
    /// The number of records that pruning was allowed to remove from each partition.
    expired: Vec<usize>,
    saved: Option<Saved>,
}

/// A topic at the last run that selected it.
struct Saved {
    ends: Vec<usize>,
    groups: BTreeMap<&'static str, usize>,
    run: usize,
    /// Whether the run exited with 0. A killed run may or may not have reached the end of this topic.
    has_finished: bool,
    exited_ms: i64,
}

struct Model {
    source: Side,
    destination: Side,
    random: TestRng,
    topics: BTreeMap<&'static str, Topic>,
    /// The topics with records in a damaged part of a file, while there is one.
    damaged: Option<Names>,
    last_timestamp: i64,
    runs: usize,
    restores: usize,
    counts: Counts,
    history: Vec<String>,
}

impl Drop for Model {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("{}", self.history.join("\n  "));
        }
    }
}

fn now_ms() -> i64 {
    TimestampMs::now().0
}

fn data(ran: &CommandResult) -> Value {
    serde_json::from_str::<Value>(&ran.out).unwrap_or_else(|_| panic!("{ran:?}"))["data"].take()
}

fn join(names: &Names) -> String {
    names.iter().copied().collect::<Vec<_>>().join(",")
}

/// Returns the value of each key that is not deleted.
fn table(records: &[Record]) -> BTreeMap<&str, &str> {
    let latest: BTreeMap<&str, Option<&str>> = records.iter().map(|r| (&*r.key, r.value.as_deref())).collect();
    latest.into_iter().filter_map(|(key, value)| Some((key, value?))).collect()
}

impl Model {
    fn below(&mut self, limit: usize) -> usize {
        self.random.next_u32() as usize % limit
    }

    fn pick(&mut self, names: &Names) -> &'static str {
        names.iter().nth(self.below(names.len())).unwrap()
    }

    fn count(&mut self, effect: &'static str) {
        *self.counts.entry(effect).or_default() += 1;
    }

    fn run(&mut self, line: &str) -> CommandResult {
        let side = if line.starts_with("backup restore") { &self.destination } else { &self.source };
        let ran = side.run(line, "");
        self.history.push(format!("{line}: exit code {}", ran.code));
        ran
    }

    fn names(&self) -> Names {
        self.topics.keys().copied().collect()
    }

    fn saved_names(&self) -> Names {
        self.topics.iter().filter(|(_, topic)| topic.saved.is_some()).map(|(name, _)| *name).collect()
    }

    fn saved(&self, name: &str) -> &Saved {
        self.topics[name].saved.as_ref().unwrap()
    }

    fn manifest(&self) -> Value {
        let json = fs::read(self.source.path("b/manifest.json")).unwrap_or_default();
        serde_json::from_slice::<Value>(&json).unwrap_or_default()["backup"].take()
    }

    /// Returns options that select all or some of the topics, and those topics.
    fn select(&mut self, mut names: Names) -> (String, Names) {
        let name = self.pick(&names);
        match self.below(3) {
            0 => (format!(" --topic {name}"), Names::from([name])),
            1 if names.len() > 1 => {
                names.remove(name);
                (format!(" --exclude {name}"), names)
            }
            _ => (String::new(), names),
        }
    }

    fn create_topic(&mut self) {
        let (name, partitions, retention_ms) = TOPICS[self.topics.len()];
        let configs = match retention_ms {
            Some(ms) => format!("retention.ms={ms}"),
            None => format!(
                "cleanup.policy=compact segment.ms=1 min.cleanable.dirty.ratio=0 \
                 delete.retention.ms={TOMBSTONE_RETENTION_MS}"
            ),
        };
        self.source.client().create(name, partitions as i32, &configs.split(' ').collect::<Vec<_>>());
        let (logs, expired) = (vec![Vec::new(); partitions], vec![0; partitions]);
        self.topics.insert(name, Topic { retention_ms, logs, expired, ..Topic::default() });
        self.history.push(format!("create {name}"));
        self.produce(name);
    }

    /// Writes one batch to each partition.
    fn produce(&mut self, name: &'static str) {
        let (client, is_compacted) = (self.source.client(), self.topics[name].retention_ms.is_none());
        for partition in 0..self.topics[name].logs.len() {
            let age_ms = if !is_compacted && self.below(2) == 0 { 2 * DAY_MS } else { 0 };
            let mut batch = BatchBuilder::new(BuilderOptions::default());
            for _ in 0..=self.below(6) {
                self.last_timestamp = now_ms().max(self.last_timestamp + 1);
                let (timestamp, key) = (self.last_timestamp - age_ms, format!("k{}", self.below(5)));
                let value = (!is_compacted || self.below(3) > 0).then(|| format!("v{timestamp}"));
                self.count(if value.is_some() { "produce" } else { "tombstone" });
                batch.append(&RecordToWrite {
                    timestamp: TimestampMs(timestamp),
                    key: Some(key.as_bytes()),
                    value: value.as_ref().map(String::as_bytes),
                    ..RecordToWrite::default()
                });
                let topic = self.topics.get_mut(name).unwrap();
                topic.logs[partition].push(Record { timestamp, key, value });
                topic.written_ms.insert(timestamp, self.last_timestamp);
            }
            let batch = batch.build().unwrap();
            // A new partition may not have its leader yet.
            assert!(wait_until(|| client.produce(name, partition as i32, batch.clone()).error_code == 0));
        }
        let ends: Vec<usize> = self.topics[name].logs.iter().map(Vec::len).collect();
        self.history.push(format!("produce to {name} up to {ends:?}"));
    }

    fn commit(&mut self) {
        let (name, group) = (self.pick(&self.names()), GROUPS[self.below(GROUPS.len())]);
        let offset = self.below(self.topics[name].logs[0].len() + 1);
        self.source.commit(group, name, offset as i64);
        self.topics.get_mut(name).unwrap().groups.insert(group, offset);
        self.history.push(format!("commit {offset} for {group} in {name}"));
    }

    fn record_run(&mut self, names: &Names, has_finished: bool) {
        self.runs += 1;
        for (_, topic) in self.topics.iter_mut().filter(|(name, _)| names.contains(*name)) {
            let (ends, groups) = (topic.logs.iter().map(Vec::len).collect(), topic.groups.clone());
            topic.saved = Some(Saved { ends, groups, run: self.runs, has_finished, exited_ms: now_ms() });
        }
    }

    fn back_up(&mut self) {
        let (options, names) = self.select(self.names());
        let ran = self.run(&format!("backup create b{options} --no-schemas"));
        assert_eq!(ran.code, 0, "{ran:?}");
        self.record_run(&names, true);
        self.check_list();
        self.count(match options.split(' ').nth(1) {
            Some("--topic") => "run with --topic",
            Some(_) => "run with --exclude",
            None => "whole run",
        });
    }

    /// Ends a run that stalls after its first partition: at its start, or after that partition is saved.
    fn kill(&mut self) {
        let (options, names) = self.select(self.names());
        names.iter().for_each(|name| self.produce(name));
        let (signal, waits_for_records) = ([Signal::KILL, Signal::INT][self.below(2)], self.below(4) == 0);
        let line = format!("backup create b{options} --no-schemas --byte-rate 1");
        let mut running = self.source.spawn(&line);
        let has_begun = wait_until(|| {
            let records = self.manifest()["runs"][self.runs]["records"].as_i64();
            records.is_some_and(|records| records > 0 || !waits_for_records)
        });
        assert!(has_begun, "{line}: {}", running.err());
        running.signal(signal);
        let code = wait_for_exit(&mut running.child).unwrap().code();
        self.history.push(format!("{line}, then {signal:?}: exit code {code:?}"));
        assert!(matches!(code, None | Some(0 | 4)), "{}", running.err());
        self.record_run(&names, code == Some(0));
        if code != Some(0) {
            self.count("killed run");
        }
        self.check_verdicts();
    }

    fn prune(&mut self) {
        let (options, names) = self.select(self.saved_names());
        let ran = self.run(&format!("backup prune b --keep 1ms --execute{options} -o json"));
        assert_eq!(ran.code, 0, "{ran:?}");
        self.check_stale_topics_are_named(&names, &ran);
        for (_, topic) in self.topics.iter_mut().filter(|(name, _)| names.contains(*name)) {
            let (Some(retention_ms), Some(saved)) = (topic.retention_ms, &topic.saved) else { continue };
            for (log, expired) in topic.logs.iter().zip(&mut topic.expired) {
                *expired = log.iter().take_while(|record| record.timestamp < saved.exited_ms - retention_ms).count();
            }
        }
        if data(&ran)["topics"].as_array().unwrap().iter().any(|topic| topic["records"] != 0) {
            self.count("pruned records");
        }
    }

    /// Returns the file, the position and the topic of each frame, by the format in the manual.
    fn frames(&self) -> Vec<(PathBuf, Range<usize>, &'static str)> {
        let mut frames = Vec::new();
        for (index, file) in self.manifest()["files"].as_array().unwrap().iter().enumerate() {
            let name = file["name"].as_str().map_or_else(|| format!("{index:08}.records"), str::to_owned);
            let path = self.source.path("b").join(name);
            let (bytes, mut at) = (fs::read(&path).unwrap(), 16);
            while at < file["bytes"].as_u64().unwrap() as usize {
                let end = at + 8 + u32::from_be_bytes(bytes[at..at + 4].try_into().unwrap()) as usize;
                let topic = &bytes[at + 11..][..usize::from(bytes[at + 10])];
                let topic = *self.topics.keys().find(|t| t.as_bytes() == topic).unwrap();
                // A topic that has started over no longer needs its earlier frames.
                frames.extend(file["renamed"][topic].is_null().then(|| (path.clone(), at..end, topic)));
                at = end;
            }
        }
        frames
    }

    /// Damages the records of a topic, checks what can be restored, and puts the file back.
    fn damage(&mut self) {
        let frames = self.frames();
        if frames.is_empty() {
            return;
        }
        let (path, frame, _) = &frames[self.below(frames.len())];
        // Half of the hits are in the length, the checksum or the topic name.
        let reach = if self.below(2) == 0 { 16 } else { frame.len() };
        let (at, intact) = (frame.start + self.below(reach), fs::read(path).unwrap());
        let (effect, lost) = match self.below(4) {
            0 | 1 => {
                let mut bytes = intact.clone();
                bytes[at] ^= 1 << self.below(8);
                fs::write(path, bytes).unwrap();
                ("damaged file", at..at + 1)
            }
            2 => {
                let end = if self.below(2) == 0 { frame.start } else { at };
                fs::write(path, &intact[..end]).unwrap();
                ("damaged file", end..intact.len())
            }
            _ => {
                fs::remove_file(path).unwrap();
                ("missing file", 0..intact.len())
            }
        };
        let hit =
            frames.iter().filter(|(file, frame, _)| file == path && frame.start < lost.end && lost.start < frame.end);
        let damaged: Names = hit.map(|(.., topic)| *topic).collect();
        self.history.push(format!("{effect} {:?}, bytes {lost:?}, of {damaged:?}", path.file_name().unwrap()));
        self.count(effect);
        self.damaged = Some(damaged.clone());

        let others = &self.saved_names() - &damaged;
        if !others.is_empty() {
            self.restore(&format!(" --exclude {}", join(&damaged)), &others, true);
        }
        let (options, names) = self.select(self.saved_names());
        self.restore(&options, &names, false);
        let ran = self.run("backup verify b");
        let named = ran.err.replace("prices-replaced", "");
        let is_named_rightly = |name: &&str| named.contains(name) == damaged.contains(name);
        assert!(ran.code == 1 && self.saved_names().iter().all(is_named_rightly), "wrong verdict on damage: {ran:?}");

        fs::write(path, intact).unwrap();
        self.damaged = None;
        self.history.push("put the file back".to_owned());
    }

    fn check_stale_topics_are_named(&mut self, names: &Names, ran: &CommandResult) {
        for name in names {
            if self.saved(name).run < self.runs {
                assert!(ran.err.contains(name), "the stale topic {name} is not named: {ran:?}");
                self.count("stale topic");
            }
        }
    }

    /// Checks the counts and the verdict of `list`. Returns its output, and the topics that it shows to lack records.
    fn check_list(&mut self) -> (CommandResult, Vec<String>) {
        let listed = self.run("backup list b -o json");
        let (summary, mut lacking) = (data(&listed), Vec::new());
        for row in summary["topics"].as_array().unwrap().iter().filter(|row| row["superseded"] != true) {
            let name = row["topic"].as_str().unwrap();
            let [records, pruned] = ["records", "pruned_records"].map(|field| row[field].as_u64().unwrap() as usize);
            let (topic, produced) = (&self.topics[name], self.saved(name).ends.iter().sum::<usize>());
            assert!(pruned <= topic.expired.iter().sum(), "pruning removed records that {name} kept: {row}");
            if topic.retention_ms.is_some() && records + pruned != produced {
                let is_complete = summary["complete"] == true || row["complete"] == true;
                assert!(!is_complete, "a complete backup has {} of {produced} records of {name}", records + pruned);
                lacking.push(name.to_owned());
            }
        }
        (listed, lacking)
    }

    /// Checks `list` and `verify`, and returns whether they call the backup complete.
    fn check_verdicts(&mut self) -> bool {
        let ((listed, lacking), verified) = (self.check_list(), self.run("backup verify b"));
        let (is_complete, names) = (data(&listed)["complete"] == true, self.saved_names());
        assert_eq!((listed.code, verified.code), if is_complete { (0, 0) } else { (4, 5) }, "{listed:?} {verified:?}");
        assert!(is_complete || names.iter().any(|name| !self.saved(name).has_finished), "{verified:?}");
        for ran in [listed, verified] {
            assert!(lacking.iter().all(|name| ran.err.contains(name)), "{lacking:?} are not all named: {ran:?}");
            self.check_stale_topics_are_named(&names, &ran);
        }
        self.count(if is_complete { "complete verdict" } else { "incomplete verdict" });
        is_complete
    }

    /// Restores topics under new names, and returns whether that succeeded.
    fn restore(&mut self, options: &str, names: &Names, allows_incomplete: bool) -> bool {
        self.restores += 1;
        let prefix = format!("r{}.", self.restores);
        let flag = if allows_incomplete { " --allow-incomplete" } else { "" };
        // Neither the cleaner nor retention may change the result while it is read.
        let keep = "--config cleanup.policy=delete --config retention.ms=-1";
        let ran = self.run(&format!("backup restore b{options}{flag} --rename *={prefix}* {keep} --execute"));
        let is_damaged = self.damaged.as_ref().is_some_and(|damaged| !damaged.is_disjoint(names));
        if ran.code != 0 {
            let may_be_unfinished = !allows_incomplete && names.iter().any(|name| !self.saved(name).has_finished);
            assert!(ran.code == 1 && (is_damaged || may_be_unfinished), "intact topics were refused: {ran:?}");
            assert!(!self.destination.done("topics list -o name").contains(&prefix), "a refused restore made a topic");
            return false;
        }
        assert!(!is_damaged, "a damaged topic was restored: {ran:?}");
        for name in names {
            let may_be_partial = allows_incomplete && !self.saved(name).has_finished && ran.err.contains(name);
            self.check_restored(name, &format!("{prefix}{name}"), may_be_partial, &ran);
        }
        self.check_stale_topics_are_named(names, &ran);
        if self.damaged.is_some() {
            self.count("restore beside damage");
        }
        true
    }

    /// Returns the records in each partition of a topic of the destination.
    fn read(&self, name: &str, partitions: usize) -> Vec<Vec<Record>> {
        let mut partitions = vec![Vec::new(); partitions];
        for line in self.destination.done(&format!("consume {name} --from-beginning --until end -f json -q")).lines() {
            let json: Value = serde_json::from_str(line).unwrap();
            let [key, value] = ["key", "value"].map(|field| json[field].as_str().map(str::to_owned));
            let record = Record { timestamp: json["timestamp"].as_i64().unwrap(), key: key.unwrap(), value };
            partitions[json["partition"].as_u64().unwrap() as usize].push(record);
        }
        partitions
    }

    fn check_restored(&mut self, name: &str, restored: &str, may_be_partial: bool, ran: &CommandResult) {
        let (topic, saved) = (&self.topics[name], self.saved(name));
        let partitions = self.read(restored, topic.logs.len());

        let mut groups = 0;
        for (partition, records) in partitions.iter().enumerate() {
            let log = &topic.logs[partition][..saved.ends[partition]];
            let offset = |record| log.iter().position(|each| each == record).expect("a record that was produced");
            let offsets: Vec<usize> = records.iter().map(offset).collect();
            let found = format!("{name}-{partition} was restored with {offsets:?} of {} records: {ran:?}", log.len());
            assert!(offsets.is_sorted_by(|a, b| a < b), "{found}");
            if topic.retention_ms.is_some() {
                let start = offsets.first().copied().unwrap_or(topic.expired[partition].min(log.len()));
                assert!(offsets.iter().copied().eq(start..start + offsets.len()), "{found}");
                assert!(start <= topic.expired[partition], "{found}");
                assert!(may_be_partial || start + offsets.len() == log.len(), "{found}");
            } else if !may_be_partial {
                assert_eq!(table(records), table(log), "{found}");
            }
            for (group, committed) in saved.groups.iter().filter(|_| partition == 0) {
                let consumed = offsets.iter().filter(|offset| *offset < committed).count() as i64;
                assert_eq!(self.destination.offset(group, restored), Some(consumed), "group {group}: {found}");
                groups += 1;
            }
        }
        (0..groups).for_each(|_| self.count("restored group"));
    }

    fn step(&mut self) {
        match self.below(16) {
            0 if self.topics.len() < TOPICS.len() => {
                self.create_topic();
                self.count("new topic");
            }
            0..=2 => {
                let name = self.pick(&self.names());
                self.produce(name);
            }
            3 | 4 => self.commit(),
            5 | 6 => self.kill(),
            7..=10 => self.back_up(),
            _ if self.runs == 0 => self.back_up(),
            11 => self.prune(),
            12 | 13 => self.damage(),
            14 => drop(self.check_verdicts()),
            _ => {
                let ((options, names), allows_incomplete) = (self.select(self.saved_names()), self.below(3) == 0);
                self.restore(&options, &names, allows_incomplete);
            }
        }
    }
}

/// Gives each step its own random numbers, so that the instant of a kill does not change the later steps.
fn random(seed: u64, step: u64) -> TestRng {
    TestRng::from_seed(RngAlgorithm::ChaCha, &[seed.to_le_bytes(), step.to_le_bytes()].concat().repeat(2))
}

fn play(seed: u64) -> Counts {
    // In the source, only `backup prune` may remove expired records.
    let (source, destination) = sides([&["log.initial.task.delay.ms=3600000"], &old_records::EAGER_RETENTION]);
    let mut model = Model {
        source,
        destination,
        random: random(seed, 0),
        topics: BTreeMap::new(),
        damaged: None,
        last_timestamp: 0,
        runs: 0,
        restores: 0,
        counts: Counts::new(),
        history: vec![format!("history of BACKUP_SEEDS={seed}:")],
    };
    (1..TOPICS.len()).for_each(|_| model.create_topic());
    model.create_canary();

    for step in 1..=STEPS {
        model.random = random(seed, step);
        model.step();
        model.random = random(seed, STEPS + step);
        model.write_old_records();
    }

    if model.runs == 0 {
        model.back_up();
    }
    let (is_complete, names) = (model.check_verdicts(), model.saved_names());
    if !model.restore("", &names, false) {
        assert!(!is_complete, "a complete backup was refused");
        model.restore("", &names, true);
    }
    std::mem::take(&mut model.counts)
}

fn play_all(seeds: Range<u64>) {
    let mut counts = Counts::new();
    let mut failed = Vec::new();
    for together in seeds.clone().collect::<Vec<_>>().chunks(3) {
        let threads: Vec<_> = together.iter().map(|&seed| (seed, std::thread::spawn(move || play(seed)))).collect();
        for (seed, thread) in threads {
            match thread.join() {
                Ok(played) => played.into_iter().for_each(|(effect, n)| *counts.entry(effect).or_default() += n),
                Err(_) => failed.push(seed),
            }
        }
    }

    eprintln!("seeds {seeds:?}: {counts:?}");
    assert!(failed.is_empty(), "the histories of these seeds failed: {failed:?}");
    // One history, which is repeated to debug it, need not have everything.
    if seeds.count() > 1 {
        let unused: Vec<_> = EFFECTS.iter().filter(|effect| !counts.contains_key(*effect)).collect();
        assert!(unused.is_empty(), "these never took effect: {unused:?}");
    }
}

#[test]
fn every_verdict_on_a_backup_is_true() {
    play_all(1..4);
}

#[test]
#[ignore = "slow: make test-full"]
fn every_verdict_on_a_backup_is_true_for_many_seeds() {
    let seeds = std::env::var("BACKUP_SEEDS").unwrap_or_else(|_| "100..160".to_owned());
    let number = |text: &str| text.parse::<u64>().expect("BACKUP_SEEDS is N or FROM..TO");
    play_all(match seeds.split_once("..") {
        Some((from, to)) => number(from)..number(to),
        None => number(&seeds)..number(&seeds) + 1,
    });
}
