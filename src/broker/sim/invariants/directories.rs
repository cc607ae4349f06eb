//! No replica in an offline log directory is in an ISR. It would count toward `min.insync.replicas`, although its
//! unsynced records may be gone.

use super::super::controller::TOPIC;
use super::Oracle;
use logbus_model::BrokerId;
use logbus_state::metadata::{MetadataImage, PartitionImage};

/// Returns whether the metadata places a replica in a directory that its broker has reported as failed.
pub(super) fn is_offline(image: &MetadataImage, partition: &PartitionImage, id: BrokerId) -> bool {
    image.broker(id).zip(partition.directory_of(id)).is_some_and(|(broker, dir)| !broker.has_online_dir(dir))
}

impl Oracle {
    /// Checks the image that results from a controller's decision.
    pub(crate) fn check_directories(&mut self, image: &MetadataImage) {
        let Some(topic) = image.topic(TOPIC) else { return };
        for (part, partition) in topic.iter() {
            if let Some(id) = partition.isr.iter().find(|id| is_offline(image, partition, **id)) {
                let what = format!("broker {id} is in the ISR of partition {part}, but its log directory is offline");
                self.report_violation("no offline replica is in an ISR", what);
            }
        }
    }
}
