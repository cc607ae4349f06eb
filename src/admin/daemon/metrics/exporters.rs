//! Metrics under the names of popular Kafka exporters, so that dashboards built for them work. Each partition is
//! reported by its leader and each group by its coordinator, so a sum over all nodes gives the cluster total.

use super::prometheus::{Kind, Metric, Page, metrics};
use logbus_ops::lag::TopicLag;

/// The name of kafka_exporter in configs.
pub const KAFKA_EXPORTER: &str = "kafka_exporter";
/// The name of KMinion in configs.
pub const KMINION: &str = "kminion";

metrics! {
    BROKERS Gauge "kafka_brokers" "Number of brokers in the cluster.";
    TOPIC_PARTITIONS Gauge "kafka_topic_partitions" "Number of partitions of the topic.";
    CURRENT_OFFSET Gauge "kafka_topic_partition_current_offset" "High watermark of the partition.";
    OLDEST_OFFSET Gauge "kafka_topic_partition_oldest_offset" "Log start offset of the partition.";
    LEADER Gauge "kafka_topic_partition_leader" "Broker id of the partition's leader.";
    LEADER_IS_PREFERRED Gauge "kafka_topic_partition_leader_is_preferred" "1 if the preferred replica is the leader, otherwise 0.";
    REPLICAS Gauge "kafka_topic_partition_replicas" "Number of replicas of the partition.";
    IN_SYNC_REPLICAS Gauge "kafka_topic_partition_in_sync_replica" "Number of in-sync replicas of the partition.";
    UNDER_REPLICATED Gauge "kafka_topic_partition_under_replicated_partition" "1 if the partition is under-replicated, otherwise 0.";
    GROUP_OFFSET Gauge "kafka_consumergroup_current_offset" "Committed offset of the group.";
    GROUP_LAG Gauge "kafka_consumergroup_lag" "Consumer group lag in records, by partition.";
    GROUP_LAG_SUM Untyped "kafka_consumergroup_lag_sum" "Consumer group lag in records, by topic.";
    GROUP_MEMBERS Gauge "kafka_consumergroup_members" "Number of members in the group.";
    KMINION_HIGH_WATER_MARK Gauge "kminion_kafka_topic_partition_high_water_mark" "High watermark of the partition.";
    KMINION_LOW_WATER_MARK Gauge "kminion_kafka_topic_partition_low_water_mark" "Log start offset of the partition.";
    KMINION_HIGH_WATER_MARK_SUM Untyped "kminion_kafka_topic_high_water_mark_sum" "Sum of the high watermarks of the topic's partitions.";
    KMINION_OFFSET_RECORDS Counter "kminion_exporter_offset_consumer_records_consumed_total" "Records in __consumer_offsets that kminion would have consumed.";
    KMINION_PARTITION_LAG Gauge "kminion_kafka_consumer_group_topic_partition_lag" "Consumer group lag in records, by partition.";
    KMINION_TOPIC_LAG Gauge "kminion_kafka_consumer_group_topic_lag" "Consumer group lag in records, by topic.";
    KMINION_OFFSET_SUM Untyped "kminion_kafka_consumer_group_topic_offset_sum" "Sum of the group's committed offsets on the topic's partitions.";
    KMINION_MEMBERS Gauge "kminion_kafka_consumer_group_members" "Number of members in the group.";
    KMINION_INFO Gauge "kminion_kafka_consumer_group_info" "Always 1, with the group state as a label.";
    KMINION_TOPIC_INFO Gauge "kminion_kafka_topic_info" "Always 1, with topic details as labels.";
    KMINION_CLUSTER_INFO Gauge "kminion_kafka_cluster_info" "Always 1, with cluster details as labels.";
    KMINION_BROKER_INFO Gauge "kminion_kafka_broker_info" "Always 1, with broker details as labels.";
    KMINION_BROKER_SIZE Gauge "kminion_kafka_broker_log_dir_size_total_bytes" "Total size of the broker's replicas in bytes.";
}

/// Returns whether an exporter is in a list of enabled ones.
pub fn is_enabled(enabled: &[String], exporter: &str) -> bool {
    enabled.iter().any(|name| name == exporter)
}

/// Adds the metrics of the groups that this broker coordinates.
pub(super) fn groups(enabled: &[String], rows: &[TopicLag], page: &mut Page) {
    let is_exporter = is_enabled(enabled, KAFKA_EXPORTER);
    let is_kminion = is_enabled(enabled, KMINION);
    for (at, row) in rows.iter().enumerate() {
        let group = row.group.as_str();
        let topic = row.topic.as_str();
        let is_first = rows[..at].last().is_none_or(|before| before.group != row.group);
        if is_exporter {
            if is_first {
                page.add(&GROUP_MEMBERS, &[("consumergroup", group)], row.members as f64);
            }
            let lag = row.lag.unwrap_or(-1) as f64;
            page.add(&GROUP_LAG_SUM, &[("consumergroup", group), ("topic", topic)], lag);
        }
        if is_kminion {
            if is_first {
                page.add(&KMINION_MEMBERS, &[("group_id", group)], row.members as f64);
                page.add(&KMINION_INFO, &[("group_id", group), ("state", &row.state)], 1.0);
            }
            if let Some(lag) = row.lag {
                page.add(&KMINION_TOPIC_LAG, &[("group_id", group), ("topic_name", topic)], lag as f64);
            }
            let committed = row.partitions.iter().filter_map(|partition| partition.committed).sum::<i64>();
            page.add(&KMINION_OFFSET_SUM, &[("group_id", group), ("topic_name", topic)], committed as f64);
        }
        for partition in &row.partitions {
            let index = partition.partition.to_string();
            if is_exporter {
                let labels = [("consumergroup", group), ("topic", topic), ("partition", index.as_str())];
                page.add(&GROUP_OFFSET, &labels, partition.committed.unwrap_or(-1) as f64);
                page.add(&GROUP_LAG, &labels, partition.lag.unwrap_or(-1) as f64);
            }
            if let (true, Some(lag)) = (is_kminion, partition.lag) {
                let labels = [("group_id", group), ("topic_name", topic), ("partition_id", index.as_str())];
                page.add(&KMINION_PARTITION_LAG, &labels, lag as f64);
            }
        }
    }
}
