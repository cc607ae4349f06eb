//! Runs one seed: starts the cluster, injects faults, ends them, and checks that the cluster recovers in time without
//! losing data.

use std::collections::BTreeMap;

use serde::Serialize;

use super::bug::Bug;
use super::check::{Finding, check};
use super::history::History;
use super::invariants::{Violation, check_log, converges, recovers, unhealthy_reason};
use super::nemesis::{DiskFault, DiskFaults, Fault, Nemesis, TierFault, TierFaults};
use super::operator::{Operation, Operator};
use super::plan::Plan;
use super::remote::draw_rules;
use super::rng::Rng;
use super::time::{MS, Micros, SECOND};
use super::world::World;
use logbus_model::CollectRows as _;

/// Options of a run.
#[derive(Clone, Copy, Debug)]
pub struct Options {
    /// The seed.
    pub seed: u64,
    /// Number of faults to inject.
    pub steps: u64,
    /// Whether every event is printed to stderr.
    pub trace: bool,
    /// The injected bug.
    pub(crate) bug: Bug,
}

impl Options {
    /// Creates options for a seed and a number of faults.
    pub const fn new(seed: u64, steps: u64) -> Options {
        Options { seed, steps, trace: false, bug: Bug::None }
    }
}

/// The result of running a seed.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct SeedReport {
    /// The seed.
    pub seed: u64,
    /// Number of brokers.
    pub brokers: usize,
    /// Whether the controllers are in the brokers' processes.
    pub combined: bool,
    /// Number of partitions.
    pub partitions: usize,
    /// Events handled.
    pub events: u64,
    /// Simulated time, in seconds.
    pub simulated_s: f64,
    /// Faults that were injected.
    pub steps: u64,
    /// Faults by kind.
    pub faults: BTreeMap<&'static str, u64>,
    /// Messages lost at random or to network partitions.
    pub messages_lost: u64,
    /// Messages that arrived twice.
    pub messages_copied: u64,
    /// Messages held back or slowed down.
    pub messages_delayed: u64,
    /// Batches lost to power cuts, failed disks and wipes.
    pub batches_lost: u64,
    /// Number of partition leader epochs.
    pub leader_epochs: usize,
    /// Number of controller epochs.
    pub controller_epochs: usize,
    /// Records sent.
    pub sends: usize,
    /// Records acknowledged.
    pub acked: u64,
    /// Records that consumers read.
    pub consumed: u64,
    /// Records committed.
    pub committed: usize,
    /// Violated invariants.
    pub broken: Vec<Violation>,
    /// Anomalies in the history.
    pub findings: Vec<Finding>,
    /// A hash of the events, equal for identical runs.
    pub fingerprint: String,
}

impl SeedReport {
    /// Returns whether there are no violations and no anomalies.
    pub fn holds(&self) -> bool {
        self.broken.is_empty() && self.findings.is_empty()
    }
}

/// Runs a seed, and returns its report and the clients' history.
pub fn run_seed(options: Options) -> (SeedReport, History) {
    let (steps, world, nemesis) = simulate(options);
    report(options.seed, steps, world, &nemesis)
}

/// Runs a seed, and returns the number of steps and the final state.
pub(super) fn simulate(options: Options) -> (u64, World, Nemesis) {
    let mut rng = Rng::new(options.seed);
    let mut plan = Plan::draw(&mut rng, options.bug, options.trace);
    plan.topic.is_synced = options.seed.is_multiple_of(3);
    let disks = DiskFaults::draw(options.seed, &mut plan, &mut rng);
    plan.tiering = draw_rules(options.seed, &mut rng);
    let mut world = World::new(plan, rng);
    let tiers = TierFaults::draw(options.seed, &mut world);
    let mut nemesis = Nemesis::draw(&mut world, Operator::draw(options.seed), disks, tiers);
    let mut steps = 0;
    let ran = start(&mut world) && {
        let mut holds = true;
        while holds && steps < options.steps {
            steps += 1;
            nemesis.step(&mut world);
            let pause = world.rng.between(30 * MS, 400 * MS);
            holds = world.run(world.now + pause);
        }
        holds
    };
    if ran && converges(&mut world) {
        check_logs(&mut world);
    } else if world.oracle.elections.unclean > 0 && !world.oracle.has_violations() {
        recovers(&mut world);
    }
    (steps, world, nemesis)
}

/// Waits until the topic exists and is fully replicated.
fn start(world: &mut World) -> bool {
    let deadline = 30 * SECOND;
    while world.now < deadline {
        if !world.run(world.now + 200 * MS) {
            return false;
        }
        if unhealthy_reason(world).is_none() {
            return true;
        }
    }
    let what = unhealthy_reason(world).unwrap_or_default();
    world.oracle.report_violation("a cluster starts", format!("after {} s, {what}", deadline / SECOND));
    false
}

/// Checks every log once the cluster is idle.
fn check_logs(world: &mut World) {
    let topic = world.newest_image().topic(super::controller::TOPIC).cloned();
    let mut found = Vec::new();
    for (index, slot) in world.brokers.iter().enumerate() {
        let Some(broker) = slot.broker() else { continue };
        for (part, replica) in broker.replicas().iter().enumerate() {
            let id = super::message::broker_id(index);
            let holds =
                topic.as_ref().and_then(|topic| topic.partition(part as i32)).is_some_and(|p| p.has_replica(id));
            if !holds {
                continue;
            }
            let log = replica.log();
            check_log(part, index, log, &mut found);
            world.oracle.durability.survives(part, index, log.end(), &world.oracle.ledger);
            world.oracle.ledger.check_log(part, index, log.end(), log);
        }
    }
    for broken in found {
        world.oracle.report_violation(broken.rule, broken.what);
    }
}

fn report(seed: u64, steps: u64, mut world: World, nemesis: &Nemesis) -> (SeedReport, History) {
    let broken = world.oracle.take();
    // A run that stopped at a violation has no final read, so its history proves nothing more. An unclean election may
    // lose acknowledged records.
    let is_checked = broken.is_empty() && world.oracle.elections.unclean == 0;
    let checked = if is_checked { check(&world.history) } else { Ok(super::check::Report::default()) };
    let (mut broken, findings, sends) = match checked {
        Ok(report) => (broken, report.findings, report.sends),
        Err(error) => {
            let found = Violation { rule: "the history is sound", what: error.to_string() };
            (vec![found], Vec::new(), 0)
        }
    };
    for broken in &mut broken {
        broken.what = format!("at {:.3} s: {}", world.now as f64 / SECOND as f64, broken.what);
    }
    let faults = Fault::ALL.into_iter().map(|fault| (fault.name(), nemesis.counts[fault as usize]));
    // A count of zero would be reported as a fault that never hit, but many seeds have none of these by design.
    let operations = Operation::ALL.map(Operation::name).into_iter().zip(nemesis.operator.counts);
    let disks = DiskFault::ALL.map(DiskFault::name).into_iter().zip(nemesis.disks.counts);
    let tiers = TierFault::ALL.map(TierFault::name).into_iter().zip(nemesis.tiers.counts);
    let faults = faults.chain(operations.chain(disks).chain(tiers).filter(|(_, count)| *count > 0));
    let network = world.network.counts;
    let report = SeedReport {
        seed,
        brokers: world.plan.topology.brokers,
        combined: world.plan.topology.combined,
        partitions: world.plan.topic.partitions,
        events: world.events,
        simulated_s: seconds(world.now),
        steps,
        faults: faults.to_map(),
        messages_lost: network.cut + network.lost,
        messages_copied: network.copied,
        messages_delayed: network.held + network.slowed,
        batches_lost: world.batches_lost,
        leader_epochs: world.oracle.leaders.terms(),
        controller_epochs: world.oracle.controllers.terms(),
        sends,
        acked: world.oracle.durability.count(),
        consumed: world.oracle.order.count(),
        committed: world.oracle.ledger.total(),
        broken,
        findings,
        fingerprint: format!("{:016x}", world.fingerprint()),
    };
    (report, world.history)
}

fn seconds(at: Micros) -> f64 {
    (at / MS) as f64 / 1000.0
}
