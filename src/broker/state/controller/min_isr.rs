//! Keeps eligible leader replicas (ELR, KIP-966) correct when `min.insync.replicas` changes.
//!
//! An ELR member has every committed record because the high watermark does not advance while the ISR is below the
//! minimum. A config change therefore writes a `ClearElrRecord`. That record alone has two gaps, which this module closes
//! with ordinary partition changes.

use super::decision::Context;
use super::edits::configured_min_isr;
use crate::metadata::{MetadataChanges, MetadataImage, PartitionImage};
use logbus_model::BrokerId;
use logbus_wire::records::metadata::{MetadataRecord, PartitionChangeRecord};

/// Returns the partition changes to append to the records of a config change.
pub(super) fn partition_changes(ctx: &Context<'_>, records: &[MetadataRecord]) -> Vec<MetadataRecord> {
    let cleared: Vec<&str> = records
        .iter()
        .filter_map(|record| match record {
            MetadataRecord::ClearElrRecord(clear) => Some(clear.topic_name.as_str()),
            _ => None,
        })
        .collect();
    if cleared.is_empty() {
        return Vec::new();
    }

    let Some(image) = applied(ctx.image, records) else { return Vec::new() };
    let after = Context { image: &image, ..*ctx };
    let is_cleared = |name: &str| cleared.iter().any(|topic| topic.is_empty() || *topic == name);

    let mut changes = Vec::new();
    for topic in ctx.image.topics().filter(|topic| is_cleared(topic.name.as_str())) {
        let name = topic.name.as_str();
        let old = configured_min_isr(ctx, name);
        let new = configured_min_isr(&after, name);
        for (partition_id, partition) in topic.iter() {
            let mut record = PartitionChangeRecord { topic_id: topic.id, partition_id, ..Default::default() };
            let keeps_elr = keeps_elr(partition, new);
            if keeps_elr {
                let ids = |ids: &[BrokerId]| Some(ids.iter().map(|id| id.get()).collect());
                record.eligible_leader_replicas = ids(partition.elr());
                record.last_known_elr = ids(partition.last_known_elr());
            }
            if keeps_elr || (new > old && can_shrink_isr(partition)) {
                changes.push(MetadataRecord::PartitionChangeRecord(record));
            }
        }
    }
    changes
}

/// Returns the image after `records`, or `None` if they do not apply. The controller applies the same records before it
/// proposes them, and reports the error.
pub(super) fn applied(image: &MetadataImage, records: &[MetadataRecord]) -> Option<MetadataImage> {
    let mut image = image.clone();
    records.iter().try_for_each(|record| image.apply(record, &mut MetadataChanges::default())).ok()?;
    Some(image)
}

/// Returns whether the ELR stays valid because the ISR is also below the new minimum. Without it, a partition whose
/// replicas are all down would need an unclean election.
fn keeps_elr(partition: &PartitionImage, min_isr: usize) -> bool {
    partition.isr.len() < min_isr && !(partition.elr().is_empty() && partition.last_known_elr().is_empty())
}

/// Returns whether a leader could shrink the ISR before it learns of a higher minimum. The removed replica would enter the
/// ELR while that leader keeps committing. A new partition epoch rejects its AlterPartition until it has read the config.
fn can_shrink_isr(partition: &PartitionImage) -> bool {
    partition.leader != BrokerId::NONE && partition.replicas.len() > 1
}
