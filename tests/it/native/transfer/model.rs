//! Mixes faults at random. Each run must end with the committed records in order, or name a fault that has happened.

use std::time::Duration;

use proptest::prelude::Rng as _;
use proptest::test_runner::{RngAlgorithm, TestRng};

use super::{Codec, Side, Transaction, sides};
use crate::support::harness::wait_for_output;

const MAX_PARTITIONS: usize = 3;
/// The gaps that need not stop a run, and are then reported only once.
const PASSING_GAPS: [&str; 3] = ["the cluster deleted", "an election removed", "no saved progress"];
const SMALL_LIMIT: &str = "max.message.bytes=20000";

#[derive(Clone, Copy, Debug, PartialEq)]
enum Tool {
    Copy(&'static str),
    Backup,
}

struct Model {
    source: Side,
    destination: Side,
    tool: Tool,
    random: TestRng,
    /// The committed values of each partition, including those that retention has deleted.
    logs: Vec<Vec<String>>,
    /// The number of values that retention has deleted from each.
    deleted: Vec<usize>,
    /// The number of them that the transfer may lack, because it started after they were deleted.
    excused: Vec<usize>,
    /// The messages that the faults since the last clean run allow.
    faults: Vec<&'static str>,
    next_value: usize,
    /// The number of the backup directory.
    backup: usize,
    story: Vec<String>,
}

impl Model {
    fn below(&mut self, limit: usize) -> usize {
        self.random.next_u32() as usize % limit
    }

    fn values(&mut self, padding: usize) -> Vec<String> {
        let count = 1 + self.below(if padding > 1_000 { 1 } else { 300 });
        self.next_value += count;
        (self.next_value - count..self.next_value).map(|n| format!("{n}{}", "x".repeat(padding))).collect()
    }

    fn produce(&mut self, partition: usize, codec: Codec, padding: usize) {
        let values = self.values(padding);
        self.source.client().produce_all(
            "t",
            partition as i32,
            codec,
            values.iter().map(|value| value.clone().into_bytes()),
        );
        self.logs[partition].extend(values);
    }

    fn produce_any(&mut self) {
        let (partition, codec, padding) = (self.below(self.logs.len()), Codec::ALL[self.below(5)], self.below(60));
        self.produce(partition, codec, padding);
    }

    fn lines(&self) -> Vec<String> {
        match self.tool {
            Tool::Copy(store) => vec![format!("copy t t @TO --create-topics --translate-offsets {store}")],
            Tool::Backup => {
                vec![
                    format!("backup create b{}", self.backup),
                    format!("backup restore b{} --topic t --execute", self.backup),
                ]
            }
        }
    }

    fn side(&self, line: &str) -> &Side {
        if line.starts_with("backup restore") { &self.destination } else { &self.source }
    }

    fn step(&mut self) {
        let action = self.below(12);
        self.story.push(format!("action {action}"));
        match action {
            0 | 1 => self.produce_any(),
            2..=4 => self.kill(),
            5 => {
                let (values, commits) = (self.values(0), self.below(2) == 0);
                let transaction = Transaction::open(&self.source, "t", &values);
                let before = self.logs[0].len();
                self.produce(0, Codec::None, 0);
                if self.below(3) == 0 {
                    let ran = self.source.run(&format!("{} --timeout 2s", self.lines()[0]), "");
                    let is_named = ran.err.contains("holds back") && ran.code == 4;
                    assert!(
                        is_named || self.faults.iter().any(|fault| ran.err.contains(fault)),
                        "{}{:#?}",
                        ran.err,
                        self.story
                    );
                    if PASSING_GAPS.iter().any(|gap| ran.err.contains(gap)) {
                        self.start_over();
                    }
                }
                transaction.end(commits);
                self.logs[0].splice(before..before, values.into_iter().filter(|_| commits));
            }
            6 if self.destination.run(&format!("configs set --topic t {SMALL_LIMIT}"), "").code == 0 => {
                self.produce_any();
                self.produce(0, Codec::None, 50_000);
                self.produce(0, Codec::None, 0);
                self.faults.push("max.message.bytes");
            }
            7 if self.logs.len() < MAX_PARTITIONS => {
                self.logs.push(Vec::new());
                self.deleted.push(0);
                self.excused.push(usize::MAX);
                self.source.done(&format!("topics alter t --partitions {} --execute", self.logs.len()));
                self.faults.push("but its backup has");
            }
            8 => {
                self.source.done("topics trim t --all --yes");
                self.deleted = self.logs.iter().map(Vec::len).collect();
                self.faults.push("the cluster deleted");
            }
            9 => {
                // A log has no files before its first record.
                self.produce(0, Codec::None, 0);
                let (snapshot, length) = (self.source.snapshot("t"), self.logs[0].len());
                self.produce(0, Codec::Lz4, 9);
                if self.below(2) == 0 {
                    self.check()
                } else {
                    self.kill()
                }
                self.source.lose_later_records("t", &snapshot);
                self.logs[0].truncate(length);
                (0..self.below(3)).for_each(|_| self.produce(0, Codec::None, 0));
                self.faults.extend(["was truncated", "an election removed"]);
                self.restore_anew();
            }
            10 if self.below(2) == 0 => {
                self.source.recreate("t", self.logs.len());
                self.logs.iter_mut().for_each(Vec::clear);
                self.deleted.fill(0);
                (0..self.below(3)).for_each(|_| self.produce_any());
                self.faults.extend(["deleted and recreated", "no saved progress"]);
                self.restore_anew();
            }
            10 if self.destination.run("topics delete t --yes", "").code == 0 => {
                self.destination.client().create("t", self.logs.len() as i32, &[]);
                self.excused.fill(usize::MAX);
            }
            11 => {
                self.produce(0, Codec::None, 0);
                self.check();
                let snapshot = self.destination.snapshot("t");
                self.produce(0, Codec::Gzip, 9);
                self.check();
                self.destination.lose_later_records("t", &snapshot);
                self.faults.push("was truncated");
                // A destination without any record counts as a new one.
                self.excused.fill(usize::MAX);
            }
            _ => {}
        }
    }

    /// Kills a slow run. A backup is finished first half of the time, so that its restore is the one.
    fn kill(&mut self) {
        self.produce_any();
        let mut lines = self.lines();
        if lines.len() > 1 && self.below(2) == 0 && self.faults.is_empty() {
            self.source.done(&lines.remove(0));
        }
        let rate = if self.below(3) == 0 { "" } else { " --byte-rate 60KB" };
        let mut running = self.side(&lines[0]).spawn(&format!("{}{rate}", lines[0]));
        std::thread::sleep(Duration::from_millis(20 + self.below(200) as u64));
        let _ = running.child.kill();
        running.child.wait().unwrap();
        let err = wait_for_output(&running.err);
        if PASSING_GAPS.iter().any(|gap| err.contains(gap)) {
            self.start_over();
        }
    }

    /// A backup follows a new log in the same directory, so only the earlier restore has to go.
    fn restore_anew(&mut self) {
        if self.tool == Tool::Backup {
            self.destination.run("topics delete t --yes", "");
            self.excused.fill(usize::MAX);
        }
    }

    /// Follows the hints of a refusal: a new destination topic, and a new backup directory.
    fn start_over(&mut self) {
        self.story.push("start over".into());
        self.destination.run("topics delete t --yes", "");
        self.backup += 1;
        self.excused.fill(usize::MAX);
    }

    fn check(&mut self) {
        for attempt in 0.. {
            let failed = self.lines().iter().map(|line| self.side(line).run(line, "")).find(|ran| ran.code != 0);
            let Some(failed) = failed else { break };
            self.story.push(failed.err.clone());
            let error = failed.err.split_once("error: ").map_or(&*failed.err, |(_, error)| error);
            let is_backup_gap = error.contains("between runs") && self.faults.contains(&"the cluster deleted");
            assert!(
                attempt < 3 && (is_backup_gap || self.faults.iter().any(|fault| error.contains(fault))),
                "{:#?}",
                self.story
            );
            if error.contains("max.message.bytes") {
                self.destination.done("configs set --topic t max.message.bytes=2000000");
            } else {
                self.start_over();
            }
        }
        for (partition, log) in self.logs.iter().enumerate() {
            let copied = self.destination.values("t", partition);
            let lacking = log.len().saturating_sub(copied.len());
            let is_right = log[lacking..] == copied && lacking <= self.deleted[partition].min(self.excused[partition]);
            assert!(is_right, "partition {partition} has {} of {} records: {:#?}", copied.len(), log.len(), self.story);
            self.excused[partition] = lacking;
        }
        // A limit stays until a record has hit it.
        self.faults.retain(|fault| *fault == "max.message.bytes");
        self.story.push("equal".into());
    }
}

fn run(tool: Tool, seed: u8, steps: usize) {
    let (source, destination) = sides([&[], &[]]);
    source.done("topics create t -p 1");
    let mut model = Model {
        source,
        destination,
        tool,
        random: TestRng::from_seed(RngAlgorithm::ChaCha, &[seed; 32]),
        logs: vec![Vec::new()],
        deleted: vec![0],
        excused: vec![usize::MAX],
        faults: Vec::new(),
        next_value: 0,
        backup: 0,
        story: vec![format!("{tool:?}, seed {seed}")],
    };
    for _ in 0..steps {
        model.step();
        if model.below(3) == 0 {
            model.check();
        }
    }
    model.check();
}

const TOOLS: [Tool; 3] = [Tool::Copy("--state s"), Tool::Copy("--group g"), Tool::Backup];

#[test]
fn a_copy_or_a_restore_is_equal_or_names_its_gap() {
    (1..).zip(TOOLS).for_each(|(seed, tool)| run(tool, seed, 15));
}

#[test]
#[ignore = "slow: make test-full"]
fn a_copy_is_equal_or_names_its_gap_for_many_seeds() {
    (10..18).for_each(|seed| run(TOOLS[usize::from(seed % 2)], seed, 60));
}

#[test]
#[ignore = "slow: make test-full"]
fn a_restore_is_equal_or_names_its_gap_for_many_seeds() {
    (20..26).for_each(|seed| run(Tool::Backup, seed, 60));
}
