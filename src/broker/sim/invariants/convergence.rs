//! After all faults have ended, the cluster recovers in time: every producer makes progress in every partition, every
//! partition has a leader and a full ISR, and all records can be read.

use super::super::broker::Broker;
use super::super::client::Producer;
use super::super::controller::{Controller, TOPIC};
use super::super::log::SimLog;
use super::super::message::broker_index;
use super::super::remote::Outages;
use super::super::time::{MS, RECOVERY_TIMEOUT, SECOND};
use super::super::world::{Slot, World};
use super::tiers::pending_work;

/// Ends all faults and waits until producers make progress, replicas catch up and all records are read. Returns `false`
/// on a timeout, if another invariant is violated, or if an unclean election has happened (see [`recovers`]).
pub(in super::super) fn converges(world: &mut World) -> bool {
    let healed = world.now;
    heal(world);
    let mut deadline = healed + RECOVERY_TIMEOUT;
    let mut stage = Stage::Producing;
    let mut fewest_remote_segments = world.remote.bucket.len();
    while world.now < deadline {
        if !world.run(world.now + 250 * MS) {
            return false;
        }
        if world.oracle.elections.unclean > 0 {
            return false;
        }
        // A leader deletes one remote segment at a time, and the backlog has no limit.
        if world.remote.bucket.len() < fewest_remote_segments {
            fewest_remote_segments = world.remote.bucket.len();
            deadline += 250 * MS;
        }
        stage = match stage {
            Stage::Producing if world.producers.iter().all(|producer| producer.made_progress_since(healed)) => {
                world.producers.iter_mut().for_each(Producer::stop);
                Stage::Settling
            }
            Stage::Settling if unsettled_reason(world).is_none() && world.producers.iter().all(|p| p.is_drained()) => {
                world.begin_audit();
                Stage::Reading
            }
            Stage::Reading if is_read(world) => return true,
            same => same,
        };
    }
    let open = match stage {
        Stage::Producing => "a producer makes no progress in some partition".to_owned(),
        Stage::Settling => "the cluster is not idle".to_owned(),
        Stage::Reading => "the partitions cannot be read to their ends".to_owned(),
    };
    let open = unsettled_reason(world).map_or(open.clone(), |what| format!("{open}, and {what}"));
    world.oracle.report_violation(
        "the cluster is whole again in time",
        format!("{} s after all faults ended, {open}", (deadline - healed) / SECOND),
    );
    false
}

fn heal(world: &mut World) {
    heal_all_but_disks(world);
    world.repair_disk();
}

/// Ends every fault except a disk failure, and resumes the writes to the quiet partition.
pub(in super::super) fn heal_all_but_disks(world: &mut World) {
    world.producers.iter_mut().for_each(|producer| producer.set_quiet(None));
    world.network.heal();
    world.remote.outages.fill(Outages::default());
    for machine in &mut world.machines {
        machine.slow_disk_until = 0;
    }
}

/// Checks the guarantee that remains after an unclean election: all replicas rejoin the ISR in time, with their
/// leader's log.
pub(in super::super) fn recovers(world: &mut World) {
    heal(world);
    // The faults may have blocked every write so far, and empty logs would agree trivially.
    let deadline = world.now + RECOVERY_TIMEOUT;
    while world.oracle.durability.count() == 0 {
        if world.now >= deadline {
            return world
                .oracle
                .report_violation("the cluster recovers from an unclean election", "no write succeeds".to_owned());
        }
        if !world.run(world.now + 250 * MS) {
            return;
        }
    }
    world.producers.iter_mut().for_each(Producer::stop);
    let deadline = world.now + RECOVERY_TIMEOUT;
    while let Some(what) = unsettled_reason(world).or_else(|| divergence(world)) {
        if world.now >= deadline {
            return world.oracle.report_violation("the cluster recovers from an unclean election", what);
        }
        if !world.run(world.now + 250 * MS) {
            return;
        }
    }
}

/// Returns a replica whose log differs from its leader's, if there is one.
fn divergence(world: &World) -> Option<String> {
    for (part, partition) in world.newest_image().topic(TOPIC)?.iter() {
        let log = |id| Some(world.brokers[broker_index(id)?].broker()?.replicas()[part as usize].log());
        let leader = log(partition.leader)?;
        for id in &partition.replicas {
            let replica = log(*id)?;
            let start = leader.start().max(replica.start());
            let records = |log: &SimLog| -> Vec<(i64, u64)> {
                log.whole().flat_map(|batch| batch.records()).filter(|(at, _)| *at >= start.get()).collect()
            };
            if replica.end() != leader.end() || records(replica) != records(leader) {
                return Some(format!("the log of partition {part} on broker {id} differs from its leader's"));
            }
        }
    }
    None
}

enum Stage {
    Producing,
    Settling,
    Reading,
}

/// Returns whether the auditor and all consumers have read every record.
fn is_read(world: &World) -> bool {
    let end = |part| world.oracle.ledger.len(part);
    (0..world.plan.topic.partitions).all(|part| world.auditor.position(part) == end(part) as i64)
        && world.consumers.iter().all(|consumer| consumer.has_read(end))
}

/// Returns the reason why the cluster is not yet healthy and idle, if any.
fn unsettled_reason(world: &World) -> Option<String> {
    let restless = || {
        let at_rest = |slot: &Slot| slot.broker().is_some_and(Broker::is_settled);
        let index = world.brokers.iter().position(|slot| !at_rest(slot))?;
        Some(format!("broker {index} is not settled"))
    };
    unhealthy_reason(world).or_else(restless).or_else(|| pending_work(world))
}

/// Returns the reason why the cluster is not healthy, if any.
pub(in super::super) fn unhealthy_reason(world: &World) -> Option<String> {
    if let Some(down) = world.machines.iter().position(|machine| !machine.up) {
        return Some(format!("machine {down} is down"));
    }
    if !world.controllers.iter().any(Controller::is_active) {
        return Some("no controller is active".to_owned());
    }
    let Some(topic) = world.newest_image().topic(TOPIC) else {
        return Some("the topic does not exist".to_owned());
    };
    for (part, partition) in topic.iter() {
        let leader = broker_index(partition.leader).and_then(|index| world.brokers[index].broker());
        let leads = leader.and_then(|broker| broker.replicas()[part as usize].leader_epoch());
        let moves = partition.is_reassigning();
        if leads != Some(partition.leader_epoch) || partition.isr.len() < partition.replicas.len() || moves {
            return Some(format!(
                "partition {part} has leader {} in epoch {} (the broker has {leads:?}), ISR {:?} and replicas {:?}",
                partition.leader, partition.leader_epoch, partition.isr, partition.replicas
            ));
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::super::super::bug::Bug;
    use super::super::super::plan::Plan;
    use super::super::super::rng::Rng;
    use super::super::super::time::Micros;
    use super::super::super::world::StopKind;
    use super::*;

    fn running() -> World {
        let mut rng = Rng::new(1);
        let plan = Plan::draw(&mut rng, Bug::None, false);
        let mut world = World::new(plan, rng);
        assert_eq!(unhealthy_reason(&world).as_deref(), Some("no controller is active"));
        assert!(world.run(10 * SECOND));
        assert_eq!(unhealthy_reason(&world), None);
        world
    }

    #[test]
    fn cluster_without_faults_converges() {
        assert!(converges(&mut running()));
    }

    #[test]
    fn reports_a_machine_that_is_still_down_at_the_deadline() {
        let mut world = running();
        world.stop_machine(0, StopKind::Killed, Micros::MAX);
        assert!(!converges(&mut world));
        let broken = world.oracle.take();
        assert_eq!((broken.len(), broken[0].rule), (1, "the cluster is whole again in time"));
        assert!(broken[0].what.ends_with("machine 0 is down"), "{}", broken[0].what);
    }
}
