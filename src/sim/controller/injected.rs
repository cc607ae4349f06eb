//! Changes that an injected bug makes to a request before the controller validates it.

use logbus_model::BrokerId;
use logbus_state::metadata::MetadataImage;
use logbus_wire::messages::alter_partition::AlterPartitionRequest;

/// Replaces the epochs in an AlterPartition request with the current ones, so that a stale request passes validation.
pub(super) fn refresh_epochs(image: &MetadataImage, request: &mut AlterPartitionRequest) {
    let epoch_of = |id: i32| image.broker(BrokerId(id)).map_or(-1, |broker| broker.epoch);
    request.broker_epoch = epoch_of(request.broker_id);
    for requested in &mut request.topics {
        let Some(topic) = image.topic_by_id(requested.topic_id) else { continue };
        for change in &mut requested.partitions {
            let Some(partition) = topic.partition(change.partition_index) else { continue };
            (change.leader_epoch, change.partition_epoch) = (partition.leader_epoch.get(), partition.partition_epoch);
            for member in &mut change.new_isr_with_epochs {
                member.broker_epoch = epoch_of(member.broker_id);
            }
        }
    }
}
