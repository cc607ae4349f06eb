//! Tests that seeds replay exactly, pass without bugs, and detect injected bugs.

mod scenarios;
mod tiering;

use super::bug::Bug;
use super::controller::TOPIC;
use super::invariants::{Demotions, converges};
use super::message::broker_index;
use super::nemesis::DiskFault;
use super::operator::Operation;
use super::plan::Plan;
use super::rng::Rng;
use super::run::simulate;
use super::time::{Micros, SECOND};
use super::world::{StopKind, World};
use super::{Options, SeedReport, run_seed};
use logbus_state::metadata::ConfigResource;

fn run(seed: u64, steps: u64, bug: Bug) -> SeedReport {
    run_seed(Options { bug, ..Options::new(seed, steps) }).0
}

#[test]
fn seed_replays_exactly_and_seeds_differ() {
    let first = run_seed(Options::new(3, 60));
    let second = run_seed(Options::new(3, 60));
    assert_eq!(first, second);
    assert_ne!(run(4, 60, Bug::None).fingerprint, first.0.fingerprint);
}

#[test]
fn seeds_pass_and_inject_every_kind_of_fault() {
    let mut total = std::collections::BTreeMap::new();
    let mut lost = 0;
    let mut copied = 0;
    let mut delayed = 0;
    let mut batches = 0;
    for seed in 0..16 {
        let report = run(seed, 100, Bug::None);
        assert!(report.holds(), "seed {seed}: {:#?} {:#?}", report.broken, report.findings);
        assert!(report.acked > 0 && report.consumed >= report.committed as u64, "seed {seed}: {report:?}");
        for (kind, count) in &report.faults {
            *total.entry(*kind).or_insert(0) += count;
        }
        lost += report.messages_lost;
        copied += report.messages_copied;
        delayed += report.messages_delayed;
        batches += report.batches_lost;
    }
    for kind in DiskFault::ALL.map(DiskFault::name) {
        assert!(total.contains_key(kind), "no seed injected {kind}");
    }
    for (kind, count) in total {
        assert!(count > 0, "no seed injected {kind}");
    }
    assert!(lost > 0 && copied > 0 && delayed > 0 && batches > 0, "{lost} {copied} {delayed} {batches}");
}

#[test]
fn admin_operations_during_faults_lose_no_committed_record_and_keep_the_quorum() {
    let (mut operations, mut unclean_elections) = ([0; Operation::ALL.len()], 0);
    let mut demotions = [0; 3];
    // Only odd seeds have an operator.
    for seed in (1..80).step_by(2) {
        let (_, mut world, nemesis) = simulate(Options::new(seed, 150));
        assert_eq!(world.oracle.take(), [], "logbus sim --seed {seed} --steps 150");
        operations.iter_mut().zip(nemesis.operator.counts).for_each(|(sum, count)| *sum += count);
        unclean_elections += world.oracle.elections.unclean;

        let Demotions { demoted, shrunk, restored, .. } = world.oracle.demotions;
        demotions.iter_mut().zip([demoted, shrunk, restored]).for_each(|(sum, count)| *sum += count);
    }
    assert!(operations.iter().all(|count| *count >= 10) && unclean_elections > 0, "{operations:?} {unclean_elections}");
    assert!(demotions.iter().all(|count| *count >= 10), "demoted, shrunk and restored: {demotions:?}");
}

#[test]
fn a_broker_that_lost_its_log_in_the_elr_and_was_unregistered_is_not_eligible_when_it_returns() {
    let mut rng = Rng::new(1);
    let mut world = World::new(Plan::draw(&mut rng, Bug::None, false), rng);
    let pass = |world: &mut World| assert!(world.run(world.now + 10 * SECOND), "{:?}", world.oracle.take());
    let partition = |world: &World| world.newest_image().partition(TOPIC, 0).unwrap().clone();
    pass(&mut world);
    let topic = ConfigResource::topic(TOPIC);
    assert!(world.admin(|controller, ctx| controller.set_config(topic, "min.insync.replicas", Some("3".into()), ctx)));
    pass(&mut world);
    let id = partition(&world).leader;
    let machine = broker_index(id).unwrap();
    assert!(world.stop_machine(machine, StopKind::Wiped, Micros::MAX) > 0);
    pass(&mut world);
    assert_eq!(partition(&world).elr(), [id]);
    assert!(world.admin(|controller, ctx| controller.unregister(id, ctx)));
    pass(&mut world);
    world.start(machine);
    assert!(converges(&mut world), "{:?}", world.oracle.take());
}

/// Returns the report of the first seed that detects an injected bug.
#[track_caller]
fn caught(bug: Bug, seeds: std::ops::Range<u64>, steps: u64) -> SeedReport {
    let found = seeds.clone().map(|seed| run(seed, steps, bug)).find(|report| !report.holds());
    let report = found.unwrap_or_else(|| panic!("{bug:?} is not caught by seeds {seeds:?}"));
    let again = run(report.seed, steps, bug);
    assert_eq!(report, again, "a failing seed replays exactly");
    println!("{bug:?} is caught by seed {}: {:?} {:?}", report.seed, report.broken, report.findings);
    report
}

#[test]
fn truncation_to_the_high_watermark_is_caught() {
    caught(Bug::TruncateToHighWatermark, 0..60, 150);
}

#[test]
fn ack_before_commit_is_caught() {
    let report = caught(Bug::AnswerBeforeCommit, 0..5, 50);
    assert_eq!(report.broken[0].rule, "what is acknowledged is committed");
}

#[test]
fn end_offset_reported_too_early_by_a_new_leader_is_caught() {
    let report = caught(Bug::EndNotKnown, 0..60, 150);
    assert_eq!(report.broken[0].rule, "the end that clients are told never goes back");
}

#[test]
fn lost_end_offset_of_an_empty_log_is_caught() {
    let report = caught(Bug::EndForgotten, 0..20, 100);
    assert_eq!(report.broken[0].rule, "an offset never goes back");
}

#[test]
fn a_leader_that_appends_duplicates_is_caught() {
    caught(Bug::NoDuplicateCheck, 0..20, 100);
}

#[test]
fn controller_response_before_commit_is_caught() {
    caught(Bug::ControllerAnswersEarly, 0..120, 150);
}

#[test]
fn controller_that_admits_a_replica_on_a_failed_disk_is_caught() {
    let report = caught(Bug::NoDirectoryCheck, 0..120, 100);
    assert_eq!(report.broken[0].rule, "no offline replica is in an ISR");
}

#[test]
fn broker_that_hides_a_failed_disk_is_caught() {
    let report = caught(Bug::SilentDiskFailure, 0..120, 100);
    assert_eq!(report.broken[0].rule, "every healthy partition is served");
}

#[test]
fn false_clean_shutdown_is_caught() {
    caught(Bug::TrustedShutdown, 0..120, 150);
}
