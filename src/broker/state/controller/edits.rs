//! Per-topic inputs to partition changes.

use super::decision::Context;
use super::default_replication::MIN_ISR;
use super::elections::{Acceptable, Election, PartitionEdit};
use crate::metadata::{ELR_FEATURE, MetadataImage, PartitionImage, TopicImage};
use logbus_model::{BrokerId, PartitionId, Uuid};

/// `IBP_3_6_IV0`, the first `metadata.version` that does not bump the leader epoch when the ISR shrinks.
const NO_EPOCH_ON_SHRINK: i16 = 12;

/// Returns whether a broker may lead a partition: it is active, and its replica's log directory is online.
pub(super) fn is_acceptable_leader(image: &MetadataImage, partition: &PartitionImage, id: BrokerId) -> bool {
    image.is_active(id) && image.is_replica_online(partition, id)
}

/// Returns whether a broker may keep a leadership, or get it from a preferred election.
pub(super) fn is_preferable_leader(image: &MetadataImage, partition: &PartitionImage, id: BrokerId) -> bool {
    is_acceptable_leader(image, partition, id) && (id == partition.leader || !image.is_demoted(partition, id))
}

/// Returns the `min.insync.replicas` of a topic, which may exceed its replication factor.
pub(super) fn configured_min_isr(ctx: &Context<'_>, topic: &str) -> usize {
    ctx.topic_setting(topic, MIN_ISR).and_then(|v| v.trim().parse().ok()).unwrap_or(1)
}

/// Topic config and feature flags that govern changes to the topic's partitions.
pub(super) struct TopicEdits {
    topic: Uuid,
    min_isr: usize,
    allows_unclean: bool,
    elr_enabled: bool,
    epoch_on_shrink: bool,
}

impl TopicEdits {
    /// Reads the topic's config.
    pub(super) fn new(ctx: &Context<'_>, topic: &TopicImage) -> TopicEdits {
        let name = topic.name.as_str();
        let configured = configured_min_isr(ctx, name);
        // A minimum above the replication factor would leave every partition under min ISR permanently.
        let replicas = topic.partitions.first().map_or(usize::MAX, |partition| partition.replicas.len());
        TopicEdits {
            topic: topic.id,
            min_isr: replicas.min(configured),
            allows_unclean: ctx
                .topic_setting(name, "unclean.leader.election.enable")
                .is_some_and(|v| v.trim() == "true"),
            elr_enabled: ctx.image.features().level(ELR_FEATURE) > 0,
            epoch_on_shrink: ctx.image.features().metadata_version() < NO_EPOCH_ON_SHRINK,
        }
    }

    /// Returns whether the topic allows unclean leader election.
    pub(super) const fn allows_unclean(&self) -> bool {
        self.allows_unclean
    }

    /// Starts a change to one partition. Unclean elections are left to `unclean_recovery`.
    pub(super) fn edit<'a>(
        &self,
        index: PartitionId,
        partition: &'a PartitionImage,
        acceptable: &'a Acceptable<'a>,
    ) -> PartitionEdit<'a> {
        PartitionEdit {
            topic: self.topic,
            index,
            partition,
            acceptable,
            min_isr: self.min_isr,
            elr_enabled: self.elr_enabled,
            epoch_on_shrink: self.epoch_on_shrink,
            election: Election::Online,
            unclean_shutdown: None,
        }
    }
}
