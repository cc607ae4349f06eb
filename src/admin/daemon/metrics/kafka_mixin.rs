//! The names that Grafana's Kafka mixin queries. Its JMX exporter rules keep the `PerSec` of an MBean's name, although
//! the value is a count. Its fork of kafka_exporter has other names for lag.

use super::prometheus::{Kind, Metric, Page, metrics};
use super::{broker_names as broker, exporters};
use logbus_ops::lag::TopicLag;

metrics! {
    BYTES_IN Untyped "kafka_server_brokertopicmetrics_bytesinpersec" "Total bytes received from producers.";
    BYTES_OUT Untyped "kafka_server_brokertopicmetrics_bytesoutpersec" "Total bytes sent to consumers.";
    MESSAGES_IN Untyped "kafka_server_brokertopicmetrics_messagesinpersec" "Total records received from producers.";
    PRODUCE_REQUESTS Untyped "kafka_server_brokertopicmetrics_totalproducerequestspersec" "Total produce requests.";
    FETCH_REQUESTS Untyped "kafka_server_brokertopicmetrics_totalfetchrequestspersec" "Total fetch requests.";
    FAILED_PRODUCE_REQUESTS Untyped "kafka_server_brokertopicmetrics_failedproducerequestspersec" "Total failed produce requests.";
    FAILED_FETCH_REQUESTS Untyped "kafka_server_brokertopicmetrics_failedfetchrequestspersec" "Total failed fetch requests.";
    REPLICATION_BYTES_IN Untyped "kafka_server_brokertopicmetrics_replicationbytesinpersec" "Total bytes copied from partition leaders.";
    REPLICATION_BYTES_OUT Untyped "kafka_server_brokertopicmetrics_replicationbytesoutpersec" "Total bytes sent to followers.";
    ISR_SHRINKS Untyped "kafka_server_replicamanager_isrshrinkspersec" "Total ISR shrinks of partitions led by this broker.";
    ISR_EXPANDS Untyped "kafka_server_replicamanager_isrexpandspersec" "Total ISR expansions of partitions led by this broker.";
    UNCLEAN_ELECTIONS Untyped "kafka_controller_controllerstats_uncleanleaderelectionspersec" "Total unclean leader elections.";
    REQUESTS Untyped "kafka_network_requestmetrics_requestspersec" "Total requests, by API.";
    ERRORS Untyped "kafka_network_requestmetrics_errorspersec" "Total errors in responses, by API and error.";
    GROUP_LAG Gauge "kafka_consumergroup_uncommitted_offsets" "Log end offset minus the group's committed offset, or -1 if it has none. Before the first commit on the topic, all records.";
    GROUP_LAG_SUM Untyped "kafka_consumergroup_uncommitted_offsets_sum" "Lag of the group on the topic's partitions that have a committed offset, or on all of them if none has.";
    GROUP_LAG_MILLIS Gauge "kafka_consumer_lag_millis" "Age of the first record after the group's committed offset, in milliseconds.";
}

/// Each metric that the mixin knows under another name, with that name.
const ALIASES: &[(Metric, Metric)] = &[
    (broker::BYTES_IN, BYTES_IN),
    (broker::BYTES_OUT, BYTES_OUT),
    (broker::MESSAGES_IN, MESSAGES_IN),
    (broker::PRODUCE_REQUESTS, PRODUCE_REQUESTS),
    (broker::FETCH_REQUESTS, FETCH_REQUESTS),
    (broker::FAILED_PRODUCE_REQUESTS, FAILED_PRODUCE_REQUESTS),
    (broker::FAILED_FETCH_REQUESTS, FAILED_FETCH_REQUESTS),
    (broker::REPLICATION_BYTES_IN, REPLICATION_BYTES_IN),
    (broker::REPLICATION_BYTES_OUT, REPLICATION_BYTES_OUT),
    (broker::ISR_SHRINKS, ISR_SHRINKS),
    (broker::ISR_EXPANDS, ISR_EXPANDS),
    (broker::UNCLEAN_ELECTIONS, UNCLEAN_ELECTIONS),
    (broker::REQUESTS, REQUESTS),
    (broker::ERRORS, ERRORS),
    (exporters::GROUP_LAG, GROUP_LAG),
    (exporters::GROUP_LAG_SUM, GROUP_LAG_SUM),
];

/// Adds the mixin's names to a complete page.
pub(super) fn add_aliases(page: &mut Page) {
    for (metric, alias) in ALIASES {
        page.alias(metric, alias);
    }
}

/// Adds the lag times of the groups that this broker coordinates.
pub(super) fn groups(rows: &[TopicLag], page: &mut Page) {
    for row in rows {
        let committed = row.partitions.iter().filter(|partition| partition.committed.is_some());
        let mut values = committed.map(|partition| (partition.partition, partition.lag_ms.map(|ms| ms as f64)));
        let labels = [("consumergroup", row.group.as_str()), ("topic", row.topic.as_str())];
        page.samples(&GROUP_LAG_MILLIS).add_indexed(&labels, "partition", &mut values);
    }
}
