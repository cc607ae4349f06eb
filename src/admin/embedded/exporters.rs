//! The partitions that a broker leads, under the metric names of kafka_exporter and KMinion.

use logbus_admin::metrics::Page;
use logbus_admin::metrics::exporters::{
    BROKERS, CURRENT_OFFSET, IN_SYNC_REPLICAS, KAFKA_EXPORTER, KMINION, KMINION_HIGH_WATER_MARK,
    KMINION_LOW_WATER_MARK, KMINION_TOPIC_INFO, LEADER, LEADER_IS_PREFERRED, OLDEST_OFFSET, REPLICAS, TOPIC_PARTITIONS,
    UNDER_REPLICATED, is_enabled,
};
use logbus_model::{BrokerId, TopicPartition};
use logbus_state::metadata::{MetadataImage, PartitionImage};

/// Adds the cluster-level metrics, which every node reports.
pub(super) fn cluster(enabled: &[String], image: &MetadataImage, page: &mut Page) {
    if is_enabled(enabled, KAFKA_EXPORTER) {
        page.add(&BROKERS, &[], image.brokers().filter(|broker| !broker.fenced).count() as f64);
    }
}

/// Adds the metrics of a partition that this broker leads, given its log start offset and high watermark.
pub(super) fn partition(
    enabled: &[String],
    name: &TopicPartition,
    image: &PartitionImage,
    (start, end): (i64, i64),
    page: &mut Page,
) {
    let topic = name.topic.as_str();
    let index = name.partition.to_string();
    if is_enabled(enabled, KAFKA_EXPORTER) {
        let labels = [("topic", topic), ("partition", index.as_str())];
        let is_fully_replicated = image.isr.len() == image.replicas.len();
        let is_preferred = image.replicas.first() == Some(&image.leader);
        for (metric, value) in [
            (&CURRENT_OFFSET, end as f64),
            (&OLDEST_OFFSET, start as f64),
            (&LEADER, f64::from(BrokerId::get(image.leader))),
            (&LEADER_IS_PREFERRED, f64::from(u8::from(is_preferred))),
            (&REPLICAS, image.replicas.len() as f64),
            (&IN_SYNC_REPLICAS, image.isr.len() as f64),
            (&UNDER_REPLICATED, f64::from(u8::from(!is_fully_replicated))),
        ] {
            page.add(metric, &labels, value);
        }
    }
    if is_enabled(enabled, KMINION) {
        let labels = [("topic_name", topic), ("partition_id", index.as_str())];
        page.add(&KMINION_HIGH_WATER_MARK, &labels, end as f64);
        page.add(&KMINION_LOW_WATER_MARK, &labels, start as f64);
    }
}

/// Adds the metrics of a topic whose first partition this broker leads.
pub(super) fn topic(enabled: &[String], name: &str, partitions: usize, replicas: usize, page: &mut Page) {
    if is_enabled(enabled, KAFKA_EXPORTER) {
        page.add(&TOPIC_PARTITIONS, &[("topic", name)], partitions as f64);
    }
    if is_enabled(enabled, KMINION) {
        let partitions = partitions.to_string();
        let replicas = replicas.to_string();
        let labels = [("topic_name", name), ("partition_count", &partitions), ("replication_factor", &replicas)];
        page.add(&KMINION_TOPIC_INFO, &labels, 1.0);
    }
}
