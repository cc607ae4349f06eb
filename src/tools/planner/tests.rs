//! Generated clusters, whose plans a separate checker replays, and the cases that users have met.

mod cases;
mod checker;
mod generator;

use std::collections::BTreeMap;
use std::path::PathBuf;

use crate::{Goal, PlanError, plan};
use generator::{Case, Random};

/// `PLANNER_SEEDS=0..10000` runs more.
fn seeds() -> std::ops::Range<u64> {
    let text = std::env::var("PLANNER_SEEDS").unwrap_or("0..200".to_owned());
    let (start, end) = text.split_once("..").unwrap();
    start.parse().unwrap()..end.parse().unwrap()
}

fn run(seed: u64, counts: &mut BTreeMap<&'static str, usize>) -> Result<(), String> {
    let mut random = Random(seed);
    let case @ Case { snapshot, goal, limits } = &generator::case(&mut random, false);
    let mut count = |what| *counts.entry(what).or_default() += 1;
    let first = match plan(snapshot, goal, limits) {
        Ok(first) => first,
        Err(error @ (PlanError::NoSpace { .. } | PlanError::TooFewBrokers { .. })) => {
            count(if matches!(error, PlanError::NoSpace { .. }) { "no space" } else { "too few brokers" });
            return checker::check_refusal(case, &error);
        }
        Err(error @ PlanError::RackIsDown { .. }) => return checker::check_refusal(case, &error),
        Err(error) => return Err(error.to_string()),
    };
    let after = checker::replay(case, &first, &mut count)?;
    checker::run_in_batches(case, &first, &mut random, &mut count)?;
    // The plan reserves space for a partition of unknown size, which the model does not use up.
    if first.moves.iter().any(|(m, _)| snapshot.partition(&m.topic, m.partition).unwrap().bytes().is_none()) {
        return Ok(());
    }
    // A cluster that was left alone may be just inside the tolerance, where any noise takes it outside.
    let has_aimed = match goal {
        Goal::Balance { replicas: true, .. } => first.moves.iter().any(|(m, _)| m.adding().next().is_some()),
        _ => !first.moves.is_empty(),
    };
    let noisy = has_aimed.then(|| ("noisy second plan", generator::with_noise(&after, &mut random)));
    for (what, snapshot) in [("second plan", after)].into_iter().chain(noisy) {
        count(what);
        let second = plan(&snapshot, goal, limits).map_err(|error| format!("{what}: {error}"))?;
        if !second.moves.is_empty() && first.notes.iter().any(|note| note == crate::impact::PLAN_AGAIN) {
            count("second plan that the first announced");
        } else if let Some((m, _)) = second.moves.first() {
            return Err(format!("the {what} has {} moves, such as {m:?}", second.moves.len()));
        }
    }
    Ok(())
}

#[test]
fn every_prefix_of_a_plan_keeps_the_hard_limits_and_a_second_plan_is_empty() {
    let mut counts = BTreeMap::new();
    let failure = |seed| {
        let problem = run(seed, &mut counts).err()?;
        Some(format!("seed {seed}, {:?}: {problem}", generator::case(&mut Random(seed), false).goal))
    };
    let failures: Vec<String> = seeds().filter_map(failure).collect();
    println!("{counts:?}");
    assert!(failures.is_empty(), "{} failures:\n{}", failures.len(), failures.join("\n"));
    let expected = [
        "no space",
        "too few brokers",
        "noisy second plan",
        "copy",
        "rack repair",
        "leader",
        "wait",
        "left out",
        "quiet topic",
    ];
    assert_eq!(Vec::from_iter(expected.iter().filter(|what| !counts.contains_key(*what))), [&""; 0]);
}

/// Writes the input of `tests/suites/planner`.
#[test]
#[ignore = "writes files to PLANNER_SNAPSHOTS"]
fn write_snapshots() {
    let dir = PathBuf::from(std::env::var("PLANNER_SNAPSHOTS").unwrap());
    let write = |name: String, json: String| std::fs::write(dir.join(name), json).unwrap();
    for seed in seeds() {
        write(
            format!("small-{seed}.json"),
            serde_json::to_string(&generator::case(&mut Random(seed), true).snapshot).unwrap(),
        );
    }
    for (brokers, replicas) in [(100, 100_000), (100, 1_000_000), (1000, 1_000_000)] {
        let snapshot = generator::large(&mut Random(1), brokers, replicas);
        write(format!("large-{brokers}-{replicas}.json"), serde_json::to_string(&snapshot).unwrap());
    }
}
