//! Tests of seeds with a tiered topic.

use std::ops::Range;

use super::super::Options;
use super::super::bug::Bug;
use super::super::check::check;
use super::super::controller::TOPIC;
use super::super::invariants::{Violation, recovers};
use super::super::nemesis::TierFault;
use super::super::plan::Plan;
use super::super::remote::{Usage, draw_rules};
use super::super::rng::Rng;
use super::super::run::simulate;
use super::super::time::{MS, Micros, SECOND};
use super::super::world::{StopKind, World};
use logbus_state::metadata::ConfigResource;

fn tiered_seeds() -> impl Iterator<Item = u64> {
    (0..).filter(|seed| draw_rules(*seed, &mut Rng::new(0)).is_enabled)
}

#[test]
fn tiered_seeds_pass_and_use_the_bucket_under_every_fault() {
    let (mut faults, mut used) = ([0; TierFault::ALL.len()], [0; 5]);
    for (index, seed) in tiered_seeds().take(100).enumerate() {
        // Few seeds have an unclean election, and any change to the simulator picks other ones.
        if index >= 12 && faults.iter().chain(&used).all(|count| *count > 0) {
            break;
        }

        let (_, mut world, nemesis) = simulate(Options::new(seed, 60));
        assert_eq!(world.oracle.take(), [], "logbus sim --seed {seed} --steps 60");
        let unclean = world.oracle.elections.unclean;
        if unclean == 0 {
            assert_eq!(check(&world.history).unwrap().findings, [], "logbus sim --seed {seed} --steps 60");
        }
        let Usage { reads, follower_starts, deletions, late_requests } = world.remote.usage;
        used.iter_mut().zip([reads, follower_starts, deletions, late_requests, unclean]).for_each(|(sum, n)| *sum += n);
        faults.iter_mut().zip(nemesis.tiers.counts).for_each(|(sum, n)| *sum += n);
    }
    assert!(faults.iter().chain(&used).all(|count| *count > 0), "{faults:?} {used:?}");
}

/// Runs one partition through many more unclean elections than a seed has. Brokers stop and start in random order,
/// whatever records that loses, and writes pause so that no later segment repairs the remote log.
fn run_unclean_elections(seed: u64, bug: Bug) -> World {
    let mut rng = Rng::new(seed);
    let mut plan = Plan::draw(&mut rng, bug, false);
    (plan.topology.brokers, plan.topology.combined, plan.topic.partitions) = (3, false, 1);
    (plan.topology.controllers, plan.topology.clients, plan.producers) = (1, 3, 1);
    plan.tiering = draw_rules(0, &mut rng);
    let mut world = World::new(plan, rng);
    // Committed records can be lost from the start.
    world.oracle.elections.unclean = 1;
    assert!(world.run(3 * SECOND));
    let min_isr = world.rng.between(1, 3).to_string();
    for (name, value) in [("unclean.leader.election.enable", "true".to_owned()), ("min.insync.replicas", min_isr)] {
        world.admin(|controller, ctx| controller.set_config(ConfigResource::topic(TOPIC), name, Some(value), ctx));
    }
    for _ in 0..12 {
        for broker in 0..3 {
            match (world.machines[broker].up, world.rng.below(20)) {
                (true, 0) => drop(world.stop_machine(broker, StopKind::Wiped, Micros::MAX)),
                (true, 1..3) => drop(world.stop_machine(broker, StopKind::PowerCut, Micros::MAX)),
                (true, 3..7) => drop(world.stop_machine(broker, StopKind::Killed, Micros::MAX)),
                (false, 0..10) => world.start(broker),
                _ => {}
            }
        }
        let until = world.now + world.rng.between(300 * MS, 6 * SECOND);
        let quiet_until = if world.rng.chance(40) { until } else { 0 };
        world.producers[0].pause(0, quiet_until);
        if !world.run(until) {
            return world;
        }
    }
    (0..3).for_each(|broker| world.start(broker));
    recovers(&mut world);
    world
}

fn check_unclean_elections(seeds: Range<u64>) {
    for seed in seeds {
        assert_eq!(run_unclean_elections(seed, Bug::None).oracle.take(), [], "seed {seed}");
    }
}

#[test]
fn a_tiered_partition_recovers_from_repeated_unclean_elections() {
    check_unclean_elections(0..12);
}

#[test]
#[ignore = "slow: make test-full"]
fn a_tiered_partition_recovers_from_a_thousand_sequences_of_unclean_elections() {
    check_unclean_elections(0..1000);
}

#[test]
fn leader_that_refers_followers_to_a_diverged_segment_is_caught() {
    let fails = |seed: &u64| run_unclean_elections(*seed, Bug::FollowerStranded).oracle.has_violations();
    let seed = (180..1000).find(fails).expect("no seed catches the bug");
    check_unclean_elections(seed..seed + 1);
}

/// Returns the first violation that an injected bug causes in a tiered seed.
#[track_caller]
fn caught(bug: Bug) -> Violation {
    let violation = |seed| simulate(Options { bug, ..Options::new(seed, 100) }).1.oracle.take().into_iter().next();
    tiered_seeds().take(40).find_map(violation).unwrap_or_else(|| panic!("{bug:?} is not caught"))
}

#[test]
fn local_deletion_before_the_copy_has_finished_is_caught() {
    assert_eq!(caught(Bug::StartedCopyTrusted).rule, "every record is on disk or in a finished copy");
}

#[test]
fn retention_that_counts_both_tiers_is_caught() {
    assert_eq!(caught(Bug::BothTiersCounted).rule, "retention deletes only records past its limits");
}

#[test]
fn trust_in_metadata_that_has_not_loaded_is_caught() {
    assert_eq!(caught(Bug::UnloadedMetadataTrusted).rule, "a remote read returns the records of the log");
}

#[test]
fn follower_that_gives_up_the_remote_tier_is_caught() {
    let violation = caught(Bug::StartOverAtLocalStart);
    assert!(violation.what.ends_with("above that of every leader"), "{violation:?}");
}

#[test]
fn remote_segment_from_a_diverged_log_is_caught() {
    // Such a segment also counts towards retention, which some seeds notice first.
    let rules = ["a remote read returns the records of the log", "every record is on disk or in a finished copy"];
    let options = |seed| Options { bug: Bug::SegmentEpochsIgnored, ..Options::new(seed, 100) };
    let mut violations = tiered_seeds().take(100).flat_map(|seed| simulate(options(seed)).1.oracle.take());
    assert!(violations.any(|violation| rules.contains(&violation.rule)));
}

#[test]
fn objects_left_in_the_bucket_are_caught() {
    let violation = caught(Bug::ObjectsLeft);
    assert!(violation.what.contains("the bucket has objects of a deleted segment"), "{violation:?}");
}
