//! Brokers, topics and partitions under the metric names of kafka_exporter, KMinion and kafka-lag-exporter.

use super::callers::advertised_address;
use logbus_admin::metrics::Page;
use logbus_admin::metrics::exporters::{
    BROKER_INFO, BROKERS, CURRENT_OFFSET, IN_SYNC_REPLICAS, KAFKA_EXPORTER, KAFKA_LAG_EXPORTER, KMINION,
    KMINION_HIGH_WATER_MARK, KMINION_LOW_WATER_MARK, KMINION_TOPIC_INFO, LAG_EXPORTER_EARLIEST_OFFSET,
    LAG_EXPORTER_LATEST_OFFSET, LEADER, LEADER_IS_PREFERRED, OLDEST_OFFSET, REPLICAS, TOPIC_PARTITIONS,
    UNDER_REPLICATED, is_enabled,
};
use logbus_broker::Broker;
use logbus_model::BrokerId;
use logbus_state::metadata::{MetadataImage, PartitionImage};

/// The offsets between which consumers can read a partition.
#[derive(Clone, Copy)]
pub(super) struct Readable {
    pub(super) log_start: i64,
    pub(super) high_watermark: i64,
}

/// Adds the metrics that follow from the metadata. A partition is reported by its leader, and a topic with its first
/// partition. The live broker with the lowest id stands in for missing leaders, so that alerts see offline partitions.
pub(super) fn metadata(broker: &Broker, image: &MetadataImage, page: &mut Page) {
    let enabled = broker.config.metrics_exporters();
    let is_kafka_exporter = is_enabled(enabled, KAFKA_EXPORTER);
    let is_kminion = is_enabled(enabled, KMINION);
    if !is_kafka_exporter && !is_kminion {
        return;
    }

    let live: Vec<BrokerId> = image.brokers().filter(|broker| !broker.fenced).map(|broker| broker.id).collect();
    if is_kafka_exporter {
        page.add(&BROKERS, &[], live.len() as f64);
        if live.contains(&broker.id) {
            page.add(&BROKER_INFO, &[("id", &broker.id.to_string()), ("address", &advertised_address(broker))], 1.0);
        }
    }

    let is_stand_in = live.iter().min() == Some(&broker.id);
    let is_reported_here = |partition: &PartitionImage| {
        partition.leader == broker.id || (partition.leader == BrokerId::NONE && is_stand_in)
    };
    for topic in image.topics() {
        let name = topic.name.as_str();
        let count = topic.partitions.len();
        for (index, partition) in topic.partitions.iter().enumerate().filter(|(_, p)| is_reported_here(p)) {
            if is_kafka_exporter {
                replicas(name, index, partition, page);
            }
            if is_kafka_exporter && index == 0 {
                page.add(&TOPIC_PARTITIONS, &[("topic", name)], count as f64);
            }
            if is_kminion && index == 0 {
                let count = count.to_string();
                let factor = partition.replicas.len().to_string();
                let labels = [("topic_name", name), ("partition_count", &count), ("replication_factor", &factor)];
                page.add(&KMINION_TOPIC_INFO, &labels, 1.0);
            }
        }
    }
}

fn replicas(topic: &str, index: usize, partition: &PartitionImage, page: &mut Page) {
    let index = index.to_string();
    let labels = [("topic", topic), ("partition", index.as_str())];
    if partition.leader != BrokerId::NONE {
        page.add(&LEADER, &labels, f64::from(partition.leader.get()));
    }

    let is_preferred = partition.replicas.first() == Some(&partition.leader);
    let is_under_replicated = partition.isr.len() < partition.replicas.len();
    page.add(&LEADER_IS_PREFERRED, &labels, f64::from(u8::from(is_preferred)));
    page.add(&REPLICAS, &labels, partition.replicas.len() as f64);
    page.add(&IN_SYNC_REPLICAS, &labels, partition.isr.len() as f64);
    page.add(&UNDER_REPLICATED, &labels, f64::from(u8::from(is_under_replicated)));
}

/// Adds the offsets of a partition that this broker leads.
pub(super) fn offsets(
    broker: &Broker,
    enabled: &[String],
    topic: &str,
    index: &str,
    readable: Readable,
    page: &mut Page,
) {
    let start = readable.log_start as f64;
    let end = readable.high_watermark as f64;
    if is_enabled(enabled, KAFKA_EXPORTER) {
        let labels = [("topic", topic), ("partition", index)];
        page.add(&CURRENT_OFFSET, &labels, end);
        page.add(&OLDEST_OFFSET, &labels, start);
    }
    if is_enabled(enabled, KMINION) {
        let labels = [("topic_name", topic), ("partition_id", index)];
        page.add(&KMINION_HIGH_WATER_MARK, &labels, end);
        page.add(&KMINION_LOW_WATER_MARK, &labels, start);
    }
    if is_enabled(enabled, KAFKA_LAG_EXPORTER) {
        let labels = [("cluster_name", broker.cluster_id.as_str()), ("topic", topic), ("partition", index)];
        page.add(&LAG_EXPORTER_LATEST_OFFSET, &labels, end);
        page.add(&LAG_EXPORTER_EARLIEST_OFFSET, &labels, start);
    }
}
