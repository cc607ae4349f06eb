//! Generates days of a consumer's life, runs them through the real verdicts, findings and alerts on simulated time, and
//! compares the pages with what really happened to the records.
//!
//! `LOGBUS_LAG_DAYS=FIRST..END` selects the seeds. Each seed is one day.

mod commit_log;
mod daemon;
mod oracle;
mod steps;
mod world;

use std::collections::BTreeMap;

use daemon::Daemon;
use oracle::Oracle;
use world::{Setup, World};

const DAY: i64 = 86_400;
/// The length of a day in `make test`, which is built without optimization.
const SHORT_DAY: i64 = 4 * 3_600;

/// A seeded source of choices (SplitMix64).
struct Dice(u64);

impl Dice {
    fn below(&mut self, limit: i64) -> i64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        ((mixed ^ (mixed >> 31)) % limit as u64) as i64
    }

    fn one_in(&mut self, count: i64) -> bool {
        self.below(count) == 0
    }

    fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.below(choices.len() as i64) as usize]
    }
}

/// One simulated day. Its times are in seconds.
struct Day {
    dice: Dice,
    world: World,
    daemon: Daemon,
    oracle: Oracle,
    /// The steps so far, with their times.
    story: Vec<(i64, &'static str)>,
}

impl Day {
    fn new(seed: u64) -> Day {
        let mut dice = Dice(seed);
        let setup = Setup::choose(&mut dice);
        Day {
            dice,
            world: World::new(setup),
            daemon: Daemon::new(setup),
            oracle: Oracle::new(setup),
            story: Vec::new(),
        }
    }

    fn run(&mut self, seconds: i64) {
        for _ in 0..seconds {
            self.step();
            if self.world.now % self.world.setup.poll == 0 {
                self.daemon.poll(&self.world);
            }
        }
    }

    fn step(&mut self) {
        assert!(self.world.now < 3 * DAY, "a step does not end: {:?} {:?}", self.story.last(), self.world.setup);
        self.world.step();
        self.oracle.watch(&self.world);
    }

    fn note(&mut self, step: &'static str) {
        self.story.push((self.world.now, step));
    }
}

#[test]
fn a_service_whose_records_wait_too_long_or_are_lost_pages_once_and_nothing_else_does() {
    let selected = std::env::var("LOGBUS_LAG_DAYS").ok().map(|text| {
        let (first, end) = text.split_once("..").expect("LOGBUS_LAG_DAYS is FIRST..END");
        first.parse().unwrap()..end.parse().unwrap()
    });
    let (seeds, length) = selected.map_or((0..12, SHORT_DAY), |seeds| (seeds, DAY));
    let mut counts = BTreeMap::new();
    let mut failures = Vec::new();
    for seed in seeds.clone() {
        let mut day = Day::new(seed);
        day.live(length);
        day.story.iter().for_each(|(_, step)| *counts.entry(*step).or_insert(0) += 1);
        *counts.entry("pages").or_insert(0) += day.daemon.messages.iter().filter(|sent| sent.is_page()).count();
        if let Err((at, mismatch)) = day.oracle.verify(&day.daemon.messages) {
            let story = &day.story[..day.story.partition_point(|(time, _)| *time <= at)];
            let setup = day.world.setup;
            let story = &story[story.len().saturating_sub(4)..];
            failures.push(format!("seed {seed}: {mismatch}\n  {setup:?}\n  {story:?}"));
        }
    }
    println!("{} days of {length} s: {counts:?}", seeds.end - seeds.start);
    assert!(failures.is_empty(), "{} days failed:\n{}", failures.len(), failures.join("\n"));
    let missing: Vec<_> = steps::NAMES.iter().filter(|name| !counts.contains_key(**name)).collect();
    assert!(missing.is_empty() || seeds.end - seeds.start < 48, "these steps never ran: {missing:?}");
}
