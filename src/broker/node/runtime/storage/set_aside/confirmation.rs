//! Checks that the leader has the committed records of a replica that was reassigned while its broker was down.
//!
//! Such a replica never fetches again, so no truncation would show that an unclean election has lost them.

use tracing::error;

use super::{CONSUMER, REQUEST_TIMEOUT};
use crate::runtime::broker::Broker;
use logbus_log::files::{LEADER_EPOCH_FILE, read_leader_epochs};
use logbus_model::Offset;
use logbus_removal::set_aside::{Manifest, Offsets};
use logbus_set_aside::Entry;
use logbus_state::divergence::Divergence;
use logbus_state::metadata::MetadataImage;
use logbus_wire::messages::offset_for_leader_epoch::{
    OffsetForLeaderEpochRequest, OffsetForLeaderPartition, OffsetForLeaderTopic,
};

/// Records the result in the entry's manifest. If the leader does not respond, the next check tries again.
pub(super) async fn confirm_with_leader(broker: &Broker, image: &MetadataImage, entry: &Entry) -> Option<()> {
    let manifest = entry.manifest.as_ref().filter(|_| entry.is_replica)?;
    let end = Offset(manifest.unconfirmed_end?);
    let state = image.topic_by_id(entry.topic_id?)?.partition(entry.partition.partition)?;
    let epochs = read_leader_epochs(&entry.path.join(LEADER_EPOCH_FILE)).ok()?;
    let (epoch, _) = epochs.iter().rfind(|(_, start)| *start < end)?;
    let partition = OffsetForLeaderPartition {
        partition: entry.partition.partition,
        current_leader_epoch: state.leader_epoch.0,
        leader_epoch: epoch.0,
    };
    let topics = vec![OffsetForLeaderTopic { topic: entry.partition.topic.to_string(), partitions: vec![partition] }];
    let request = OffsetForLeaderEpochRequest { replica_id: CONSUMER, topics };
    let response = tokio::time::timeout(REQUEST_TIMEOUT, broker.peers.send(state.leader, &request)).await.ok()?.ok()?;
    let found =
        response.topics.first()?.partitions.first().filter(|found| found.error_code == 0 && found.end_offset >= 0)?;

    // The logs agree up to the end of the last epoch that both have.
    let own_end = epochs.iter().find(|(own, _)| own.0 > found.leader_epoch).map_or(end, |(_, start)| *start);
    let leader_end = Offset(found.end_offset);
    let is_compacted = broker.topic_config(image, entry.partition.topic.as_str()).cleanup_policy.compact;
    let divergence = Divergence { from: own_end.min(leader_end), committed: end, leader_end, is_compacted };
    let lost = divergence.lost().and_then(|lost| Offsets::between(lost.start, lost.end));
    if let Some(Offsets { first, end }) = lost {
        error!(partition = %entry.partition, "committed records were lost at offsets {first} to {}: the leader does not have them, but a replica that this \
             broker has set aside does. See `logbus storage set-aside`", end - 1);
    }
    broker.replicas.change_set_aside(&entry.path, |entry| {
        Manifest { lost, unconfirmed_end: None, ..manifest.clone() }.write(&entry.path)
    });
    Some(())
}
