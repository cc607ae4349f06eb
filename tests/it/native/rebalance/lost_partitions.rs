//! `brokers decommission` of a broker that is gone with the only replica of some partitions.

use logbus_model::{ErrorCode, TimestampMs};
use logbus_wire::messages::alter_partition_reassignments::{
    AlterPartitionReassignmentsRequest, ReassignablePartition, ReassignableTopic,
};
use serde_json::{Value, json};

use super::{data, moving, per_broker};
use crate::support::harness::{logbus, run_with_stdin, wait_until};
use crate::support::local_cluster::LocalCluster;
use crate::support::test_client::{TestClient, batch_of, code};

/// Starts three brokers and stops the third, which alone has partitions 0 and 1 of `metrics`.
fn with_lost_partitions() -> LocalCluster {
    let cluster = LocalCluster::start(3, &[]);
    cluster.tool("topics create metrics --assignment 3,3,1");
    cluster.tool("topics create orders --assignment 3:1");
    cluster.wait_until_in_sync();
    for topic in ["metrics", "orders"] {
        let mut produce = logbus(["produce", topic, "--partition", "0", "-b", cluster.bootstrap()]);
        assert_eq!(run_with_stdin(&mut produce, "old\n").code, 0);
    }

    cluster.run_ok("stop 3");
    assert!(wait_until(|| cluster.try_tool("brokers decommission 3").err.contains("would be lost")));
    cluster
}

/// Asserts that broker 3 is gone, that only its partitions of `metrics` are empty, and that they accept records.
fn assert_restarted(cluster: &LocalCluster) {
    assert_eq!((per_broker(cluster, "replicas").len(), moving(cluster)), (2, 0));
    assert_eq!(cluster.tool("consume orders --from-beginning --until end").out.trim(), "old");

    let metadata = cluster.metadata().unwrap();
    for partition in &metadata.topics["metrics"].partitions[..2] {
        let leader = &metadata.brokers[&partition.leader];
        let client = TestClient::connect(&format!("{}:{}", leader.host, leader.port));
        assert!(wait_until(|| {
            let response = client.produce("metrics", partition.index, batch_of(b"new", TimestampMs::now()));
            code(&response) == ErrorCode::None && response.base_offset == 0
        }));
    }
}

#[test]
fn partitions_without_a_replica_are_named_and_given_up_only_on_request() {
    let cluster = with_lost_partitions();
    let replicas = || data(&cluster, "topics describe orders").to_string().contains("[3,1]");

    let refused = cluster.try_tool("brokers decommission 3 --execute");
    assert_eq!(refused.code, 1);
    assert!(refused.err.contains("metrics-0, metrics-1") && refused.err.contains("--accept-loss"), "{}", refused.err);

    let preview = cluster.tool("brokers decommission 3 --accept-loss");
    assert!(preview.err.contains("all records of 2 partitions: metrics-0, metrics-1"), "{}", preview.err);
    let plan = data(&cluster, "brokers decommission 3 --accept-loss");
    assert_eq!((plan["moves"].as_array().map(Vec::len), &plan["left_out"]), (Some(3), &json!([])));
    assert_eq!(plan["brokers"][2]["after"]["replicas"], 0, "{plan}");
    assert!(replicas() && moving(&cluster) == 0, "nothing has changed so far");

    let done = cluster.tool("brokers decommission 3 --accept-loss --execute -o json");
    assert!(done.err.contains("metrics-0, metrics-1"), "{}", done.err);
    let actions: Value = serde_json::from_str(&done.out).unwrap();
    assert_eq!(actions["data"][0]["action"], "give up", "{actions}");
    assert_restarted(&cluster);
}

#[test]
fn an_interrupted_attempt_to_give_up_partitions_continues() {
    let cluster = with_lost_partitions();
    let partitions = [0, 1].map(|partition_index| ReassignablePartition { partition_index, replicas: Some(vec![2]) });
    let topics = vec![ReassignableTopic { name: "metrics".to_owned(), partitions: partitions.into() }];
    let request = AlterPartitionReassignmentsRequest { timeout_ms: 30_000, topics, ..Default::default() };
    let client = TestClient::connect(cluster.bootstrap().split(',').next().unwrap());
    assert!(wait_until(|| client.send(&request).error_code == 0 && moving(&cluster) == 2));
    assert!(wait_until(|| cluster.try_tool("partitions elect metrics:1 --unclean --execute").code == 0));

    let refused = cluster.try_tool("brokers decommission 3 --execute");
    assert!(refused.code == 1 && refused.err.contains("1 partition would be lost"), "{}", refused.err);

    cluster.tool("brokers decommission 3 --accept-loss --execute");
    assert_restarted(&cluster);
}
