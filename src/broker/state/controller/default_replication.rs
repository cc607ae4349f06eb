//! The replication of a topic for which nothing is configured: three replicas, of which two must be in sync.
//!
//! The controller stores that minimum as an ordinary config of the topic. So every leader and every controller uses the
//! same value, which eligible leader replicas (ELR, KIP-966) depend on, even if it runs Kafka or an older release. A
//! leading zero marks a value that no user chose. All of them parse it as the same number, and a user's value replaces it.

use std::collections::BTreeSet;

use super::decision::{Context, Defaults};
use super::min_isr::partition_changes;
use crate::metadata::{ConfigKind, ConfigResource, ELR_FEATURE, MetadataImage, TopicImage};
use logbus_model::{CollectRows as _, Uuid};
use logbus_wire::records::metadata::{ClearElrRecord, ConfigRecord, MetadataRecord};

/// The name of the config, for topics and for brokers.
pub const MIN_ISR: &str = "min.insync.replicas";

/// The cluster-wide value that ELR requires, if no user chose one. Only while it is stored do topics get
/// [`TOPIC_MIN_ISR`], so a cluster that Kafka or an older release created keeps its minimum.
pub const CLUSTER_MIN_ISR: &str = "01";

/// The value of a topic with [`FULL_REPLICATION`], if no user chose one.
pub const TOPIC_MIN_ISR: &str = "02";

/// The number of replicas with which a partition survives the loss of one broker and still accepts writes.
pub const FULL_REPLICATION: usize = 3;

/// Returns the replication factor that applies without `default.replication.factor`. A broker that is down counts,
/// because it catches up when it returns. A cordoned one does not, because it must get no new replicas.
pub fn default_replication_factor(image: &MetadataImage) -> i16 {
    let brokers = image.brokers().filter(|broker| !broker.is_cordoned()).count();
    brokers.clamp(1, FULL_REPLICATION) as i16
}

/// Returns whether DescribeConfigs leaves out [`CLUSTER_MIN_ISR`], which does not apply to topics with three replicas. A
/// cluster that is too small for those reports it as Kafka does.
pub fn hides_cluster_min_isr(image: &MetadataImage) -> bool {
    image.brokers().count() >= FULL_REPLICATION
}

impl Defaults {
    /// Returns the cluster-wide `min.insync.replicas` to store if the cluster is new, or if a user removes theirs.
    pub fn cluster_min_isr(&self) -> String {
        self.min_isr.map_or_else(|| CLUSTER_MIN_ISR.to_owned(), |min_isr| min_isr.to_string())
    }
}

pub(super) fn stored_min_isr<'a>(image: &'a MetadataImage, resource: &ConfigResource) -> Option<&'a str> {
    image.config(resource)?.get(MIN_ISR).map(String::as_str)
}

/// Returns the value to store for a topic with this many replicas and no minimum of its own.
pub(super) fn min_isr_for(image: &MetadataImage, replicas: usize) -> Option<&'static str> {
    let is_unconfigured = stored_min_isr(image, &ConfigResource::all_brokers()) == Some(CLUSTER_MIN_ISR);
    (is_unconfigured && replicas >= FULL_REPLICATION).then_some(TOPIC_MIN_ISR)
}

/// Returns the value to store for a topic without a minimum of its own. Its smallest partition decides, and a replica
/// counts once its reassignment has completed, so that writes never wait for a copy.
pub fn default_min_isr(image: &MetadataImage, topic: &TopicImage) -> Option<&'static str> {
    let replicas = topic.iter().map(|(_, partition)| partition.replicas.len().saturating_sub(partition.adding().len()));
    min_isr_for(image, replicas.min()?)
}

/// Returns a user's value in a spelling that is not taken for a default.
pub(super) fn as_chosen(value: String) -> String {
    if [CLUSTER_MIN_ISR, TOPIC_MIN_ISR].contains(&value.as_str()) { value.replace('0', "") } else { value }
}

pub(super) fn topic_record(topic: &str, value: Option<&str>) -> MetadataRecord {
    MetadataRecord::ConfigRecord(ConfigRecord {
        resource_type: ConfigKind::Topic.code(),
        resource_name: topic.to_owned(),
        name: MIN_ISR.to_owned(),
        value: value.map(str::to_owned),
    })
}

/// Returns the record that updates a topic's default minimum, unless it is up to date or the topic has its own.
pub(super) fn update(image: &MetadataImage, topic: &TopicImage) -> Option<MetadataRecord> {
    let name = topic.name.as_str();
    let stored = stored_min_isr(image, &ConfigResource::topic(name));
    if stored.is_some_and(|value| value != TOPIC_MIN_ISR) {
        return None;
    }

    let wanted = default_min_isr(image, topic);
    (stored != wanted).then(|| topic_record(name, wanted))
}

/// Returns the topics whose replication factor these records may change.
pub fn reassigned_topics(records: &[MetadataRecord]) -> BTreeSet<Uuid> {
    let topic = |record: &MetadataRecord| match record {
        MetadataRecord::PartitionChangeRecord(change) => {
            (change.replicas.is_some() || change.adding_replicas.is_some()).then_some(change.topic_id)
        }
        _ => None,
    };
    records.iter().filter_map(topic).to_set()
}

/// Returns the records that adapt the default minimum of these topics to their replication factor.
pub fn adapt_min_isr(ctx: &Context<'_>, topics: &BTreeSet<Uuid>) -> Vec<MetadataRecord> {
    let mut records = Vec::new();
    for topic in topics.iter().filter_map(|id| ctx.image.topic_by_id(*id)) {
        let Some(record) = update(ctx.image, topic) else { continue };
        records.push(record);
        if ctx.image.features().level(ELR_FEATURE) > 0 {
            let topic_name = topic.name.as_str().to_owned();
            records.push(MetadataRecord::ClearElrRecord(ClearElrRecord { topic_name }));
        }
    }

    records.extend(partition_changes(ctx, &records));
    records
}

#[cfg(test)]
mod tests;
