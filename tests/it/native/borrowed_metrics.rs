//! Metrics that have the name of one in Apache Kafka or in an exporter also have its meaning.

use logbus_model::TimestampMs;
use logbus_wire::messages::alter_partition_reassignments::{
    AlterPartitionReassignmentsRequest, ReassignablePartition, ReassignableTopic,
};
use logbus_wire::messages::fetch::{FetchPartition, FetchRequest, FetchTopic};

use crate::support::admin_daemon::AdminDaemon;
use crate::support::harness::{Broker, command_result, logbus, wait_until};
use crate::support::http::{get, send_to};
use crate::support::local_cluster::LocalCluster;
use crate::support::test_client::{TestClient, batch_of};

const ALL_EXPORTERS: &str = "logbus.metrics.exporters=kafka_mixin,kminion,kafka_lag_exporter";
const BYTES_OUT: &str = "kafka_server_brokertopicmetrics_bytesout_total";
const REQUESTS: &str = "kafka_network_requestmetrics_requests_total";

/// The samples of one or more scrapes.
struct Samples(String);

impl Samples {
    fn of_broker(broker: &Broker) -> Samples {
        Samples(get(broker, "/metrics").body)
    }

    /// Scrapes the nodes that respond.
    fn of_nodes(addresses: &[String]) -> Samples {
        let scrape = |address: &String| send_to(address, "GET", "/metrics", "", &format!("Host: {address}\r\n")).ok();
        Samples(addresses.iter().filter_map(scrape).map(|response| response.body).collect())
    }

    /// Scrapes until the condition holds.
    #[track_caller]
    fn wait_for(scrape: impl Fn() -> Samples, condition: impl Fn(&Samples) -> bool) -> Samples {
        let mut samples = Samples(String::new());
        let is_met = wait_until(|| {
            samples = scrape();
            condition(&samples)
        });
        assert!(is_met, "{}", samples.0);
        samples
    }

    /// Returns the values of the series with this name whose labels contain the text.
    fn values(&self, name: &str, labels: &str) -> Vec<f64> {
        let series = self.0.lines().filter_map(|line| line.strip_prefix(name));
        let matching = series.filter(|rest| rest.starts_with(['{', ' ']) && rest.contains(labels));
        matching.map(|rest| rest.rsplit_once(' ').unwrap().1.parse().unwrap()).collect()
    }

    fn sum(&self, name: &str, labels: &str) -> f64 {
        self.values(name, labels).iter().sum()
    }
}

fn admin_addresses(cluster: &LocalCluster) -> Vec<String> {
    cluster.status().iter().map(|node| node["admin"].as_str().unwrap().to_owned()).collect()
}

/// Connects to a node of the cluster.
fn connect(cluster: &LocalCluster, id: usize) -> TestClient {
    TestClient::connect(cluster.bootstrap().split(',').nth(id - 1).unwrap())
}

/// Appends batches of one record that is an hour old, and returns their total size.
fn produce(client: &TestClient, topic: &str, partition: i32, count: usize) -> f64 {
    let batch = batch_of(b"value", TimestampMs::now() + -3_600_000);
    for _ in 0..count {
        assert!(wait_until(|| client.produce(topic, partition, batch.clone()).error_code == 0));
    }
    (batch.len() * count) as f64
}

/// Creates a group that is two records behind in partition 0, and has never committed in partition 1, which has seven.
fn add_group_with_one_commit(broker: &Broker) {
    let client = TestClient::connect(&broker.bootstrap());
    client.create("orders", 2, &[]);
    produce(&client, "orders", 0, 3);
    produce(&client, "orders", 1, 7);

    let mut reset = logbus("groups reset-offsets billing --topic orders:0 --to-offset 1 --create --execute".split(' '));
    let result = command_result(reset.args(["-b", &broker.bootstrap()]).output().unwrap());
    assert_eq!(result.code, 0, "{}", result.err);
}

/// Asserts the values that brokers and `logbus admin` both serve for [`add_group_with_one_commit`].
fn assert_exporter_lags(samples: &Samples) {
    assert_eq!(samples.values("logbus_group_lag_records", ""), [9.0]);
    assert_eq!(samples.values("kafka_consumergroup_lag", ""), [2.0, -1.0]);
    assert_eq!(samples.values("kafka_consumergroup_lag_sum", ""), [2.0]);
    assert_eq!(samples.values("kafka_consumergroup_current_offset", ""), [1.0, -1.0]);
    assert_eq!(samples.values("kafka_consumergroup_current_offset_sum", ""), [0.0]);
    assert_eq!(samples.values("kminion_kafka_consumer_group_topic_partition_lag", ""), [2.0]);
    assert_eq!(samples.values("kminion_kafka_consumer_group_topic_lag", ""), [2.0]);
    assert_eq!(samples.values("kminion_kafka_consumer_group_info", r#"state="Empty""#), [0.0]);
    assert_eq!(samples.values("kafka_broker_info", r#"id="1""#), [1.0]);
}

fn has_lag_time(samples: &Samples) -> bool {
    samples.sum("logbus_group_lag_seconds", "") >= 3_600.0
}

#[test]
fn exporters_report_no_lag_in_a_partition_without_a_commit() {
    let broker = Broker::with(&[ALL_EXPORTERS]);
    add_group_with_one_commit(&broker);

    let samples = Samples::wait_for(|| Samples::of_broker(&broker), has_lag_time);
    assert_exporter_lags(&samples);
    assert_eq!(samples.values("kafka_consumergroup_uncommitted_offsets", ""), [2.0, -1.0]);
    assert_eq!(samples.values("kafka_server_brokertopicmetrics_messagesinpersec", r#"topic="orders""#), [10.0]);
    assert!(samples.sum("kafka_consumer_lag_millis", "") >= 3_600_000.0);

    let without_member = r#"partition="0",member_host="unknown",consumer_id="unknown",client_id="unknown""#;
    assert_eq!(samples.values("kafka_consumergroup_group_offset", without_member), [1.0]);
    for name in ["lag", "max_lag", "sum_lag", "topic_sum_lag"] {
        assert_eq!(samples.values(&format!("kafka_consumergroup_group_{name}"), ""), [2.0], "{name}");
    }
    assert!(samples.sum("kafka_consumergroup_group_max_lag_seconds", "") >= 3_600.0);
    assert_eq!(samples.sum("kafka_partition_latest_offset", r#"topic="orders""#), 10.0);

    let daemon = AdminDaemon::start(&["-b", &broker.bootstrap()]);
    assert_exporter_lags(&Samples::wait_for(|| Samples(daemon.get("/metrics").body), has_lag_time));
}

#[test]
fn monitoring_is_not_consumer_traffic_and_the_defaults_have_no_exporter_names() {
    let broker = Broker::start();
    add_group_with_one_commit(&broker);
    let daemon = AdminDaemon::start(&["-b", &broker.bootstrap()]);
    let is_polled = |samples: &Samples| has_lag_time(samples) && samples.sum("logbus_health_up", "") == 1.0;
    Samples::wait_for(|| Samples(daemon.get("/metrics").body), is_polled);

    let samples = Samples::wait_for(|| Samples::of_broker(&broker), has_lag_time);
    assert!(samples.sum(REQUESTS, r#"request="Fetch""#) > 0.0);
    assert_eq!(samples.values(REQUESTS, r#"request="FetchConsumer""#), [0.0]);
    assert_eq!(samples.values(BYTES_OUT, ""), [0.0, 0.0]);
    for name in ["persec", "kafka_consumergroup_", "kafka_topic_", "kafka_partition_"] {
        assert!(!samples.0.contains(name), "{name}");
    }
}

#[test]
fn a_fetch_that_waits_for_more_bytes_counts_its_records_once() {
    let broker = Broker::start();
    let client = TestClient::connect(&broker.bootstrap());
    client.create("orders", 1, &[]);
    let bytes = produce(&client, "orders", 0, 3);

    let partitions = vec![FetchPartition { partition_max_bytes: 1 << 20, ..FetchPartition::default() }];
    let topics = vec![FetchTopic { topic: "orders".to_owned(), partitions, ..FetchTopic::default() }];
    client.send(&FetchRequest { max_wait_ms: 1, min_bytes: 1 << 20, topics, ..FetchRequest::default() });

    let is_recorded = |samples: &Samples| samples.sum(REQUESTS, r#"request="FetchConsumer""#) == 1.0;
    let samples = Samples::wait_for(|| Samples::of_broker(&broker), is_recorded);
    assert_eq!(samples.values(BYTES_OUT, ""), [bytes, bytes]);
    assert_eq!(samples.values("kafka_network_requestmetrics_totaltimems_count", r#"request="Fetch""#), [1.0]);
}

#[test]
fn replication_is_measured_and_a_stopped_broker_shows_in_the_series_of_its_partitions() {
    let cluster = LocalCluster::start(3, &[ALL_EXPORTERS]);
    let nodes = admin_addresses(&cluster);
    let scrape = || Samples::of_nodes(&nodes);
    cluster.tool("topics create orders --assignment 1:2:3,3:1:2");
    cluster.tool("topics create solo --assignment 3");
    let bytes = produce(&connect(&cluster, 1), "orders", 0, 3);

    let has_all_partitions =
        |samples: &Samples| samples.values("kafka_cluster_partition_underreplicated", "") == [0.0; 3];
    let healthy = Samples::wait_for(scrape, |samples| {
        let copied = samples.values("kafka_server_brokertopicmetrics_replicationbytesin_total", "");
        has_all_partitions(samples) && copied == [0.0, bytes, bytes]
    });
    assert!(healthy.sum("kafka_server_brokertopicmetrics_replicationbytesout_total", "") >= 2.0 * bytes);
    assert_eq!(healthy.sum(BYTES_OUT, ""), 0.0);
    assert!(healthy.sum(REQUESTS, r#"request="FetchFollower""#) > 0.0);
    assert_eq!(healthy.values("kafka_server_kafkaserver_brokerstate", ""), [3.0; 3]);
    assert_eq!(healthy.values("kafka_controller_kafkacontroller_preferredreplicaimbalancecount", ""), [0.0; 3]);

    let elected = Samples::wait_for(scrape, |samples| {
        let leader = samples.values("kafka_server_raftmetrics_current_leader", "")[0];
        let votes = samples.values("kafka_server_raftmetrics_current_vote", "");
        leader > 0.0 && votes.iter().filter(|vote| **vote == leader).count() >= 2
    });
    for name in ["request", "response", "incoming_byte", "outgoing_byte"] {
        assert!(elected.sum(&format!("kafka_server_raftchannelmetrics_{name}_total"), "") > 0.0, "{name}");
    }
    assert!(elected.sum("kafka_server_raftmetrics_append_records_rate", "") > 0.0);
    assert!(elected.sum("kafka_server_raftmetrics_fetch_records_rate", "") > 0.0);

    cluster.run_ok("stop 3");
    let degraded = Samples::wait_for(
        || Samples::of_nodes(&nodes[..2]),
        |samples| {
            samples.values("kafka_controller_kafkacontroller_offlinepartitionscount", "") == [1.0; 2]
                && samples.values("kafka_brokers", "") == [2.0; 2]
        },
    );
    assert_eq!(degraded.values("kafka_cluster_partition_underreplicated", ""), [1.0; 2]);
    assert_eq!(degraded.values("kafka_controller_kafkacontroller_preferredreplicaimbalancecount", ""), [2.0; 2]);
    assert_eq!(degraded.values("kafka_broker_info", ""), [1.0; 2]);
    // The offline partition has no leader to report it.
    assert_eq!(degraded.values("kafka_topic_partitions", r#"topic="solo""#), [1.0]);
    assert_eq!(degraded.values("kafka_topic_partition_leader_is_preferred", r#"topic="solo""#), [0.0]);
    assert!(degraded.values("kafka_topic_partition_leader", r#"topic="solo""#).is_empty());
}

#[test]
fn a_replica_that_a_reassignment_adds_has_lag_but_is_not_under_replicated() {
    let cluster = LocalCluster::start(2, &["replica.fetch.max.bytes=1"]);
    let nodes = admin_addresses(&cluster);
    cluster.tool("topics create orders --assignment 1 --config follower.replication.throttled.replicas=*");
    let client = connect(&cluster, 1);
    produce(&client, "orders", 0, 100);
    cluster.tool("brokers throttle --rate 1");

    let partitions = vec![ReassignablePartition { replicas: Some(vec![1, 2]), ..ReassignablePartition::default() }];
    let topics = vec![ReassignableTopic { name: "orders".to_owned(), partitions }];
    let response = client.send(&AlterPartitionReassignmentsRequest { topics, ..Default::default() });
    assert_eq!(response.responses[0].partitions[0].error_code, 0);

    let has_lag = |samples: &Samples| samples.sum("kafka_server_replicafetchermanager_maxlag", "") > 0.0;
    let samples = Samples::wait_for(|| Samples::of_nodes(&nodes), has_lag);
    assert_eq!(samples.values("kafka_server_replicamanager_underreplicatedpartitions", ""), [0.0; 2]);
    assert_eq!(samples.values("kafka_cluster_partition_underreplicated", ""), [0.0]);
    assert_eq!(samples.values("kafka_cluster_partition_replicascount", ""), [1.0]);
}
