//! Disk failures, and the quiet partition on which no write reveals them.

use super::super::invariants::{heal_all_but_disks, serves_healthy_partitions, unhealthy_reason};
use super::super::plan::Plan;
use super::super::rng::Rng;
use super::super::time::{MS, Micros, PROGRESS_TIMEOUT, SECOND};
use super::super::world::{StopKind, World};
use super::{Fault, Nemesis, target};

/// A kind of disk failure.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DiskFault {
    /// One of several log directories fails, and the broker keeps running.
    FailedDir,
    /// The directory with the metadata log fails, which may be the only one. The broker exits.
    FailedMetadataDir,
    /// A machine is back without its logs before any other has noticed that it stopped.
    QuickWipe,
}

impl DiskFault {
    pub(crate) const ALL: [DiskFault; 3] = [DiskFault::FailedDir, DiskFault::FailedMetadataDir, DiskFault::QuickWipe];

    pub(crate) const fn name(self) -> &'static str {
        match self {
            DiskFault::FailedDir => "failed_dir",
            DiskFault::FailedMetadataDir => "failed_metadata_dir",
            DiskFault::QuickWipe => "quick_wipe",
        }
    }
}

/// The disk failures of one run.
#[derive(Debug, Default)]
pub(crate) struct DiskFaults {
    /// The probability of a failure per step, in percent.
    rate: u32,
    /// The time at which the failed disk returns.
    repair_at: Option<Micros>,
    /// How often each kind happened, in the order of [`DiskFault::ALL`].
    pub counts: [u64; DiskFault::ALL.len()],
}

impl DiskFaults {
    /// Draws the failure rate, and adds log directories and a quiet partition to the plan. Half of the seeds have none
    /// of these, because no broker may be killed while another one has lost records.
    pub(crate) fn draw(seed: u64, plan: &mut Plan, rng: &mut Rng) -> DiskFaults {
        if seed % 4 < 2 {
            return DiskFaults::default();
        }
        plan.topology.log_dirs = 1 + rng.index(3);
        plan.topic.partitions += 1;
        DiskFaults { rate: rng.between(5, 30) as u32, ..DiskFaults::default() }
    }
}

fn set_quiet(world: &mut World, is_quiet: bool) {
    let quiet = is_quiet.then_some(world.plan.topic.partitions - 1);
    world.producers.iter_mut().for_each(|producer| producer.set_quiet(quiet));
}

/// Ends the current faults, and returns whether every replica rejoins the ISR soon.
fn recover(world: &mut World) -> bool {
    heal_all_but_disks(world);
    set_quiet(world, true);
    let deadline = world.now + PROGRESS_TIMEOUT;
    while world.now < deadline && world.run(world.now + 500 * MS) {
        if unhealthy_reason(world).is_none() {
            return true;
        }
    }
    false
}

impl Nemesis {
    /// Repairs a disk that is due, and may fail another one.
    pub(super) fn step_disks(&mut self, world: &mut World) {
        if self.disks.rate == 0 {
            return;
        }
        // Rare bursts give the quiet partition unsynced records to lose.
        let is_quiet = world.rng.chance(95);
        set_quiet(world, is_quiet);
        if self.disks.repair_at.take_if(|at| *at <= world.now).is_some() {
            // The check ends all other faults, so most repairs go without it.
            if world.rng.chance(30) {
                serves_healthy_partitions(world);
            }
            world.repair_disk();
        }
        // Under constant faults, the cluster is seldom healthy enough to lose a disk.
        let has_recovered = world.failed_disk.is_none() && world.rng.chance(3) && recover(world);
        if has_recovered {
            self.forget_recovered_broker(world);
        }
        if world.rng.chance(if has_recovered { 75 } else { self.disks.rate })
            && let Some(fault) = self.fail_disk(world)
        {
            self.disks.counts[fault as usize] += 1;
        } else if has_recovered && self.inject(Fault::Wipe, world) {
            self.counts[Fault::Wipe as usize] += 1;
        }
    }

    fn fail_disk(&mut self, world: &mut World) -> Option<DiskFault> {
        // Half of the failures hit any broker, because `target` seldom picks a follower.
        let node = if world.rng.chance(50) { world.rng.index(world.brokers.len()) } else { target(world) };
        let index = world.plan.topology.broker_on(node)?;
        if world.machines[node].paused_until > world.now || !self.may_lose_data(index, world) {
            return None;
        }
        self.lost = Some(index);
        if world.rng.chance(20) {
            let kinds = [StopKind::Wiped, StopKind::DiskReplaced, StopKind::LogsDeleted];
            let kind = kinds[world.rng.index(kinds.len())];
            world.stop_machine(node, kind, world.now + MS);
            return Some(DiskFault::QuickWipe);
        }
        let quiet_dir = world.brokers[index].broker()?.dir_of(world.plan.topic.partitions - 1);
        let dir = if world.rng.chance(50) { quiet_dir } else { world.rng.index(world.plan.topology.log_dirs) };
        let keeps_fetching = world.rng.chance(75);
        world.fail_disk(index, dir, keeps_fetching);
        self.disks.repair_at = Some(world.now + world.rng.between(200 * MS, 8 * SECOND));
        Some(if dir == 0 { DiskFault::FailedMetadataDir } else { DiskFault::FailedDir })
    }
}
