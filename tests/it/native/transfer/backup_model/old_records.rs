//! The steps that write old records to a cluster whose retention runs.
//!
//! If such a command exits with 0, then after retention has run, the destination has every record that the user asked
//! for, except as many as the output counted.

use logbus_model::TimestampMs;

use super::super::retention::suggested_commands;
use super::{DAY_MS, Model, Names, Record, data, now_ms};
use crate::support::harness::{CommandResult, wait_until};
use crate::support::test_client::batch_of;

/// The configs of a broker that gives old records their own segments, and deletes them at once.
pub(super) const EAGER_RETENTION: [&str; 3] =
    ["log.initial.task.delay.ms=0", "log.retention.check.interval.ms=50", "log.roll.ms=3600000"];
/// A topic whose deleted records show that retention has run.
const CANARY: &str = "canary";

/// Records are written with an age of zero or two days, so the speed of the test does not change this verdict.
fn is_old(record: &Record) -> bool {
    record.timestamp < now_ms() - DAY_MS
}

/// Returns the number of expired records in the JSON output of a command, or in the summary of `produce`.
fn counted(ran: &CommandResult) -> usize {
    if ran.out.is_empty() {
        let before = ran.err.split_once(" older than the topic's retention").map(|(before, _)| before);
        return before.map_or(0, |text| text.rsplit(' ').next().unwrap().parse().unwrap());
    }

    let data = data(ran);
    let of_topic = if data["topics"].is_array() { &data["topics"][0] } else { &data };
    of_topic["expired"].as_u64().unwrap_or(0) as usize
}

impl Model {
    pub(super) fn create_canary(&self) {
        self.destination.client().create(CANARY, 1, &["retention.ms=1000"]);
    }

    /// Takes one of these steps, or none, with a topic that keeps its records for a day.
    pub(super) fn write_old_records(&mut self) {
        let daily = self.topics.iter().filter(|(_, topic)| topic.retention_ms == Some(DAY_MS));
        let name = self.pick(&daily.map(|(name, _)| *name).collect::<Names>());
        let is_saved = self.topics[name].saved.as_ref().is_some_and(|saved| saved.has_finished);
        let target = format!("target-{}", self.history.len());

        match self.below(16) {
            0..=9 if is_saved => self.restore_to_a_time(name, &target),
            10 => self.copy(name, &target),
            11 => self.redrive(name, &target),
            12 => self.replay(name, &target),
            _ => {}
        }
    }

    fn create_target(&mut self, name: &str, target: &str) {
        let retention = format!("retention.ms={DAY_MS}");
        self.destination.client().create(target, self.topics[name].logs.len() as i32, &[&retention]);
        self.history.push(format!("create {target} in the destination"));
    }

    fn restore_to_a_time(&mut self, name: &'static str, target: &str) {
        if self.below(3) == 0 {
            self.create_target(name, target);
        }
        // Producers do not stop when a backup ends.
        if self.below(2) == 0 {
            self.produce(name);
        }

        let times = Vec::from_iter(self.topics[name].written_ms.values().copied());
        let until_ms = match self.below(4) {
            0 => None,
            1 => Some(now_ms()),
            2 => Some(now_ms() - DAY_MS),
            _ => Some(times[self.below(times.len())]),
        };
        let asked = self.records_at(name, until_ms);

        // Releases up to 0.7.0 know the option only under this name.
        let until = until_ms.map(|ms| format!(" --until @{ms}")).unwrap_or_default();
        let mut ran = self.run(&format!("backup restore b -t {name} --rename {name}={target}{until} -y -o json"));
        if ran.code == 1 {
            let saved = self.records_at(name, None);
            let is_in_backup = |record: &&Record| saved.contains(record);
            assert!(asked.iter().filter(is_in_backup).all(is_old), "a recovery was blocked: {ran:?}");
            ran = self.follow_restore_hint(&ran);
            self.count("refused restore");
        }

        let started_ms = self.manifest()["runs"][self.saved(name).run - 1]["started_ms"].as_i64();
        if ran.code != 0 {
            let is_beyond = until_ms > started_ms;
            let may_be_pruned = self.topics[name].expired.iter().any(|records| *records > 0);
            let logs = self.topics[name].logs.iter().zip(&self.saved(name).ends);
            let mut saved = logs.flat_map(|(log, end)| &log[..*end]);
            let is_reordered = until_ms.is_some() && saved.any(|record| is_old(record) && !asked.contains(record));
            assert!(ran.code == 4 && (is_beyond || may_be_pruned || is_reordered), "a whole restore failed: {ran:?}");
            if is_beyond {
                self.count("restore beyond the backup");
            }
            return;
        }

        let saved = self.records_at(name, None);
        let unsaved = asked.iter().filter(|record| !saved.contains(record)).count();
        assert_eq!(unsaved, 0, "a restore succeeded without the records that were written after the backup: {ran:?}");
        self.check_kept(name, target, &asked, &ran);
        if until_ms.is_some() {
            self.count("restore to a covered time");
        }
    }

    /// Runs the commands that a refused restore has suggested. The last one is the restore.
    fn follow_restore_hint(&mut self, refused: &CommandResult) -> CommandResult {
        let mut commands = suggested_commands(refused);
        let restore = commands.pop().unwrap_or_else(|| panic!("no command is suggested: {refused:?}"));
        for command in commands {
            self.destination.done(&command);
        }
        self.run(&format!("{restore} -o json"))
    }

    /// Returns the records that a topic had at a time, or else at its last backup, unless they may have been pruned.
    fn records_at(&self, name: &str, until_ms: Option<i64>) -> Vec<Record> {
        let topic = &self.topics[name];
        let is_earlier = |ms: i64| until_ms.is_some_and(|until_ms| ms < until_ms);

        let mut records = Vec::new();
        for (partition, log) in topic.logs.iter().enumerate() {
            let written = log.iter().take_while(|record| is_earlier(topic.written_ms[&record.timestamp])).count();
            let known = &log[..written.max(self.saved(name).ends[partition])];
            let wanted = known.iter().take_while(|record| until_ms.is_none() || is_earlier(record.timestamp));
            records.extend(wanted.skip(topic.expired[partition]).cloned());
        }
        records
    }

    fn copy(&mut self, name: &str, target: &str) {
        if self.below(2) == 0 {
            self.create_target(name, target);
        }

        let ran = self.run(&format!("copy {name} {target} @TO --create-topics -o json"));
        self.check_kept(name, target, &self.topics[name].logs.concat(), &ran);
        self.count("copy");
    }

    fn redrive(&mut self, name: &str, target: &str) {
        self.create_target(name, target);
        let asked = self.topics[name].logs.concat();

        let line = format!("redrive {name} {target} @TO --state {target}.json -o json");
        let mut ran = self.run(&line);
        if ran.code == 1 {
            assert!(asked.iter().any(is_old), "a safe redrive was refused: {ran:?}");
            for command in suggested_commands(&ran) {
                self.source.done(&command);
            }
            ran = self.run(&line);
            self.count("refused redrive");
        }

        assert_eq!(counted(&ran), 0, "a redrive sent expired records: {ran:?}");
        self.check_kept(name, target, &asked, &ran);
    }

    fn replay(&mut self, name: &str, target: &str) {
        self.create_target(name, target);
        let dump = self.source.done(&format!("consume {name} --from-beginning --until end -f json -q"));

        let line = format!("produce {target} --input-format json");
        let mut ran = self.destination.run(&line, &dump);
        if ran.code == 1 && self.topics[name].logs.iter().flatten().any(is_old) {
            ran = self.destination.run(&format!("{line} --allow-partial"), &dump);
        } else {
            assert_eq!(counted(&ran), 0, "a replay sent expired records: {ran:?}");
        }
        self.history.push(format!("replay {name} to {target}: exit code {}", ran.code));
        self.check_kept(name, target, &self.topics[name].logs.concat(), &ran);
        self.count("replay");
    }

    /// Checks that `target` keeps the records of `name` that were asked for, except those that the command counted.
    fn check_kept(&mut self, name: &str, target: &str, asked: &[Record], ran: &CommandResult) {
        assert_eq!(ran.code, 0, "{ran:?}");
        self.wait_for_retention();

        let kept = self.read(target, self.topics[name].logs.len()).concat();
        let lost = Vec::from_iter(asked.iter().filter(|record| !kept.contains(record)));
        let old = self.topics[name].logs.iter().flatten().filter(|record| is_old(record)).count();
        assert!(lost.iter().all(|record| is_old(record)), "{target} lacks records that have not expired: {ran:?}");
        assert!(lost.len() <= counted(ran), "retention deleted {} of {} uncounted: {ran:?}", lost.len(), asked.len());
        assert!(counted(ran) <= old, "only {old} records are old: {ran:?}");

        if !lost.is_empty() {
            self.count("expired records");
        }
    }

    /// Waits for three retention checks, of which the second has begun and ended during this call.
    fn wait_for_retention(&self) {
        let client = self.destination.client();
        for _ in 0..3 {
            let mut end = 0;
            assert!(wait_until(|| {
                let produced = client.produce(CANARY, 0, batch_of(b"old", TimestampMs(now_ms() - DAY_MS)));
                end = produced.base_offset + 1;
                produced.error_code == 0
            }));

            let is_deleted = || client.fetch(CANARY, 0, end).log_start_offset == end;
            assert!(wait_until(is_deleted), "retention does not run");
        }
    }
}
