//! The limit on how late a Produce request may arrive.
//!
//! In Kafka, a follower that restarts its log at the leader's log start offset has no producer state from earlier
//! records (`ProducerStateManager.truncateFullyAndStartAt`). As a leader, it accepts any sequence number from a producer
//! that it does not know (`ProducerAppendInfo.checkSequence`). Idempotence therefore does not cover a request that is
//! delayed for longer than the retention time.

use super::super::client::Producer;
use super::super::log::Batch;
use super::super::message::PartIndex;
use super::super::world::World;

/// Returns whether `batch`, or a later one from its producer, is committed, but the leader that receives it never had
/// any of that producer's records.
///
/// This reads the records and not the producer state, so that it cannot hide a bug that loses the state.
pub(crate) fn outlived_producer_state(world: &World, broker: usize, part: PartIndex, batch: &Batch) -> bool {
    let Some(replica) = world.brokers[broker].broker().map(|broker| &broker.replicas()[part]) else { return false };
    let log = replica.log();
    let is_from_producer = |value| Producer::is_same(value, batch.value);
    if replica.leader_epoch().is_none() || log.batches().iter().any(|stored| is_from_producer(stored.value)) {
        return false;
    }
    (0..log.first_base().get())
        .filter_map(|offset| Some((offset, world.oracle.ledger.value(part, offset)?)))
        .rfind(|(_, value)| is_from_producer(*value))
        .is_some_and(|(offset, value)| offset < log.copied_from().get() && value >= batch.value)
}
