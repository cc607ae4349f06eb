//! The replication of topics for which nothing is configured.

use logbus_model::{ErrorCode, TimestampMs};
use logbus_wire::messages::describe_configs::{DescribeConfigsRequest, DescribeConfigsResource};
use logbus_wire::messages::metadata::{MetadataRequest, MetadataRequestTopic};

use crate::support::harness::{command_result, logbus, wait_until};
use crate::support::local_cluster::LocalCluster;
use crate::support::node_cluster::NodeCluster;
use crate::support::test_client::{TestClient, batch_of, code};

const MIN_ISR: &str = "min.insync.replicas";
/// Resource types.
const TOPIC: i8 = 2;
const BROKER: i8 = 4;
/// Config sources.
const OVERRIDE: i8 = 1;
const CLUSTER_WIDE: i8 = 3;
const DEFAULT: i8 = 5;

fn connect(cluster: &LocalCluster) -> TestClient {
    TestClient::connect(cluster.bootstrap().split(',').next().unwrap())
}

/// Waits until a config has this value and source.
#[track_caller]
fn assert_config(client: &TestClient, resource_type: i8, resource: &str, name: &str, expected: (&str, i8)) {
    let resource = DescribeConfigsResource {
        resource_type,
        resource_name: resource.into(),
        configuration_keys: Some(vec![name.into()]),
    };
    let request = DescribeConfigsRequest { resources: vec![resource], ..Default::default() };
    let read = || client.send(&request).results.remove(0).configs.pop().map(|entry| (entry.value, entry.config_source));

    let (value, source) = expected;
    assert!(wait_until(|| read() == Some((Some(value.to_owned()), source))), "{name} is {:?}", read());
}

/// Returns the replication factor of a topic, which a Metadata request creates if it is missing.
fn replication_factor(client: &TestClient, topic: &str) -> usize {
    let topics = Some(vec![MetadataRequestTopic { name: Some(topic.into()), ..Default::default() }]);
    let request = MetadataRequest { topics, allow_auto_topic_creation: true, ..Default::default() };
    let read = || client.send(&request).topics[0].partitions.first().map(|partition| partition.replica_nodes.len());

    assert!(wait_until(|| read().is_some()), "{topic} does not exist");
    read().unwrap()
}

#[test]
fn a_new_topic_has_three_replicas_and_needs_two_without_an_override() {
    let cluster = LocalCluster::start(3, &[]);
    let client = connect(&cluster);
    cluster.tool("topics create t");
    cluster.tool("topics create pair -r 2");

    for topic in ["t", "automatic"] {
        assert_eq!(replication_factor(&client, topic), 3);
        assert_config(&client, TOPIC, topic, MIN_ISR, ("2", DEFAULT));
    }
    assert_config(&client, TOPIC, "pair", MIN_ISR, ("1", DEFAULT));
    let exported = cluster.tool("export").out;
    assert!(exported.contains("automatic") && !exported.contains(MIN_ISR), "{exported}");

    cluster.tool("configs set --all-brokers min.insync.replicas=1");
    assert_config(&client, TOPIC, "t", MIN_ISR, ("1", CLUSTER_WIDE));
    let unset = cluster.tool("configs unset --all-brokers min.insync.replicas");
    assert!(unset.err.contains("is 2 for topics with three or more replicas"), "{unset:?}");
    assert_config(&client, TOPIC, "t", MIN_ISR, ("2", DEFAULT));
}

#[test]
fn the_default_minimum_follows_the_replication_factor() {
    let cluster = LocalCluster::start(3, &[]);
    let client = connect(&cluster);
    cluster.tool("topics create t -r 1");

    for (factor, min_isr) in [(3, "2"), (2, "1")] {
        let altered = cluster.tool(&format!("topics alter t --replication-factor {factor} --execute"));
        assert!(!altered.err.contains(MIN_ISR), "{}", altered.err);
        assert_config(&client, TOPIC, "t", MIN_ISR, (min_isr, DEFAULT));
    }
}

#[test]
fn the_export_of_a_small_cluster_does_not_lower_the_minimum_of_a_larger_one() {
    let cluster = LocalCluster::start(1, &[]);
    cluster.tool("topics create t");

    let exported = cluster.tool("export").out;
    assert!(exported.contains("topics:") && !exported.contains(MIN_ISR), "{exported}");
}

#[test]
fn a_stopped_broker_gets_a_replica_and_a_single_in_sync_replica_rejects_writes() {
    let mut cluster = NodeCluster::with_dedicated_controllers(1, &["", "", ""]);
    let client = cluster.client(1);
    cluster.nodes[3].stop();

    assert_config(&client, BROKER, "1", "default.replication.factor", ("3", DEFAULT));
    cluster.tool("topics create t");
    assert_eq!((replication_factor(&client, "t"), cluster.isr(1, "t")), (3, vec![1, 2]));

    let refusal = command_result(logbus(["brokers", "can-restart", "2", "-b", cluster.address(1)]).output().unwrap());
    assert_eq!(refusal.code, 5, "{refusal:?}");

    cluster.nodes[2].stop();
    let produce = || code(&client.produce("t", 0, batch_of(b"x", TimestampMs::now())));
    assert!(wait_until(|| produce() == ErrorCode::NotEnoughReplicas), "{}", produce());
}

#[test]
fn a_factor_in_the_brokers_files_applies_although_the_controller_has_none() {
    let cluster = NodeCluster::with_dedicated_controllers(1, &["default.replication.factor=1"; 3]);
    cluster.tool("topics create t");

    for topic in ["t", "automatic"] {
        assert_eq!(replication_factor(&cluster.client(1), topic), 1);
    }
}

#[test]
fn two_brokers_give_two_replicas_and_report_the_minimum_as_kafka_does() {
    let cluster = LocalCluster::start(2, &[]);
    let client = connect(&cluster);
    cluster.tool("topics create t -c min.insync.replicas=02");

    assert_eq!(replication_factor(&client, "t"), 2);
    assert_config(&client, TOPIC, "t", MIN_ISR, ("2", OVERRIDE));

    cluster.tool("configs set --all-brokers min.insync.replicas=2");
    cluster.tool("configs unset --all-brokers min.insync.replicas");
    assert_config(&client, BROKER, "", MIN_ISR, ("1", CLUSTER_WIDE));
}
