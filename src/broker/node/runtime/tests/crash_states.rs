//! Recovers from the directories that a kill or a power cut could leave.
//!
//! A history runs a replica's real code under strace ([`trace`]), and rebuilds the directory at random points of the trace
//! ([`disk`]). Each such crash state is recovered and compared with what the history's steps allow ([`oracle`]). The
//! history then continues from one of them, so crashes also hit recovery, and a power cut can follow a kill.
//!
//! `CRASH_STATES=100000` sets the number of states of each test, and `CRASH_SEED=7` the first seed.

mod disk;
mod node;
mod oracle;
mod rng;
mod trace;
mod workload;

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;

use self::disk::{Crash, Disk};
use self::node::{Mode, Node, Policy};
use self::oracle::Allowed;
use self::rng::Rng;
use self::workload::{Done, STEPS, Step, Workload};

const CRASHES_PER_HISTORY: usize = 4;
const STATES_PER_CRASH: usize = 20;
/// Seeds that found a rare fault, by the number of [`STEPS`] with which they repeat their histories. They run in the unsynced
/// mode, unless `CRASH_SEED` is set.
const RARE_SEEDS: [(usize, &[usize]); 2] =
    [(29, &[252, 267, 458, 510, 648, 694, 895, 1092, 1122, 1202]), (31, &[891, 893, 899, 998, 1198])];

/// How often each kind of step took effect, and each kind of crash was checked.
type Counts = BTreeMap<String, usize>;

struct History<'a> {
    rng: Rng,
    policy: Policy,
    mode: Mode,
    steps: &'static [Step],
    /// The directory that the traced node runs in, and the one for crash states.
    dirs: [&'a Path; 2],
    counts: &'a mut Counts,
    log: Vec<String>,
}

impl History<'_> {
    fn run(&mut self) -> Result<(), String> {
        let [live, _] = self.dirs;
        let mut disk = Disk::formatted();
        let mut workload = Workload::new(self.policy, self.mode, self.steps);
        for _ in 0..CRASHES_PER_HISTORY {
            disk.write_to(live);
            let first = disk.len();
            let mut steps = Vec::new();
            let calls = trace::record(|| no_panic(|| workload.run(live, &mut self.rng, self.counts, &mut steps)));
            let calls = calls.inspect_err(|_| self.log.push(story(&steps)))?;
            let ends = disk.append(live, &calls);
            disk.check_equals(live)?;

            // The step in which the crash happens comes first, so that short steps are hit as often as long ones.
            let pick = |rng: &mut Rng| {
                let step = if rng.one_in(4) { 0 } else { rng.below(ends.len()) };
                let from = step.checked_sub(1).map_or(first, |before| ends[before]);
                let crash = if rng.one_in(4) { Crash::Kill } else { Crash::PowerCut };
                (step, from + rng.below(ends[step] - from + 1), crash)
            };
            let mut last = None;
            for _ in 0..STATES_PER_CRASH {
                let (step, at, crash) = pick(&mut self.rng);
                let allowed = if at == ends[step] { &steps[step].after } else { &steps[step].during };
                let state = disk.after(crash, at, &mut self.rng);
                let allowed = allowed.after(crash);
                let story = format!("{}; {crash:?} after {}", story(&steps[..=step]), disk.describe(at));
                if let Err(failure) = self.check(&state, &allowed, crash, step) {
                    self.log.push(story);
                    return Err(format!("{failure}\n{state}"));
                }
                last = Some((state, allowed, story));
            }
            let (state, allowed, story) = last.unwrap();
            self.log.push(story);
            disk = state;
            workload.crashed(allowed);
        }
        Ok(())
    }

    fn check(&mut self, state: &Disk, allowed: &Allowed, crash: Crash, step: usize) -> Result<(), String> {
        let [_, scratch] = self.dirs;
        let kind = match (crash, step) {
            (Crash::Kill, 0) => "state: kill in recovery",
            (Crash::Kill, _) => "state: kill",
            (Crash::PowerCut, 0) => "state: power cut in recovery",
            (Crash::PowerCut, _) => "state: power cut",
        };
        *self.counts.entry(kind.to_owned()).or_default() += 1;
        state.write_to(scratch);
        no_panic(|| oracle::check(&Node::start(scratch, self.policy, self.mode, allowed.epoch + 1)?, allowed))
    }
}

fn story(steps: &[Done]) -> String {
    steps.iter().filter_map(|step| step.name.as_deref()).collect::<Vec<_>>().join(", ")
}

fn no_panic(work: impl FnOnce() -> Result<(), String>) -> Result<(), String> {
    catch_unwind(AssertUnwindSafe(work)).unwrap_or_else(|_| Err("a panic".to_owned()))
}

fn setting(name: &str, default: usize) -> usize {
    std::env::var(name).map_or(default, |text| text.parse().unwrap_or_else(|_| panic!("{name} must be a number")))
}

#[test]
fn by_default_no_crash_loses_an_acknowledged_record() {
    check_histories(Mode::Synced, &[]);
}

#[test]
fn an_unsynced_log_recovers_without_holes_or_resurrected_records() {
    check_histories(Mode::Unsynced, &RARE_SEEDS);
}

fn check_histories(mode: Mode, rare_seeds: &[(usize, &[usize])]) {
    if let Err(reason) = trace::record(|| Ok(())) {
        return crate::skip::skip("crash states", &reason);
    }
    // Recovery syncs often, which costs nothing on tmpfs.
    let root = tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir()).unwrap();
    let live = root.path().join("live");
    let scratch = root.path().join("scratch");
    let histories = setting("CRASH_STATES", 2_400).div_ceil(CRASHES_PER_HISTORY * STATES_PER_CRASH);
    let mut counts = Counts::new();
    let mut failures = Vec::new();
    let rare = rare_seeds.iter().flat_map(|(_, seeds)| seeds.iter().copied());
    let rare = rare.filter(|seed| *seed >= histories && std::env::var_os("CRASH_SEED").is_none());
    for seed in (setting("CRASH_SEED", 0)..).take(histories).chain(rare) {
        let policy = Policy::ALL[seed % Policy::ALL.len()];
        let rng = Rng::new(seed as u64);
        let dirs = [&*live, &*scratch];
        let steps = rare_seeds.iter().find(|(_, seeds)| seeds.contains(&seed)).map_or(STEPS, |(n, _)| &STEPS[..*n]);
        let mut history = History { rng, policy, mode, steps, dirs, counts: &mut counts, log: Vec::new() };
        if let Err(failure) = history.run() {
            println!("CRASH_SEED={seed} ({policy:?}): {failure}\n  {}\n", history.log.join("\n  "));
            failures.push(seed);
        }
    }
    println!("{counts:#?}");
    assert!(failures.is_empty(), "{} of {histories} histories failed, with the seeds {failures:?}", failures.len());
    let missing: Vec<_> =
        STEPS.iter().filter(|step| counts.get(&format!("{step:?}")).is_none_or(|count| *count == 0)).collect();
    assert!(histories < 30 || missing.is_empty(), "these steps never took effect: {missing:?}");
}
