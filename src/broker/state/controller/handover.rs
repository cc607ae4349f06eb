//! Partition changes when a broker is fenced, shuts down or is unfenced.

use std::cell::LazyCell;

use super::decision::Context;
use super::edits::{TopicEdits, is_acceptable_leader};
use super::elections::{PartitionEdit, Target};
use super::sessions::BrokerSessions;
use crate::metadata::{PartitionImage, RecoveryState};
use logbus_model::BrokerId;
use logbus_wire::records::metadata::MetadataRecord;

/// Reason why a broker leaves its ISRs and gives up leadership.
#[derive(Clone, Copy)]
pub(super) enum Departure<'a> {
    /// The broker is fenced or unregistered.
    Fenced,
    /// The broker is fenced because it is silent, as these brokers are.
    Silent(&'a [BrokerId]),
    /// The broker requested a controlled shutdown.
    ControlledShutdown,
    /// A new incarnation of the broker registered.
    Replaced {
        /// Whether the previous incarnation shut down cleanly.
        clean: bool,
        /// The sessions of the other brokers.
        sessions: &'a BrokerSessions,
    },
}

/// Removes a broker from all ISRs and elects new leaders for the partitions that it led.
pub(super) fn handover(ctx: &Context<'_>, id: BrokerId, departure: Departure<'_>) -> Vec<MetadataRecord> {
    let is_unclean = matches!(departure, Departure::Replaced { clean: false, .. });
    let is_awaited = |partition: &PartitionImage, other: BrokerId| match departure {
        Departure::Replaced { sessions, .. } => is_awaited(ctx, sessions, partition, other),
        // Such a leader would commit nothing, but the replicas that had left the ISR could no longer prove that. So even
        // the present leader loses its role, if no replica is left that responds.
        Departure::Silent(silent) => {
            let responds =
                |replica: &BrokerId| *replica != id && ctx.image.is_active(*replica) && !silent.contains(replica);
            silent.contains(&other) && (other != partition.leader || !partition.replicas.iter().any(responds))
        }
        Departure::Fenced | Departure::ControlledShutdown => false,
    };
    let acceptable = |partition: &PartitionImage, other: BrokerId| {
        other != id && is_acceptable_leader(ctx.image, partition, other) && !is_awaited(partition, other)
    };
    let mut records = Vec::new();
    let is_affected = |p: &PartitionImage| p.isr.contains(&id) || (is_unclean && p.elr().contains(&id));
    for (topic, partitions) in ctx.image.partitions_on(id) {
        let edits = LazyCell::new(|| TopicEdits::new(ctx, topic));
        for (index, partition) in partitions.filter(|(_, p)| is_affected(p)) {
            let edit = PartitionEdit {
                unclean_shutdown: is_unclean.then_some(id),
                ..edits.edit(index, partition, &acceptable)
            };
            let mut target = Target::of(partition);
            target.isr.retain(|other| *other != id);
            if is_unclean && !edit.elr_enabled && target.isr.is_empty() && partition.replicas.len() > 1 {
                // See `PartitionImage::unclean_isr_member`.
                target.recovery = RecoveryState::Recovering;
            }
            records.extend(edit.change(target).map(MetadataRecord::PartitionChangeRecord));
        }
    }
    records
}

/// Returns whether a broker could become the leader once it has contacted this controller.
///
/// After a crash of all nodes, the log still lists every broker as active. If each registration passed leadership to the
/// next of them, the broker that starts last would count as the last leader, whatever its log has lost.
///
/// Even the leader is awaited while no member of the ISR has made contact. The record that removes a restarted broker from
/// the ISR then also ends the leader epoch, which proves that nothing was committed without that broker.
fn is_awaited(ctx: &Context<'_>, sessions: &BrokerSessions, partition: &PartitionImage, id: BrokerId) -> bool {
    let keeps_leading = id == partition.leader && !partition.isr.iter().all(|member| sessions.is_unheard(*member));
    !keeps_leading && sessions.is_unheard(id) && is_acceptable_leader(ctx.image, partition, id)
}

/// Elects leaders for the leaderless partitions of broker `id`, after it is unfenced or ends a silence.
pub(super) fn elect_leaderless(ctx: &Context<'_>, sessions: &BrokerSessions, id: BrokerId) -> Vec<MetadataRecord> {
    let acceptable = |partition: &PartitionImage, other: BrokerId| {
        (other == id && ctx.image.is_replica_online(partition, other))
            || (is_acceptable_leader(ctx.image, partition, other) && !is_awaited(ctx, sessions, partition, other))
    };
    let mut records = Vec::new();
    for (topic, partitions) in ctx.image.partitions_on(id) {
        let edits = LazyCell::new(|| TopicEdits::new(ctx, topic));
        for (index, partition) in partitions.filter(|(_, p)| p.leader == BrokerId::NONE) {
            let edit = edits.edit(index, partition, &acceptable);
            records.extend(edit.record(partition.isr.clone()).map(MetadataRecord::PartitionChangeRecord));
        }
    }
    records
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, Instant};

    use super::super::testing::*;
    use super::super::{balance_leaders, fence_broker};
    use super::*;
    use crate::metadata::MetadataChanges;

    #[test]
    #[ignore = "benchmark: cargo test --release --lib fail_over -- --ignored --nocapture"]
    fn fail_over_of_ten_thousand_partitions_is_decided_within_a_second() {
        let mut cluster = Cluster::with_brokers(3);
        for topic in 0..10 {
            cluster.create_as(&format!("t{topic}"), 1_000, 3, 9_000 + topic);
        }
        let led = |cluster: &Cluster, id: i32| {
            let topics = cluster.image.topics();
            topics.flat_map(|t| t.partitions.iter()).filter(|p| p.leader == BrokerId(id)).count()
        };
        let before = led(&cluster, 2);
        assert!(before > 3_000);
        let start = Instant::now();
        let decision = fence_broker(&cluster.ctx(), BrokerId(2));
        let decided = start.elapsed();
        let mut next = cluster.image.clone();
        for record in &decision.records {
            next.apply(record, &mut MetadataChanges::default()).unwrap();
        }
        let applied = start.elapsed() - decided;
        println!("{} records decided in {decided:?}, applied in {applied:?}", decision.records.len());
        assert!(decided + applied < Duration::from_secs(1));
        cluster.image = next;
        assert_eq!(led(&cluster, 2), 0);
        cluster.unfence(2);
        let start = Instant::now();
        assert!(balance_leaders(&cluster.ctx()).records.is_empty(), "broker 2 is not in any ISR yet");
        println!("balance check without elections took {:?}", start.elapsed());
    }
}
