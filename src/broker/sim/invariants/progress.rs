//! While a failed disk is the only fault, every partition that has enough other replicas is written and read in time.

use super::super::controller::{TOPIC, topic_config};
use super::super::message::{PartIndex, broker_id};
use super::super::time::{MS, PROGRESS_TIMEOUT, SECOND};
use super::super::world::World;
use super::convergence::heal_all_but_disks;
use logbus_model::BrokerId;

/// Ends all other faults, and runs until every client has made progress in every healthy partition.
pub(in super::super) fn serves_healthy_partitions(world: &mut World) {
    let Some(failed) = world.failed_disk else { return };
    heal_all_but_disks(world);
    let since = world.now;
    let ends: Vec<usize> = (0..world.plan.topic.partitions).map(|part| world.oracle.ledger.len(part)).collect();
    // After an unclean election, the committed offsets no longer say how far a consumer can read.
    while world.run(world.now + 250 * MS) && world.oracle.elections.unclean == 0 && has_quorum(world, failed) {
        let is_served = |part: PartIndex| {
            world.producers.iter().all(|producer| producer.has_written_since(part, since))
                && world.consumers.iter().all(|consumer| consumer.position(part) > ends[part] as i64)
        };
        let Some(part) = (0..ends.len()).find(|part| is_healthy(world, *part, failed) && !is_served(*part)) else {
            return;
        };
        if world.now >= since + PROGRESS_TIMEOUT {
            let seconds = PROGRESS_TIMEOUT / SECOND;
            let id = broker_id(failed);
            let what = format!("partition {part} is stalled for {seconds} s after a disk of broker {id} failed");
            return world.oracle.report_violation("every healthy partition is served", what);
        }
    }
}

/// Returns whether the quorum certainly has a majority, even if the broker with the failed disk has exited.
fn has_quorum(world: &World, failed: usize) -> bool {
    world.machines[failed].up
        || world.plan.topology.controller_on(failed).is_none()
        || world.controllers.iter().all(|controller| controller.raft.voters().len() > 2)
}

/// Returns whether the replicas on working disks satisfy `min.insync.replicas`, and one of them can be elected.
fn is_healthy(world: &World, part: PartIndex, failed: usize) -> bool {
    let image = world.newest_image();
    let Some(partition) = image.partition(TOPIC, part as i32) else { return false };
    let is_spared = world.brokers[failed].broker().is_some_and(|broker| !broker.replicas()[part].is_offline());
    let works = |id: &BrokerId| is_spared || *id != broker_id(failed);
    let min_isr = topic_config(image, "min.insync.replicas").unwrap_or(world.plan.topic.min_insync);
    partition.replicas.iter().filter(|id| works(id)).count() >= min_isr.min(partition.replicas.len())
        && partition.isr.iter().chain(partition.elr()).any(works)
}
