//! Faults for a tiered topic: outages of the bucket and of the metadata topic, and unclean elections.

use super::super::controller::{TOPIC, topic_config};
use super::super::message::broker_index;
use super::super::time::{MS, SECOND};
use super::super::world::{StopKind, World};
use super::{Nemesis, partition, target};
use logbus_state::metadata::ConfigResource;

/// A kind of fault that only seeds with a tiered topic have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TierFault {
    /// Requests to the bucket fail, some of them after they took effect.
    BucketFails,
    /// Requests to the bucket time out, and some take effect later.
    BucketHangs,
    /// Writes to the metadata topic time out, and some are appended later.
    MetadataHangs,
    /// A broker stops reading the metadata topic.
    MetadataLags,
    /// All electable replicas of a partition are killed, to force an unclean election.
    KillIsr,
}

impl TierFault {
    pub(crate) const ALL: [TierFault; 5] = [
        TierFault::BucketFails,
        TierFault::BucketHangs,
        TierFault::MetadataHangs,
        TierFault::MetadataLags,
        TierFault::KillIsr,
    ];

    pub(crate) const fn name(self) -> &'static str {
        match self {
            TierFault::BucketFails => "bucket_fails",
            TierFault::BucketHangs => "bucket_hangs",
            TierFault::MetadataHangs => "remote_metadata_hangs",
            TierFault::MetadataLags => "remote_metadata_lags",
            TierFault::KillIsr => "kill_isr",
        }
    }
}

/// The tiered storage faults of one run.
#[derive(Debug, Default)]
pub(crate) struct TierFaults {
    /// The probability of each kind per step, in percent.
    rates: [u32; TierFault::ALL.len()],
    /// How often each kind happened, in the order of [`TierFault::ALL`].
    pub counts: [u64; TierFault::ALL.len()],
}

impl TierFaults {
    /// Draws the rates. Only odd seeds force unclean elections, which suspend the history check.
    pub(crate) fn draw(seed: u64, world: &mut World) -> TierFaults {
        if !world.remote.rules.is_enabled {
            return TierFaults::default();
        }
        let rates = TierFault::ALL.map(|fault| match fault {
            TierFault::KillIsr => 30 * (seed % 2) as u32,
            _ => *world.rng.pick(&[0, 2, 5, 10]).unwrap_or(&0),
        });
        TierFaults { rates, ..TierFaults::default() }
    }
}

impl Nemesis {
    /// Injects the tiered storage faults of one step.
    pub(super) fn step_tiers(&mut self, world: &mut World) {
        if !world.remote.rules.is_enabled {
            return;
        }
        // Under constant faults, few segments would be written and copied.
        if world.rng.chance(10) {
            let until = world.now + world.rng.between(SECOND, 6 * SECOND);
            while world.now < until && world.run(world.now + 500 * MS) {
                self.end_expired_faults(world);
            }
            self.forget_recovered_broker(world);
        }
        for fault in TierFault::ALL {
            if world.rng.chance(self.tiers.rates[fault as usize]) && self.inject_tier_fault(fault, world) {
                self.tiers.counts[fault as usize] += 1;
            }
        }
    }

    fn inject_tier_fault(&self, fault: TierFault, world: &mut World) -> bool {
        let until = world.now + world.rng.between(200 * MS, 5 * SECOND);
        // The outage affects one broker, or all of them.
        let machine = target(world);
        let one = world.plan.topology.broker_on(machine).filter(|_| world.rng.chance(70));
        for index in one.map_or(0..world.brokers.len(), |index| index..index + 1) {
            let outages = &mut world.remote.outages[index];
            match fault {
                TierFault::BucketFails => outages.bucket_fails = until,
                TierFault::BucketHangs => outages.bucket_hangs = until,
                TierFault::MetadataHangs => outages.writes_hang = until,
                TierFault::MetadataLags => outages.reads_stall = until,
                TierFault::KillIsr => return self.kill_isr(world),
            }
        }
        true
    }

    /// Kills the electable replicas of a partition if another running replica lacks committed records.
    fn kill_isr(&self, world: &mut World) -> bool {
        const UNCLEAN: &str = "unclean.leader.election.enable";
        if topic_config(world.newest_image(), UNCLEAN) != Some(true) {
            let value = Some("true".to_owned());
            world.admin(|controller, ctx| controller.set_config(ConfigResource::topic(TOPIC), UNCLEAN, value, ctx));
            return false;
        }
        let part = world.rng.index(world.plan.topic.partitions);
        let Some(partition) = partition(world, part).filter(|_| self.lost.is_none()) else { return false };
        let replica = |id| Some(&world.brokers[broker_index(id)?].broker()?.replicas()[part]);
        let committed = replica(partition.leader).and_then(|leader| leader.high_watermark());
        let electable: Vec<_> = partition.isr.iter().chain(partition.elr()).copied().collect();
        let others = partition.replicas.iter().filter(|id| !electable.contains(id));
        if !others.filter_map(|id| replica(*id)).any(|other| Some(other.log().end()) < committed) {
            return false;
        }
        for machine in electable.into_iter().filter_map(broker_index) {
            if world.machines[machine].up {
                let restart_at = world.now + world.rng.between(3 * SECOND, 9 * SECOND);
                world.stop_machine(machine, StopKind::Killed, restart_at);
            }
        }
        true
    }
}
