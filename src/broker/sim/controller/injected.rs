//! Changes that an injected bug makes to the inputs of a controller's decision.

use super::super::message::directory_id;
use logbus_model::BrokerId;
use logbus_state::metadata::{MetadataChanges, MetadataImage};
use logbus_wire::messages::alter_partition::AlterPartitionRequest;
use logbus_wire::records::metadata::{BrokerRegistrationChangeRecord, MetadataRecord};

/// Returns an image in which no log directory of a broker's first disk has failed.
pub(super) fn all_online(image: &MetadataImage, log_dirs: usize) -> MetadataImage {
    let mut changed = image.clone();
    for broker in image.brokers() {
        let original = (0..log_dirs).map(|dir| directory_id(broker.id, 0, dir));
        let offline = original.filter(|id| !broker.log_dirs.contains(id));
        let record = MetadataRecord::BrokerRegistrationChangeRecord(BrokerRegistrationChangeRecord {
            broker_id: broker.id.get(),
            broker_epoch: broker.epoch,
            log_dirs: broker.log_dirs.iter().copied().chain(offline).collect(),
            ..BrokerRegistrationChangeRecord::default()
        });
        // The ID and the epoch come from the image, so the record applies.
        let _ = changed.apply(&record, &mut MetadataChanges::default());
    }
    changed
}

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
