//! Metrics under the names of popular Kafka exporters, so that dashboards built for them work. Each partition is
//! reported by its leader and each group by its coordinator, so a sum over all nodes gives the cluster total.

use super::positions::{Position, is_committing, is_reported, sum, values};
use super::prometheus::{Kind, Metric, Page, flag, metrics};
use logbus_ops::lag::TopicLag;

/// The name of kafka_exporter in configs.
pub const KAFKA_EXPORTER: &str = "kafka_exporter";
/// The name of KMinion in configs.
pub const KMINION: &str = "kminion";
/// The name of kafka-lag-exporter in configs.
pub const KAFKA_LAG_EXPORTER: &str = "kafka_lag_exporter";
/// The name of Grafana's Kafka mixin in configs.
pub(crate) const KAFKA_MIXIN: &str = "kafka_mixin";

metrics! {
    BROKERS Gauge "kafka_brokers" "Number of brokers in the cluster.";
    BROKER_INFO Gauge "kafka_broker_info" "Always 1, with the id and address of a live broker as labels.";
    TOPIC_PARTITIONS Gauge "kafka_topic_partitions" "Number of partitions of the topic.";
    CURRENT_OFFSET Gauge "kafka_topic_partition_current_offset" "High watermark of the partition.";
    OLDEST_OFFSET Gauge "kafka_topic_partition_oldest_offset" "Log start offset of the partition.";
    LEADER Gauge "kafka_topic_partition_leader" "Broker id of the partition's leader.";
    LEADER_IS_PREFERRED Gauge "kafka_topic_partition_leader_is_preferred" "1 if the preferred replica is the leader, otherwise 0.";
    REPLICAS Gauge "kafka_topic_partition_replicas" "Number of replicas of the partition.";
    IN_SYNC_REPLICAS Gauge "kafka_topic_partition_in_sync_replica" "Number of in-sync replicas of the partition.";
    UNDER_REPLICATED Gauge "kafka_topic_partition_under_replicated_partition" "1 if the partition is under-replicated, otherwise 0.";
    GROUP_OFFSET Gauge "kafka_consumergroup_current_offset" "Committed offset of the group, or -1 if it has none.";
    GROUP_OFFSET_SUM Untyped "kafka_consumergroup_current_offset_sum" "Sum of the group's current offsets on the topic's partitions.";
    GROUP_LAG Gauge "kafka_consumergroup_lag" "Log end offset minus the group's committed offset, or -1 if it has none. Before the first commit on the topic, all records.";
    GROUP_LAG_SUM Untyped "kafka_consumergroup_lag_sum" "Lag of the group on the topic's partitions that have a committed offset, or on all of them if none has.";
    GROUP_MEMBERS Gauge "kafka_consumergroup_members" "Number of members in the group.";
    KMINION_HIGH_WATER_MARK Gauge "kminion_kafka_topic_partition_high_water_mark" "High watermark of the partition.";
    KMINION_LOW_WATER_MARK Gauge "kminion_kafka_topic_partition_low_water_mark" "Log start offset of the partition.";
    KMINION_HIGH_WATER_MARK_SUM Untyped "kminion_kafka_topic_high_water_mark_sum" "Sum of the high watermarks of the topic's partitions.";
    KMINION_OFFSET_RECORDS Counter "kminion_exporter_offset_consumer_records_consumed_total" "Records in __consumer_offsets that kminion would have consumed.";
    KMINION_PARTITION_LAG Gauge "kminion_kafka_consumer_group_topic_partition_lag" "Consumer group lag in records, by partition.";
    KMINION_TOPIC_LAG Gauge "kminion_kafka_consumer_group_topic_lag" "Consumer group lag in records, by topic.";
    KMINION_OFFSET_SUM Untyped "kminion_kafka_consumer_group_topic_offset_sum" "Sum of the group's committed offsets on the topic's partitions.";
    KMINION_MEMBERS Gauge "kminion_kafka_consumer_group_members" "Number of members in the group.";
    KMINION_INFO Gauge "kminion_kafka_consumer_group_info" "1 if the group is stable, otherwise 0, with its state as a label.";
    KMINION_TOPIC_INFO Gauge "kminion_kafka_topic_info" "Always 1, with topic details as labels.";
    KMINION_CLUSTER_INFO Gauge "kminion_kafka_cluster_info" "Always 1, with cluster details as labels.";
    KMINION_BROKER_INFO Gauge "kminion_kafka_broker_info" "Always 1, with broker details as labels.";
    KMINION_BROKER_SIZE Gauge "kminion_kafka_broker_log_dir_size_total_bytes" "Total size of the broker's replicas in bytes.";
    LAG_EXPORTER_LATEST_OFFSET Gauge "kafka_partition_latest_offset" "High watermark of the partition.";
    LAG_EXPORTER_EARLIEST_OFFSET Gauge "kafka_partition_earliest_offset" "Log start offset of the partition.";
    LAG_EXPORTER_OFFSET Gauge "kafka_consumergroup_group_offset" "Committed offset of the group, or NaN if it has none.";
    LAG_EXPORTER_LAG Gauge "kafka_consumergroup_group_lag" "Log end offset minus the group's committed offset, or NaN if it has none.";
    LAG_EXPORTER_LAG_SECONDS Gauge "kafka_consumergroup_group_lag_seconds" "Age of the first record after the group's committed offset.";
    LAG_EXPORTER_MAX_LAG Gauge "kafka_consumergroup_group_max_lag" "Largest lag of the group in a partition, in records.";
    LAG_EXPORTER_MAX_LAG_SECONDS Gauge "kafka_consumergroup_group_max_lag_seconds" "Largest lag of the group in a partition, in seconds.";
    LAG_EXPORTER_SUM_LAG Gauge "kafka_consumergroup_group_sum_lag" "Total lag of the group in records.";
    LAG_EXPORTER_TOPIC_SUM_LAG Gauge "kafka_consumergroup_group_topic_sum_lag" "Total lag of the group on the topic, in records.";
}

/// Returns whether a list of enabled exporters includes one. The mixin's dashboards also query kafka_exporter.
pub fn is_enabled(enabled: &[String], exporter: &str) -> bool {
    enabled.iter().any(|name| name == exporter || (name == KAFKA_MIXIN && exporter == KAFKA_EXPORTER))
}

/// Returns the rows that have lag series.
fn reported(rows: &[TopicLag]) -> Vec<&TopicLag> {
    let mut reported = Vec::new();
    for topics in rows.chunk_by(|a, b| a.group == b.group) {
        let is_committing = is_committing(topics.iter().flat_map(|row| &row.partitions));
        reported.extend(topics.iter().filter(|row| is_reported(&row.partitions, is_committing)));
    }
    reported
}

/// Adds kafka_exporter's metrics of the groups that this broker coordinates.
pub(super) fn kafka_exporter_groups(rows: &[TopicLag], page: &mut Page) {
    for topics in rows.chunk_by(|a, b| a.group == b.group) {
        page.add(&GROUP_MEMBERS, &[("consumergroup", &topics[0].group)], topics[0].members as f64);
    }
    for TopicLag { group, topic, partitions, .. } in reported(rows) {
        let labels = [("consumergroup", group.as_str()), ("topic", topic.as_str())];
        let mut offsets = values(partitions, Position::kafka_exporter_offset);
        page.samples(&GROUP_OFFSET).add_indexed(&labels, "partition", &mut offsets);
        page.samples(&GROUP_OFFSET_SUM).add_known(&labels, sum(partitions, Position::kafka_exporter_offset));

        let mut lags = values(partitions, Position::kafka_exporter_lag);
        page.samples(&GROUP_LAG).add_indexed(&labels, "partition", &mut lags);
        page.samples(&GROUP_LAG_SUM).add_known(&labels, sum(partitions, Position::distance));
    }
}

/// Adds KMinion's metrics of the groups that this broker coordinates.
pub(super) fn kminion_groups(rows: &[TopicLag], page: &mut Page) {
    for topics in rows.chunk_by(|a, b| a.group == b.group) {
        let TopicLag { group, state, members, .. } = &topics[0];
        page.add(&KMINION_MEMBERS, &[("group_id", group)], *members as f64);
        page.add(&KMINION_INFO, &[("group_id", group), ("state", state)], flag(state == "Stable"));
    }
    for TopicLag { group, topic, partitions, .. } in reported(rows) {
        let labels = [("group_id", group.as_str()), ("topic_name", topic.as_str())];
        let mut lags = values(partitions, Position::clamped_distance);
        page.samples(&KMINION_PARTITION_LAG).add_indexed(&labels, "partition_id", &mut lags);
        page.samples(&KMINION_TOPIC_LAG).add_known(&labels, sum(partitions, Position::clamped_distance));
        page.samples(&KMINION_OFFSET_SUM).add_known(&labels, sum(partitions, Position::committed_offset));
    }
}
