//! Plants damage in logs that logbus and Apache Kafka wrote, and checks what `logbus dump-log` makes of it.
//!
//! The oracles are the undamaged files, and what a `read_committed` consumer gets from the broker's log.
//! `DAMAGED_LOGS=10000` sets the number of directories, and `DAMAGED_LOGS_SEED=N` repeats one.

mod cases;
mod consumer;
mod damage;
mod exports;
mod runbook;
mod sources;
mod truth;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::process::Command;

use serde_json::Value;

use self::consumer::View;
use self::damage::Damaged;
use self::sources::{Source, copy_tree};
use self::truth::Truth;
use crate::support::harness::{CommandResult, command_result, logbus_bin};
use crate::support::mutation::SeededRng;

/// Runs `dump-log` with 64 MiB of data and 20 seconds of CPU time.
fn dump_log(dir: &Path, options: &str) -> CommandResult {
    let mut command = Command::new("sh");
    command.args(["-c", "ulimit -d 65536 && ulimit -t 20 && exec \"$@\"", "sh"]).arg(logbus_bin());
    command.arg("dump-log").arg(dir).args(options.split_whitespace()).env("XDG_CONFIG_HOME", "/dev/null/config");
    let result = command_result(command.output().unwrap());
    assert!(matches!(result.code, 0 | 1 | 4 | 5) && !result.err.contains("panicked"), "{options}: {result:?}");
    assert_eq!(result.code != 0, result.err.contains("error: "), "{options}: {result:?}");
    result
}

/// The result of `dump-log DIR`.
struct Verdict {
    is_damaged: bool,
    not_examined: BTreeSet<String>,
    text: String,
}

fn check(dir: &Path) -> Verdict {
    let result = dump_log(dir, "-o json");
    assert_ne!(result.code, 1, "{result:?}");
    let document: Value = serde_json::from_str(&result.out).unwrap();
    let names = document["data"][0]["not_examined"].as_array().into_iter().flatten();
    let not_examined = names.map(|name| name.as_str().unwrap().to_owned()).collect();
    Verdict { is_damaged: result.code == 4, not_examined, text: result.err }
}

/// One directory, before and after its damage.
struct Case<'a> {
    source: &'a Source,
    truth: &'a Truth,
    damaged: &'a Damaged,
    dir: &'a Path,
    verdict: Verdict,
    undamaged: View,
}

impl Case<'_> {
    /// Returns whether no file can show that this batch is missing or has moved, and the check has said so.
    fn is_declared(&self, batch: usize) -> bool {
        let declares = |what: &str| self.verdict.not_examined.contains(what);
        let is_gone = |intact: &bool| !intact;
        let (before, after) = self.damaged.is_intact.split_at(batch);
        self.truth.batches[batch].last < self.source.log_start
            || (declares("gaps") && self.source.is_compacted)
            || (declares("start") && before.iter().all(is_gone))
            || (declares("end") && after.iter().all(is_gone))
    }

    fn view(&self) -> View {
        View::of(self.source, self.dir, self.truth).without_exposed(&self.undamaged, self.truth)
    }

    fn has_declared_loss(&self) -> bool {
        (0..self.truth.batches.len()).any(|i| !self.damaged.is_intact[i] && self.is_declared(i))
    }

    /// Damage that is not reported must be harmless, or beyond what the files can show.
    fn check_verdict(&self, before: &View, after: &View) {
        if self.verdict.is_damaged {
            return;
        }
        for (i, batch) in self.truth.batches.iter().enumerate().filter(|(i, _)| !self.damaged.is_intact[*i]) {
            let hides_epoch = self.damaged.has_only_other_epoch[i] && !self.source.shows_epoch_of(batch, &self.verdict);
            assert!(hides_epoch || self.is_declared(i), "no report of the batch at offset {}", batch.last);
        }
        assert!(before == after || self.has_declared_loss(), "not reported, and not harmless: {}", before.diff(after));
    }

    fn check_repair(&self, before: &View, damaged: &View, count: &mut dyn FnMut(&str)) {
        let files_before = damage::files(self.dir);
        let result = dump_log(self.dir, "--rebuild-indexes");
        let kept: Vec<_> = std::fs::read_dir(self.dir)
            .unwrap()
            .map(|file| file.unwrap().path())
            .filter(|path| path.is_dir())
            .collect();
        let files = damage::files(self.dir);
        for (name, old) in files_before.iter().filter(|(name, old)| files.get(*name) != Some(old)) {
            assert!(name.ends_with("index"), "the repair changed {name}");
            assert!(kept.iter().any(|dir| damage::files(dir).get(name) == Some(old)), "{name} was not set aside");
        }
        let only_indexes = self.damaged.changed.iter().all(|name| name.ends_with("index"));
        // An index of another segment can be the same as that of a segment that lost its end.
        let suggests_loss =
            self.verdict.text.contains("index refers to") || self.verdict.text.contains("indexes refer to");
        let suggests_loss = suggests_loss
            || self.verdict.text.contains("an index includes")
            || self.verdict.text.contains("index shows");
        assert!(result.code == 0 || !only_indexes || suggests_loss, "no repair: {result:?}");
        if files == files_before {
            count(if result.code == 0 { "repair: not needed" } else { "repair: refused" });
            assert!(result.code != 0 || !self.verdict.is_damaged, "{result:?}");
            return;
        }
        count("repair: rebuilt");
        let after = self.view();
        let new: Vec<_> = after.records().filter(|record| !before.has(record) && !damaged.has(record)).collect();
        assert!(new.is_empty(), "the repair exposed {new:?}: {result:?}");
        let hidden: Vec<_> = damaged.records().filter(|record| before.has(record) && !after.has(record)).collect();
        assert!(hidden.is_empty(), "the repair hid {hidden:?}: {result:?}");
        if result.code == 0 {
            let verdict = check(self.dir);
            assert!(!verdict.is_damaged, "still damaged after {result:?}: {}", verdict.text);
            assert!(*before == after || self.has_declared_loss(), "not repaired: {}", before.diff(&after));
        }
    }

    fn check_comparison(&self, healthy: &Path) {
        let result = dump_log(self.dir, &format!("--compare {} -o json", healthy.display()));
        if result.err.contains("another topic ID") {
            return assert!(self.damaged.changed.contains("partition.metadata"));
        }
        let rows: Value = serde_json::from_str(&result.out).unwrap();
        let states = [0, 1].map(|row| rows["data"][row]["state"].as_str().unwrap());
        let lacks = |i: usize| !self.damaged.is_intact[i] && !self.damaged.has_only_other_epoch[i];
        let last = self.truth.batches.len() - 1;
        if self.damaged.is_intact.iter().all(|intact| *intact) {
            assert!(matches!(states, ["longest", "same"] | ["same" | "damaged", "longest"]), "{result:?}");
        } else if (0..=last).any(|i| {
            lacks(i) && !self.truth.batches[i].records.is_empty() && self.truth.batches[i].last >= self.source.log_start
        }) {
            let is_like_compaction = states[0] == "sparser" && self.has_all_latest_records();
            let is_excused = is_like_compaction || self.verdict.not_examined.contains("start");
            assert!(states[0] != "longest" && (result.code != 0 || is_excused), "{result:?}");
        }
    }

    /// Returns whether the intact batches give each key the same latest value as all batches do.
    fn has_all_latest_records(&self) -> bool {
        let latest = |is_included: &dyn Fn(usize) -> bool| {
            let mut values = BTreeMap::new();
            for (i, batch) in self.truth.batches.iter().enumerate() {
                let is_committed = batch.transaction.is_none_or(|(_, outcome)| outcome == "committed");
                if is_included(i) && is_committed && !batch.is_control {
                    values.extend(batch.records.iter().map(|(offset, (key, value, _))| (key, (*offset, value))));
                }
            }
            values.retain(|_, (offset, value)| value.is_some() && *offset >= self.source.log_start);
            values
        };
        latest(&|_| true) == latest(&|i| self.damaged.is_intact[i] || self.damaged.has_only_other_epoch[i])
    }
}

/// Checks one seed, and returns what it exercised.
fn run(seed: u64, fixtures: &[Source]) -> Vec<String> {
    let mut rng = SeededRng(seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) | 1);
    let scratch = sources::scratch();
    let generated;
    let source = match rng.next_below(3) {
        0 => &fixtures[rng.next_below(fixtures.len())],
        _ => {
            generated = sources::generate(&mut rng, &scratch.path().join("healthy"));
            &generated
        }
    };
    let (truth, mut counted) = (Truth::read(&source.dir), source.traits.clone());
    let dir = source.copy_to(&scratch.path().join("damaged"));
    let damaged = damage::plant(&mut rng, &dir, &truth);
    let _failure = OnFailure(format!("seed {seed}: {:?} with {:?}", source.traits, damaged.steps));
    if let Some(keep) = std::env::var_os("DAMAGED_LOGS_KEEP") {
        copy_tree(scratch.path(), Path::new(&keep));
    }
    if !damage::files(&dir).keys().any(|name| name.ends_with(".log")) {
        assert_ne!(dump_log(&dir, "").code, 0);
        return vec!["no segment left".to_owned()];
    }
    let case = Case {
        source,
        truth: &truth,
        damaged: &damaged,
        dir: &dir,
        verdict: check(&dir),
        undamaged: View::of(source, &source.dir, &truth),
    };
    let _verdict = OnFailure(case.verdict.text.clone());
    assert!(!damaged.changed.is_empty() || !case.verdict.is_damaged, "a complaint about an undamaged log");
    let (before, after) = (case.undamaged.clone().without_exposed(&case.undamaged, &truth), case.view());
    case.check_verdict(&before, &after);
    exports::check_json(&case);
    counted.push(exports::check_another_format(&case, &mut rng).to_owned());
    if rng.next_below(3) == 0 {
        exports::check_some_segments(&case, &mut rng);
        counted.push("some segments".to_owned());
    }
    if rng.next_below(3) == 0 {
        case.check_comparison(&source.dir);
        counted.push("compared".to_owned());
    }
    case.check_repair(&before, &after, &mut |what| counted.push(what.to_owned()));
    counted.extend(damaged.kinds.iter().cloned());
    counted.push(match (case.verdict.is_damaged, damaged.changed.is_empty(), case.has_declared_loss()) {
        (true, ..) => "verdict: damaged".to_owned(),
        (false, true, _) => "verdict: undamaged".to_owned(),
        (false, false, false) => "verdict: harmless".to_owned(),
        (false, false, true) => "verdict: not examined".to_owned(),
    });
    counted
}

struct OnFailure(String);

impl Drop for OnFailure {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("{}", self.0);
        }
    }
}

#[test]
fn damage_is_reported_or_harmless_and_no_repair_exposes_a_record() {
    let number = |name: &str| std::env::var(name).ok().map(|text| text.parse::<u64>().unwrap());
    let only = number("DAMAGED_LOGS_SEED");
    let seeds = only.map_or(0..number("DAMAGED_LOGS").unwrap_or(120), |seed| seed..seed + 1);
    let (_unpacked, fixtures) = sources::fixtures();
    let lane = |lane: usize| {
        let results =
            seeds.clone().skip(lane).step_by(2).map(|seed| (seed, std::panic::catch_unwind(|| run(seed, &fixtures))));
        results.map(|(seed, result)| result.map_err(|_| seed)).collect::<Vec<_>>()
    };
    let results =
        std::thread::scope(|scope| [0, 1].map(|i| scope.spawn(move || lane(i))).map(|lane| lane.join().unwrap()));
    let (mut counts, mut failed) = (BTreeMap::<String, usize>::new(), Vec::new());
    for result in results.into_iter().flatten() {
        match result {
            Ok(counted) => counted.into_iter().for_each(|what| *counts.entry(what).or_default() += 1),
            Err(seed) => failed.push(seed),
        }
    }
    println!("{counts:#?}");
    assert!(failed.is_empty(), "failed seeds: {failed:?}");
    let expected = "Kafka, logbus, compacted, old formats, preallocated, flip .log, zero .log, cut .log, remove .log, \
        swap .log, flip .txnindex, repair: rebuilt, repair: refused, compared, verdict: undamaged, verdict: harmless";
    let missing: Vec<_> = expected.split(", ").filter(|what| !counts.contains_key(*what) && only.is_none()).collect();
    assert!(missing.is_empty(), "never exercised: {missing:?}");
}

#[test]
fn logs_that_apache_kafka_wrote_get_no_complaint() {
    let (_unpacked, fixtures) = sources::fixtures();
    for source in &fixtures {
        let verdict = check(&source.dir);
        assert!(!verdict.is_damaged, "{}: {}", source.dir.display(), verdict.text);
        let repair = dump_log(&source.dir, "--rebuild-indexes --dry-run");
        let has_indexes = !verdict.not_examined.contains("indexes");
        assert_eq!((repair.code, repair.err.contains("nothing to rebuild")), (0, has_indexes), "{repair:?}");
    }
}
